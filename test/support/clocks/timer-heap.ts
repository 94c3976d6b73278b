/** The timers of a virtual clock as a binary min-heap, ordered by due time and then by insertion order. */

import type { Timer } from "../../../node/base/clock.ts";

export class Pending implements Timer {
  readonly atMs: number;
  readonly sequence: number;
  readonly run: () => void;
  /** The timer's index in the heap, or -1 after its removal. */
  index = -1;
  readonly #heap: TimerHeap;

  constructor(heap: TimerHeap, atMs: number, run: () => void) {
    this.#heap = heap;
    this.atMs = atMs;
    this.sequence = heap.addedCount;
    this.run = run;
  }

  readonly cancel = (): void => this.#heap.remove(this);
}

function isBefore(a: Pending, b: Pending): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.sequence < b.sequence);
}

export class TimerHeap {
  addedCount = 0;
  readonly #timers: Pending[] = [];

  get size(): number {
    return this.#timers.length;
  }

  get first(): Pending | undefined {
    return this.#timers[0];
  }

  add(atMs: number, run: () => void): Pending {
    const timer = new Pending(this, atMs, run);
    this.addedCount++;
    this.#settle(timer, this.#timers.push(timer) - 1);
    return timer;
  }

  remove(timer: Pending): void {
    if (timer.index < 0) return;
    const last = this.#timers.pop() as Pending;
    if (last !== timer) this.#settle(last, timer.index);
    timer.index = -1;
  }

  /** Places the timer in the vacant position `from`, and sifts it up or down until the heap is ordered. */
  #settle(timer: Pending, from: number): void {
    const timers = this.#timers;
    let index = from;
    while (index > 0 && isBefore(timer, timers[(index - 1) >> 1] as Pending))
      index = this.#move((index - 1) >> 1, index);
    for (let child = 2 * index + 1; child < timers.length; child = 2 * index + 1) {
      if (child + 1 < timers.length && isBefore(timers[child + 1] as Pending, timers[child] as Pending)) child++;
      if (!isBefore(timers[child] as Pending, timer)) break;
      index = this.#move(child, index);
    }
    timers[index] = timer;
    timer.index = index;
  }

  /** Moves the timer at index `from` to index `to`. Returns `from`, which is then vacant. */
  #move(from: number, to: number): number {
    const timer = this.#timers[from] as Pending;
    this.#timers[to] = timer;
    timer.index = to;
    return from;
  }
}
