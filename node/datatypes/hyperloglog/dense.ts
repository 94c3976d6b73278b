/**
 * The dense form of a HyperLogLog's registers (docs/formats/hyperloglog.md): six bits each, from the least significant
 * bit of the first byte on. Three bytes hold four registers.
 *
 * Example: the registers 1, 2, 3, 4 are 81 30 10.
 */

import { REGISTER_COUNT } from "./element-hash.ts";
import type { RankHistogram } from "./estimate.ts";

export const DENSE_BYTES = (REGISTER_COUNT * 6) / 8;
const REGISTER_MASK = 63;

/** Returns register `index`. The registers begin at `buf[start]`. */
export function readDenseRegister(buf: Buffer, start: number, index: number): number {
  return (readGroup(buf, start + 3 * (index >>> 2)) >>> (6 * (index & 3))) & REGISTER_MASK;
}

/** Sets register `index`. The registers begin at `body[0]`. */
export function writeDenseRegister(body: Buffer, index: number, rank: number): void {
  const at = 3 * (index >>> 2);
  const shift = 6 * (index & 3);
  const group = (readGroup(body, at) & ~(REGISTER_MASK << shift)) | (rank << shift);
  body[at] = group;
  body[at + 1] = group >>> 8;
  body[at + 2] = group >>> 16;
}

/** Merges the dense registers at `buf[start]` into `ranks`, keeping the maximum of each. `ranks` has one byte per register. */
export function mergeDense(ranks: Uint8Array, buf: Buffer, start: number): void {
  for (let index = 0, at = start; index < REGISTER_COUNT; at += 3) {
    let group = readGroup(buf, at);
    for (const end = index + 4; index < end; index++, group >>>= 6) {
      // Take the maximum without a branch, which the CPU would mispredict half of the time.
      const surplus = (group & REGISTER_MASK) - (ranks[index] as number);
      ranks[index] = (ranks[index] as number) + (surplus & ~(surplus >> 31));
    }
  }
}

/** Adds the registers that begin at `buf[start]` to the histogram. */
export function countDense(histogram: RankHistogram, buf: Buffer, start: number): void {
  for (let at = start, end = start + DENSE_BYTES; at < end; at += 3) {
    const group = readGroup(buf, at);
    histogram.add(group & REGISTER_MASK, 1);
    histogram.add((group >>> 6) & REGISTER_MASK, 1);
    histogram.add((group >>> 12) & REGISTER_MASK, 1);
    histogram.add(group >>> 18, 1);
  }
}

/** Writes `ranks` into `body` in the dense form. */
export function packDense(body: Buffer, ranks: Uint8Array): void {
  for (let index = 0; index < REGISTER_COUNT; index++) writeDenseRegister(body, index, ranks[index] as number);
}

function readGroup(buf: Buffer, at: number): number {
  return (buf[at] as number) | ((buf[at + 1] as number) << 8) | ((buf[at + 2] as number) << 16);
}
