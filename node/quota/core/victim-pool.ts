/**
 * Chooses the keys to evict ("victims") from samples of keys. Pure.
 * The coldest fifth of each sample is chosen, just as Redis samples five keys to evict one.
 * The next coldest keys are kept as runners-up, and compete with the keys of the next sample.
 */

import type { SampledRecord } from "../../engine/reads/record-sampler.ts";

const SAMPLES_A_VICTIM = 5;
const MAX_RUNNERS_UP = 128;

export interface Candidate extends SampledRecord {
  readonly slot: number;
}

export interface Victim extends Candidate {
  /** The key's rank at the time when it was chosen. The lowest rank is evicted first. */
  readonly rank: number;
}

/**
 * Returns the median rank of the keys that would be evicted from `sample`, which are its lowest-ranked 1/SAMPLES_A_VICTIM.
 * Candidates from earlier samples are not considered. Returns undefined for an empty sample.
 */
export function typicalRankOf(
  sample: readonly Candidate[],
  rankOf: (candidate: Candidate) => number,
): number | undefined {
  return Float64Array.from(sample, rankOf).sort()[Math.floor(sample.length / SAMPLES_A_VICTIM / 2)];
}

export class VictimPool {
  /** The chosen victims, sorted with the coldest last. */
  #victims: Victim[] = [];
  #runnersUp: readonly Victim[] = [];

  get isEmpty(): boolean {
    return this.#victims.length === 0;
  }

  /** The median rank of the keys chosen for eviction, or undefined if there are none. */
  get typicalRank(): number | undefined {
    return this.#victims[this.#victims.length >> 1]?.rank;
  }

  /**
   * Chooses the next keys to evict from `sample`.
   * @param keepsRunnersUp whether to also consider the candidates that are left from earlier samples.
   * Pass false if ranks from different samples cannot be compared.
   */
  refill(sample: readonly Candidate[], rankOf: (candidate: Candidate) => number, keepsRunnersUp: boolean): void {
    const earlier = keepsRunnersUp ? [...this.#runnersUp, ...this.#victims] : [];
    const byName = new Map([...earlier, ...sample].map((one) => [`${one.database} ${one.key}`, one]));
    const ranked = Array.from(byName.values(), ({ slot, database, key, hash, expireAtMs, sizeBytes }) => {
      const victim = { slot, database, key, hash, expireAtMs, sizeBytes, rank: 0 };
      victim.rank = rankOf(victim);
      return victim;
    });
    // Break ties by the low bits of the key's hash.
    // Otherwise, among keys of equal rank, those sampled first would always be evicted.
    ranked.sort((one, other) => one.rank - other.rank || (one.hash & 0xffff) - (other.hash & 0xffff));
    const count = Math.ceil(sample.length / SAMPLES_A_VICTIM);
    this.#runnersUp = ranked.slice(count, count + MAX_RUNNERS_UP);
    this.#victims = ranked.slice(0, count).reverse();
  }

  /**
   * Removes and returns the coldest victims, until their sizes reach `sizeBytes` or their number reaches `maxCount`.
   * Victims that fail `isStill` are dropped.
   */
  take(sizeBytes: number, maxCount: number, isStill: (victim: Victim) => boolean): Victim[] {
    const taken: Victim[] = [];
    for (let leftBytes = sizeBytes; leftBytes > 0 && taken.length < maxCount;) {
      const victim = this.#victims.pop();
      if (victim === undefined) break;
      if (!isStill(victim)) continue;
      taken.push(victim);
      leftBytes -= victim.sizeBytes;
    }
    return taken;
  }
}
