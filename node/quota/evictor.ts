/**
 * Evicts keys of one table from the slots that this node leads, for as long as `SizeLedger.excessBytes` is positive.
 *
 * Invariants
 * 1. Eviction runs between commands, within the time budget for background work. It reads the disk on other threads.
 * 2. It evicts nothing while a long script holds the table, and skips keys that a long command has locked.
 * 3. Other nodes leave the eviction to the node with the coldest keys, but only while that node makes progress.
 */

import { assert } from "../base/assert.ts";
import { OperatingError } from "../base/errors.ts";
import { Pace } from "../base/time/pace.ts";
import type { CallLoads } from "../shard/misses/call-loads.ts";
import { RecencySketch } from "./core/recency-sketch.ts";
import { WARMEST_STEP } from "./core/size-ledger.ts";
import type { Victim } from "./core/victim-pool.ts";
import { EvictionCommand } from "./eviction-command.ts";
import type { KeyRanking } from "./key-ranking.ts";
import type { QuotaWorld } from "./quota-world.ts";
import { type SearchOwner, VictimSearch } from "./victim-search.ts";

/** After this time, the keys chosen for eviction are sampled again, because other keys may be colder by then. */
const SAMPLE_LIFE_MS = 1000;
const BATCH_KEYS = 64;
/**
 * Limits the total size of the keys in one DEL of an eviction.
 * This keeps the DEL far below LONG_WRITE_BYTES, where writes run in steps.
 */
const ENTRY_KEY_BYTES = 64 * 1024;
/** After this many samples in a row without a victim, the evictor pauses until the next tick. */
const MAX_FRUITLESS_SAMPLES = 4;
/** Once eviction has been failing for this long, writes are refused rather than kept waiting. */
const STUCK_MS = 2000;
/** If a search for keys to evict has found none after this long, writes are refused instead of kept waiting. */
const SEARCH_STUCK_MS = 10_000;
/** If an eviction is overdue by this long, the other nodes stop waiting for this node. */
const LATE_MS = 2000;

export interface EvictorOwner extends SearchOwner {
  readonly counts: { evictedKeys: number };
  readonly onColdness: () => void;
}

export class Evictor {
  readonly ranking: KeyRanking;
  readonly #owner: EvictorOwner;
  readonly #world: QuotaWorld;
  readonly #search: VictimSearch;
  readonly #command: EvictionCommand;
  readonly #pace: Pace;
  #running: Promise<void> | undefined;
  #isStopped = false;
  #sampledMs = Number.NEGATIVE_INFINITY;
  #wantsSample = false;
  #failingSinceMs: number | undefined;
  #isStuck = false;
  /** The time at which an eviction became due. It is cleared when a key is evicted. */
  #dueSinceMs: number | undefined;
  /**
   * Whether this node has failed for LATE_MS to evict when it should. Other nodes then evict in its place.
   * It stays set until this node evicts a key, so that writers do not wait again and again for the same stalled node.
   */
  #isLate = false;
  /**
   * The evictable keys plus the keys evicted so far, as of the last `tick`.
   * Eviction does not change this sum, so its growth between ticks is the number of new keys.
   */
  #seenKeyCount = 0;

  constructor(ranking: KeyRanking, owner: EvictorOwner, world: QuotaWorld) {
    this.ranking = ranking;
    this.#owner = owner;
    this.#world = world;
    this.#pace = new Pace(world.engine.account, "eviction", owner.table);
    this.#search = new VictimSearch(ranking, owner, world);
    this.#command = new EvictionCommand(ranking.among !== "all");
  }

  /** How cold the keys are that this node would evict next, on the scale of `coldnessStep`. Higher is colder, and 0 is unknown. */
  get coldness(): number {
    return this.#search.coldness;
  }

  /**
   * The coldness to report to the other nodes.
   * If this node's eviction is overdue, it reports the minimum, so that the others evict.
   */
  get reportedColdness(): number {
    return this.#isLate ? WARMEST_STEP : this.coldness;
  }

  /** Whether this node has evictable keys, and its eviction is not stuck. */
  canEvict(): boolean {
    return !this.#isStuck && this.#search.hasKeys();
  }

  /**
   * Starts evicting if that is due. Call it when the table is above its limit and this node can evict.
   * It is safe to call during a command.
   */
  wake(): void {
    if (this.#running !== undefined || this.#isStopped) return;
    const isDue = this.#owner.ledger.excessBytes > 0 || this.coldness === 0;
    if (this.#wantsSample || (isDue && this.#failingSinceMs === undefined)) this.#start();
  }

  /**
   * Called periodically. It detects whether eviction is late or stuck, and starts it if the table is too large.
   * @param isNearLimit whether the table may soon need eviction. The node then samples keys in advance, to report their coldness.
   */
  tick(nowMs: number, isNearLimit: boolean): void {
    const { ledger, onColdness } = this.#owner;
    this.#noteNewKeys(nowMs);
    this.#search.age(nowMs);
    onColdness();
    const hasExcess = ledger.excessBytes > 0;
    if (!hasExcess) this.#failingSinceMs = undefined;
    const isDue = (hasExcess || (ledger.isOver && this.coldness === 0)) && this.#search.hasKeys();
    this.#dueSinceMs = isDue ? (this.#dueSinceMs ?? nowMs) : undefined;
    const dueMs = nowMs - (this.#dueSinceMs ?? nowMs);
    this.#isLate ||= dueMs > LATE_MS;
    const isFailing = nowMs - (this.#failingSinceMs ?? nowMs) > STUCK_MS;
    this.#isStuck = isFailing || (this.#search.isCutShort && dueMs > SEARCH_STUCK_MS);
    this.#wantsSample = isNearLimit && nowMs - this.#sampledMs > SAMPLE_LIFE_MS;
    if (this.#running === undefined && (hasExcess || this.#wantsSample)) this.#start();
  }

  /** Nothing is deleted after this call. Resolves when the reads under way have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#search.stop();
    await this.#running;
  }

  #start(): void {
    this.#running = this.#run()
      .catch((error: unknown) => {
        // After an OperatingError, only note that eviction is failing, and do not stop the node.
        // The database may just be closed for a while after a full disk. If it is damaged, the store reports that itself.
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
    const isStale = this.coldness === 0 || clock.monotonicMs() - this.#sampledMs > SAMPLE_LIFE_MS;
    if (this.#wantsSample || isStale) await this.#sample();
    for (let fruitlessCount = 0; ledger.excessBytes > 0 && !this.#isPaused;) {
      if (!this.#search.hasVictims) {
        if (fruitlessCount === MAX_FRUITLESS_SAMPLES || !(await this.#sample())) return this.#noteFailure();
        if (this.#search.hasVictims || !this.#search.isCutShort) fruitlessCount++;
      } else if ((await this.#evictBatch()) > 0) {
        fruitlessCount = 0;
        this.#failingSinceMs = this.#dueSinceMs = undefined;
        this.#isStuck = this.#isLate = false;
      }
      const relief = engine.flusher.relief();
      if (relief !== undefined) await relief;
      if (this.#pace.isOver()) await this.#pace.nextSlice();
    }
  }

  get #isPaused(): boolean {
    return this.#isStopped || this.#world.calls.scripting.holds.find(this.#owner.table) !== undefined;
  }

  /**
   * Records when eviction began to fail, so that writes are refused after STUCK_MS.
   * It records nothing if this node has no evictable keys, or while a long command has locked keys, which is temporary.
   */
  #noteFailure(): void {
    if (this.canEvict() && !this.#world.shards.changes.locks.isAny) {
      this.#failingSinceMs ??= this.#world.clock.monotonicMs();
    }
  }

  #noteNewKeys(nowMs: number): void {
    const { among, sketch } = this.ranking;
    if (among === "all" || !(sketch instanceof RecencySketch)) return;
    const keyCount = this.#search.countKeys();
    const newCount = keyCount + this.#owner.counts.evictedKeys - this.#seenKeyCount;
    this.#seenKeyCount += newCount;
    if (newCount > 0 && keyCount > 0) sketch.noteEvictable(newCount, keyCount, nowMs);
  }

  /** Searches for new victims. Returns false if no slot led here has an evictable key. */
  async #sample(): Promise<boolean> {
    const hasKeys = await this.#search.run(this.#pace);
    this.#sampledMs = this.#world.clock.monotonicMs();
    this.#wantsSample = false;
    this.#owner.onColdness();
    return hasKeys;
  }

  /** Evicts one batch of victims, and returns the number of evicted keys. */
  async #evictBatch(): Promise<number> {
    const { ledger, counts } = this.#owner;
    assert(ledger.isSurelyOver, "keys are evicted only while verified sizes exceed the limit");
    const victims = this.#search.take(ledger.excessBytes, BATCH_KEYS);
    const before = counts.evictedKeys;
    for (const group of Map.groupBy(victims, ({ slot, database }) => `${slot} ${database}`).values()) {
      const loads = this.#world.shards.openMissLoads(this.#owner.table, "eviction");
      try {
        for (let left: readonly Victim[] = group; left.length > 0 && !this.#isPaused;)
          left = await this.#delete(left, loads);
      } finally {
        loads.close();
      }
    }
    return counts.evictedKeys - before;
  }

  /** Tries to delete victims of one slot and database with one log entry. Returns the victims that are left to try. */
  async #delete(group: readonly Victim[], loads: CallLoads): Promise<readonly Victim[]> {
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
    const { index } = shard.log;
    const { outcome, count, spared } = loads.attempt(() => this.#command.run(shard, { database, keys }, loads));
    shard.housekeeping.count("evictions", index);
    if (typeof outcome === "object") {
      shard.uncountMiss();
      await Promise.all([outcome.loaded, loads.noteMiss()]);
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

/** Returns the keys to evict with one log entry. It takes `victims` from the front until their keys reach ENTRY_KEY_BYTES. */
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
