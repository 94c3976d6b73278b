/**
 * Applies an eviction policy to a table's keys on one node.
 * It defines which keys may be evicted and in which order, and tracks their use.
 */

import type { Prng } from "../base/prng.ts";
import { saltOf } from "../engine/format/keyspace-salt.ts";
import type { SampleRequest } from "../engine/reads/record-sampler.ts";
import type { EvictionPolicy } from "../meta/tables/table-quota.ts";
import { FrequencySketch } from "./core/frequency-sketch.ts";
import { RecencySketch } from "./core/recency-sketch.ts";
import type { UseSketch } from "./core/use-sketch.ts";
import type { Candidate, Victim } from "./core/victim-pool.ts";

/** Added to every TTL before nodes compare their keys. They compare by ratio, so otherwise 1 ms and 2 ms would be far apart. */
const LEAST_TTL_MS = 100;
/**
 * Two nodes' eviction candidates count as equally cold if they differ by at most this many steps of `coldnessStep`.
 * - `time`, for the LRU and TTL policies: idle times or TTLs may differ by 30 %.
 * - `frequency`, for LFU: the value is small enough to distinguish keys used once from keys used twice.
 * - `random`: the value is large, because these policies use a random coldness that varies widely.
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
  /** Tracks how recently or how often keys are used. It exists only for the LRU and LFU policies. */
  readonly sketch: UseSketch | undefined;
  readonly isRandom: boolean;
  /**
   * How much the nodes' eviction candidates may differ in coldness, on the scale of `coldnessStep`.
   * If another node's candidates are colder than this node's by more than this, this node evicts nothing.
   */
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
    // For the random policies, return a random coldness. With this distribution, a node's chance to be the coldest, and so to
    // evict first, is proportional to its number of keys.
    return node.keyCount / -Math.log(Math.max(Number.EPSILON, this.#random.nextFloat()));
  }
}
