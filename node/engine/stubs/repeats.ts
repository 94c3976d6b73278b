/** Estimates how often stubs have answered each key. It is a small hash table in which a collision resets the count. */

const PLACES = 1024;

export class Repeats {
  readonly #hashes = new Uint32Array(PLACES);
  readonly #counts = new Uint32Array(PLACES);

  /** Counts a lookup, and returns the key's count. `hash` is unsigned. */
  count(hash: number): number {
    const at = hash % PLACES;
    const count = this.#hashes[at] === hash ? (this.#counts[at] as number) + 1 : 1;
    this.#hashes[at] = hash;
    this.#counts[at] = count;
    return count;
  }
}
