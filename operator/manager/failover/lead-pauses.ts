/**
 * How long the slots that a node led were not served around its restart: from the last heartbeat in which it was ready to
 * the first in which it serves all of them again. As exact as heartbeats come, never too short by more than one.
 * In memory only: a pause in which another manager took over is not known. Times are monotonic milliseconds.
 */

import type { LeadPause } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";

interface Heard {
  readonly startId: string;
  readonly readyMs: number;
}

export class LeadPauses {
  readonly #ready = new Map<NodeId, Heard>();
  readonly #open = new Map<NodeId, { readonly slots: number; readonly sinceMs: number }>();
  readonly #last = new Map<NodeId, LeadPause>();

  /** A process of the node registered. @param slots what it leads. */
  registered(node: NodeId, start: { readonly startId: string; readonly slots: number }): void {
    const ready = this.#ready.get(node);
    // One that was not ready yet when it died again: its pause goes on.
    if (ready === undefined || ready.startId === start.startId || this.#open.has(node)) return;
    if (start.slots > 0) this.#open.set(node, { slots: start.slots, sinceMs: ready.readyMs });
  }

  /** Whether the next heartbeat may end a pause: only then it must be known what is served. */
  isPaused(node: NodeId): boolean {
    return this.#open.has(node);
  }

  /** The node was ready; where it was paused it serves all that it leads. The pause that ended, if one did. */
  served(
    node: NodeId,
    now: { readonly startId: string; readonly nowMs: number; readonly wallMs: number },
  ): LeadPause | undefined {
    const open = this.#open.get(node);
    this.#open.delete(node);
    this.#ready.set(node, { startId: now.startId, readyMs: now.nowMs });
    if (open === undefined) return undefined;
    const pause = {
      slots: open.slots,
      durationMs: Math.round(now.nowMs - open.sinceMs),
      endedMs: Math.round(now.wallMs),
    };
    this.#last.set(node, pause);
    return pause;
  }

  lastOf(node: NodeId): LeadPause | undefined {
    return this.#last.get(node);
  }
}
