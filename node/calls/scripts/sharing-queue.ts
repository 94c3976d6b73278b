/**
 * Lets each table send only a few megabytes of new scripts to the peers at a time. More would overflow the bus, which then drops the
 * messages of all tables.
 *
 * Invariant: a table waits only for its own scripts, and these are sent in their order.
 */

/** A table's next script waits while so many bytes of its scripts are unconfirmed. */
const WINDOW_BYTES = 1024 * 1024;

interface TableQueue {
  unconfirmedBytes: number;
  readonly waiting: (() => void)[];
}

export class SharingQueue {
  readonly #tables = new Map<number, TableQueue>();

  /** Calls `send` now or when the table has room, and resolves after it. `send` must not reject. */
  add(table: number, sizeBytes: number, send: () => Promise<unknown>): Promise<void> {
    const queue = this.#tables.getOrInsertComputed(table, () => ({ unconfirmedBytes: 0, waiting: [] }));
    const { promise, resolve } = Promise.withResolvers<void>();
    // Add 1, so that even an empty script keeps `unconfirmedBytes` above 0.
    // The table's queue is deleted when that count reaches 0.
    const countedBytes = sizeBytes + 1;
    queue.waiting.push(() => {
      queue.unconfirmedBytes += countedBytes;
      void send().then(() => {
        queue.unconfirmedBytes -= countedBytes;
        this.#sendWaiting(table, queue);
        resolve();
      });
    });
    this.#sendWaiting(table, queue);
    return promise;
  }

  #sendWaiting(table: number, queue: TableQueue): void {
    while (queue.waiting.length > 0 && queue.unconfirmedBytes < WINDOW_BYTES) queue.waiting.shift()?.();
    if (queue.unconfirmedBytes === 0) this.#tables.delete(table);
  }
}
