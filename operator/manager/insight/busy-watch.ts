/**
 * Finds out which nodes have a blocked event loop, and why.
 * It probes each member whose heartbeat is overdue, whether or not it leads slots.
 * The result is only shown to users: failure-detector.ts decides about failovers.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { NodeBusy } from "../../../node/meta/reports/node-busy.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { FindStall, Stall } from "../failover/liveness-probe.ts";

/** A node is probed after this long without a heartbeat. That is before it counts as down, so the cause is known by then. */
const OVERDUE_MS = 750;
const PROBE_PERIOD_MS = 250;
/**
 * How long a node is shown as busy after a probe found its event loop blocked.
 * This covers one unanswered probe, and the time until the node's next heartbeat.
 */
const VALID_MS = 1500;

export interface BusyWatchDeps {
  readonly clock: Clock;
  /** Probes a node for a blocked event loop. Without it, no node is ever shown as busy. */
  readonly findStall?: FindStall;
}

interface Probed {
  /** When the next probe is due. Infinity while a probe is in flight. */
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

  /** The cause and duration of the node's stall. Undefined unless a recent probe has found the node blocked. */
  of(state: ClusterState, node: NodeId): NodeBusy | undefined {
    const last = this.#probed.get(node)?.last;
    if (last === undefined || this.#deps.clock.monotonicMs() - last.atMs >= VALID_MS) return undefined;
    const { busyMs, running, isWritingLog, diskWaitMs = 0 } = last.stall;
    const { table: id, ...command } = running ?? {};
    const table = state.tables.get(id as TableId)?.table.name;
    const disk = { ...(isWritingLog && { isWritingLog }), ...(2 * diskWaitMs > busyMs && { isWaitingForDisk: true }) };
    return { durationMs: busyMs, ...(table && { table }), ...command, ...disk };
  }

  async #probe(node: TopologyNode, probed: Probed): Promise<void> {
    const { findStall, clock } = this.#deps;
    probed.nextProbeMs = Number.POSITIVE_INFINITY;
    const stall = await findStall?.(node);
    const atMs = clock.monotonicMs();
    probed.nextProbeMs = atMs + PROBE_PERIOD_MS;
    // `running` names the command that stalled the node.
    // The node omits it once the stall has ended, so keep the value from the previous probe.
    if (stall !== undefined) probed.last = { stall: { running: probed.last?.stall.running, ...stall }, atMs };
  }
}
