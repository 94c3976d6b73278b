/**
 * The port by which replication makes, finds and drops the replicas of this node. Implemented by slot-host.ts.
 * Invariants: at most one replica for each slot of a table; a dropped replica's log is never used again.
 */

import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { Leaderships } from "./leaderships.ts";
import type { Lease } from "./lease.ts";
import type { LogHistory } from "./log-history.ts";
import type { ReplicaLog } from "./replica-log.ts";

/** Where a replica belongs and which one it is. */
export interface ReplicaPlacement {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
}

/** The tables of a topology. */
export type IndexedTables = ReadonlyMap<TableId, { readonly orderedKeys?: true | undefined }>;

export interface ReplicaHost {
  readonly lease: Lease;
  readonly leaderships: Leaderships;
  readonly history: LogHistory;
  find(table: TableId, slot: number): ReplicaLog | undefined;
  /** Opens replicas whose table was not known when the node started, and is now: before a role is given to any. */
  openKnown(): void;
  /** Gives each replica an ordered index or removes it, as its table says. Replicas that are made later get the same. */
  switchIndexes(tables: IndexedTables): void;
  /** Drops replicas whose table is still not known and was deleted, as far as is known. @returns how many. */
  dropUnknown(isDeleted: (table: TableId) => boolean): Promise<number>;
  /** Every replica of this node, also those whose role is not known yet. */
  all(): Iterable<ReplicaLog>;
  /** Makes empty replicas, which start as followers; there is none of these slots. Durable when it resolves. */
  create(placements: readonly ReplicaPlacement[]): Promise<void>;
  /** Forgets replicas: no client is served from the call on, their data are collected in the background. */
  drop(placements: readonly ReplicaPlacement[]): Promise<void>;
}
