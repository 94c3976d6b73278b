/**
 * Keeps records that are read only once from displacing the rest of the cache.
 * A record that is loaded from the database enters a short FIFO queue. If it is not used again before it leaves the queue, the
 * cache evicts it. The queue is long enough for a client to read a key and then write it.
 * The hashes of these evicted records are remembered. If such a record is loaded again, it is cached without entering the queue.
 *
 * A ref in the queue can be stale, because the entry may have moved or been freed. So the cache checks its index before evicting.
 */

import type { Ref } from "./slab.ts";

/** The share of the cache that the records in the queue may take. */
const QUEUE_SHARE = 1 / 10;
/**
 * The cache bytes per position in the probation queue, and per remembered hash of an evicted record.
 * With these ratios, the queue and the hashes take at most 1 % of the cache.
 */
const BYTES_PER_PLACE = 2048;
const BYTES_PER_HASH = 512;
const MIN_PLACES = 32;
/** The 32-bit words per queued record: its ref, its hash from `mixEntryHash`, and the size of its slab item. */
const WORDS = 3;

export class Probation {
  /** The memory of the queue and of the table of fingerprints. */
  readonly sizeBytes: number;
  readonly #places: Int32Array;
  readonly #capacity: number;
  /** A hash table with the 16-bit fingerprints of records that were evicted from the queue. A collision overwrites. */
  readonly #rejected: Uint16Array;
  #first = 0;
  #count = 0;
  #queuedBytes = 0;

  constructor(cacheBytes: number) {
    this.#capacity = Math.max(MIN_PLACES, Math.floor(cacheBytes / BYTES_PER_PLACE));
    this.#places = new Int32Array(WORDS * this.#capacity);
    this.#rejected = new Uint16Array(Math.max(MIN_PLACES, Math.floor(cacheBytes / BYTES_PER_HASH)));
    this.sizeBytes = this.#places.byteLength + this.#rejected.byteLength;
  }

  /**
   * Whether the queue is too long, so that its oldest record should leave. `limitBytes` is the cache's limit.
   * The queue is shortened only between commands, so half of its positions are kept free for the next command's reads.
   */
  isOver(limitBytes: number): boolean {
    return this.#queuedBytes > QUEUE_SHARE * limitBytes || 2 * this.#count > this.#capacity;
  }

  /**
   * Adds a record that was just loaded from the database to the queue.
   * Does nothing if the queue is full, or if the record was recently evicted from it. The record then simply stays cached.
   */
  add(ref: Ref, mixed: number, itemBytes: number): void {
    if (this.#count === this.#capacity || this.#rejected[this.#placeOf(mixed)] === fingerprintOf(mixed)) return;
    const at = WORDS * ((this.#first + this.#count++) % this.#capacity);
    this.#places[at] = ref;
    this.#places[at + 1] = mixed;
    this.#places[at + 2] = itemBytes;
    this.#queuedBytes += itemBytes;
  }

  get oldestRef(): Ref {
    return this.#places[WORDS * this.#first] as number;
  }

  get oldestMixed(): number {
    return this.#places[WORDS * this.#first + 1] as number;
  }

  /** Takes the oldest record out of the queue. */
  shift(wasEvicted: boolean): void {
    if (wasEvicted) this.#rejected[this.#placeOf(this.oldestMixed)] = fingerprintOf(this.oldestMixed);
    this.#queuedBytes -= this.#places[WORDS * this.#first + 2] as number;
    this.#first = (this.#first + 1) % this.#capacity;
    this.#count--;
  }

  #placeOf(mixed: number): number {
    return (mixed >>> 1) % this.#rejected.length;
  }
}

/** Returns a 16-bit fingerprint. It is never 0, which marks an empty bucket. */
function fingerprintOf(mixed: number): number {
  return mixed >>> 16 || 1;
}
