/**
 * Measures how long a node's slots were not served during its restart. The pause runs from the last heartbeat in which the node
 * was ready to the first in which it serves all its slots again. The result is at most one heartbeat interval too short.
 * In memory only, so a pause during which another manager took over is not measured. Times are monotonic milliseconds.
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

  /**
   * Called when a process of the node registers.
   * @param start.slots how many slots the node leads.
   */
  registered(node: NodeId, start: { readonly startId: string; readonly slots: number }): void {
    const ready = this.#ready.get(node);
    // If the node restarted again before it became ready, keep measuring the pause that its first restart began.
    if (ready === undefined || ready.startId === start.startId || this.#open.has(node)) return;
    if (start.slots > 0) this.#open.set(node, { slots: start.slots, sinceMs: ready.readyMs });
  }

  /**
   * Whether the node has restarted and does not serve all its slots yet.
   * Only then does the caller need to check which slots the node serves.
   */
  isPaused(node: NodeId): boolean {
    return this.#open.has(node);
  }

  /**
   * Records that the node is ready. After a restart, call this only once the node serves all its slots again.
   * Returns the pause that has now ended, if any.
   */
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
