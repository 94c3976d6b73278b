/**
 * Applies an eviction policy to a table's keys on one node. It defines which keys may be evicted and in which order, and tracks
 * their use.
 */

import type { Prng } from "../base/prng.ts";
import { saltOf } from "../engine/format/keyspace-salt.ts";
import type { SampleRequest } from "../engine/reads/record-sampler.ts";
import type { EvictionPolicy } from "../meta/tables/table-quota.ts";
import { FrequencySketch } from "./core/frequency-sketch.ts";
import { RecencySketch } from "./core/recency-sketch.ts";
import type { UseSketch } from "./core/use-sketch.ts";
import type { Candidate, Victim } from "./core/victim-pool.ts";

/** Added to every TTL, so that smaller differences do not matter when nodes compare their keys. */
const LEAST_TTL_MS = 100;
/**
 * The differences of coldness that count as noise, in the steps of `coldnessStep`.
 * - `time` lets idle times and TTLs differ by 30 %.
 * - `frequency` is less than the difference between one use and two uses.
 * - `random` is large, because the random policies draw a coldness that varies widely.
 */
const TOLERANCE_STEPS = { time: 6, frequency: 8, random: 64 };

/** A node's clocks, and how many keys it may evict. */
export interface RankingNode {
  readonly nowMs: number;
  readonly wallMs: number;
  readonly keyCount: number;
}

/** Returns the hash under which a sketch tracks a key of the given database. */
export function useHashOf(keyHash: number, database: number): number {
  return (keyHash ^ saltOf(database)) >>> 0;
}

export class KeyRanking {
  readonly among: SampleRequest["among"];
  /** Present for the policies that rank keys by use. */
  readonly sketch: UseSketch | undefined;
  readonly isRandom: boolean;
  /** A node whose victims are warmer than another's by more than this evicts nothing. */
  readonly toleranceSteps: number;
  readonly #random: Prng;

  constructor(policy: Exclude<EvictionPolicy, "noeviction">, random: Prng, nowMs: number) {
    this.#random = random;
    this.among = policy.startsWith("allkeys") ? "all" : policy === "volatile-ttl" ? "soonest" : "volatile";
    if (policy.endsWith("lru")) this.sketch = new RecencySketch(nowMs);
    else if (policy.endsWith("lfu")) this.sketch = new FrequencySketch();
    this.isRandom = policy.endsWith("random");
    this.toleranceSteps = TOLERANCE_STEPS[this.isRandom ? "random" : policy.endsWith("lfu") ? "frequency" : "time"];
  }

  readonly rankOf = ({ hash, database, expireAtMs }: Candidate): number => {
    if (this.sketch !== undefined) return this.sketch.rankOf(useHashOf(hash, database));
    return this.among === "soonest" ? expireAtMs : this.#random.nextFloat();
  };

  /** Whether the victim was used after it was chosen. */
  wasUsed(victim: Victim): boolean {
    return this.sketch !== undefined && this.rankOf(victim) > victim.rank;
  }

  /** See `UseSketch.coldnessOf`. */
  coldnessOf(rank: number, node: RankingNode): number {
    if (this.sketch !== undefined) return this.sketch.coldnessOf(rank, node.nowMs);
    if (this.among === "soonest") return 1 / (LEAST_TTL_MS + Math.max(0, rank - node.wallMs));
    // Random policies draw the coldness, so that a node's chance of being the coldest is proportional to its key count.
    return node.keyCount / -Math.log(Math.max(Number.EPSILON, this.#random.nextFloat()));
  }
}
