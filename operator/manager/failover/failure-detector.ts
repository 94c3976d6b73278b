/**
 * Says which nodes have failed, from the word of their peers (core/witnesses.ts) and their own pulse. Broken links and a
 * process that is gone are a failure at once. Silence is one after the time of detection, unless the node is only busy.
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
  /** A pulse has changed. */
  readonly onNews: () => void;
}

/** A pulse is taken again after this time. */
const PULSE_AGE_MS = 200;
/** After a long turn or a start, a node has so long to be linked again and for its peers to say so. */
const EXCUSE_MS = 3000;

interface Watched {
  pulse: Pulse | undefined;
  /** Infinity while a pulse is being taken. */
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

  /** The node's silence does not count for a while. */
  excuse(node: NodeId): void {
    this.#excusedUntilMs.set(node, this.#deps.clock.monotonicMs() + EXCUSE_MS);
  }

  /** Since when every probe has found the node's process gone. */
  goneSinceMs(node: NodeId): number | undefined {
    return this.#watched.get(node)?.goneSinceMs;
  }

  /** The absent leaders that have failed. */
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

  /** The last pulse since the node's absence began. */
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
