/** Lets a bounded number of tasks run at once; the others wait their turn, first come first served. */

import { assert } from "../base/assert.ts";

export class Gate {
  #limit: number;
  #running = 0;
  #waiting: (() => void)[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Changes the limit. Lowering it does not stop tasks that are already running. */
  setLimit(limit: number): void {
    this.#limit = limit;
    this.#admit();
  }

  /** Runs `task` once the limit allows it, and returns its result. */
  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#running >= this.#limit) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#running++;
    try {
      return await task();
    } finally {
      assert(this.#running > 0, "a running task holds a place");
      this.#running--;
      this.#admit();
    }
  }

  /** Starts waiting tasks. Each is counted as running before it wakes, so that a new task cannot take its place. */
  #admit(): void {
    while (this.#running < this.#limit && this.#waiting.length > 0) {
      this.#running++;
      this.#waiting.shift()?.();
    }
  }
}
