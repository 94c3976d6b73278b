/** Counts the lookups of the keys that stubs have answered most recently. Keys share places, so the counts are estimates. */

const PLACES = 1024;

export class Repeats {
  readonly #hashes = new Uint32Array(PLACES);
  readonly #counts = new Uint32Array(PLACES);

  /** Counts a lookup, and returns how many the key has had since it took its place. `hash` is unsigned. */
  count(hash: number): number {
    const at = hash % PLACES;
    const count = this.#hashes[at] === hash ? (this.#counts[at] as number) + 1 : 1;
    this.#hashes[at] = hash;
    this.#counts[at] = count;
    return count;
  }
}
