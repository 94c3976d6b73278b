/**
 * Evicts keys of one table from the slots that this node leads, while its ledger shows an excess.
 *
 * Invariants
 * 1. It runs between commands, in slices of the node's time account, and reads the disk on other threads.
 * 2. It leaves alone a table that a long script holds, and keys that a command in steps has locked.
 */

import { assert } from "../base/assert.ts";
import { OperatingError } from "../base/errors.ts";
import { Pace } from "../base/time/pace.ts";
import { countEvictable } from "../engine/reads/record-sampler.ts";
import type { TableId } from "../meta/ids.ts";
import type { SlotShard } from "../shard/slot-shard.ts";
import { coldnessStep, type SizeLedger } from "./core/size-ledger.ts";
import { drawSlots } from "./core/slot-draws.ts";
import { type Candidate, type Victim, VictimPool } from "./core/victim-pool.ts";
import { EvictionCommand } from "./eviction-command.ts";
import type { KeyRanking } from "./key-ranking.ts";
import { type QuotaWorld, spaceOf } from "./quota-world.ts";

/** A sample reads so many slots side by side. */
const SLOTS_AT_ONCE = 4;
/** Victims are chosen again after so long, since other keys may be colder by then. */
const SAMPLE_LIFE_MS = 1000;
const BATCH_KEYS = 64;
/** Keys of one log entry, but for the last one. It keeps the entry far below a long write. */
const ENTRY_KEY_BYTES = 64 * 1024;
/** Samples in a row without a victim, after which it pauses until the next tick. */
const MAX_FRUITLESS_SAMPLES = 4;
/** After so long without success, writers are refused rather than kept waiting. */
const STUCK_MS = 2000;

export interface EvictorOwner {
  readonly table: TableId;
  readonly hasRanges: boolean;
  readonly ledger: SizeLedger;
  readonly counts: { evictedKeys: number };
  readonly onColdness: () => void;
}

export class Evictor {
  /** The coldness of its next victims, as `coldnessStep` gives it. 0 before the first sample, and without victims. */
  coldness = 0;
  readonly ranking: KeyRanking;
  readonly #owner: EvictorOwner;
  readonly #world: QuotaWorld;
  readonly #pool = new VictimPool();
  readonly #command: EvictionCommand;
  readonly #pace: Pace;
  #running: Promise<void> | undefined;
  #isStopped = false;
  #sampledMs = Number.NEGATIVE_INFINITY;
  #wantsSample = false;
  #failingSinceMs: number | undefined;
  #isStuck = false;

  constructor(ranking: KeyRanking, owner: EvictorOwner, world: QuotaWorld) {
    this.ranking = ranking;
    this.#owner = owner;
    this.#world = world;
    this.#pace = new Pace(world.engine.account, "eviction", owner.table);
    this.#command = new EvictionCommand(ranking.among !== "all");
  }

  /** Whether this node has keys that may be evicted, and is able to. */
  canEvict(): boolean {
    if (this.#isStuck) return false;
    for (const shard of this.#world.shards.leading(this.#owner.table)) if (this.#countIn(shard) > 0) return true;
    return false;
  }

  /** Evicts what is due. It may be called in the middle of a command. */
  wake(): void {
    if (this.#running !== undefined || this.#isStopped) return;
    if (!this.#wantsSample && (this.#owner.ledger.excessBytes <= 0 || this.#failingSinceMs !== undefined)) return;
    this.#start();
  }

  /** @param isNearLimit the table is about to need victims, so the other nodes need to know how cold this one's are. */
  tick(nowMs: number, isNearLimit: boolean): void {
    const hasExcess = this.#owner.ledger.excessBytes > 0;
    if (!hasExcess) this.#failingSinceMs = undefined;
    this.#isStuck = this.#failingSinceMs !== undefined && nowMs - this.#failingSinceMs > STUCK_MS;
    this.#wantsSample = isNearLimit && nowMs - this.#sampledMs > SAMPLE_LIFE_MS;
    if (this.#running === undefined && (hasExcess || this.#wantsSample)) this.#start();
  }

  /** Nothing is deleted after this call. Resolves when the reads under way have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  #start(): void {
    this.#running = this.#run()
      .catch((error: unknown) => {
        // The database is closed for a while after a full disk, and the store reports damage by itself.
        if (error instanceof OperatingError) this.#noteFailure();
        else this.#world.fatal(error);
      })
      .finally(() => {
        this.#running = undefined;
      });
  }

  async #run(): Promise<void> {
    const { clock, engine } = this.#world;
    const { ledger } = this.#owner;
    await this.#pace.nextSlice();
    if (this.#wantsSample || clock.monotonicMs() - this.#sampledMs > SAMPLE_LIFE_MS) await this.#sample();
    for (let fruitlessCount = 0; ledger.excessBytes > 0 && !this.#isPaused; ) {
      if (this.#pool.isEmpty) {
        if (fruitlessCount++ === MAX_FRUITLESS_SAMPLES || !(await this.#sample())) return this.#noteFailure();
      } else if ((await this.#evictBatch()) > 0) {
        fruitlessCount = 0;
        this.#failingSinceMs = undefined;
        this.#isStuck = false;
      }
      const relief = engine.flusher.relief();
      if (relief !== undefined) await relief;
      if (this.#pace.isOver()) await this.#pace.nextSlice();
    }
  }

  get #isPaused(): boolean {
    return this.#isStopped || this.#world.calls.scripting.holds.find(this.#owner.table) !== undefined;
  }

  /** Having no keys is no failure, and a lock ends by itself. */
  #noteFailure(): void {
    if (this.canEvict() && !this.#world.shards.changes.locks.isAny) {
      this.#failingSinceMs ??= this.#world.clock.monotonicMs();
    }
  }

  #countIn(shard: SlotShard): number {
    return countEvictable(spaceOf(shard), this.ranking.among !== "all");
  }

  /** False where no slot here has a key that may be evicted. */
  async #sample(): Promise<boolean> {
    const { clock, engine, random, shards } = this.#world;
    const { ranking } = this;
    const slots = [...shards.leading(this.#owner.table)]
      .map((shard) => ({ shard, keyCount: this.#countIn(shard) }))
      .filter(({ keyCount }) => keyCount > 0);
    const keyCounts = slots.map(({ keyCount }) => keyCount);
    const counts = drawSlots(keyCounts, this.#owner.hasRanges, random);
    const draws = slots.map(({ shard }, at) => [shard, counts[at] as number] as const).filter(([, count]) => count > 0);
    // A wall clock that is ahead would take the keys for expired, and find none to evict.
    const wallMs = slots[0]?.shard.nowMs() ?? clock.wallMs();
    const sample: Candidate[] = [];
    const take = async ([shard, count]: readonly [SlotShard, number]) => {
      const request = { count, among: ranking.among, nowMs: shard.nowMs(), random: random.nextFloat() };
      for (const record of await engine.sampler.sample(spaceOf(shard), request))
        sample.push({ ...record, slot: shard.slot });
    };
    for (let at = 0; at < draws.length && !this.#isStopped; at += SLOTS_AT_ONCE) {
      const results = await Promise.allSettled(draws.slice(at, at + SLOTS_AT_ONCE).map(take));
      for (const result of results) if (result.status === "rejected") throw result.reason;
      await this.#pace.nextSlice();
    }
    this.#pool.refill(sample, ranking.rankOf, ranking.sketch !== undefined);
    this.#sampledMs = clock.monotonicMs();
    this.#wantsSample = false;
    const rank = this.#pool.typicalRank;
    const node = { nowMs: this.#sampledMs, wallMs, keyCount: slots.reduce((sum, { keyCount }) => sum + keyCount, 0) };
    this.coldness = rank === undefined ? 0 : coldnessStep(ranking.coldnessOf(rank, node));
    this.#owner.onColdness();
    return slots.length > 0;
  }

  /** Answers how many keys it has evicted. */
  async #evictBatch(): Promise<number> {
    const { ledger, counts } = this.#owner;
    assert(ledger.isSurelyOver, "keys are evicted only while verified sizes exceed the limit");
    const victims = this.#pool.take(ledger.excessBytes, BATCH_KEYS, (victim) => !this.ranking.wasUsed(victim));
    const before = counts.evictedKeys;
    for (const group of Map.groupBy(victims, ({ slot, database }) => `${slot} ${database}`).values()) {
      for (let left: readonly Victim[] = group; left.length > 0 && !this.#isPaused; ) left = await this.#delete(left);
    }
    return counts.evictedKeys - before;
  }

  /** Tries one log entry for victims of one slot and database. Answers those that are left to try. */
  async #delete(group: readonly Victim[]): Promise<readonly Victim[]> {
    const { shards, calls } = this.#world;
    const { table, counts } = this.#owner;
    const { slot, database } = group[0] as Victim;
    const shard = shards.find(table, slot);
    const free = group.filter(
      (victim) => !this.ranking.wasUsed(victim) && !shards.changes.locks.isLocked(table, victim.key),
    );
    const keys = keysOfEntry(free);
    if (shard === undefined || keys.length === 0) return [];
    assert(!this.#isPaused, "nothing is evicted after a stop, or while a script holds the table");
    const { outcome, count, spared } = this.#command.run(shard, database, keys);
    if (outcome === "miss") {
      await shard.loaded();
      return free;
    }
    if (outcome !== "done") return [];
    if (spared.length > 0) return free.filter(({ key }) => !spared.includes(key));
    assert(count <= keys.length, "an eviction deletes only its victims");
    counts.evictedKeys += count;
    if (calls.blocked.hasTouched) calls.blocked.serve();
    calls.turn.schedule();
    return free.slice(keys.length);
  }
}

/** The keys of the first victims, as many as one log entry takes. */
function keysOfEntry(victims: readonly Victim[]): string[] {
  const keys: string[] = [];
  let sizeBytes = 0;
  for (const { key } of victims) {
    if (sizeBytes >= ENTRY_KEY_BYTES) break;
    keys.push(key);
    sizeBytes += key.length;
  }
  return keys;
}
