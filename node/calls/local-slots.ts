/**
 * Makes one synchronous attempt to execute a call on this node. Most calls finish in their first attempt.
 * The executor's outcomes are classified here, in the same way for all callers.
 */

import { assert, present } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { mayServeBlocked } from "../commands/table/command.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import type { RefusalReply } from "../resp/memory-shortage.ts";
import { OUTPUT_LIMIT_TEXT, type ReplyWriter } from "../resp/reply.ts";
import type { ScriptNeed } from "../scripts/attendance.ts";
import type { ScriptRunner } from "../scripts/script-runner.ts";
import type { Outcome, SlotExecutor } from "../shard/executor.ts";
import type { CallLoads } from "../shard/misses/call-loads.ts";
import type { Miss } from "../shard/slot-data.ts";
import type { BlockedCalls } from "./blocking/blocked.ts";
import type { CallOrigin } from "./call-origin.ts";
import { RecentWrites } from "./core/recent-writes.ts";
import { findLock, type GateDeps, type GatePace, type GateWait, isLight, passGates } from "./gates.ts";
import { execAbortText, failureText } from "./replies/refusals.ts";
import { ReadAhead } from "./scheduling/read-ahead.ts";
import { ScanLoads } from "./scheduling/scan-loads.ts";
import { stepsOf } from "./scripts/sliced-call.ts";
import { hasOneKey, isStatistic, type RunningTask, readsOnlyKeys, type SlotCall, type TaskCall } from "./slot-call.ts";

/** A call whose `weightBytes` exceeds this counts as heavy. It may not overtake the heavy jobs that its table has in the backlog. */
const HEAVY_BYTES = 64 * 1024;

/**
 * The result of trying to execute a call on this node. The call has had an effect only with `done` or a `RunningTask`.
 * - `done`: the reply is written, and may be sent once the turn is in the log.
 * - `RunningTask`: the task has started, and replies later.
 * - `Miss`: a record must first be read from disk.
 * - `watchLoad`: a WATCH must first read a key from disk, or an EXEC the log since its WATCH.
 * - `block`: a blocking command found no data.
 * - `long`: the command must run in steps.
 * - `elsewhere`: this node does not serve the slot.
 * - `backlog`: other calls have used up this turn's time, so the call must queue.
 * - `overflow`: the reply exceeds the client's output limit.
 * - `need`: a script or an EXEC needs more time, or data from other nodes.
 * - `shortage`: the node temporarily lacks the memory for the call.
 */
export type Attempt =
  | Exclude<Outcome, "refused">
  | GateWait
  | "elsewhere"
  | "watchLoad"
  | "backlog"
  | "overflow"
  | { readonly need: ScriptNeed }
  | { readonly shortage: string }
  | RunningTask;

/** The settings of a lane that decide when its calls yield to other work. */
export interface Pace extends GatePace {
  readonly origin?: CallOrigin | undefined;
  /** The client's hard output limit. A reply is not built beyond this size. */
  readonly outputLimitBytes?: number;
  /** How long the client had waited for its last command when it stopped sending. Undefined while it may still send. */
  readonly waitedAtInputEndMs?: number | undefined;
  /** If CLIENT PAUSE holds the call, returns a promise that resolves when the pause may have ended. Otherwise returns undefined. */
  findPause?(call: SlotCall): Promise<void> | undefined;
}

export interface LocalSlotsDeps extends Omit<GateDeps, "recentWrites" | "reserved"> {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Logger;
  readonly blocked: BlockedCalls;
  readonly scripts: Pick<ScriptRunner, "takeNeed">;
}

export class LocalSlots {
  /** The output limit of the call that is being executed. */
  outputLimitBytes = Number.POSITIVE_INFINITY;
  readonly readAhead: ReadAhead;
  readonly #deps: LocalSlotsDeps;
  readonly #scanLoads = new ScanLoads();
  readonly #gateDeps: GateDeps;
  /** The lane of the call that is being executed. */
  #pace: Pace | undefined;

  constructor(deps: LocalSlotsDeps) {
    this.#deps = deps;
    this.#gateDeps = { ...deps, reserved: deps.blocked.reserved, recentWrites: new RecentWrites() };
    this.readAhead = new ReadAhead(deps.executors);
  }

  /**
   * The lane of the call that is being executed right now. An asynchronous task must save this value before its first `await`, if
   * it needs the lane later.
   */
  get pace(): Pace | undefined {
    return this.#pace;
  }

  /**
   * The client whose call is being executed, for CLIENT TRACKING. Undefined while a blocked command is served, and during the
   * steps of a long command.
   */
  get origin(): CallOrigin | undefined {
    return this.#pace?.origin;
  }

  get isDiskRemote(): boolean {
    return this.#deps.executors.isDiskRemote === true;
  }

  /** Whether this node leads slots of the table, and their replies wait for its sync and its followers. */
  isSynchronous(table: TableId): boolean {
    return this.#deps.executors.leaderships?.isSynchronous(table) === true;
  }

  /** Returns the term in which this node has last led the call's slot, if that is too late for the call's ticket. */
  findLaterTerm({ table, slot, ticket }: SlotCall): number | undefined {
    const term = ticket && this.#deps.executors.find(table.id, slot)?.log.leadTerm;
    return ticket !== undefined && term !== undefined && term > ticket.term ? term : undefined;
  }

  /** Returns this node's replica of the slot if it serves now. */
  findServing(table: TableId, slot: number): SlotExecutor | undefined {
    const executor = this.#deps.executors.find(table, slot);
    return executor?.isServing ? executor : undefined;
  }

  attempt(call: SlotCall, pace: Pace, reply: ReplyWriter): Attempt {
    const deps = this.#deps;
    call.isIndependent = false;
    const executor = call.kind === "task" ? undefined : deps.executors.find(call.table.id, call.slot);
    if (call.kind === "task" ? call.node !== deps.self : !executor?.isServing) return "elsewhere";
    if (call.table.isConsistent && executor?.isConsistent === false) return "elsewhere";
    const stop = passGates(call, pace, this.#gateDeps);
    if (stop !== undefined) return typeof stop === "string" ? stop : refuseOrWait(call, stop, reply);
    const isSmall = isLight(call);
    const scanMiss = isSmall ? undefined : this.#scanLoads.find(call);
    if (scanMiss !== undefined) return scanMiss;
    const isUntimed = isSmall || !pace.takesTurns;
    const outerLimitBytes = this.outputLimitBytes;
    this.#pace = pace;
    reply.isRedis74 = call.table.isRedis74;
    this.outputLimitBytes = reply.outputLimitBytes = pace.outputLimitBytes ?? Number.POSITIVE_INFINITY;
    const mark = reply.length;
    const { leaderships } = deps.executors;
    const exposureCount = leaderships?.exposureCount;
    const attempt = isUntimed ? this.#run(call, executor, reply) : this.#runTimed(call, executor, reply);
    assert(attempt === "done" || reply.length === mark, "a call that is not done has written no reply");
    if (attempt === "done" && leaderships?.hasSyncSlots && !call.table.isConsistent && !executor?.isConsistent)
      call.isIndependent = (leaderships.exposureCount === exposureCount && readsOnlyKeys(call)) || isStatistic(call);
    this.#pace = undefined;
    this.outputLimitBytes = outerLimitBytes;
    reply.outputLimitBytes = Number.POSITIVE_INFINITY;
    if (call.isWrite && attempt === "done" && pace.takesTurns) deps.turn.noteWrite(call.weightBytes);
    if (attempt === "done" || (attempt !== "backlog" && !isMiss(attempt))) pace.throttle?.noteRun(deps.turn.number);
    return attempt;
  }

  /** Resolves when a call that was `locked` may be tried again. Its arguments must stay valid until then. */
  awaitLock(call: SlotCall): Promise<void> {
    return findLock(call, this.#deps)?.wait(stepsOf(call)) ?? Promise.resolve();
  }

  /** Begins to pin and load the data of a call that keeps missing the cache. The result must be closed. */
  openLoads(call: SlotCall): CallLoads {
    return this.#deps.executors.openLoads(call.table, hasOneKey(call) ? [] : stepsOf(call));
  }

  /** The executor on which the call's attempt has just been made. */
  executorOf(call: SlotCall): SlotExecutor {
    return present(this.#deps.executors.find(call.table.id, call.slot), "the executor of a call that ran here");
  }

  #runTimed(call: SlotCall, executor: SlotExecutor | undefined, reply: ReplyWriter): Attempt {
    const { backlog, clock } = this.#deps;
    if (!backlog.admits(call.table.id, call.weightBytes > HEAVY_BYTES)) return "backlog";
    const fromMs = clock.monotonicMs();
    const attempt = this.#run(call, executor, reply);
    const elapsedMs = clock.monotonicMs() - fromMs;
    backlog.spend(call.table.id, elapsedMs);
    if (executor !== undefined) executor.timedMs += elapsedMs;
    return attempt;
  }

  #run(call: SlotCall, found: SlotExecutor | undefined, reply: ReplyWriter): Attempt {
    if (call.kind === "task") return this.#runTask(call, reply);
    const executor = found as SlotExecutor;
    const mark = reply.length;
    const outcome =
      call.kind === "command" && !call.isAcross
        ? executor.execute(call, reply)
        : this.#runTransactional(call, executor, reply);
    if (outcome === "done") {
      const { blocked } = this.#deps;
      if (blocked.hasTouched) {
        // Blocked pops of local clients need no offer if the sockets were just polled for disconnects. That poll happens only
        // before a local client's command that matches `mayServeBlocked` (clients/dispatch/departure-gate.ts).
        // Other commands, such as RENAME, can fill a key without it.
        const isPolled =
          this.#pace?.mayForward === true && stepsOf(call).some(({ command }) => mayServeBlocked(command));
        this.#pace = undefined;
        blocked.serve(isPolled);
      }
      return "done";
    }
    reply.rewind(mark);
    if (outcome === "long" && (call.kind !== "command" || call.command.program !== undefined))
      return { need: this.#deps.scripts.takeNeed() };
    if (typeof outcome === "object") this.#scanLoads.add(call, outcome);
    if (outcome !== "refused") return outcome;
    const { refusal } = executor;
    return refusal?.reason === "limit" ? refuseOrWait(call, refusal, reply) : "elsewhere";
  }

  #runTransactional(
    call: Exclude<SlotCall, TaskCall>,
    executor: SlotExecutor,
    reply: ReplyWriter,
  ): Outcome | "elsewhere" | "watchLoad" {
    let outcome: Outcome = "done";
    const isIntact = call.kind === "batch" ? call.watch?.isIntactHere(executor) : undefined;
    if (isIntact === "watchLoad") return isIntact;
    if (call.kind === "watch") {
      const added = call.watch.addHere(this.#deps.executors, call.keys);
      if (added !== true) return added || "elsewhere";
      reply.ok();
    } else if (call.kind === "command") {
      outcome = executor.executeAcross(call, reply);
    } else if (isIntact === false) reply.nilArray();
    else {
      reply.array(call.steps.length);
      if (call.steps.length === 0) return "done";
      outcome = executor.executeAll(call, reply);
    }
    return outcome;
  }

  #runTask(call: TaskCall, reply: ReplyWriter): Attempt {
    const mark = reply.length;
    try {
      return call.run(reply) ?? "done";
    } catch (error) {
      reply.rewind(mark);
      return refuse(call, failureText(error, this.#deps.log), reply);
    }
  }
}

export function isMiss(attempt: Attempt): attempt is Miss {
  return typeof attempt === "object" && "loaded" in attempt;
}

function refuseOrWait(call: SlotCall, { error, isShortage }: RefusalReply, reply: ReplyWriter): Attempt {
  return isShortage ? { shortage: error } : refuse(call, error, reply);
}

function refuse(call: SlotCall, text: string, reply: ReplyWriter): "done" | "overflow" {
  if (text === OUTPUT_LIMIT_TEXT) return "overflow";
  reply.error(call.kind === "batch" ? execAbortText(text) : text);
  return "done";
}
