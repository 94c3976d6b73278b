/**
 * A call whose script has interrupted it (scripts/attendance.ts), from then until it is executed: its needs are met one after
 * the other, and after each it is tried again.
 *
 * Invariants
 * 1. Its owner hears exactly one thing, unless it cancels the call, which is then not executed.
 * 2. Journals count only under the hold that they were made under, and only while the table's data are those of its beginning.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { LONG } from "../../commands/reply-part.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import { Attendance, type PreparedScript, type ScriptNeed } from "../../scripts/attendance.ts";
import { refusal, SHORT_RUN_MS } from "../../scripts/limits.ts";
import type { ScriptRunner } from "../../scripts/script-runner.ts";
import type { BatchStep, Executors } from "../../shard/executor.ts";
import type { ScriptRuns, TrialRun } from "../../shard/script-runs.ts";
import { NOT_SERVED } from "../../shard/table-run.ts";
import type { Backlog } from "../backlog.ts";
import type { CallOrigin } from "../call-origin.ts";
import type { Attempt, Pace } from "../local-slots.ts";
import { execAbortText, failureText } from "../refusals.ts";
import { type Reply, render } from "../replies.ts";
import type { SlotCall } from "../slot-call.ts";
import { LongScript } from "./long-script.ts";
import type { RunningScript } from "./running-scripts.ts";
import type { ScriptPeers } from "./script-peers.ts";
import type { Hold, TableHolds } from "./table-holds.ts";

/** The call has waited for its turn already. */
const AT_ONCE: Pace = { takesTurns: false, isThrottled: false, wasDelayed: false };

export interface ScriptOwner {
  readonly origin: CallOrigin | undefined;
  /** @param announced the reply leaves only after this. */
  onExecuted(reply: Reply, announced?: Promise<unknown>): void;
  /** It was not executed, and is to be routed again. */
  onMoved(): void;
  fail(text: string): void;
}

export interface AttendedCallDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly backlog: Backlog;
  readonly executors: Executors;
  readonly runner: ScriptRunner;
  readonly holds: TableHolds;
  readonly peers: ScriptPeers;
  readonly runs: () => ScriptRuns;
  readonly attempt: (call: SlotCall, pace: Pace, reply: ReplyWriter) => Attempt;
  readonly describe: (call: SlotCall, script: PreparedScript, sinceMs: number) => RunningScript;
  readonly limitMs: () => number;
}

export class AttendedCall {
  readonly #call: SlotCall;
  readonly #owner: ScriptOwner;
  readonly #deps: AttendedCallDeps;
  readonly #attendance = new Attendance();
  #hold: Hold | undefined;
  /** When its first long script began. */
  #sinceMs: number | undefined;
  #isOver = false;

  constructor(call: SlotCall, owner: ScriptOwner, deps: AttendedCallDeps) {
    this.#call = call;
    this.#owner = owner;
    this.#deps = deps;
  }

  async attend(first: ScriptNeed): Promise<void> {
    try {
      for (let need: ScriptNeed | undefined = first; need !== undefined; ) {
        need = (await this.#meet(need)) ?? (await this.#tryAgain());
      }
    } catch (thrown) {
      await this.#release();
      if (this.#isOver) return;
      const text = thrown === NOT_SERVED ? undefined : failureText(thrown, this.#deps.log);
      if (text === undefined) this.#owner.onMoved();
      else this.#owner.fail(this.#call.kind === "batch" ? execAbortText(text) : text);
    }
  }

  cancel(): void {
    this.#isOver = true;
  }

  /** Gives another need where one has turned up. */
  async #meet(need: ScriptNeed): Promise<ScriptNeed | undefined> {
    if ("ready" in need) {
      // What it waits for may have to read the table.
      void this.#release();
      const error = await need.ready;
      if (typeof error === "string") throw refusal(error);
      return undefined;
    }
    const call = this.#call;
    // A single command's arguments were copied since its first try.
    const script = call.kind === "command" ? { ...need.long, argv: call.argv } : need.long;
    const hold = this.#hold ?? this.#takeHold(script);
    const { clock, runner, holds } = this.#deps;
    const open = () => this.#openTrial(hold, script.argv);
    const checkTime = (nowMs: number) => this.#checkTime(nowMs);
    hold.script = new LongScript(script, {
      clock,
      runner,
      protocol: call.protocol,
      origin: this.#owner.origin,
      nextSlice: holds.nextSlice,
      open,
      checkTime,
    });
    try {
      const journal = await hold.script.run();
      this.#attendance.journals?.set(script.argv, journal);
      return undefined;
    } catch (thrown) {
      if (thrown !== LONG) throw thrown;
      return runner.takeNeed();
    }
  }

  #tryAgain(): Promise<ScriptNeed | undefined> {
    return new Promise((resolve, reject) => {
      this.#deps.backlog.add(() => {
        try {
          resolve(this.#attempt());
        } catch (thrown) {
          reject(thrown);
        }
      });
    });
  }

  /** Undefined: it was executed. */
  #attempt(): ScriptNeed | undefined {
    const call = this.#call;
    const { attempt, runs, executors, holds } = this.#deps;
    const hold = this.#hold;
    this.#checkState();
    let outcome = "done" as Attempt;
    const run = (reply: ReplyWriter) => {
      outcome = this.#attended(() => attempt(call, { ...AT_ONCE, origin: this.#owner.origin }, reply));
    };
    const bytes = render(call.protocol, hold ? (reply) => runs().withStamp(hold.stamp, () => run(reply)) : run);
    if (typeof outcome === "object" && "need" in outcome) return outcome.need;
    if (outcome === "miss") return { ready: executors.find(call.table.id, call.slot)?.loaded() ?? Promise.resolve() };
    if (outcome === "held") return { ready: new Promise<void>((resolve) => holds.wait(call.table.id, resolve)) };
    if (outcome !== "done") throw NOT_SERVED;
    this.#isOver = true;
    this.#owner.onExecuted([bytes], Promise.all([...this.#attendance.announcements, this.#release()]));
    return undefined;
  }

  #takeHold(script: PreparedScript): Hold {
    const { clock, holds, peers, describe } = this.#deps;
    // Two calls that have run out of time in one turn: the second begins again when the first has ended.
    if (holds.find(this.#call.table.id) !== undefined) throw NOT_SERVED;
    this.#sinceMs ??= clock.monotonicMs() - SHORT_RUN_MS;
    this.#hold = holds.take(this.#call, describe(this.#call, script, this.#sinceMs));
    this.#attendance.journals = new Map();
    peers.announceRunning(this.#hold.running);
    return this.#hold;
  }

  /** Resolves when no living node answers BUSY for it any more. */
  async #release(): Promise<void> {
    const hold = this.#hold;
    if (hold === undefined) return;
    this.#hold = undefined;
    this.#attendance.journals = undefined;
    this.#deps.holds.release(hold);
    await this.#deps.peers.announceEnd(hold.running.table);
  }

  #openTrial(hold: Hold, argv: Argv): TrialRun {
    const { table, slot } = this.#call;
    this.#checkTime(this.#deps.clock.monotonicMs());
    this.#checkState();
    const steps: readonly BatchStep[] = this.#call.kind === "batch" ? this.#call.steps : [];
    const batch = steps.slice(
      0,
      steps.findIndex((step) => step.argv === argv),
    );
    const trial = this.#deps.runs().beginTrial({ table: table.id, slot }, table, hold.stamp);
    if (batch.length === 0) return trial;
    const ignored = new ReplyWriter();
    ignored.protocol = this.#call.protocol;
    try {
      this.#attended(() => trial.executeAll({ batch, reach: table, mayBlock: false }, ignored));
    } catch (thrown) {
      trial.rollback();
      throw thrown;
    }
    return trial;
  }

  /** Throws where the call cannot go on from where it is. A long write that began before the hold may have changed the table. */
  #checkState(): void {
    const { table, slot } = this.#call;
    const { executors, runs } = this.#deps;
    const isChanged = this.#hold !== undefined && runs().versionOf(table.id) !== this.#hold.version;
    if (this.#isOver || isChanged || !executors.find(table.id, slot)?.isServing) throw NOT_SERVED;
  }

  #checkTime(nowMs: number): void {
    const limitMs = this.#deps.limitMs();
    if (nowMs - (this.#sinceMs ?? nowMs) < limitMs) return;
    throw refusal(`ERR Script ran longer than script-time-limit (${limitMs} ms), and was rolled back`);
  }

  #attended<Result>(work: () => Result): Result {
    this.#deps.runner.attendance = this.#attendance;
    try {
      return work();
    } finally {
      this.#deps.runner.attendance = undefined;
    }
  }
}
