/**
 * What nodes know and the metadata do not, since an older copy of them was put back: who is asked for their topology,
 * until when placements wait for it, and what the status reports (docs/operations/metadata.md).
 * Invariants: no node is sent a topology before all that it knows was taken over (`isUnknown`); a node that cannot report
 * holds placements up for a while only, and keeps what it has.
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

export interface FoundTopologiesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly executor: Executor;
  readonly heartbeats: HeartbeatBook;
  /** How long placements wait for a node that has something to report. */
  readonly patienceMs: number;
  /** Whether some members were not heard yet. */
  readonly isSettling: () => boolean;
}

export class FoundTopologies {
  readonly #deps: FoundTopologiesDeps;
  /** Since when a node could have reported what it knows. */
  readonly #since = new Map<NodeId, number>();
  /** Tables whose desired state was put since the election; undefined: the cluster's. */
  readonly #declared = new Set<string | undefined>();

  constructor(deps: FoundTopologiesDeps) {
    this.#deps = deps;
  }

  /** Somebody states what a table, or the cluster, should be. */
  noteDeclaration(table: string | undefined): void {
    this.#declared.add(table);
  }

  /** Whether who has the topology of this epoch knows something that the metadata do not. */
  isUnknown(epoch: number): boolean {
    const { state } = this.#deps.executor;
    return state !== undefined && isUnknownEpoch(state, epoch);
  }

  /** Members that have something to report. */
  #reporters(state: ClusterState): { readonly id: NodeId; readonly name: string; readonly sinceMs: number }[] {
    const nowMs = this.#deps.clock.monotonicMs();
    const isSettling = this.#deps.isSettling();
    return [...state.nodes.values()].flatMap(({ node: { id, name, state: role } }) => {
      const known = this.#deps.heartbeats.of(id)?.knownEpoch ?? 0;
      if (role === "retired" || !isUnknownEpoch(state, known)) {
        this.#since.delete(id);
        return [];
      }
      // Nobody is listened to before all members were heard.
      const sinceMs = isSettling ? nowMs : (this.#since.get(id) ?? nowMs);
      this.#since.set(id, sinceMs);
      return [{ id, name, sinceMs }];
    });
  }

  /** Whether what a node will report may change where replicas belong. */
  isAwaited(state: ClusterState): boolean {
    const { clock, patienceMs } = this.#deps;
    return this.#reporters(state).some(({ sinceMs }) => clock.monotonicMs() - sinceMs < patienceMs);
  }

  /** What could not be adopted. */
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
        remedy: "a node of 0.1.0 does once it is upgraded (docs/operations/metadata.md)",
        nodes,
      }),
    ];
  }

  /** Lifts the numbers that are given above all that a node has seen, so that none of them is given again. */
  async heed({ knownEpoch, knownTable = 0, replicas }: RegisterRequest): Promise<void> {
    const replica = replicas.reduce((highest, [id]) => Math.max(highest, id), 0);
    const known = { epoch: knownEpoch, table: knownTable, replica };
    const { executor, clock } = this.#deps;
    await executor.mutate((state) => riseAboveKnown(state, known, clock.wallMs()));
  }

  /** Takes over what a node's topology has more. */
  async take(request: ReportTopologyRequest): Promise<ApiReply> {
    const { clock, executor, heartbeats, logger, isSettling } = this.#deps;
    const decoded = decodeTopology(request.topology);
    if (!decoded.ok) return fault("BadRequest", `topology, ${decoded.path}: ${decoded.message}`, "topology");
    const found = decoded.value;
    const clusterId = executor.state?.clusterId;
    if (found.clusterId !== clusterId) {
      return fault("WrongCluster", `this is cluster ${clusterId}, the topology is of ${found.clusterId}`);
    }
    // Who is there says which of two nodes of one name goes on.
    if (isSettling()) return fault("ManagerSettling", "this manager was just elected and waits for all members");
    let tooLarge = false;
    const before = executor.state;
    const state = await executor.mutateUnguarded((current) => {
      const next = adoptTopology(current, found, {
        nowMs: clock.wallMs(),
        isHeard: (node) => heartbeats.of(node) !== undefined,
        positionOf: (replica) => heartbeats.positionOf(replica),
        keptEpochOf: (node) => heartbeats.of(node)?.keptEpoch ?? 0,
        wasDeclared: (table) => this.#declared.has(table),
      });
      tooLarge = isTooLarge(next);
      return tooLarge ? current : next;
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
