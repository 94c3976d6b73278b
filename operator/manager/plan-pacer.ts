/**
 * Rate-limits the planning passes that registrations and heartbeats trigger.
 * Each pass walks all slots, and can create an epoch that every node must write to disk.
 * If each of n nodes triggered its own pass, that would make n² writes.
 *
 * Invariant: a request for a pass is never satisfied by a pass that began before the request.
 */

import type { Clock, Timer } from "../../node/base/clock.ts";

/** In a cluster of at most this many nodes, planning is never delayed. */
const UNPACED_NODES = 12;
/** Each node beyond `UNPACED_NODES` adds this to the minimum time between planning passes. */
const GAP_PER_NODE_MS = 3;
const MAX_GAP_MS = 250;

export interface PlanPacerDeps {
  readonly clock: Clock;
  readonly countNodes: () => number;
  /** Runs one planning pass. The promise must not reject. */
  readonly plan: () => Promise<void>;
}

export class PlanPacer {
  readonly #deps: PlanPacerDeps;
  #plannedMs = Number.NEGATIVE_INFINITY;
  #next: (PromiseWithResolvers<void> & { readonly timer: Timer }) | undefined;

  constructor(deps: PlanPacerDeps) {
    this.#deps = deps;
  }

  /**
   * Requests a planning pass, and resolves when it has finished. The pass runs at once unless the previous one was too recent.
   * All requests that have to wait share one later pass.
   */
  request(): Promise<void> {
    if (this.#next !== undefined) return this.#next.promise;
    const { clock, countNodes } = this.#deps;
    const gapMs = Math.min(MAX_GAP_MS, GAP_PER_NODE_MS * (countNodes() - UNPACED_NODES));
    const waitMs = this.#plannedMs + gapMs - clock.monotonicMs();
    if (waitMs <= 0) return this.#plan();
    const next = { ...Promise.withResolvers<void>(), timer: clock.after(waitMs, () => next.resolve(this.#plan())) };
    this.#next = next;
    return next.promise;
  }

  /** Cancels the scheduled pass, and resolves the requests that are waiting for it. */
  close(): void {
    this.#next?.timer.cancel();
    this.#next?.resolve();
    this.#next = undefined;
  }

  #plan(): Promise<void> {
    this.#next = undefined;
    this.#plannedMs = this.#deps.clock.monotonicMs();
    return this.#deps.plan();
  }
}
