/**
 * Completes a script or an EXEC that could not finish in its first attempt (scripts/attendance.ts). Such a call stops with a
 * `ScriptNeed`, which asks either for data from other nodes or for more time. AttendedCall waits for the data and retries the
 * call. A call that needs more time is run in slices, and a final attempt only commits the result.
 *
 * Invariants
 * 1. The owner gets exactly one result, unless it cancels the call. A cancelled call is not executed.
 * 2. The result of a run in slices is valid only if the call has had exclusive use of the table (its hold) throughout, and
 *    the table's data has not changed.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { MISS } from "../../engine/transaction.ts";
import { MemoryShortage } from "../../resp/memory-shortage.ts";
import { OUTPUT_LIMIT_TEXT, type ReplyWriter } from "../../resp/reply.ts";
import { Attendance, type PreparedScript, type ScriptNeed } from "../../scripts/attendance.ts";
import { refusal } from "../../scripts/limits.ts";
import type { ScriptRunner } from "../../scripts/script-runner.ts";
import type { Executors } from "../../shard/executor.ts";
import { NOT_SERVED } from "../../shard/transactions/table-run.ts";
import type { CallOrigin } from "../call-origin.ts";
import type { Attempt, Pace } from "../local-slots.ts";
import { isMiss } from "../local-slots.ts";
import { execAbortText, failureText } from "../replies/refusals.ts";
import { type Reply, render } from "../replies/replies.ts";
import type { Backlog } from "../scheduling/backlog.ts";
import type { LoadWaits } from "../scheduling/load-waits.ts";
import type { SlotCall } from "../slot-call.ts";
import type { RunningScript, ScriptTimes } from "./running-scripts.ts";
import type { ScriptPeers } from "./script-peers.ts";
import { SlicedCall, stepsOf } from "./sliced-call.ts";
import type { Hold, TableHolds } from "./table-holds.ts";

/** Settings for an attempt that does not wait for room in the turn. The call has already passed that check in its lane. */
const AT_ONCE: Pace = { takesTurns: false };

/**
 * A single slow command in a script or EXEC can block the thread until the node's lease expires.
 * The finished call then waits this long for a new lease, so that it can commit. Without one, it starts over.
 */
const LEASE_WAIT_MS = 5_000;
const LEASE_POLL_MS = 5;
/**
 * How long a long read-only script or EXEC lets pending eviction run before it takes exclusive use of the table.
 * This is twice the evictor's longest pause, so the evictor gets to run.
 */
const EVICTION_WAIT_MS = 200;
const EVICTION_POLL_MS = 10;

export interface ScriptOwner {
  readonly origin: CallOrigin | undefined;
  readonly outputLimitBytes: number;
  /**
   * Called when the call has been executed.
   * @param announced resolves when the other nodes have been notified, for example that the script has ended.
   * The reply must wait for it.
   */
  onExecuted(reply: Reply, announced?: Promise<unknown>): void;
  /** The call was not executed, and must be routed again. */
  onMoved(): void;
  /**
   * Fails the call with the error `text`.
   * @param isShortage true if the cause is a temporary lack of memory, so the call may be retried.
   */
  fail(text: string, isShortage?: boolean): void;
}

export interface AttendedCallDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly backlog: Backlog;
  readonly loadWaits: LoadWaits;
  readonly executors: Executors;
  readonly runner: ScriptRunner;
  readonly holds: TableHolds;
  readonly peers: ScriptPeers;
  readonly attempt: (call: SlotCall, pace: Pace, reply: ReplyWriter) => Attempt;
  readonly describe: (call: SlotCall, script: PreparedScript, times: ScriptTimes) => RunningScript;
  readonly limitMs: () => number;
}

export class AttendedCall {
  readonly #call: SlotCall;
  readonly #owner: ScriptOwner;
  readonly #deps: AttendedCallDeps;
  readonly #attendance = new Attendance();
  #hold: Hold | undefined;
  /** The replies of a call that has run in slices. Set when all its commands have been executed, and only the commit remains. */
  #replies: Buffer | undefined;
  #isOver = false;

  constructor(call: SlotCall, owner: ScriptOwner, deps: AttendedCallDeps) {
    this.#call = call;
    this.#owner = owner;
    this.#deps = deps;
  }

  async attend(first: ScriptNeed): Promise<void> {
    try {
      for (let need: ScriptNeed | undefined = first; need !== undefined;) {
        need = (await this.#meet(need)) ?? (await this.#tryAgain());
      }
    } catch (thrown) {
      this.#release();
      await Promise.all(this.#attendance.announcements);
      if (this.#isOver) return;
      const text = thrown === NOT_SERVED ? undefined : failureText(thrown, this.#deps.log);
      const isAborted = this.#call.kind === "batch" && text !== OUTPUT_LIMIT_TEXT;
      if (text === undefined) this.#owner.onMoved();
      else this.#owner.fail(isAborted ? execAbortText(text) : text, thrown instanceof MemoryShortage);
    }
  }

  cancel(): void {
    this.#isOver = true;
  }

  /**
   * Provides what the interrupted call needs: waits for its data, or runs it in time slices.
   * Returns a further need if one arises, or undefined if the call can now be retried.
   */
  async #meet(need: ScriptNeed): Promise<ScriptNeed | undefined> {
    if ("ready" in need) {
      // Release the table first, because the awaited work may have to read it.
      this.#release();
      const error = await need.ready;
      if (typeof error === "string") throw refusal(error);
      return undefined;
    }
    const { holds, backlog, executors } = this.#deps;
    // The call is too slow for one turn, and needs exclusive use of the table to run in slices. Another call may have reserved
    // the table in the same turn. In that case, this call starts over after the other one has ended.
    if (!holds.reserve(this.#call)) throw NOT_SERVED;
    if (backlog.shares.isContended || executors.changes.locks.isAny || this.#delaysEviction()) {
      await this.#giveWay();
      if (!this.#mayStillBegin()) throw NOT_SERVED;
    }
    const hold = this.#takeHold();
    const sliced = new SlicedCall(hold, {
      ...this.#deps,
      attendance: this.#attendance,
      origin: this.#owner.origin,
      outputLimitBytes: this.#owner.outputLimitBytes,
      check: () => this.#checkHold(),
      onLong: (script, times) => this.#announceRunning(hold, script, times),
      onScriptEnd: () => this.#announceEnd(hold),
    });
    try {
      const outcome = await sliced.run();
      if (!Buffer.isBuffer(outcome)) return outcome;
      this.#replies = outcome;
    } catch (thrown) {
      if (thrown !== MISS) throw thrown;
      // A run in slices throws a cache miss only while the database is closed because its disk is full.
      // Release the table and retry. The retry misses too, and then waits until the database reopens.
      this.#release();
      return undefined;
    }
    await this.#awaitLease();
    return undefined;
  }

  /**
   * Whether this read-only call should wait for eviction before it takes exclusive use of the table.
   * Eviction cannot run during that time, so a series of long reads could block it forever.
   * A write needs no such check, because it has already waited for room.
   */
  #delaysEviction(): boolean {
    const { isWrite, table } = this.#call;
    return !isWrite && table.limits?.delaysGrowth === true && table.limits.policy !== "noeviction";
  }

  /**
   * Lets the table's other work run before this call takes exclusive use of the table. Otherwise, if long scripts follow each
   * other directly, another client's pipeline would advance by only one command per script.
   * The call yields twice: once for that client's waiting command, and once for the rest of its pipeline.
   */
  async #giveWay(): Promise<void> {
    const { clock, backlog } = this.#deps;
    const endMs = clock.monotonicMs() + EVICTION_WAIT_MS;
    while (this.#delaysEviction() && clock.monotonicMs() < endMs) {
      await new Promise<void>((resolve) => clock.after(EVICTION_POLL_MS, resolve));
    }
    for (let turn = 0; turn < 2; turn++)
      await new Promise<void>((resolve) => backlog.add(resolve, this.#call.table.id));
  }

  /**
   * Checks that the call may still start after it has let other work run.
   * For example, its slot must still be served here, and its watched keys must be unchanged. If not, the call starts over.
   */
  #mayStillBegin(): boolean {
    const call = this.#call;
    const { holds, executors } = this.#deps;
    const executor = executors.find(call.table.id, call.slot);
    if (this.#isOver || !holds.hasReserved(call) || !executor?.isServing) return false;
    if (call.kind === "batch" && call.watch !== undefined && call.watch.isIntactHere(executor) !== true) return false;
    return !call.isWrite || executors.changes.locks.findBlocking(call.table.id, stepsOf(call)) === undefined;
  }

  async #awaitLease(): Promise<void> {
    const { clock } = this.#deps;
    const endMs = clock.monotonicMs() + LEASE_WAIT_MS;
    while (!this.#mayCommit() && clock.monotonicMs() < endMs) {
      await new Promise<void>((resolve) => clock.after(LEASE_POLL_MS, resolve));
      this.#checkHold();
    }
  }

  #mayCommit(): boolean {
    const { executors } = this.#deps;
    const { table, slot } = this.#call;
    return table.isConsistent ? executors.find(table.id, slot)?.isServing === true : executors.lease.isHeld;
  }

  #tryAgain(): Promise<ScriptNeed | undefined> {
    return new Promise((resolve, reject) => {
      this.#deps.backlog.add(() => {
        try {
          resolve(this.#attempt());
        } catch (thrown) {
          reject(thrown);
        }
      }, this.#call.table.id);
    });
  }

  /**
   * Tries to execute the call. Returns undefined if it was executed.
   * Otherwise returns what it needs first: more time, or data from other nodes.
   */
  #attempt(): ScriptNeed | undefined {
    const call = this.#call;
    const { attempt, runner, executors, holds, loadWaits } = this.#deps;
    const [hold, replies] = [this.#hold, this.#replies];
    this.#checkHold();
    let outcome = "done" as Attempt;
    const bytes = render(executors.memory, call.protocol, (reply) => {
      const run = () => attempt(call, { ...AT_ONCE, origin: this.#owner.origin }, reply);
      runner.attendance = this.#attendance;
      try {
        outcome = hold !== undefined && replies !== undefined ? hold.table.commitIn(replies, run) : run();
      } finally {
        runner.attendance = undefined;
      }
    });
    if (typeof outcome === "object" && "need" in outcome) return outcome.need;
    if (typeof outcome === "object" && "shortage" in outcome) throw new MemoryShortage(outcome.shortage);
    if (isMiss(outcome)) return { ready: loadWaits.wait(call, outcome.loaded) };
    if (outcome === "held") return { ready: new Promise<void>((resolve) => holds.wait(call.table.id, resolve)) };
    if (outcome !== "done") throw NOT_SERVED;
    this.#isOver = true;
    this.#release();
    this.#owner.onExecuted([bytes], Promise.all(this.#attendance.announcements));
    return undefined;
  }

  #takeHold(): Hold {
    this.#hold = this.#deps.holds.take(this.#call);
    this.#attendance.isSliced = true;
    return this.#hold;
  }

  #release(): void {
    this.#deps.holds.unreserve(this.#call);
    const hold = this.#hold;
    if (hold === undefined) return;
    this.#hold = undefined;
    this.#replies = undefined;
    this.#attendance.isSliced = false;
    this.#announceEnd(hold);
    this.#deps.holds.release(hold);
  }

  #announceRunning(hold: Hold, script: PreparedScript, times: ScriptTimes): void {
    const running = this.#deps.describe(this.#call, script, times);
    this.#deps.holds.setRunning(hold, running);
    this.#deps.peers.announceRunning(running);
  }

  /** Announces to the peers that the script has ended. The call's reply waits until no live node answers BUSY for the script. */
  #announceEnd(hold: Hold): void {
    const { running } = hold;
    if (running === undefined) return;
    this.#deps.holds.setRunning(hold, undefined);
    this.#attendance.announcements.push(this.#deps.peers.announceEnd(running));
  }

  /**
   * Throws NOT_SERVED if the call has ended, or if the table has changed since the call took exclusive use of it.
   * A long write that was already running can cause such a change.
   */
  #checkHold(): void {
    if (this.#isOver || this.#hold?.table.isIntact === false) throw NOT_SERVED;
  }
}
