/**
 * Keeps records that are read only once from displacing the rest of the cache. A record that was read from the database
 * waits in a short queue, long enough for a write that follows the read. If nobody has used it by the end of the queue, the
 * cache evicts it and its hash is remembered. A record that is read again while its hash is remembered skips the queue.
 *
 * The queue holds hints only. An entry may have moved or gone since it was added, so the cache asks its index before it evicts.
 */

import type { Ref } from "./slab.ts";

/** The share of the cache that the records in the queue may take. */
const QUEUE_SHARE = 1 / 10;
/**
 * The queue has one position per BYTES_PER_PLACE of cache, and one hash is remembered per BYTES_PER_HASH.
 * The two tables take at most 1 % of the cache.
 */
const BYTES_PER_PLACE = 2048;
const BYTES_PER_HASH = 512;
const MIN_PLACES = 32;
/** Each queue position has three words: the ref, the mixed hash, and the size of the slab item. */
const WORDS = 3;

export class Probation {
  /** The memory of the queue and of the table of fingerprints. */
  readonly sizeBytes: number;
  readonly #places: Int32Array;
  readonly #capacity: number;
  /** A fingerprint of each evicted record, at a place that its hash chooses. */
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

  /** Whether the oldest record should leave the queue. Half of the queue is kept free for the reads of one command. */
  isOver(limitBytes: number): boolean {
    return this.#queuedBytes > QUEUE_SHARE * limitBytes || 2 * this.#count > this.#capacity;
  }

  /** Queues a record that was just read. The record stays cached without probation if the queue is full or its hash is remembered. */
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
