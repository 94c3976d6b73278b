/** Queues by name, in which each waits until all who entered earlier have left. An empty queue takes no memory. */

export interface QueuePlace {
  /** Resolves when it is this one's turn; undefined where it is already. */
  readonly before: Promise<void> | undefined;
  /** May be called before its turn has come. */
  readonly leave: () => void;
}

export class NamedQueues {
  readonly #ends = new Map<string, Promise<void>>();

  /** Whether anybody is in the queue. */
  has(name: string): boolean {
    return this.#ends.has(name);
  }

  enter(name: string): QueuePlace {
    const before = this.#ends.get(name);
    const { promise: left, resolve: leave } = Promise.withResolvers<void>();
    const end = Promise.all([before, left]).then(() => {
      if (this.#ends.get(name) === end) this.#ends.delete(name);
    });
    this.#ends.set(name, end);
    return { before, leave };
  }
}
