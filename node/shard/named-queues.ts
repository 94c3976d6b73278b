/** Named FIFO queues. Each caller waits until all earlier callers in its queue have left. An empty queue takes no memory. */

export interface QueuePlace {
  /** Resolves when all earlier callers have left the queue. Undefined if the queue was empty. */
  readonly before: Promise<void> | undefined;
  /** Leaves the queue. It may be called before `before` resolves. */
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
