/**
 * Measures how long a node's slots were not served during its restart. Times are monotonic milliseconds.
 * The pause starts with the node's last ready heartbeat.
 * It ends with the first heartbeat in which the node serves all its slots again.
 * The result can be too short by up to one heartbeat interval.
 * The state is in memory only, so a pause that spans a change of the leading manager is not measured.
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
   * Whether the node has restarted and does not serve all its slots again yet.
   * If false, the caller can skip checking the node's slots.
   */
  isPaused(node: NodeId): boolean {
    return this.#open.has(node);
  }

  /**
   * Records that the node is ready. After a restart, call this only once the node serves all its slots again.
   * The first call after a restart returns how long those slots were not served. Other calls return undefined.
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
