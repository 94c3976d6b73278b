/**
 * CountCache: remembers the estimates of recently counted dense HyperLogLogs.
 * Redis stores the estimate in the value. Here a read must not write, and comparing the registers is far cheaper than counting them.
 * An entry is used only if all its registers are equal, so no write has to invalidate it.
 */

import { readI32LE } from "../../base/bytes/bytes.ts";
import { countDense, DENSE_BYTES } from "./dense.ts";
import { estimateCount, RankHistogram } from "./estimate.ts";

/** The cache has 2^INDEX_BITS entries of 12 KiB, which it allocates as it needs them. */
const INDEX_BITS = 6;
/** The entry for a value is chosen by one word in every SAMPLE_STEP_BYTES. */
const SAMPLE_STEP_BYTES = 128;

interface Entry {
  readonly registers: Buffer;
  readonly count: number | bigint;
}

export class CountCache {
  readonly #entries = new Array<Entry | undefined>(2 ** INDEX_BITS).fill(undefined);
  readonly #histogram = new RankHistogram();

  /** Returns the estimate for the dense registers that begin at `buf[start]`. */
  estimate(buf: Buffer, start: number): number | bigint {
    const end = start + DENSE_BYTES;
    const index = chooseEntry(buf, start);
    const entry = this.#entries[index];
    if (entry?.registers.compare(buf, start, end) === 0) return entry.count;
    countDense(this.#histogram.clear(), buf, start);
    const count = estimateCount(this.#histogram);
    const registers = entry?.registers ?? Buffer.allocUnsafeSlow(DENSE_BYTES);
    buf.copy(registers, 0, start, end);
    this.#entries[index] = { registers, count };
    return count;
  }
}

function chooseEntry(buf: Buffer, start: number): number {
  let hash = 0;
  for (let at = 0; at < DENSE_BYTES; at += SAMPLE_STEP_BYTES)
    hash = Math.imul(hash ^ readI32LE(buf, start + at), 0x9e3779b1);
  return hash >>> (32 - INDEX_BITS);
}
