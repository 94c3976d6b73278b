/**
 * Keeps the headers of the long records that were last read without their bodies. A head must never enter the cache as a record,
 * so each header stays in a pin, which follows every later write of its key (pins.ts).
 */

import type { EntryName, Pin, Pins } from "./pins.ts";

/** A header must outlast the reads that are pending with it. This many take about 2.5 MB. */
const MAX_HEADS = 8192;

export class RecentHeads {
  readonly #pins: Pins;
  readonly #ring: Pin[] = [];
  #next = 0;

  constructor(pins: Pins) {
    this.#pins = pins;
  }

  get count(): number {
    return this.#ring.length;
  }

  /** Keeps the header in `head`, which must be the current one of an uncached record. Returns false if there are too many pins. */
  keep(entry: EntryName, head: Buffer): boolean {
    const pin = this.#pins.take(entry, false);
    if (pin === undefined) return false;
    this.#pins.copyHead(pin, head);
    const oldest = this.#ring[this.#next];
    this.#ring[this.#next] = pin;
    this.#next = (this.#next + 1) % MAX_HEADS;
    if (oldest !== undefined) this.#pins.release(oldest);
    return true;
  }
}
