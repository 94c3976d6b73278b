/**
 * Frees the buffers of a stream of data soon after their use. A copy of a slot makes thousands of buffers for each megabyte of
 * heap, and V8 goes by the heap. Left to itself it frees 64 MiB of them at once, by a full collection of 10 to 30 ms.
 * Collecting only the young objects after every few MiB takes about a millisecond.
 */

const SWEEP_EVERY_BYTES = 3 * 1024 * 1024;
/** Freeing an entry's buffers takes as long as freeing so many bytes does. */
const ENTRY_BYTES = 1024;
/** Memory outside the heap that may wait for a full collection. */
const MAX_ABANDONED_BYTES = 32 * 1024 * 1024;

export class BufferSweeper {
  readonly #collectYoung: () => void;
  readonly #collectAll: () => void;
  #unsweptBytes = 0;
  #abandonedBytes = 0;

  constructor(collectYoung: () => void, collectAll: () => void) {
    this.#collectYoung = collectYoung;
    this.#collectAll = collectAll;
  }

  /** A library holds so many bytes that V8 does not know of, and that only a full collection frees. */
  readonly noteAbandoned = (sizeBytes: number): void => {
    this.#abandonedBytes += sizeBytes;
    if (this.#abandonedBytes < MAX_ABANDONED_BYTES) return;
    this.#abandonedBytes = 0;
    this.#collectAll();
  };

  /** So many entries, with so many bytes together, were given buffers that will be garbage soon. */
  readonly note = (count: number, sizeBytes: number): void => {
    this.#unsweptBytes += sizeBytes + count * ENTRY_BYTES;
    if (this.#unsweptBytes < SWEEP_EVERY_BYTES) return;
    this.#unsweptBytes = 0;
    this.#collectYoung();
  };
}
