/**
 * Which nodes are blocked, and by what. It probes each member whose heartbeat is overdue, whether or not it leads slots.
 * This is only shown to people: failure-detector.ts decides about failovers.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { NodeBusy } from "../../../node/meta/reports/node-busy.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { FindStall, Stall } from "../failover/node-pulse.ts";

/** Shorter than the time after which a node counts as down, so that the cause is known by then. */
const OVERDUE_MS = 750;
const PROBE_PERIOD_MS = 250;
/** A stall outlasts one probe that gets no answer. It also covers the time that a node needs to report again. */
const VALID_MS = 1500;

export interface BusyWatchDeps {
  readonly clock: Clock;
  /** If it is absent, no node is ever shown as busy. */
  readonly findStall?: FindStall;
}

interface Probed {
  /** Infinity while a probe is in flight. */
  nextProbeMs: number;
  last?: { readonly stall: Stall; readonly atMs: number };
}

export class BusyWatch {
  readonly #deps: BusyWatchDeps;
  readonly #probed = new Map<NodeId, Probed>();

  constructor(deps: BusyWatchDeps) {
    this.#deps = deps;
  }

  /** Starts the probes that are due, and forgets the nodes that have reported again. */
  watch(state: ClusterState, view: FailoverView): void {
    for (const id of this.#probed.keys()) if (!state.nodes.has(id)) this.#probed.delete(id);
    for (const [id, { node }] of state.nodes) {
      const silentMs = view.nowMs - (view.reportOf(id)?.lastHeardMs ?? Number.NEGATIVE_INFINITY);
      if (node.state === "retired" || (silentMs < OVERDUE_MS && !view.isAbsent(id))) this.#probed.delete(id);
      else {
        const probed = this.#probed.getOrInsert(id, { nextProbeMs: view.nowMs });
        if (view.nowMs >= probed.nextProbeMs) void this.#probe(node, probed);
      }
    }
  }

  /** Undefined unless a recent probe has found the node blocked. */
  of(state: ClusterState, node: NodeId): NodeBusy | undefined {
    const last = this.#probed.get(node)?.last;
    if (last === undefined || this.#deps.clock.monotonicMs() - last.atMs >= VALID_MS) return undefined;
    const { busyMs, running, isWritingLog } = last.stall;
    const { table: id, ...command } = running ?? {};
    const table = state.tables.get(id as TableId)?.table.name;
    return { durationMs: busyMs, ...(table && { table }), ...command, ...(isWritingLog && { isWritingLog }) };
  }

  async #probe(node: TopologyNode, probed: Probed): Promise<void> {
    const { findStall, clock } = this.#deps;
    probed.nextProbeMs = Number.POSITIVE_INFINITY;
    const stall = await findStall?.(node);
    const atMs = clock.monotonicMs();
    probed.nextProbeMs = atMs + PROBE_PERIOD_MS;
    // A stall that has just ended is reported without its command.
    if (stall !== undefined) probed.last = { stall: { running: probed.last?.stall.running, ...stall }, atMs };
  }
}
