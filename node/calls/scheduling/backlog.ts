/**
 * The queue in which commands wait for the thread. Heavy commands wait here, so that a small command waits for one slice
 * and not for forty large commands. While tables compete, the commands of a table that has used its share wait here too.
 * Jobs run in slices of the node's time account. A table's lead is how far it is ahead of its fair share of the thread.
 * The table with the least lead goes first (base/time/table-shares.ts).
 *
 * Invariants
 * 1. While only one table is active, its small commands never wait here, and each slice runs at least one job.
 * 2. A table's jobs are held back only in favour of a table that has less lead and is sending commands.
 *    The waiting time reduces the held table's lead, so the wait is bounded.
 * 3. The callers bound the queue: each lane, connection, script and long run has at most one job here.
 */

import { assert, present } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import { NEWCOMERS, type TableShare, type TableShares } from "../../base/time/table-shares.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import { WORK_KINDS } from "../../base/time/work-kinds.ts";
import { type JobQueue, TableJobs } from "./table-jobs.ts";
import type { Turn } from "./turn.ts";

/** How much of a turn heavy commands, or one connection's pipeline, may use before they must queue in the backlog. */
export const SLICE_MS = WORK_KINDS.command.sliceMs;
/**
 * The time budget per turn for commands that may or may not be slow.
 * Once they have used it up, further such commands queue in the backlog.
 */
const DIRECT_MS = 8;
/**
 * Two limits that apply while tables compete. A table of normal weight may use `TABLE_TURN_MS` of a turn, and may be
 * `DIRECT_LEAD_MS` ahead of its fair share. Beyond either limit, its commands queue in the backlog.
 */
const TABLE_TURN_MS = 0.5;
const DIRECT_LEAD_MS = 1;
/**
 * The length of a backlog slice while several tables compete for the thread.
 * The shorter `YIELDING_SLICE_MS` applies if another table has just been active and has used less of its fair share.
 */
const CONTENDED_SLICE_MS = 1;
const YIELDING_SLICE_MS = 0.25;
/**
 * A table that has exceeded its fair share leaves the thread idle for a moment, in case a table below its share sends another
 * command. The pause is this fraction of the excess time (the table's lead).
 */
const PATIENCE = 1 / 4;
/** The shortest delay that a timer supports. For a shorter wait, the backlog only lets the event loop poll the sockets. */
const TIMER_MS = 1;
/** The weight of the latest log write in the moving average `#appendMs`. */
const APPEND_SMOOTHING = 1 / 8;
const NO_LIMIT = Number.POSITIVE_INFINITY;
/** What `admitSmall` returns when the commands must wait. */
export const MUST_WAIT = -1;

export class Backlog {
  readonly shares: TableShares;
  readonly #turn: Turn;
  readonly #clock: Clock;
  readonly #pace: Pace;
  readonly #tables = new WeakMap<TableShare, TableJobs>();
  readonly #waiting: TableJobs[] = [];
  #jobCount = 0;
  /** The time that commands have used outside slices during the turn `#directTurn`. */
  #directMs = 0;
  #directTurn = -1;
  /** The time left for commands in the running slice. Undefined outside a slice. */
  #sliceLeftMs: number | undefined;
  #sliceEndMs = 0;
  #running: JobQueue | undefined;
  #isSliceTaken = false;
  #isScheduled = false;
  /**
   * `#lastSliceMs` is when the last time slice ended. If that slice postponed jobs to leave the thread free for another table,
   * `#heldFor` is that table.
   */
  #lastSliceMs = 0;
  #heldFor: TableShare | undefined;
  #holdTimer: Timer | undefined;
  #appendMs = 0;
  /** The deadline for the peer's small commands. Set only while `forPeer` runs. */
  #peerEndMs: number | undefined;

  constructor(turn: Turn, account: TimeAccount, clock: Clock) {
    this.shares = account.shares;
    this.#turn = turn;
    this.#clock = clock;
    this.#pace = new Pace(account, "command");
  }

  /**
   * Returns the time until which the table's small commands may run, in monotonic ms.
   * Returns `MUST_WAIT` if the caller must queue them with `addSmall`. All commands before `nowMs` must have been charged.
   */
  admitSmall(share: TableShare, nowMs: number): number {
    if (!this.shares.isContended) return NO_LIMIT;
    if (this.#waiting.length === 0) this.shares.passTime(nowMs, 1);
    return this.#endMsOf(share, nowMs);
  }

  /**
   * Calls `run`, which executes commands that a peer has forwarded, and charges the time to their table.
   * During `run`, `mustWait` turns true once the table has used up its time. Each small command checks it first.
   */
  forPeer(table: number, run: () => void): void {
    const share = this.shares.of(table);
    const fromMs = this.#clock.monotonicMs();
    this.#peerEndMs = this.admitSmall(share, fromMs);
    try {
      run();
    } finally {
      this.#peerEndMs = undefined;
    }
    this.shares.chargeInput(share, fromMs, this.#clock.monotonicMs());
  }

  /** Whether the table has used up its share of the thread for now, so that its commands must queue in the backlog. */
  mustWait(table: number): boolean {
    if (!this.shares.isContended) return false;
    const nowMs = this.#clock.monotonicMs();
    if (this.#peerEndMs !== undefined) return nowMs > this.#peerEndMs;
    return this.#endMsOf(this.shares.of(table), nowMs) === MUST_WAIT;
  }

  /**
   * Whether a possibly slow command may run now. If not, it must queue in the backlog.
   * With `isHeavy`, the command is known to be slow, and must not overtake the slow jobs that its table has queued.
   */
  admits(table: number, isHeavy: boolean): boolean {
    const { small, heavy, isSlow } = this.#jobsOf(this.shares.of(table));
    if (this.#running === small && (isHeavy || isSlow)) return false;
    if (this.#sliceLeftMs !== undefined) return this.#sliceLeftMs >= 0;
    const spentMs = this.#directTurn === this.#turn.number ? this.#directMs : 0;
    return (isHeavy ? spentMs < SLICE_MS && heavy.jobs.length === 0 : spentMs < DIRECT_MS) && !this.mustWait(table);
  }

  /** Records how long an admitted command took. */
  spend(table: number, elapsedMs: number): void {
    if (this.shares.isContended) this.#jobsOf(this.shares.of(table)).isSlow = elapsedMs > CONTENDED_SLICE_MS;
    if (this.#sliceLeftMs !== undefined) {
      this.#sliceLeftMs -= elapsedMs;
      return;
    }
    if (this.#directTurn !== this.#turn.number) this.#directMs = 0;
    this.#directTurn = this.#turn.number;
    this.#directMs += elapsedMs;
    this.#turn.schedule();
  }

  /** Records how long a turn's log write took. */
  noteAppend(elapsedMs: number): void {
    this.#appendMs += (Math.min(elapsedMs, SLICE_MS) - this.#appendMs) * APPEND_SMOOTHING;
  }

  /** Adds a heavy job, whose time is charged to `table`. */
  add(run: () => void, table: number | undefined): void {
    const jobs = this.#jobsOf(this.shares.of(table ?? NEWCOMERS));
    this.#enqueue(jobs, jobs.heavy, run);
  }

  /** Queues a job that runs cheap commands. They are in the backlog only because their table has used up its share of the thread. */
  addSmall(run: () => void, share: TableShare): void {
    const jobs = this.#jobsOf(share);
    this.#enqueue(jobs, jobs.small, run);
  }

  /**
   * Waits in the backlog like a job of the table. When the promise resolves, the caller may use the thread for the rest of the
   * time slice. The result is the slice's end, in monotonic ms.
   */
  nextSlice(table: number): Promise<number> {
    return new Promise((resolve) => {
      this.add(() => {
        this.#isSliceTaken = true;
        resolve(this.#sliceEndMs);
      }, table);
    });
  }

  #endMsOf(share: TableShare, nowMs: number): number {
    const table = this.#jobsOf(share);
    if (this.#running === table.small || this.#running === table.heavy) return this.#sliceEndMs;
    if (table.small.jobs.length > 0) return MUST_WAIT;
    if (share.turnNumber !== this.#turn.number) share.turnMs = 0;
    share.turnNumber = this.#turn.number;
    const leftMs = this.#worthATurn(TABLE_TURN_MS * share.weight) - share.turnMs;
    if (leftMs <= 0 || this.shares.leadMsOf(share) > DIRECT_LEAD_MS) return MUST_WAIT;
    if (this.#waiting.length === 0) this.shares.serve(share);
    return nowMs + leftMs;
  }

  #jobsOf(share: TableShare): TableJobs {
    return this.#tables.getOrInsertComputed(share, createJobs);
  }

  /**
   * Returns the time budget `wantedMs`, raised to twice the duration of a log write, up to SLICE_MS. Each turn ends with a log
   * write. If that includes a slow fsync, very short turns would spend most of the thread's time on syncing.
   */
  #worthATurn(wantedMs: number): number {
    return Math.max(wantedMs, Math.min(SLICE_MS, 2 * this.#appendMs));
  }

  #enqueue(table: TableJobs, queue: JobQueue, run: () => void): void {
    queue.jobs.push({ number: this.#jobCount++, run });
    if (table.share.waitingCount++ > 0) return;
    this.#waiting.push(table);
    this.#schedule();
  }

  readonly #schedule = (): void => {
    this.#holdTimer?.cancel();
    this.#holdTimer = undefined;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#pace.onNextSlice(this.#runSlice);
  };

  readonly #runSlice = (): void => {
    const beginMs = this.#clock.monotonicMs();
    this.shares.passTime(beginMs, this.#heldFor?.weight ?? NO_LIMIT);
    this.#heldFor = undefined;
    this.#isSliceTaken = false;
    this.#sliceLeftMs = this.#pace.leftMs;
    this.#sliceEndMs = beginMs + this.#sliceLeftMs;
    let nowMs = beginMs;
    do {
      const table = this.#chooseTable();
      if (this.shares.isContended && !this.#mayGoOn(table.share, beginMs)) break;
      nowMs = this.#runJob(table, nowMs);
    } while (this.#waiting.length > 0 && nowMs < this.#sliceEndMs && !this.#isSliceTaken && !this.#turn.isHalfFull);
    this.#sliceLeftMs = undefined;
    queueMicrotask(this.#awaitPromises);
  };

  /** Ends the slice only after the promise callbacks that the last job has triggered, so that their time is charged to the job. */
  readonly #awaitPromises = (): void => process.nextTick(this.#endSlice);

  readonly #endSlice = (): void => {
    this.#pace.chargeTo(undefined);
    this.#lastSliceMs = this.#clock.monotonicMs();
    this.#isScheduled = false;
    if (this.#waiting.length === 0) return;
    const patienceMs = this.#heldFor === undefined ? 0 : PATIENCE * this.shares.leadMsOf(this.#chooseTable().share);
    if (patienceMs > 2 * TIMER_MS) this.#holdTimer = this.#clock.after(TIMER_MS, this.#schedule);
    else this.#schedule();
  };

  /**
   * Returns the waiting table that has used the least of its fair share (the smallest lead).
   * In a tie, the table with the oldest job wins.
   */
  #chooseTable(): TableJobs {
    let next = present(this.#waiting[0], "a table that waits");
    for (const table of this.#waiting) {
      const aheadMs = this.shares.leadMsOf(table.share) - this.shares.leadMsOf(next.share);
      if (aheadMs < 0 || (aheadMs === 0 && table.oldestNumber < next.oldestNumber)) next = table;
    }
    return next;
  }

  /**
   * Whether the table's next backlog job may run now, or must leave the thread to a rival. A rival is a table that has used less
   * of its fair share. If its clients send one command at a time, it never has jobs in the backlog, however busy it is.
   * So this table's jobs wait until a poll of the sockets brings no command from the rival, and then run in a shortened slice.
   */
  #mayGoOn(share: TableShare, beginMs: number): boolean {
    const rival = this.shares.findRival(share);
    const silentMs = rival === undefined ? NO_LIMIT : beginMs - rival.activeMs;
    const sinceSliceMs = beginMs - this.#lastSliceMs;
    // `sinceSliceMs > 0` guards against a frozen clock, with which the wait would never end.
    if (sinceSliceMs > 0 && silentMs < Math.max(sinceSliceMs, PATIENCE * this.shares.leadMsOf(share))) {
      this.#heldFor = rival;
      return false;
    }
    const sliceMs = this.#worthATurn(silentMs < CONTENDED_SLICE_MS ? YIELDING_SLICE_MS : CONTENDED_SLICE_MS);
    this.#sliceEndMs = Math.min(this.#sliceEndMs, beginMs + sliceMs);
    return true;
  }

  /** Runs the table's next job. Returns the time at which the job ended. */
  #runJob(table: TableJobs, fromMs: number): number {
    const { share } = table;
    const queue = table.chooseQueue();
    const { run } = present(queue.jobs.shift(), "the first job of a queue");
    assert(share.waitingCount > 0, "a table's jobs are counted");
    if (--share.waitingCount === 0) this.#waiting.splice(this.#waiting.indexOf(table), 1);
    this.shares.serve(share);
    this.#pace.chargeTo(share.id);
    this.#running = queue;
    run();
    this.#running = undefined;
    const nowMs = this.#clock.monotonicMs();
    this.shares.chargeCommands(share, fromMs, nowMs);
    // A job that `nextSlice` queued only resolves a promise. Its real work follows after `run` has returned, and takes the rest
    // of the slice. So charge that time in advance.
    queue.share.charge((this.#isSliceTaken ? Math.max(nowMs, this.#sliceEndMs) : nowMs) - fromMs);
    return nowMs;
  }
}

function createJobs(share: TableShare): TableJobs {
  return new TableJobs(share);
}
