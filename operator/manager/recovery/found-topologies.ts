/**
 * After the metadata was restored from a backup, the nodes can have a newer topology than the manager.
 * This file collects those topologies (docs/operations/metadata.md).
 * It decides which nodes must send theirs, how long replica placement waits for them, and what the status reports.
 *
 * Invariants
 * 1. The manager never overwrites a node's newer topology before merging it into the metadata (see `isUnknown`).
 * 2. A node that cannot send its topology keeps its data, and delays placement only for a limited time.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { RegisterRequest, ReportTopologyRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { MAX_NODES, MAX_TABLES } from "../../../node/meta/schemas.ts";
import { decodeTopology } from "../../../node/meta/topology/codec.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { type ApiReply, answer, fault } from "../api/api-reply.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { Executor } from "../executor.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import { adoptTopology, isTooLarge, isUnknownEpoch } from "./core/adopt-topology.ts";
import { riseAboveKnown } from "./core/numbers.ts";
import type { Doubt } from "./doubt.ts";

export interface FoundTopologiesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly executor: Executor;
  readonly heartbeats: HeartbeatBook;
  readonly doubt: Doubt;
  /** How long placement waits for a node to send its newer topology. */
  readonly patienceMs: number;
  /** Whether some members have not reported to this manager yet. */
  readonly isSettling: () => boolean;
}

export class FoundTopologies {
  readonly #deps: FoundTopologiesDeps;
  /** For each node whose topology is newer than the metadata, when the manager began to wait for the node to send that topology. */
  readonly #since = new Map<NodeId, number>();
  /**
   * The names of the tables whose spec was declared since this manager's election.
   * The entry `undefined` stands for the cluster's spec.
   */
  readonly #declared = new Set<string | undefined>();
  /** Those of the tables in `#declared` that were declared with a password or `access: Open`. */
  readonly #withAccess = new Set<string>();

  constructor(deps: FoundTopologiesDeps) {
    this.#deps = deps;
  }

  /** Records that a table's spec was declared, or the cluster's spec if `table` is undefined. */
  noteDeclaration(table: string | undefined): void {
    this.#declared.add(table);
  }

  /** Records that a table was declared with a password or `access: Open`. */
  noteAccess(table: string): void {
    this.#withAccess.add(table);
  }

  /** Whether the topology of this epoch has changes that the metadata lacks. */
  isUnknown(epoch: number): boolean {
    const { state } = this.#deps.executor;
    return state !== undefined && isUnknownEpoch(state, epoch);
  }

  /** The members whose topology has changes that the metadata lacks. */
  #reporters(state: ClusterState): { readonly id: NodeId; readonly name: string; readonly sinceMs: number }[] {
    const nowMs = this.#deps.clock.monotonicMs();
    const isSettling = this.#deps.isSettling();
    return [...state.nodes.values()].flatMap(({ node: { id, name, state: role } }) => {
      const known = this.#deps.heartbeats.of(id)?.knownEpoch ?? 0;
      if (role === "retired" || !isUnknownEpoch(state, known)) {
        this.#since.delete(id);
        return [];
      }
      // The manager accepts no topology until all members have reported.
      // So keep resetting the node's deadline for sending its newer topology until then.
      const sinceMs = isSettling ? nowMs : (this.#since.get(id) ?? nowMs);
      this.#since.set(id, sinceMs);
      return [{ id, name, sinceMs }];
    });
  }

  /** Whether placement must wait for a node's newer topology, which may change where replicas belong. */
  isAwaited(state: ClusterState): boolean {
    const { clock, patienceMs } = this.#deps;
    return this.#reporters(state).some(({ sinceMs }) => clock.monotonicMs() - sinceMs < patienceMs);
  }

  /**
   * Returns the findings about an incomplete metadata recovery.
   * They name nodes whose newer topology is overdue, and nodes that keep data of a table whose id another table has taken.
   */
  findings(state: ClusterState): Finding[] {
    return [...this.#findLate(state), ...this.#findDisplaced(state)];
  }

  #findDisplaced({ nodes }: ClusterState): Finding[] {
    return [...nodes.values()].flatMap(({ node }) => {
      const tables = this.#deps.heartbeats.of(node.id)?.displacedTables ?? [];
      if (node.state === "retired" || tables.length === 0) return [];
      const text = `keeps data of tables whose ids now belong to other tables, and serves neither: ${tables.join(", ")}`;
      return makeFinding("TablesDisplaced", {
        title: `${node.name} keeps data of displaced tables`,
        text: `${node.name}: ${text} (docs/operations/metadata.md)`,
        nodes: [node.name],
      });
    });
  }

  #findLate(state: ClusterState): Finding[] {
    const { clock, patienceMs } = this.#deps;
    const late = this.#reporters(state).filter(({ sinceMs }) => clock.monotonicMs() - sinceMs >= patienceMs);
    if (late.length === 0) return [];
    const nodes = late.map(({ name }) => name);
    return [
      makeFinding("TopologyNotReported", {
        title: "Nodes have a newer topology than the metadata",
        text: `${nodes.join(", ")}: has a newer topology than the restored metadata, and has not reported it`,
        remedy: "the node's log says why (docs/operations/metadata.md)",
        nodes,
      }),
    ];
  }

  /** Raises the epoch and the id counters above the numbers that a registering node has seen, so that none is reused. */
  async raiseCounters({ knownEpoch, knownTable = 0, replicas }: RegisterRequest): Promise<void> {
    const replica = replicas.reduce((highest, [id]) => Math.max(highest, id), 0);
    const known = { epoch: knownEpoch, table: knownTable, replica };
    const { executor, clock } = this.#deps;
    await executor.mutate((state) => riseAboveKnown(state, known, clock.wallMs()));
  }

  /** Merges the topology that a node has sent into the metadata. */
  async take(request: ReportTopologyRequest): Promise<ApiReply> {
    const { clock, doubt, executor, heartbeats, logger, isSettling } = this.#deps;
    const decoded = decodeTopology(request.topology);
    if (!decoded.ok) return fault("BadRequest", `topology, ${decoded.path}: ${decoded.message}`, "topology");
    const found = decoded.value;
    const clusterId = executor.state?.clusterId;
    if (found.clusterId !== clusterId) {
      return fault("WrongCluster", `this is cluster ${clusterId}, the topology is of ${found.clusterId}`);
    }
    // Merge no topology until all members have reported. The topology and the metadata may have different nodes under one name,
    // and the merge must know which of the two is running.
    if (isSettling()) return fault("ManagerSettling", "this manager was just elected and waits for all members");
    let tooLarge = false;
    const before = executor.state;
    const state = await executor.mutateUnguarded((current) => {
      const next = adoptTopology(current, found, {
        nowMs: clock.wallMs(),
        isHeard: (node) => heartbeats.of(node) !== undefined,
        positionOf: (replica) => heartbeats.positionOf(replica),
        keptEpochOf: (node) => heartbeats.of(node)?.keptEpoch ?? 0,
        knownEpochOf: (node) => heartbeats.of(node)?.knownEpoch,
        wasDeclared: (table) => this.#declared.has(table),
        wasAccessDeclared: (table) => this.#withAccess.has(table),
      });
      tooLarge = isTooLarge(next);
      if (tooLarge || next === current) return current;
      return doubt.renew(next, found.epoch);
    });
    if (tooLarge) {
      const text = `adopting this topology would result in more than ${MAX_TABLES} tables or ${MAX_NODES} nodes`;
      return fault("NotSupported", text);
    }
    const tables = [...state.tables.values()].filter(({ table }) => !before?.tables.has(table.id));
    const names = tables.map(({ table }) => table.name);
    logger.warn(
      { found: found.epoch, epoch: state.epoch, tables: names },
      "the metadata was restored from a backup: adopted a node's newer topology",
    );
    return answer({ epoch: state.epoch });
  }
}
