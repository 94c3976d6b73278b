/** The context shared by the components that archive one table. */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf } from "../../node/base/errors.ts";
import type { Logger } from "../../node/base/log.ts";
import { type BackupProblem, MAX_PROBLEM_LENGTH } from "../../node/meta/api/backup-api.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import type { Topology, TopologyTable } from "../../node/meta/topology/topology.ts";
import type { Gate } from "../../node/replication/gate.ts";
import type { ArchiveTable } from "../../node/wire/replication/archive.ts";
import type { ObjectStore } from "../store/object-store.ts";
import type { TableLog } from "./core/table-log.ts";
import type { NodeLinks } from "./node-links.ts";

/** The context shared by all tables of one archiver. */
export interface ArchiverContext {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: ObjectStore;
  readonly links: NodeLinks;
  /** The random id of this archiver process. See `Stamp`. */
  readonly run: string;
  readonly topology: () => Topology;
  /** The first time after `timeMs` at which base copies are due. */
  readonly nextCopyMs: (timeMs: number) => number;
  /** Entries that were fetched and are not stored yet. Fetching pauses at the limit, and the nodes keep the log meanwhile. */
  readonly backlog: { sizeBytes: number; readonly limitBytes: number };
  /** `copies` and `partUploads` limit concurrency, and so bound the memory that base copies use. */
  readonly copies: Gate;
  readonly partUploads: Gate;
  /** A pool of free buffers for the parts of base copies. A new buffer costs a page fault for each 4 KiB. */
  readonly spareParts: Buffer[];
}

export interface TableContext extends ArchiverContext {
  readonly table: TopologyTable;
  /** Identifies the table in messages to nodes. */
  readonly wireTable: ArchiveTable;
  readonly folder: string;
  readonly log: TableLog;
}

/**
 * Returns the feature level of new objects, which is the cluster's level, within the range that this release writes.
 * Any release that can run the cluster can therefore read its archive.
 */
export function archiveLevel({ topology }: Pick<ArchiverContext, "topology">): number {
  return Math.min(Math.max(topology().featureLevel, MIN_FEATURE_LEVEL), MAX_FEATURE_LEVEL);
}

/** The nodes of a slot's replicas, the last known leader first. */
export function nodesOfSlot({ topology, table }: TableContext, slot: number): NodeId[] {
  const assignment = topology().assignments.get(table.id)?.[slot];
  if (assignment === undefined) return [];
  const nodes = assignment.replicas.map(({ node }) => node);
  return [...nodes.splice(Math.max(0, assignment.leader), 1), ...nodes];
}

export function nameOfNode({ topology }: ArchiverContext, node: NodeId): string {
  return topology().nodes.get(node)?.name ?? node;
}

export function problem(reason: string, message: string): BackupProblem {
  return { reason, message: message.slice(0, MAX_PROBLEM_LENGTH) };
}

/**
 * Converts an error to a problem for the archiver's report.
 * @param prefix text to put before the error's message, naming the operation that failed.
 */
export function problemOf(error: unknown, prefix = ""): BackupProblem {
  const code = codeOf(error) ?? "";
  return problem(/^[A-Z][a-z][A-Za-z]{0,62}$/.test(code) ? code : "BackupFailed", prefix + messageOf(error));
}
