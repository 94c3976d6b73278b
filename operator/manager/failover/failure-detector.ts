/**
 * Decides which nodes have failed, from their peers' reports (core/witnesses.ts) and a liveness probe.
 * A node has failed at once if its links are broken and its process is gone.
 * A silent node has failed after the detection time, unless it is only busy.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { slotsAssignedTo } from "../core/slot-changes.ts";
import type { Absence } from "./core/witnesses.ts";
import type { Pulse, TakePulse } from "./node-pulse.ts";

export interface FailureDetectorDeps {
  readonly clock: Clock;
  readonly takePulse: TakePulse;
  /** Called when the result of a node's liveness probe changes. */
  readonly onNews: () => void;
}

/** The minimum interval between two liveness probes of a node. */
const PULSE_AGE_MS = 200;
/**
 * The grace period after a node has started or blocked its event loop.
 * It lets the node reconnect, and its peers report the new links.
 */
const EXCUSE_MS = 3000;

interface Watched {
  pulse: Pulse | undefined;
  /** When the last liveness probe finished. Infinity while a probe is in flight. */
  takenMs: number;
  goneSinceMs?: number | undefined;
}

export class FailureDetector {
  readonly #deps: FailureDetectorDeps;
  readonly #watched = new Map<NodeId, Watched>();
  readonly #excusedUntilMs = new Map<NodeId, number>();

  constructor(deps: FailureDetectorDeps) {
    this.#deps = deps;
  }

  /** Starts a grace period in which the node's silence does not count as a failure. */
  excuse(node: NodeId): void {
    this.#excusedUntilMs.set(node, this.#deps.clock.monotonicMs() + EXCUSE_MS);
  }

  /** Since when every probe has found the node's process gone. */
  goneSinceMs(node: NodeId): number | undefined {
    return this.#watched.get(node)?.goneSinceMs;
  }

  /** The nodes in `absences` that lead slots and count as failed. */
  findFailed(state: ClusterState, absences: ReadonlyMap<NodeId, Absence>): NodeId[] {
    const nowMs = this.#deps.clock.monotonicMs();
    const leaders = [...absences.keys()].filter((node) => slotsAssignedTo(state, node).length > 0);
    for (const node of this.#watched.keys()) if (!leaders.includes(node)) this.#watched.delete(node);
    return leaders.filter((node) => {
      const pulse = this.#pulseOf(present(state.nodes.get(node), "a member").node, nowMs);
      const absence = absences.get(node);
      if (pulse === undefined || absence === "quiet") return false;
      return pulse === "gone" || (absence === "missed" && nowMs >= (this.#excusedUntilMs.get(node) ?? nowMs));
    });
  }

  /** The latest probe result since the node became absent. Starts the next probe if it is due. */
  #pulseOf(node: TopologyNode, nowMs: number): Pulse | undefined {
    const watched = this.#watched.get(node.id) ?? { pulse: undefined, takenMs: Number.NEGATIVE_INFINITY };
    this.#watched.set(node.id, watched);
    if (nowMs - watched.takenMs >= PULSE_AGE_MS) void this.#take(node, watched);
    return watched.pulse;
  }

  async #take(node: TopologyNode, watched: Watched): Promise<void> {
    const before = watched.pulse;
    watched.takenMs = Number.POSITIVE_INFINITY;
    watched.pulse = await this.#deps.takePulse(node);
    watched.takenMs = this.#deps.clock.monotonicMs();
    watched.goneSinceMs = watched.pulse === "gone" ? (watched.goneSinceMs ?? watched.takenMs) : undefined;
    if (watched.pulse === "busy") this.excuse(node.id);
    if (watched.pulse !== before) this.#deps.onNews();
  }
}
