/**
 * Finds the next keys to evict ("victims") in the slots of one table that this node leads, and estimates how cold they are.
 *
 * A sample reads consecutive keys at a few places. All of them can be hot by chance, because neighbours may share a hash tag, a
 * range or an expiry time.
 * So if a sample is much warmer than in the last search, the search takes more samples before it trusts the result.
 */

import { Pace } from "../base/time/pace.ts";
import { countEvictable } from "../engine/reads/record-sampler.ts";
import type { TableId } from "../meta/ids.ts";
import type { SlotShard } from "../shard/slot-shard.ts";
import { COLDEST_STEP, coldnessStep, type SizeLedger, WARMEST_STEP } from "./core/size-ledger.ts";
import { drawSlots } from "./core/slot-draws.ts";
import { type Candidate, typicalRankOf, type Victim, VictimPool } from "./core/victim-pool.ts";
import type { KeyRanking, RankingNode } from "./key-ranking.ts";
import type { QuotaWorld } from "./quota-world.ts";

/** The number of slots that are read concurrently when keys are sampled for eviction. */
const SLOTS_AT_ONCE = 4;
/** A search takes at most this many samples. */
const MAX_SAMPLES = 16;
/**
 * Time limits for finding keys to evict while the table is above its size limit. They matter if few keys are evictable.
 * A search stops after `first` ms, and uses the keys found so far.
 * The following searches continue where it stopped. Each of them gets `later` ms, until one finishes in time.
 */
const PATIENCE_MS = { first: 1500, later: 50 };

export interface SearchOwner {
  readonly table: TableId;
  readonly hasRanges: boolean;
  readonly ledger: SizeLedger;
}

interface SlotKeys {
  readonly shard: SlotShard;
  readonly keyCount: number;
}

export class VictimSearch {
  /** The median coldness of the keys chosen for eviction, on the scale of `coldnessStep`. It is 0 until a search has found keys. */
  coldness = 0;
  /** Whether the last search ran out of time. */
  isCutShort = false;
  readonly #ranking: KeyRanking;
  readonly #owner: SearchOwner;
  readonly #world: QuotaWorld;
  readonly #pool = new VictimPool();
  /** This node's clocks and evictable key count, as of the last sample or tick. */
  #node: RankingNode = { nowMs: 0, wallMs: 0, keyCount: 0 };
  #typicalRank: number | undefined;
  /** The highest coldness that any sample had in the last search. If a new sample is much warmer, the search takes more samples. */
  #expectedColdness = COLDEST_STEP;
  #untilMs: number | undefined;
  #hasRunOut = false;
  #isStopped = false;

  constructor(ranking: KeyRanking, owner: SearchOwner, world: QuotaWorld) {
    this.#ranking = ranking;
    this.#owner = owner;
    this.#world = world;
  }

  get hasVictims(): boolean {
    return !this.#pool.isEmpty;
  }

  /** Whether a slot that this node leads has a key that the policy may evict. */
  hasKeys(): boolean {
    for (const shard of this.#world.shards.leading(this.#owner.table)) if (this.#countIn(shard) > 0) return true;
    return false;
  }

  /** Counts the keys that the policy may evict, in the slots that this node leads. */
  countKeys(): number {
    return sumOf(Array.from(this.#world.shards.leading(this.#owner.table), (shard) => this.#countIn(shard)));
  }

  /** Samples keys, and chooses the next ones to evict. Resolves to false if this node has no evictable keys. */
  async run(pace: Pace): Promise<boolean> {
    const { clock, random, shards } = this.#world;
    const { rankOf, sketch, isRandom } = this.#ranking;
    const slots = [...shards.leading(this.#owner.table)]
      .map((shard) => ({ shard, keyCount: this.#countIn(shard) }))
      .filter(({ keyCount }) => keyCount > 0);
    const keyCounts = slots.map(({ keyCount }) => keyCount);
    const keyCount = sumOf(keyCounts);
    this.#untilMs = undefined;
    this.#hasRunOut = false;
    let [coldest, drawnCount] = [WARMEST_STEP, 0];
    for (let round = 0; round < MAX_SAMPLES; round++) {
      const counts = drawSlots(keyCounts, this.#owner.hasRanges, random);
      const sample = await this.#sample(slots, counts, pace);
      // Take `wallMs` from the slot's clock, which decides when keys expire.
      // The wall clock may be ahead of it.
      // Keys would then look expired although they are still stored, and none would be evicted.
      this.#node = { nowMs: clock.monotonicMs(), wallMs: slots[0]?.shard.nowMs() ?? clock.wallMs(), keyCount };
      this.#pool.refill(sample, rankOf, sketch !== undefined || round > 0);
      drawnCount += sumOf(counts);
      if (isRandom) break;
      coldest = Math.max(coldest, this.#coldnessOf(typicalRankOf(sample, rankOf)));
      const isExpected = coldest >= this.#leastAlike(this.#expectedColdness);
      if (isExpected || drawnCount >= keyCount || this.#hasRunOut || this.#isStopped) break;
    }
    this.#expectedColdness = keyCount === 0 ? COLDEST_STEP : coldest;
    this.isCutShort = this.#hasRunOut;
    this.#typicalRank = this.#pool.typicalRank;
    this.coldness = keyCount === 0 ? 0 : this.#coldnessOf(this.#typicalRank);
    return keyCount > 0;
  }

  /**
   * Raises `coldness` to account for the time that has passed since the keys were sampled.
   * Nodes sample at different moments, so without this they could not compare their coldness.
   */
  age(nowMs: number): void {
    if (this.#typicalRank === undefined || this.#ranking.isRandom) return;
    const node = this.#node;
    this.#node = { ...node, nowMs, wallMs: node.wallMs + nowMs - node.nowMs };
    this.coldness = Math.max(this.coldness, this.#coldnessOf(this.#typicalRank));
  }

  /**
   * Returns the next keys to evict, coldest first, until their total size reaches `sizeBytes` or their number reaches `maxCount`.
   * It skips keys that were used after they were sampled, and keys that are much warmer than any node's median candidate.
   */
  take(sizeBytes: number, maxCount: number): Victim[] {
    const ranking = this.#ranking;
    const least = Math.max(this.#owner.ledger.leastColdness, this.#leastAlike(this.coldness));
    const isCold = ({ rank }: Victim) => ranking.isRandom || this.#coldnessOf(rank) >= least;
    return this.#pool.take(sizeBytes, maxCount, (victim) => !ranking.wasUsed(victim) && isCold(victim));
  }

  /** Makes a running search end once its current disk reads have finished. */
  stop(): void {
    this.#isStopped = true;
  }

  async #sample(slots: readonly SlotKeys[], counts: readonly number[], pace: Pace): Promise<Candidate[]> {
    const { engine, random } = this.#world;
    const draws = slots.map(({ shard }, at) => [shard, counts[at] as number] as const).filter(([, count]) => count > 0);
    const sample: Candidate[] = [];
    const take = async ([shard, count]: readonly [SlotShard, number]) => {
      // Each read gets its own Pace, because concurrent reads cannot share one.
      const own = new Pace(engine.account, "eviction", this.#owner.table);
      const goOn = () => this.#goOn(own);
      const request = { count, among: this.#ranking.among, nowMs: shard.nowMs(), random: random.nextFloat(), goOn };
      for (const record of await engine.sampler.sample(shard.data.space, request))
        sample.push({ ...record, slot: shard.slot });
    };
    for (let at = 0; at < draws.length && !this.#isStopped; at += SLOTS_AT_ONCE) {
      const results = await Promise.allSettled(draws.slice(at, at + SLOTS_AT_ONCE).map(take));
      for (const result of results) if (result.status === "rejected") throw result.reason;
      await pace.nextSlice();
    }
    return sample;
  }

  async #goOn(pace: Pace): Promise<boolean> {
    if (pace.isOver()) await pace.nextSlice();
    if (this.#owner.ledger.isOver) {
      const nowMs = this.#world.clock.monotonicMs();
      this.#untilMs ??= nowMs + (this.isCutShort ? PATIENCE_MS.later : PATIENCE_MS.first);
      this.#hasRunOut ||= nowMs > this.#untilMs;
    }
    return !this.#hasRunOut && !this.#isStopped;
  }

  #coldnessOf(rank: number | undefined): number {
    return rank === undefined ? WARMEST_STEP : coldnessStep(this.#ranking.coldnessOf(rank, this.#node));
  }

  /**
   * Returns the lowest coldness that still counts as similar to `coldness`.
   * It allows twice `toleranceSteps`. That tolerance is meant for comparing nodes' medians,
   * and single keys and samples vary more.
   */
  #leastAlike(coldness: number): number {
    return coldness - 2 * this.#ranking.toleranceSteps;
  }

  #countIn(shard: SlotShard): number {
    return countEvictable(shard.data.space, this.#ranking.among !== "all");
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, one) => sum + one, 0);
}
