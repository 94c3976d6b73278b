/**
 * Executes a long script or EXEC in slices of a few milliseconds, while the call has exclusive use of its table. Other tables and
 * replication run between the slices. Each command is executed once, and its changes stay uncommitted from slice to slice.
 * attended-call.ts commits them at the end.
 */

import { EXEC_CODE } from "../../base/activity.ts";
import type { Clock } from "../../base/clock.ts";
import { LONG } from "../../commands/steps/reply-part.ts";
import { UNFINISHED } from "../../commands/table/command.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import type { Attendance, PreparedScript, ScriptNeed } from "../../scripts/attendance.ts";
import type { ScriptRunner } from "../../scripts/script-runner.ts";
import type { BatchStep, Executors } from "../../shard/executor.ts";
import type { CallOrigin } from "../call-origin.ts";
import type { Backlog } from "../scheduling/backlog.ts";
import type { LoadWaits } from "../scheduling/load-waits.ts";
import type { SlotCall } from "../slot-call.ts";
import { LongScript, type LongScriptDeps, type Slices } from "./long-script.ts";
import type { ScriptTimes } from "./running-scripts.ts";
import type { Hold } from "./table-holds.ts";

/**
 * For each call, the time at which each unfinished script first started, and its waits for the disk in earlier runs, by step index.
 * Restarting the call therefore does not reset the time limit.
 */
const firstStarts = new WeakMap<SlotCall, Map<number, { readonly sinceMs: number; diskWaitMs: number }>>();

export interface SlicedCallDeps {
  readonly clock: Clock;
  readonly backlog: Backlog;
  readonly loadWaits: LoadWaits;
  readonly runner: ScriptRunner;
  readonly executors: Pick<Executors, "activity" | "blockedReadMsOf" | "find" | "memory">;
  readonly limitMs: () => number;
  readonly attendance: Attendance;
  readonly origin: CallOrigin | undefined;
  readonly outputLimitBytes: number;
  /** Throws if the call must be aborted, because it was cancelled or its table has changed. */
  readonly check: () => void;
  /** Called periodically once the script has run long enough to be reported as running. */
  readonly onLong: (script: PreparedScript, times: ScriptTimes) => void;
  readonly peers: LongScriptDeps["peers"];
  readonly onScriptEnd: () => void;
}

export class SlicedCall implements Slices {
  endMs = 0;
  readonly #hold: Hold;
  readonly #deps: SlicedCallDeps;
  readonly #steps: readonly BatchStep[];
  readonly #reply: ReplyWriter;
  /** When the present slice began. Undefined between slices. */
  #sliceFromMs: number | undefined;
  /** The time in pauses that cache misses have caused, including the wait for the next slice. */
  #loadMs = 0;

  constructor(hold: Hold, deps: SlicedCallDeps) {
    const { call } = hold;
    this.#hold = hold;
    this.#deps = deps;
    this.#steps = stepsOf(call);
    this.#reply = new ReplyWriter(deps.executors.memory);
    this.#reply.protocol = call.protocol;
    this.#reply.isRedis74 = call.table.isRedis74;
    this.#reply.outputLimitBytes = deps.outputLimitBytes;
  }

  /**
   * Runs the call's commands, and returns their replies. If a script cannot run until data arrives from other nodes, returns a
   * `ScriptNeed` instead. The caller must then wait for that data and restart the call.
   */
  async run(): Promise<Buffer | ScriptNeed> {
    try {
      this.#beginSlice();
      return await this.#runSteps();
    } finally {
      this.#endSlice();
    }
  }

  async #runSteps(): Promise<Buffer | ScriptNeed> {
    const { clock } = this.#deps;
    const reply = this.#reply;
    reply.begin();
    for (let index = 0; index < this.#steps.length;) {
      if (clock.monotonicMs() >= this.endMs) await this.pause();
      const outcome = this.#execute(index);
      if (outcome === UNFINISHED) await this.pause();
      else if (outcome === undefined) index++;
      else if ("ready" in outcome || outcome.long === undefined) return outcome;
      else await this.#runScript(outcome.long, index++);
    }
    return reply.buf.subarray(0, reply.length);
  }

  async pause(): Promise<void> {
    const { clock, backlog, loadWaits, check } = this.#deps;
    this.#endSlice();
    const { call, table, pace } = this.#hold;
    const [fromMs, { isLoading }] = [clock.monotonicMs(), table.run];
    await loadWaits.wait(call, table.run.loaded());
    if (backlog.shares.isContended) this.endMs = await backlog.nextSlice(call.table.id);
    else {
      await pace.nextSlice();
      this.endMs = clock.monotonicMs() + pace.leftMs;
    }
    if (isLoading) this.#loadMs += clock.monotonicMs() - fromMs;
    check();
    this.#beginSlice();
  }

  /** Grows with the call's waits for the disk. The call holds its table, so the table's blocking reads are its own. */
  #measureDiskWaitMs(): number {
    return this.#loadMs + (this.#deps.executors.blockedReadMsOf?.(this.#hold.call.table.id) ?? 0);
  }

  #beginSlice(): void {
    const { call } = this.#hold;
    const code = call.kind === "command" ? call.command.activityCode : EXEC_CODE;
    this.#deps.executors.activity?.enter(call.table.id, code);
    this.#sliceFromMs = this.#deps.clock.monotonicMs();
  }

  #endSlice(): void {
    const { clock, executors } = this.#deps;
    const { table, slot } = this.#hold.call;
    executors.activity?.leave();
    const executor = executors.find(table.id, slot);
    if (executor !== undefined && this.#sliceFromMs !== undefined)
      executor.timedMs += clock.monotonicMs() - this.#sliceFromMs;
    this.#sliceFromMs = undefined;
  }

  /**
   * Executes the command at `index`. If the command is a script, this only prepares it and returns a `ScriptNeed`.
   * The caller then runs the script with `#runScript`.
   */
  #execute(index: number): ScriptNeed | typeof UNFINISHED | undefined {
    const { runner, attendance } = this.#deps;
    runner.attendance = attendance;
    try {
      this.#hold.table.run.executeStep(this.#steps, index, this.#reply);
      return undefined;
    } catch (thrown) {
      if (thrown === UNFINISHED) return UNFINISHED;
      if (thrown !== LONG) throw thrown;
      return runner.takeNeed();
    } finally {
      runner.attendance = undefined;
    }
  }

  async #runScript(script: PreparedScript, index: number): Promise<void> {
    const hold = this.#hold;
    const { clock, onLong, onScriptEnd } = this.#deps;
    const starts = firstStarts.getOrInsertComputed(hold.call, () => new Map());
    const start = starts.getOrInsert(index, { sinceMs: clock.monotonicMs(), diskWaitMs: 0 });
    const { sinceMs } = start;
    const otherWaitMs = this.#measureDiskWaitMs() - start.diskWaitMs;
    const diskWaitMs = () => this.#measureDiskWaitMs() - otherWaitMs;
    hold.script = new LongScript(script, {
      ...this.#deps,
      slices: this,
      sinceMs,
      diskWaitMs,
      shares: this.#deps.backlog.shares,
      onLong: (usedMs) => onLong(script, { sinceMs, usedMs }),
    });
    try {
      await hold.script.run(hold.table.run, index, this.#reply);
    } finally {
      start.diskWaitMs = diskWaitMs();
    }
    hold.script = undefined;
    starts.delete(index);
    onScriptEnd();
  }
}

export function stepsOf(call: SlotCall): readonly BatchStep[] {
  if (call.kind === "command") return [{ command: call.command, argv: call.argv }];
  return call.kind === "batch" ? call.steps : [];
}
