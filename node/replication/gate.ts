/** Lets a bounded number of tasks run at once; the others wait their turn, first come first served. */

import { assert } from "../base/assert.ts";

export class Gate {
  #limit: number;
  #running = 0;
  #waiting: (() => void)[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Tasks that run beyond a lowered limit go on. */
  setLimit(limit: number): void {
    this.#limit = limit;
    this.#admit();
  }

  /** Runs `task` when its turn has come; gives what it gives. */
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

  /** A place is taken before its task wakes, so that nobody slips in between. */
  #admit(): void {
    while (this.#running < this.#limit && this.#waiting.length > 0) {
      this.#running++;
      this.#waiting.shift()?.();
    }
  }
}
