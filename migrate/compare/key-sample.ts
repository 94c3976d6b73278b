/** A uniform sample of keys whose number is not known beforehand (reservoir sampling). */

export class KeySample {
  /** The sample. Every key that was passed to `offer` is equally likely to be in it. */
  readonly keys: Buffer[] = [];
  readonly #size: number;
  readonly #random: () => number;
  #offeredCount = 0;

  constructor(size: number, random: () => number) {
    this.#size = size;
    this.#random = random;
  }

  offer(key: Buffer): void {
    const index =
      this.keys.length < this.#size ? this.keys.length : Math.floor(this.#random() * (this.#offeredCount + 1));
    this.#offeredCount++;
    // Copy the key. It is a view into a whole reply, and would keep that reply in memory.
    if (index < this.#size) this.keys[index] = Buffer.from(key);
  }
}
