/**
 * CLIENT PAUSE: until a moment, commands of clients (all, or those that write) wait instead of running. The
 * administrator pauses every table's clients, others those of their own table.
 * Invariant: who waits is connected; a client waits for one command at most.
 */

import type { Clock, Timer } from "../../base/clock.ts";

/** Who waits: a client, as far as the pause needs it. */
interface Waiter {
  wake(): void;
}

interface Pause {
  readonly what: "all" | "write";
  readonly endMs: number;
}

/** Whose clients: a table's id, or those of every table and of the administrator. */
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

  /** Clients whose command waits. */
  get waitingCount(): number {
    return this.#waiting.size;
  }

  get isActive(): boolean {
    return this.#pauses.size > 0;
  }

  /** Begins or prolongs pauses; the stronger of two kinds and the later of two ends hold. */
  begin(scopes: readonly PauseScope[], durationMs: number, what: "all" | "write"): void {
    const nowMs = this.#clock.monotonicMs();
    for (const scope of scopes) {
      const earlier = this.#pauses.get(scope);
      const endMs = Math.max(earlier?.endMs ?? 0, nowMs + durationMs);
      this.#pauses.set(scope, { what: earlier?.what === "all" ? "all" : what, endMs });
    }
    this.#schedule();
  }

  /** Ends pauses, with that of every table all: those who wait go on, or wait for another one. */
  end(scopes: readonly PauseScope[]): void {
    if (scopes.includes("every")) this.#pauses.clear();
    else for (const scope of scopes) this.#pauses.delete(scope);
    this.#wakeAll();
    this.#schedule();
  }

  /** Whether a command of the table's client has to wait; undefined: of who is no table's client, whom no table holds. */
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

  /** The client has left. */
  forget(waiter: Waiter): void {
    this.#waiting.delete(waiter);
  }

  /** Sets the timer anew. */
  #schedule(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#pauses.size === 0) return;
    let firstMs = Number.POSITIVE_INFINITY;
    for (const { endMs } of this.#pauses.values()) firstMs = Math.min(firstMs, endMs);
    this.#timer = this.#clock.after(Math.max(0, firstMs - this.#clock.monotonicMs()), () => this.#endPast(firstMs));
  }

  /** Ends what has its end at `nowMs` or before. */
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
