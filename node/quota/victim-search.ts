/**
 * Finds the next victims of one table in the slots that this node leads, and how cold they are.
 *
 * A sample consists of a few runs of keys, and those can all be hot: the keys of one hash tag or range, or keys that expire together.
 * So a sample that is much warmer than the last one counts only after further samples have confirmed it.
 */

import { Pace } from "../base/time/pace.ts";
import { countEvictable } from "../engine/reads/record-sampler.ts";
import type { TableId } from "../meta/ids.ts";
import type { SlotShard } from "../shard/slot-shard.ts";
import { COLDEST_STEP, coldnessStep, type SizeLedger, WARMEST_STEP } from "./core/size-ledger.ts";
import { drawSlots } from "./core/slot-draws.ts";
import { type Candidate, typicalRankOf, type Victim, VictimPool } from "./core/victim-pool.ts";
import type { KeyRanking, RankingNode } from "./key-ranking.ts";
import { type QuotaWorld, spaceOf } from "./quota-world.ts";

/** A sample reads this many slots side by side. */
const SLOTS_AT_ONCE = 4;
/** A search takes at most this many samples. */
const MAX_SAMPLES = 16;
/**
 * How long a search may look for scarce evictable keys while the table is above its limit. After `first`, it settles for the keys
 * found so far. Later searches resume from there with the limit `later`, until one of them finishes.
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
  /** The coldness of the median victim, as `coldnessStep` gives it. 0 until a search has had keys to sample. */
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
  /** The coldness of the coldest sample of the last search. */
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

  /** The keys that the policy may evict, in the slots that this node leads. */
  countKeys(): number {
    return sumOf(Array.from(this.#world.shards.leading(this.#owner.table), (shard) => this.#countIn(shard)));
  }

  /** Chooses new victims. False where there are no keys to choose from. */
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
      // Use the slot's time. If the wall clock is ahead, it would make the keys look expired, and none would be evicted.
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
   * Updates `coldness` for the time since the sample. Nodes sample at different moments, so their values would otherwise not be
   * comparable.
   */
  age(nowMs: number): void {
    if (this.#typicalRank === undefined || this.#ranking.isRandom) return;
    const node = this.#node;
    this.#node = { ...node, nowMs, wallMs: node.wallMs + nowMs - node.nowMs };
    this.coldness = Math.max(this.coldness, this.#coldnessOf(this.#typicalRank));
  }

  /**
   * Returns the coldest victims, until their sizes reach `sizeBytes` or their number reaches `maxCount`.
   * It spares keys that are much warmer than the typical victim of this or another node.
   */
  take(sizeBytes: number, maxCount: number): Victim[] {
    const ranking = this.#ranking;
    const least = Math.max(this.#owner.ledger.leastColdness, this.#leastAlike(this.coldness));
    const isCold = ({ rank }: Victim) => ranking.isRandom || this.#coldnessOf(rank) >= least;
    return this.#pool.take(sizeBytes, maxCount, (victim) => !ranking.wasUsed(victim) && isCold(victim));
  }

  /** A search that is under way ends after its current reads. */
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
      for (const record of await engine.sampler.sample(spaceOf(shard), request))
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
   * The tolerance is doubled, because single keys and samples vary more than the nodes' medians do.
   */
  #leastAlike(coldness: number): number {
    return coldness - 2 * this.#ranking.toleranceSteps;
  }

  #countIn(shard: SlotShard): number {
    return countEvictable(spaceOf(shard), this.#ranking.among !== "all");
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, one) => sum + one, 0);
}
