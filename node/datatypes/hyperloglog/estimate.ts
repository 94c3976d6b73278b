/**
 * Estimates the cardinality of a HyperLogLog from its registers. Like Redis, it uses the improved estimator from Otmar Ertl's
 * "New cardinality estimation algorithms for HyperLogLog sketches".
 * It uses only operations that IEEE 754 defines exactly, so every node computes the same number.
 */

import { MAX_RANK, REGISTER_COUNT } from "./element-hash.ts";

/** The estimator's bias correction constant, 1 / (2 ln 2). */
const ALPHA = Math.LOG2E / 2;
/** The count that Redis replies if the estimate overflows a 64-bit integer. Only crafted registers can cause that. */
const BEYOND_INTEGERS = -(2n ** 63n);

/** Counts the registers for each of the 64 possible register values. */
export class RankHistogram {
  readonly counts = new Int32Array(64);

  clear(): this {
    this.counts.fill(0);
    return this;
  }

  add(rank: number, registerCount: number): void {
    this.counts[rank] = (this.counts[rank] as number) + registerCount;
  }

  /** @param ranks one byte for each register. */
  addAll(ranks: Uint8Array): this {
    for (let index = 0; index < REGISTER_COUNT; index++) this.add(ranks[index] as number, 1);
    return this;
  }
}

/** Returns the estimated number of distinct elements. The histogram must cover all registers. */
export function estimateCount({ counts }: RankHistogram): number | bigint {
  let sum = REGISTER_COUNT * tau(1 - (counts[MAX_RANK] as number) / REGISTER_COUNT);
  for (let rank = MAX_RANK - 1; rank >= 1; rank--) sum = (sum + (counts[rank] as number)) / 2;
  sum += REGISTER_COUNT * sigma((counts[0] as number) / REGISTER_COUNT);
  const count = Math.round((ALPHA * REGISTER_COUNT * REGISTER_COUNT) / sum);
  if (Number.isSafeInteger(count)) return count;
  return count < -BEYOND_INTEGERS ? BigInt(count) : BEYOND_INTEGERS;
}

/**
 * The estimator's correction for empty registers: σ(x) = x + Σ x^(2^k) 2^(k-1) over k ≥ 1.
 * x is `share`, the fraction of registers that are 0.
 */
function sigma(share: number): number {
  if (share === 1) return Number.POSITIVE_INFINITY;
  let sum = share;
  for (let power = share * share, weight = 1; sum + power * weight !== sum; power *= power, weight *= 2) {
    sum += power * weight;
  }
  return sum;
}

/**
 * The estimator's correction for saturated registers: τ(x) = (1 - x - Σ (1 - x^(2^-k))² 2^-k) / 3, summed over k ≥ 1.
 * x is `share`, the fraction of registers that have not reached MAX_RANK.
 */
function tau(share: number): number {
  if (share === 0 || share === 1) return 0;
  let sum = 1 - share;
  for (let root = Math.sqrt(share), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) * (1 - root) * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
