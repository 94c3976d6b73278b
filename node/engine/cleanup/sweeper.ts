/**
 * Decides which slots are swept (slot-sweep.ts), and runs the sweeps within their budget (docs/decisions/0097-overwrites-and-expiry.md#sweeps).
 * - An approximate slot is swept while it has due records, wrong counts, or no filter of its guarded records.
 * - An exact slot is swept only if its expiry is more than BEHIND_MS late, and its due records would cost more to read one by one.
 * - The sweep that makes stubs (stubs/stub-sweep.ts) is urgent, and takes turns with all others together.
 *
 * Invariants
 * 1. A table starts one urgent sweep and one other sweep at a time, and the running sweeps take turns.
 * 2. The sweeper only observes the expirer's lag. It never holds the expirer back.
 * 3. An urgent sweep neither waits for the budget nor uses it. Only its shares of the disk and of the thread limit it.
 */

import { assert } from "../../base/assert.ts";
import { BackgroundRounds, DAMAGE_PAUSE_MS } from "../background-rounds.ts";
import { mayRecount } from "../counts/recount.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage } from "../store/store.ts";
import { StubSweep } from "../stubs/stub-sweep.ts";
import { ExpiryLag } from "./expiry-lag.ts";
import { SlotSweep, type SweepDeps, type SweepOutcome } from "./slot-sweep.ts";
import { chooseReadAhead, SweepBudget } from "./sweep-budget.ts";
import { SweepCredit } from "./sweep-credit.ts";

const POLL_MS = 100;
/** How often the slots are checked while no sweep ends. */
const CHOICE_MS = 500;
const BEHIND_MS = 10_000;
/** A sweep of an exact slot is given up once the expirer is less late than this. */
const CAUGHT_UP_MS = 1000;
/** The least time between two sweeps of a slot. */
const PAUSE_MS = 2000;

/** A slot's last sweep. */
interface Swept {
  /** The slot's time up to which its expired records were removed. */
  upToMs: number;
  /** When the slot may be considered again, in monotonic ms. */
  nextMs: number;
}

export class Sweeper extends BackgroundRounds<SweepDeps> {
  /** The records that slot sweeps, and those that the stubs' sweep, have read since the start. */
  readCount = 0;
  stubReadCount = 0;
  readonly lag: ExpiryLag;
  readonly #budget = new SweepBudget(POLL_MS);
  readonly #credit = new SweepCredit();
  readonly #swept = new WeakMap<SlotSpace, Swept>();
  /** The first sweep has the next step. */
  readonly #running: SlotSweep[] = [];
  readonly #stubSweep: StubSweep;
  #nextChoiceMs = 0;

  constructor(deps: SweepDeps) {
    super(deps, "expiry", POLL_MS);
    this.lag = new ExpiryLag(deps.clock, findOldestStoredDueMs);
    this.#stubSweep = new StubSweep(deps, this.pace);
  }

  override async stop(): Promise<void> {
    await super.stop();
    await Promise.allSettled([this.#stubSweep, ...this.#running.splice(0)].map((sweep) => sweep.close()));
  }

  protected turn(): Promise<boolean> {
    const { cache, clock, spaces } = this.deps;
    if (cache.stubs.update(clock, spaces)) this.#stubSweep.choose();
    return this.#stubSweep.isRunning ? this.#stepBoth() : this.#stepSlotSweep();
  }

  async #stepBoth(): Promise<boolean> {
    this.stubReadCount += await this.#stubSweep.step();
    await this.#stepSlotSweep();
    return true;
  }

  async #stepSlotSweep(): Promise<boolean> {
    const startMs = this.deps.clock.monotonicMs();
    if (startMs >= this.#nextChoiceMs) this.#choose(startMs);
    const hasRoom = this.#budget.hasRoom(startMs);
    const position = this.#running.findIndex(({ space }) => hasRoom || isFree(space));
    const [sweep] = position < 0 ? [] : this.#running.splice(position, 1);
    if (sweep === undefined) return false;
    const { space } = sweep;
    const isCharged = !isFree(space);
    this.pace.chargeTo(space.table);
    this.#earnCredit();
    try {
      const step = await sweep.step();
      this.readCount += step.readCount;
      if (isCharged) this.#budget.charge(step, startMs, this.deps.clock.monotonicMs());
    } catch (error) {
      this.#sweptOf(space).nextMs = startMs + (isStoreDamage(error) ? DAMAGE_PAUSE_MS : PAUSE_MS);
      await sweep.close();
      throw error;
    }
    const hasCaughtUp = space.approximation === undefined && this.lag.measureMs(space) < CAUGHT_UP_MS;
    const outcome = sweep.outcome ?? (hasCaughtUp ? "needless" : undefined);
    if (outcome === undefined) this.#enqueue(sweep);
    else await this.#end(sweep, outcome);
    return true;
  }

  /** A failed step has closed its own sweep, and the others are not affected. */
  protected forgetProgress(): void {}

  #earnCredit(): void {
    let addedCount = this.deps.expirer.expiredCount;
    for (const { keyCount } of this.deps.spaces()) addedCount += keyCount;
    this.#credit.earn(addedCount, this.deps.cache.dirty.limitBytes);
  }

  /** Starts a sweep in each lane that has none, on the slot that has waited longest. */
  #choose(nowMs: number): void {
    this.#nextChoiceMs = nowMs + CHOICE_MS;
    const chosen = new Map<string, SlotSpace>();
    for (const space of this.deps.spaces()) {
      if (!this.#needsSweep(space) || this.#sweptOf(space).nextMs > nowMs) continue;
      const other = chosen.get(laneOf(space));
      if (other === undefined || this.#sweptOf(space).nextMs < this.#sweptOf(other).nextMs)
        chosen.set(laneOf(space), space);
    }
    for (const sweep of this.#running) chosen.delete(laneOf(sweep.space));
    for (const space of chosen.values()) this.#enqueue(this.#begin(space));
  }

  #needsSweep(space: SlotSpace): boolean {
    const { approximation, nextExpiryMs, nowMs } = space;
    const lagMs = this.lagMsOf(space);
    const isEnabled = this.deps.expirer.mayRemove(space);
    if (approximation === undefined) return isEnabled && lagMs > BEHIND_MS && !space.isComplete;
    const mayCount = mayRecount(space) && !this.deps.isDiskLow();
    return !space.isInDoubt && (mayCount || approximation.needsFilter || (isEnabled && nextExpiryMs <= nowMs));
  }

  #begin(space: SlotSpace): SlotSweep {
    const readAheadBytes = isUrgent(space) ? chooseReadAhead(space.sizeBytes, this.#running.length + 1) : undefined;
    const options = { pace: this.pace, credit: this.#credit, sweptUpToMs: this.#sweptOf(space).upToMs, readAheadBytes };
    return new SlotSweep(space, options, this.deps);
  }

  #enqueue(sweep: SlotSweep): void {
    const isOnlySweep = this.#running.every(({ space }) => space !== sweep.space);
    assert(isOnlySweep, "a slot has at most one running sweep");
    this.#running.push(sweep);
  }

  async #end(sweep: SlotSweep, outcome: SweepOutcome): Promise<void> {
    const swept = this.#sweptOf(sweep.space);
    // A slot with too few due records is counted again only when its lag may have grown by a quarter.
    const pauseMs = Math.max(PAUSE_MS, outcome === "needless" ? this.lagMsOf(sweep.space) / 4 : 0);
    swept.nextMs = this.deps.clock.monotonicMs() + pauseMs;
    swept.upToMs = outcome === "finished" ? sweep.fromMs : 0;
    this.#nextChoiceMs = 0;
    await sweep.close();
  }

  /** Returns the slot's lag without the records that its last sweep has removed, or has left to the leader's HDEL. */
  lagMsOf(space: SlotSpace): number {
    return this.lag.measureMs(space, this.#swept.get(space)?.upToMs);
  }

  #sweptOf(space: SlotSpace): Swept {
    return this.#swept.getOrInsertComputed(space, () => ({ upToMs: 0, nextMs: 0 }));
  }
}

/** Returns the earliest time at which a stored record may have expired, or 0 if that is unknown. */
function findOldestStoredDueMs({ nextExpiryMs, searchedExpiryMs, lagFromMs }: SlotSpace): number {
  const dueMs = Math.min(nextExpiryMs, searchedExpiryMs);
  return dueMs === 0 ? 0 : Math.max(dueMs, lagFromMs);
}

/** Whether the slot's writes read their old records until it is swept. */
function isUrgent({ approximation }: SlotSpace): boolean {
  return approximation?.needsFilter === true;
}

/** Whether the slot's next step is outside the budget. During a lasting transaction a step does nothing, and must not spin. */
function isFree(space: SlotSpace): boolean {
  return isUrgent(space) && space.lastingCount === 0;
}

/** The slots of a lane are swept one after the other. So no urgent slot waits for a sweep that the budget holds back. */
function laneOf(space: SlotSpace): string {
  return `${space.table}/${isUrgent(space)}`;
}
