/**
 * Decides which slots are swept (slot-sweep.ts), and runs the sweeps within their budget (docs/decisions/0097-sweeps.md).
 * - An approximate slot is swept while it has due records, wrong counts, or no filter of its guarded records.
 * - An exact slot is swept only if its expiry is more than BEHIND_MS late, and its due records would cost more to read one by one.
 *
 * Invariants
 * 1. Each table has at most one running sweep, and the tables take turns.
 * 2. The expirer leaves a slot's records to the next sweep only while more records expire than it could read.
 */

import { BackgroundRounds, DAMAGE_PAUSE_MS, keyBehind } from "../background-rounds.ts";
import { mayRecount } from "../counts/recount.ts";
import { expiryKey } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { sliceKey } from "../store/range-slice.ts";
import { isStoreDamage, type RangeSlice } from "../store/store.ts";
import { ExpiryLag } from "./expiry-lag.ts";
import { SlotSweep, type SweepDeps } from "./slot-sweep.ts";
import { chooseReadAhead, SweepBudget, type SweepStep } from "./sweep-budget.ts";
import { SweepCredit } from "./sweep-credit.ts";

const POLL_MS = 100;
/** How often the slots are checked while no sweep ends. */
const CHOICE_MS = 500;
const BEHIND_MS = 10_000;
/** A sweep of an exact slot is given up once the expirer is less late than this. */
const CAUGHT_UP_MS = 1000;
/** The least time between two sweeps of a slot. */
const PAUSE_MS = 2000;
/** A sweep costs as much as one point read for each this many bytes on a cloud's disk, and for each this many records in CPU. */
const POINT_READ = { sizeBytes: 42_000, records: 64 };
/** The entries of the expiry index that one read counts. */
const COUNTED_ENTRIES = 4096;
/** A slot that has needed no sweep for this long no longer counts as overloaded. */
const OVERLOAD_MS = 60_000;
const NO_KEY = { buf: Buffer.alloc(0), start: 0, end: 0 };

/** A slot's last sweep. */
interface Swept {
  /** The slot's time up to which its expired records were removed. */
  upToMs: number;
  /** When the slot may be considered again, in monotonic ms. */
  nextMs: number;
  /** Until when the slot is left to the expirer even if its table is overloaded, because it had too few due records. */
  lightUntilMs: number;
}

interface Running {
  readonly sweep: SlotSweep;
  readonly lagMs: number;
  /** For an exact slot: the rest of the count of its due records, which decides whether the sweep begins. */
  uncounted: { gte: Buffer; count: number } | undefined;
}

export class Sweeper extends BackgroundRounds<SweepDeps> {
  /** The records that sweeps have read since the start. */
  readCount = 0;
  readonly lag: ExpiryLag;
  readonly #budget = new SweepBudget(POLL_MS);
  readonly #credit = new SweepCredit();
  readonly #swept = new WeakMap<SlotSpace, Swept>();
  /** The exact slots of tables that have needed sweeps lately. */
  readonly #overloaded = new Map<SlotSpace, { readonly expiredPerMs: number; readonly untilMs: number }>();
  /** The first sweep has the next step. */
  readonly #running: Running[] = [];
  #nextChoiceMs = 0;

  constructor(deps: SweepDeps) {
    super(deps, "expiry", POLL_MS);
    this.lag = new ExpiryLag(deps.clock);
  }

  override async stop(): Promise<void> {
    await super.stop();
    await Promise.allSettled(this.#running.splice(0).map(({ sweep }) => sweep.close()));
  }

  protected async turn(): Promise<boolean> {
    const startMs = this.deps.clock.monotonicMs();
    if (!this.#budget.hasRoom(startMs)) return false;
    if (startMs >= this.#nextChoiceMs) this.#choose(startMs);
    const running = this.#running.shift();
    if (running === undefined) return false;
    const { space } = running.sweep;
    this.pace.chargeTo(space.table);
    this.#earnCredit();
    let goesOn = false;
    try {
      const step = running.uncounted ? await this.#countDue(running, running.uncounted) : await running.sweep.step();
      this.readCount += running.uncounted ? 0 : step.readCount;
      const endMs = this.deps.clock.monotonicMs();
      this.#budget.charge({ ...step, isUrgent: step.isUrgent || isUrgent(space) }, startMs, endMs);
      goesOn = this.#review(running);
    } catch (error) {
      this.#sweptOf(space).nextMs = startMs + (isStoreDamage(error) ? DAMAGE_PAUSE_MS : PAUSE_MS);
      this.#endOverload(space);
      throw error;
    } finally {
      if (goesOn) this.#running.push(running);
      else await running.sweep.close();
    }
    return true;
  }

  /** A failed step has closed its own sweep, and the others are not affected. */
  protected forgetProgress(): void {}

  #earnCredit(): void {
    let addedCount = this.deps.expirer.expiredCount;
    for (const { keyCount } of this.deps.spaces()) addedCount += keyCount;
    this.#credit.earn(addedCount, this.deps.cache.dirty.limitBytes);
  }

  /** Starts a sweep in each table that has none, on the slot that has waited longest. */
  #choose(nowMs: number): void {
    this.#nextChoiceMs = nowMs + CHOICE_MS;
    for (const [space, { untilMs }] of this.#overloaded) {
      const isOver = nowMs > untilMs && this.lagMsOf(space) <= BEHIND_MS;
      if (isOver || space.isDropped || space.isComplete || !this.deps.expirer.isEnabled) this.#endOverload(space);
    }
    const chosen = new Map<number, SlotSpace>();
    for (const space of this.deps.spaces()) {
      if (!this.#needsSweep(space) || this.#sweptOf(space).nextMs > nowMs) continue;
      const other = chosen.get(space.table);
      if (other === undefined || this.#sweptOf(space).nextMs < this.#sweptOf(other).nextMs)
        chosen.set(space.table, space);
    }
    for (const { sweep } of this.#running) chosen.delete(sweep.space.table);
    for (const space of chosen.values()) this.#running.push(this.#begin(space));
  }

  #needsSweep(space: SlotSpace): boolean {
    const { approximation, nextExpiryMs, nowMs } = space;
    const lagMs = this.lagMsOf(space);
    const { isEnabled } = this.deps.expirer;
    if (approximation === undefined) return isEnabled && lagMs > BEHIND_MS && !space.isComplete;
    const mayCount = mayRecount(space) && !this.deps.isDiskLow();
    return !space.isInDoubt && (mayCount || approximation.needsFilter || (isEnabled && nextExpiryMs <= nowMs));
  }

  #begin(space: SlotSpace): Running {
    const readAheadBytes = isUrgent(space) ? chooseReadAhead(space.sizeBytes, this.#running.length + 1) : undefined;
    const sweep = new SlotSweep(space, { pace: this.pace, credit: this.#credit, readAheadBytes }, this.deps);
    const lagMs = this.lagMsOf(space);
    if (space.approximation !== undefined) return { sweep, lagMs, uncounted: undefined };
    const fromMs = Math.max(Math.min(space.nextExpiryMs, space.searchedExpiryMs), this.#sweptOf(space).upToMs + 1);
    const gte = expiryKey(space.generation, { expireAtMs: fromMs, hash: 0 }, NO_KEY);
    const count = Math.ceil(space.sizeBytes / POINT_READ.sizeBytes + space.keyCount / POINT_READ.records);
    return { sweep, lagMs, uncounted: { gte, count: Math.max(1, count) } };
  }

  /** Counts further due entries of the expiry index. Sets `uncounted.count` to Infinity if there are too few for a sweep. */
  async #countDue(running: Running, uncounted: { gte: Buffer; count: number }): Promise<SweepStep> {
    const { space, fromMs } = running.sweep;
    const limit = Math.min(COUNTED_ENTRIES, uncounted.count);
    const lt = expiryKey(space.generation, { expireAtMs: fromMs + 1, hash: 0 }, NO_KEY);
    const read = { gte: uncounted.gte, lt, limit, maxBytes: 64 * COUNTED_ENTRIES, isReverse: false };
    const slices = running.sweep.isStale
      ? []
      : await this.deps.reads.awaitRange("expiry", this.deps.store.readRanges([read]));
    const slice: RangeSlice | undefined = slices[0];
    uncounted.count -= slice?.count ?? 0;
    if (uncounted.count <= 0) running.uncounted = undefined;
    else if (slice === undefined || slice.isEnd) uncounted.count = Number.POSITIVE_INFINITY;
    else uncounted.gte = keyBehind(sliceKey(slice, slice.count - 1));
    return { readCount: 0, readBytes: 0, expiredCount: 0 };
  }

  /** Returns whether the sweep goes on. Otherwise it records the outcome. */
  #review({ sweep, lagMs, uncounted }: Running): boolean {
    const { space } = sweep;
    const isExact = space.approximation === undefined;
    const isNeedless =
      uncounted?.count === Number.POSITIVE_INFINITY || (isExact && this.lag.measureMs(space) < CAUGHT_UP_MS);
    if (!(sweep.isFinished || sweep.isStale || isNeedless)) return true;
    const swept = this.#sweptOf(space);
    this.#nextChoiceMs = 0;
    swept.nextMs = this.deps.clock.monotonicMs() + Math.max(PAUSE_MS, isNeedless ? lagMs / 4 : 0);
    swept.upToMs = sweep.isFinished ? sweep.fromMs : 0;
    if (!isExact) return false;
    swept.lightUntilMs = isNeedless && !sweep.isFinished ? swept.nextMs + OVERLOAD_MS : 0;
    if (sweep.isFinished) this.#noteOverload(space, sweep.expiredCount / lagMs);
    else this.#endOverload(space);
    return false;
  }

  /**
   * Marks a swept slot as overloaded, and with it the table's other slots. Otherwise the expirer would saturate the disk to keep
   * up with a few of them. Until its own sweep, a late slot is assumed to have the same rate, and any other slot none.
   */
  #noteOverload(swept: SlotSpace, expiredPerMs: number): void {
    const nowMs = this.deps.clock.monotonicMs();
    const untilMs = nowMs + OVERLOAD_MS;
    this.#overloaded.set(swept, { expiredPerMs, untilMs });
    for (const space of this.deps.spaces()) {
      const isKnown = this.#overloaded.has(space) || nowMs < this.#sweptOf(space).lightUntilMs;
      if (space.table !== swept.table || space.isComplete || isKnown) continue;
      this.#overloaded.set(space, { expiredPerMs: this.#needsSweep(space) ? expiredPerMs : 0, untilMs });
    }
    this.#limitSearches();
  }

  #endOverload(space: SlotSpace): void {
    if (!this.#overloaded.delete(space)) return;
    space.searchLimitMs = Number.POSITIVE_INFINITY;
    this.#limitSearches();
  }

  /** Stops the expirer's point reads in the overloaded slots if they could not keep up anyway, and resumes them otherwise. */
  #limitSearches(): void {
    const expiredPerMs = this.#overloaded.values().reduce((sum, slot) => sum + slot.expiredPerMs, 0);
    const isHopeless = expiredPerMs > this.deps.expirer.readsPerMs;
    for (const space of this.#overloaded.keys())
      space.searchLimitMs = isHopeless ? this.#sweptOf(space).upToMs : Number.POSITIVE_INFINITY;
  }

  /** Returns the slot's lag without the records that its last sweep has removed, or has left to the leader's HDEL. */
  lagMsOf(space: SlotSpace): number {
    return this.lag.measureMs(space, this.#swept.get(space)?.upToMs);
  }

  #sweptOf(space: SlotSpace): Swept {
    return this.#swept.getOrInsertComputed(space, () => ({ upToMs: 0, nextMs: 0, lightUntilMs: 0 }));
  }
}

/** Whether the slot's writes read their old records until it is swept. */
function isUrgent({ approximation }: SlotSpace): boolean {
  return approximation?.needsFilter === true;
}
