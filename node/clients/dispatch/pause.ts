/**
 * CLIENT PAUSE: all commands, or only writes, wait until a deadline. The administrator pauses the clients of every table.
 * Other users pause the clients of their own table.
 * Invariant: every waiting client is still connected, and has at most one waiting command.
 */

import type { Clock, Timer } from "../../base/clock.ts";

/** A client whose command waits for a pause to end. */
interface Waiter {
  wake(): void;
}

interface Pause {
  readonly what: "all" | "write";
  readonly endMs: number;
}

/** The clients that a pause applies to. A number is a table id. "every" covers all tables and the administrator. */
export type PauseScope = number | "every";

export class ClientPause {
  readonly #clock: Clock;
  readonly #pauses = new Map<PauseScope, Pause>();
  /** The timer of the pause that ends first. */
  #timer: Timer | undefined;
  #waiting = new Set<Waiter>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of clients whose command is delayed by CLIENT PAUSE. */
  get waitingCount(): number {
    return this.#waiting.size;
  }

  get isActive(): boolean {
    return this.#pauses.size > 0;
  }

  /** Begins or extends pauses. If a scope is already paused, the stricter mode and the later deadline apply. */
  begin(scopes: readonly PauseScope[], durationMs: number, what: "all" | "write"): void {
    const nowMs = this.#clock.monotonicMs();
    for (const scope of scopes) {
      const earlier = this.#pauses.get(scope);
      const endMs = Math.max(earlier?.endMs ?? 0, nowMs + durationMs);
      this.#pauses.set(scope, { what: earlier?.what === "all" ? "all" : what, endMs });
    }
    this.#schedule();
  }

  /** Ends the pauses of these scopes. "every" ends all pauses. Waiting clients are woken, and wait again if another pause applies. */
  end(scopes: readonly PauseScope[]): void {
    if (scopes.includes("every")) this.#pauses.clear();
    else for (const scope of scopes) this.#pauses.delete(scope);
    this.#wakeAll();
    this.#schedule();
  }

  /**
   * Returns whether a command must wait. `tableId` is undefined for a client that belongs to no table,
   * which only an "every" pause affects.
   */
  holds(tableId: number | undefined, isWrite: boolean): boolean {
    if (holds(this.#pauses.get("every"), isWrite)) return true;
    return tableId !== undefined && holds(this.#pauses.get(tableId), isWrite);
  }

  /** Wakes the client at the end of the pause. */
  wait(waiter: Waiter): void {
    this.#waiting.add(waiter);
  }

  isWaiting(waiter: Waiter): boolean {
    return this.#waiting.has(waiter);
  }

  /** Removes a client that has disconnected. */
  forget(waiter: Waiter): void {
    this.#waiting.delete(waiter);
  }

  /** Sets the timer for the pause that ends first. */
  #schedule(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#pauses.size === 0) return;
    let firstMs = Number.POSITIVE_INFINITY;
    for (const { endMs } of this.#pauses.values()) firstMs = Math.min(firstMs, endMs);
    this.#timer = this.#clock.after(Math.max(0, firstMs - this.#clock.monotonicMs()), () => this.#endPast(firstMs));
  }

  /** Ends the pauses whose deadline is at or before `nowMs`. */
  #endPast(nowMs: number): void {
    for (const [scope, { endMs }] of [...this.#pauses]) if (endMs <= nowMs) this.#pauses.delete(scope);
    this.#wakeAll();
    this.#schedule();
  }

  #wakeAll(): void {
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const waiter of waiting) waiter.wake();
  }
}

function holds(pause: Pause | undefined, isWrite: boolean): boolean {
  return pause !== undefined && (pause.what === "all" || isWrite);
}
