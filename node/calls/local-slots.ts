/**
 * One attempt of a call on this node. It is synchronous, and for most calls it is their whole life. An executor's
 * outcomes are told apart here for all callers alike.
 */

import { present } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { NodeId } from "../meta/ids.ts";
import { isShortage } from "../resp/memory-shortage.ts";
import { OUTPUT_LIMIT_TEXT, type ReplyWriter } from "../resp/reply.ts";
import type { ScriptNeed } from "../scripts/attendance.ts";
import type { ScriptRunner } from "../scripts/script-runner.ts";
import type { Executors, Outcome, SlotExecutor } from "../shard/executor.ts";
import type { KeyLock } from "../shard/long-runs/key-locks.ts";
import type { BlockedCalls } from "./blocking/blocked.ts";
import { requireCallMemory, UNMEASURED_CALL_BYTES } from "./call-memory.ts";
import type { CallOrigin } from "./call-origin.ts";
import { RecentWrites } from "./core/recent-writes.ts";
import type { WriteThrottle } from "./core/write-throttle.ts";
import type { HeldReplies } from "./replies/held-replies.ts";
import { execAbortText, failureText } from "./replies/refusals.ts";
import type { LogEnd } from "./replies/unconfirmed-groups.ts";
import type { Backlog } from "./scheduling/backlog.ts";
import { ReadAhead } from "./scheduling/read-ahead.ts";
import type { Turn } from "./scheduling/turn.ts";
import { stepsOf } from "./scripts/sliced-call.ts";
import type { TableHolds } from "./scripts/table-holds.ts";
import { isQuick, needsFollowers, type RunningTask, type SlotCall, type TaskCall } from "./slot-call.ts";
import { waitsForRoom } from "./table-limits.ts";

/** A quick command of at most this weight runs in any turn, and is not timed. */
const LIGHT_BYTES = 16 * 1024;
/** A call of more weight takes its place behind the others in the backlog. */
const HEAVY_BYTES = 64 * 1024;

/**
 * `done`: the reply is written, and may leave once the turn is in the log. A running task gives its reply later.
 * In all other cases nothing has happened. `miss`, `block`, `long`: as the executor said. `elsewhere`: this node does not
 * serve the slot. `turnFull`, `backlog`: others have used up this turn. `delayed`: the database is behind.
 * `fewFollowers`: the slot has fewer than its table wants for a write. `held`: a long script or EXEC has the table.
 * `locked`: a command in steps has one of its keys. `overflow`: its reply exceeds the output limit of its client.
 * `overShare`: its table has had its share of the thread. `overQuota`: see `waitsForRoom`.
 * With a `need`, a script or an EXEC has interrupted itself. With a `shortage`, the node had no memory for it just now.
 */
export type Attempt =
  | Exclude<Outcome, "refused">
  | "elsewhere"
  | "turnFull"
  | "backlog"
  | "overShare"
  | "delayed"
  | "overQuota"
  | "fewFollowers"
  | "held"
  | "locked"
  | "overflow"
  | { readonly need: ScriptNeed }
  | { readonly shortage: string }
  | RunningTask;

/** How the calls of one lane give way to others. */
export interface Pace {
  /** False for the parts of a call, which has waited for its turn as a whole. */
  readonly takesTurns: boolean;
  /** False for the calls of peers. Their small commands wait for their table's share here, as a client's do in its connection. */
  readonly mayForward?: boolean;
  /** Absent where its writes are not delayed while the database is behind. */
  readonly throttle?: WriteThrottle | undefined;
  readonly origin?: CallOrigin | undefined;
  /** The hard output limit of its client: a reply stops growing there. */
  readonly outputLimitBytes?: number;
}

export interface LocalSlotsDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Logger;
  readonly executors: Executors;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly blocked: BlockedCalls;
  readonly held: HeldReplies;
  readonly holds: Pick<TableHolds, "isAny" | "check" | "find">;
  readonly scripts: Pick<ScriptRunner, "takeNeed">;
  /** By how much the next write is to be put off because the database is behind, ms. */
  readonly writeDelayMs: () => number;
}

export class LocalSlots {
  /** The origin of the call that is being executed. Blocked calls and the steps of long ones have none. */
  origin: CallOrigin | undefined;
  /** The output limit of the call that is being executed. */
  outputLimitBytes = Number.POSITIVE_INFINITY;
  readonly readAhead: ReadAhead;
  readonly #deps: LocalSlotsDeps;
  readonly #recentWrites = new RecentWrites();

  constructor(deps: LocalSlotsDeps) {
    this.#deps = deps;
    this.readAhead = new ReadAhead(deps.executors);
  }

  attempt(call: SlotCall, pace: Pace, reply: ReplyWriter): Attempt {
    const deps = this.#deps;
    const executor = call.kind === "task" ? undefined : deps.executors.find(call.table.id, call.slot);
    if (call.kind === "task" ? call.node !== deps.self : !executor?.isServing) return "elsewhere";
    if (call.table.isConsistent && executor?.isConsistent === false) return "elsewhere";
    const hold = deps.holds.isAny ? deps.holds.check(call) : undefined;
    if (hold !== undefined) return hold === "held" ? hold : refuse(call, hold, reply);
    if (call.isWrite && deps.executors.changes.locks.isAny && this.#findLock(call)) return "locked";
    if (needsFollowers(call) && !deps.held.admits(call)) return "fewFollowers";
    if (pace.takesTurns && deps.turn.isFull) return "turnFull";
    const { throttle } = pace;
    const delayMs = call.isWrite && throttle ? deps.writeDelayMs() : 0;
    if (delayMs > 0 && throttle && this.#mustDelay(call, throttle, delayMs)) return "delayed";
    if (call.table.limits !== undefined && throttle && waitsForRoom(call, call.table.limits)) return "overQuota";
    const isLight = call.weightBytes <= LIGHT_BYTES && isQuick(call);
    if (isLight && pace.mayForward === false && deps.backlog.mustWait(call.table.id)) return "overShare";
    if (!isLight && call.weightBytes > UNMEASURED_CALL_BYTES) {
      const lack = requireCallMemory(call, deps.holds.find(call.table.id) !== undefined);
      if (lack !== undefined) return refuseOrWait(call, lack, reply);
    }
    const outerLimitBytes = this.outputLimitBytes;
    this.origin = pace.origin;
    reply.isRedis74 = call.table.isRedis74;
    this.outputLimitBytes = reply.outputLimitBytes = pace.outputLimitBytes ?? Number.POSITIVE_INFINITY;
    const attempt =
      isLight || !pace.takesTurns ? this.#run(call, executor, reply) : this.#runTimed(call, executor, reply);
    this.origin = undefined;
    this.outputLimitBytes = outerLimitBytes;
    reply.outputLimitBytes = Number.POSITIVE_INFINITY;
    if (call.isWrite && attempt === "done" && pace.takesTurns) deps.turn.noteWrite(call.weightBytes);
    if (attempt !== "backlog" && attempt !== "miss") throttle?.noteRun(deps.turn.number);
    return attempt;
  }

  /** Resolves when a call that was `locked` may be tried again. Its arguments must stay valid until then. */
  awaitLock(call: SlotCall): Promise<void> {
    return this.#findLock(call)?.wait(stepsOf(call)) ?? Promise.resolve();
  }

  /** The lock that the call must wait for. A script that holds the table goes first, because the lock's owner waits for it. */
  #findLock(call: SlotCall): KeyLock | undefined {
    const { executors, holds } = this.#deps;
    if (holds.find(call.table.id) !== undefined) return undefined;
    return executors.changes.locks.findBlocking(call.table.id, stepsOf(call));
  }

  /** The executor on which the call's attempt has just been made. */
  executorOf(call: SlotCall): SlotExecutor {
    return present(this.#deps.executors.find(call.table.id, call.slot), "the executor of a call that ran here");
  }

  /** Where the logs end of the slots that the call, which has just run here, rests on. */
  endsOf({ table, slot, writtenSlots }: SlotCall): LogEnd[] {
    return (writtenSlots?.length ? writtenSlots : [slot]).map((one) => ({
      slot: one,
      index: present(this.#deps.executors.find(table.id, one), "the executor of a call that ran here").state.index,
    }));
  }

  /** Only a small, quick write is spared: the weight of another says too little about what it changes. */
  #mustDelay(call: SlotCall, throttle: WriteThrottle, delayMs: number): boolean {
    const { table, weightBytes } = call;
    const isSmall = weightBytes <= LIGHT_BYTES;
    const isSpared = isSmall && isQuick(call) && this.#recentWrites.isSpared(table.id, weightBytes);
    if (!isSpared && throttle.holds(delayMs, this.#deps.turn.number, isSmall)) return true;
    this.#recentWrites.note(table.id, weightBytes);
    return false;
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
        ? executor.execute(call.command, call.argv, reply)
        : this.#runTransactional(call, executor, reply);
    if (outcome === "done") {
      const { blocked } = this.#deps;
      this.origin = undefined;
      if (blocked.hasTouched) blocked.serve();
      return "done";
    }
    reply.rewind(mark);
    if (outcome === "long" && (call.kind !== "command" || call.command.program !== undefined))
      return { need: this.#deps.scripts.takeNeed() };
    if (outcome !== "refused") return outcome;
    const { refusal } = executor;
    return refusal?.reason === "limit" ? refuseOrWait(call, refusal.error, reply) : "elsewhere";
  }

  #runTransactional(
    call: Exclude<SlotCall, TaskCall>,
    executor: SlotExecutor,
    reply: ReplyWriter,
  ): Outcome | "elsewhere" {
    let outcome: Outcome = "done";
    if (call.kind === "watch") {
      if (!call.watch.addHere(this.#deps.executors, call.keys)) return "elsewhere";
      reply.ok();
    } else if (call.kind === "command") {
      outcome = executor.executeAcross({ command: call.command, argv: call.argv }, reply, call.table);
      if (outcome === "done") call.writtenSlots = executor.writtenSlots;
    } else if (call.watch?.isIntactHere(executor) === false) reply.nilArray();
    else {
      reply.array(call.steps.length);
      if (call.steps.length === 0) return "done";
      outcome = executor.executeAll(call.steps, reply, call.table);
      if (outcome === "done") call.writtenSlots = executor.writtenSlots;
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

function refuseOrWait(call: SlotCall, text: string, reply: ReplyWriter): Attempt {
  return isShortage(text) ? { shortage: text } : refuse(call, text, reply);
}

function refuse(call: SlotCall, text: string, reply: ReplyWriter): "done" | "overflow" {
  if (text === OUTPUT_LIMIT_TEXT) return "overflow";
  reply.error(call.kind === "batch" ? execAbortText(text) : text);
  return "done";
}
