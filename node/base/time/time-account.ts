/**
 * The account of the command thread's time, from which all background work of a node takes its slices (see pace.ts).
 * A tick is one iteration of the event loop, so it has one poll of the sockets. Work for a table is also charged to that
 * table's share (table-shares.ts).
 *
 * Invariants
 * 1. No slice begins or continues once the tick has spent `TICK_MS`. Work checks between its steps, so a tick overruns by
 *    one step at most. Only replay has an allowance beyond that, which grows with the time that commands take.
 * 2. Work that waits gets a new tick's time before work that has just arrived, and after the replies that are due.
 * 3. No kind starves. High and low priority share a contended tick 3 to 1, the kinds of one priority share equally, and
 *    the work of one kind is served in the order of its arrival.
 * 4. While clients are being served, low-priority work takes at most half of the time. Otherwise nothing pauses.
 * 5. Without work, the account sets no timer and no immediate.
 */

import { assert, present } from "../assert.ts";
import type { Clock, Timer } from "../clock.ts";
import { Rests } from "../rests.ts";
import { chooseNext, Share } from "./fair-share.ts";
import { TableShares } from "./table-shares.ts";
import { type Priority, WORK_KINDS, type WorkKind } from "./work-kinds.ts";

export const TICK_MS = 5;
/**
 * The extra time per tick that followers get for applying their leaders' log entries. They need it because a leader does not slow
 * down for a follower that lags. With three replicas, a node replays about two writes for each write that it executes as a
 * leader. So the allowance is twice the time that the last tick spent outside background work, up to `mostMs`.
 */
export const REPLAY_ALLOWANCE = { factor: 2, mostMs: 50 } as const;
const HIGH_WEIGHT = 3;
/** Low-priority work is throttled only while clients are active. They count as active for this long after the node's last reply. */
const SERVING_MS = 100;
/** How long low-priority work may run before its first pause. */
const LOW_BURST_MS = 2;

/** One piece of background work. Only the account writes `tick` and `usedMs`. */
export interface Work {
  readonly kind: WorkKind;
  /** The id of the table that is charged, if the work is for one table. */
  readonly table: number | undefined;
  /** `tick` is the tick in which the work last had a time slice. `usedMs` is how much of that slice it used. */
  tick: number;
  usedMs: number;
}

/** The commands that background work must leave room for. */
export interface Foreground {
  /** Grows whenever clients are answered. */
  readonly answeredCount: number;
  /** Schedules the `setImmediate` callback that sends this tick's replies. Does nothing if it is already scheduled. */
  schedule(): void;
}

interface KindQueue {
  readonly share: Share;
  readonly waiters: { readonly work: Work; readonly run: () => void }[];
  /** How many waiters were already queued when this tick began. Only these may run in this tick. */
  dueCount: number;
  totalMs: number;
}

class PriorityQueue {
  readonly share: Share;
  readonly kinds: KindQueue[] = [];
  waitingCount = 0;
  dueCount = 0;

  constructor(weight: number) {
    this.share = new Share(weight);
  }
}

export class TimeAccount {
  /** The throttling pauses between the steps of long commands, on leaders and followers. */
  readonly rests: Rests;
  readonly shares = new TableShares();
  readonly #clock: Clock;
  readonly #priorities: Readonly<Record<Priority, PriorityQueue>> = {
    high: new PriorityQueue(HIGH_WEIGHT),
    low: new PriorityQueue(1),
  };
  readonly #queues = Object.values(this.#priorities);
  readonly #kinds = {} as Record<WorkKind, KindQueue>;
  #foreground: Foreground | undefined;

  #tick = 0;
  #spentMs = 0;
  #allowanceMs = 0;
  /**
   * Used to measure the time spent outside background work, which is `nowMs - #scheduledMs`. It is set to the current time when
   * the next tick is scheduled, and each background slice advances it by the slice's duration. Undefined if no tick is scheduled.
   */
  #scheduledMs: number | undefined;
  /** The number of pending `setImmediate` callbacks, each of which will start one slice. */
  #starterCount = 0;

  #running: Work | undefined;
  #chargedUntilMs = 0;
  #sliceEndMs = 0;
  #isEndWatched = false;

  #answeredCount = 0;
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** When low-priority work may resume without exceeding its half of the time. */
  #lowResumeMs = Number.NEGATIVE_INFINITY;
  #lowPause: Timer | undefined;

  /** @param coreWaitMs how long this thread has waited for a core since its start. */
  constructor(clock: Clock, coreWaitMs = (): number => 0) {
    this.#clock = clock;
    this.rests = new Rests(clock, { coreWaitMs, answeredCount: () => this.#foreground?.answeredCount ?? 0 });
    for (const kind of Object.keys(WORK_KINDS) as WorkKind[]) {
      this.#kinds[kind] = { share: new Share(), waiters: [], dueCount: 0, totalMs: 0 };
      this.#priorityOf(kind).kinds.push(this.#kinds[kind]);
    }
  }

  /** The time left in the running slice. */
  get sliceLeftMs(): number {
    return Math.max(0, this.#sliceEndMs - this.#clock.monotonicMs());
  }

  /** Returns the total time charged to a kind of work since the node started. */
  totalMsOf(kind: WorkKind): number {
    return this.#kinds[kind].totalMs;
  }

  /** Returns the total time charged to a table for its commands, its sockets and its background work. */
  tableMsOf(table: number): number {
    return this.shares.totalMsOf(table);
  }

  /** Forgets the totals of tables that no longer exist. */
  keepTables(exists: (table: number) => boolean): void {
    this.shares.keepTables(exists);
  }

  /**
   * Sets the client work that background work must leave room for. Pass undefined when the node stops serving clients.
   * It also ends any pause of low-priority work, because the pause's timer would not keep the process alive.
   */
  useForeground(foreground: Foreground | undefined): void {
    this.#foreground = foreground;
    this.#answeredCount = foreground?.answeredCount ?? 0;
    this.#answeredMs = Number.NEGATIVE_INFINITY;
    this.#resumeLow();
  }

  /**
   * Returns whether the background work may run another step now. Work that is not in a time slice gets a new slice, if this tick
   * has time left and no other work is due.
   */
  admit(work: Work): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (this.#running === work) return nowMs < this.#sliceEndMs;
    this.#charge(nowMs);
    if (work.tick !== this.#tick) work.usedMs = 0;
    const isPaused = this.#isPaused(this.#priorityOf(work.kind));
    if (isPaused || this.#leftMsOf(work) <= 0 || this.#queues.some(this.#isDue)) return false;
    this.#beginSlice(work, nowMs);
    return true;
  }

  /**
   * Queues the work for a new time slice in a later tick.
   * When the slice starts, `run` is called from its own `setImmediate` callback.
   */
  enqueue(work: Work, run: () => void): void {
    this.release(work);
    this.#kinds[work.kind].waiters.push({ work, run });
    this.#priorityOf(work.kind).waitingCount++;
    this.#scheduleWaiters();
  }

  /** Charges what the work has used so far, if its slice is running. */
  settle(work: Work): void {
    if (this.#running === work) this.#charge(this.#clock.monotonicMs());
  }

  /** Ends the work's slice, if it is running. */
  release(work: Work): void {
    if (this.#running !== work) return;
    this.settle(work);
    this.#running = undefined;
  }

  #priorityOf(kind: WorkKind): PriorityQueue {
    return this.#priorities[WORK_KINDS[kind].priority];
  }

  #isPaused(priority: PriorityQueue): boolean {
    return this.#lowPause !== undefined && priority === this.#priorities.low;
  }

  readonly #isDue = (priority: PriorityQueue): boolean => priority.dueCount > 0 && !this.#isPaused(priority);

  #leftMsOf({ kind, usedMs }: Work): number {
    const tickMs = Math.max(0, TICK_MS - this.#spentMs) + (kind === "replay" ? this.#allowanceMs : 0);
    return Math.min(tickMs, WORK_KINDS[kind].sliceMs - usedMs);
  }

  #beginSlice(work: Work, nowMs: number): void {
    const leftMs = this.#leftMsOf(work);
    assert(leftMs > 0, "a slice begins only while the tick has time for it");
    work.tick = this.#tick;
    this.#running = work;
    this.#chargedUntilMs = nowMs;
    this.#sliceEndMs = nowMs + leftMs;
    this.#scheduleTick();
    if (this.#isEndWatched) return;
    this.#isEndWatched = true;
    queueMicrotask(this.#watchEnd);
  }

  /**
   * Ends the running slice as soon as the work returns to the event loop. The work does not report that moment itself, for
   * example when it awaits a disk read. To detect it, this function runs as a microtask and calls `process.nextTick`.
   * That callback fires once all remaining microtasks have run.
   */
  readonly #watchEnd = (): void => process.nextTick(this.#endSlice);

  readonly #endSlice = (): void => {
    this.#isEndWatched = false;
    if (this.#running !== undefined) this.release(this.#running);
  };

  #charge(nowMs: number): void {
    const work = this.#running;
    if (work === undefined) return;
    const elapsedMs = Math.max(0, nowMs - this.#chargedUntilMs);
    const { kind, table } = work;
    const priority = this.#priorityOf(kind);
    const allowedMs = kind === "replay" ? Math.min(elapsedMs, this.#allowanceMs) : 0;
    this.#chargedUntilMs = nowMs;
    this.#allowanceMs -= allowedMs;
    this.#spentMs += elapsedMs - allowedMs;
    // Replay's extra time (`REPLAY_ALLOWANCE`) is proportional to the time spent outside background slices. While tables compete,
    // ordinary commands also run in slices. Count their time as outside, so that replay does not lose its allowance.
    const isOutside = kind === "command" && this.shares.isContended;
    if (this.#scheduledMs !== undefined && !isOutside) this.#scheduledMs += elapsedMs;
    work.usedMs += elapsedMs;
    priority.share.charge(elapsedMs - allowedMs);
    this.#kinds[kind].share.charge(elapsedMs - allowedMs);
    this.#kinds[kind].totalMs += elapsedMs;
    if (table !== undefined) this.#chargeTable(table, kind, nowMs - elapsedMs);
    if (priority === this.#priorities.low) this.#limitLow(nowMs, elapsedMs);
  }

  #chargeTable(table: number, kind: WorkKind, fromMs: number): void {
    const { shares } = this;
    const share = shares.of(table);
    const nowMs = this.#chargedUntilMs;
    if (kind === "command" || kind === "script") shares.chargeCommands(share, fromMs, nowMs);
    else shares.chargeIndirect(share, fromMs, nowMs);
    // Replaying a table's log uses the thread too. So mark the table as active, even if no client uses it on this node.
    if (kind === "replay") shares.noteActive(share, nowMs);
  }

  #limitLow(nowMs: number, elapsedMs: number): void {
    const answeredCount = this.#foreground?.answeredCount ?? 0;
    if (answeredCount !== this.#answeredCount) this.#answeredMs = nowMs;
    this.#answeredCount = answeredCount;
    if (nowMs - this.#answeredMs >= SERVING_MS) return;
    const fromMs = Math.max(this.#lowResumeMs, nowMs - elapsedMs - LOW_BURST_MS);
    this.#lowResumeMs = Math.min(fromMs + 2 * elapsedMs, nowMs + SERVING_MS);
    // A timer cannot wait less than a millisecond, so a shorter pause is added to the next one.
    const pauseMs = this.#lowResumeMs - nowMs;
    if (pauseMs >= 1) this.#lowPause ??= this.#clock.after(pauseMs, this.#resumeLow);
  }

  readonly #resumeLow = (): void => {
    this.#lowPause?.cancel();
    this.#lowPause = undefined;
    this.#scheduleWaiters();
  };

  #scheduleTick(): void {
    if (this.#scheduledMs !== undefined) return;
    this.#scheduledMs = this.#clock.monotonicMs();
    // Schedule the sending of client replies before the background work.
    // `setImmediate` callbacks run in order, so the replies do not wait for that work.
    this.#foreground?.schedule();
    setImmediate(this.#beginTick);
  }

  /**
   * Schedules one `setImmediate` callback for each piece of work that waits for a slice.
   * They cannot share a callback, because the promise continuations of one slice must run before the next slice begins.
   */
  #scheduleWaiters(): void {
    let count = 0;
    for (const priority of this.#queues) if (!this.#isPaused(priority)) count += priority.waitingCount;
    if (count > 0) this.#scheduleTick();
    for (; this.#starterCount < count; this.#starterCount++) setImmediate(this.#startNext);
  }

  readonly #beginTick = (): void => {
    const outsideMs = Math.max(0, this.#clock.monotonicMs() - present(this.#scheduledMs, "a scheduled tick"));
    const isContended = this.#queues.some(({ waitingCount }) => waitingCount > 0);
    this.#scheduledMs = undefined;
    this.#tick++;
    this.#spentMs = 0;
    this.#allowanceMs = Math.min(REPLAY_ALLOWANCE.mostMs, REPLAY_ALLOWANCE.factor * outsideMs);
    for (const priority of this.#queues) {
      priority.dueCount = priority.waitingCount;
      if (!isContended) priority.share.leadMs = 0;
      for (const kind of priority.kinds) {
        kind.dueCount = kind.waiters.length;
        if (!isContended) kind.share.leadMs = 0;
      }
    }
  };

  readonly #startNext = (): void => {
    this.#starterCount--;
    const queue = this.#chooseQueue();
    if (queue === undefined) {
      this.#scheduleWaiters();
      return;
    }
    const { work, run } = present(queue.waiters.shift(), "the waiter that is due");
    const priority = this.#priorityOf(work.kind);
    queue.dueCount--;
    priority.dueCount--;
    priority.waitingCount--;
    assert(priority.dueCount >= 0 && priority.dueCount <= priority.waitingCount, "only work that waits is due");
    work.usedMs = 0;
    this.#beginSlice(work, this.#clock.monotonicMs());
    run();
  };

  #chooseQueue(): KindQueue | undefined {
    const { replay } = this.#kinds;
    if (this.#spentMs >= TICK_MS) return this.#allowanceMs > 0 && replay.dueCount > 0 ? replay : undefined;
    const priority = chooseNext(this.#queues, this.#isDue);
    return priority && chooseNext(priority.kinds, ({ dueCount }) => dueCount > 0);
  }
}
