/**
 * Decides what happens to each client command. It is one of these:
 * - refused with an error, usually by a check of command-checks.ts;
 * - queued by MULTI;
 * - run as a session command, such as AUTH or INFO;
 * - sent to its slot as a call. The connection's lane (calls/lane.ts) keeps such calls in order.
 *
 * Replies come in command order. A command waits until all earlier ones are answered, unless it is a non-blocking command with
 * keys, or a session command that pipelining.ts lets run early.
 */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { BlockingCall } from "../../calls/blocking/blocking-call.ts";
import type { Calls } from "../../calls/calls.ts";
import { KeySplit } from "../../calls/multi-slot/key-split.ts";
import { errorReply, execAbortText, failureText, movedText, noTableText } from "../../calls/replies/refusals.ts";
import { render } from "../../calls/replies/replies.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import {
  acrossCall,
  type CommandCall,
  commandCall,
  isBlocking,
  type SlotCall,
  type TaskCall,
} from "../../calls/slot-call.ts";
import { readOrderedScan } from "../../commands/keys/key-search.ts";
import { goesKeyByKey } from "../../commands/multi-slot/key-by-key.ts";
import type { CommandRegistry } from "../../commands/registry.ts";
import type { DataCommand, SessionCommand } from "../../commands/table/command.ts";
import { mayBlock } from "../../commands/table/command.ts";
import {
  ALL_SLOTS,
  LONG_KEY,
  mayRunTogether,
  NO_KEYS,
  SEVERAL_SLOTS,
  slotOfCommand,
} from "../../commands/table/key-slots.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import { redisSlotOf } from "../../meta/slot.ts";
import type { Decoder } from "../../resp/decoder.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { AwaitedCommand, Statistics } from "../admin/statistics.ts";
import type { UserGate } from "../auth/user-gate.ts";
import type { Client, DispatchResult } from "../client.ts";
import { redirectionFor } from "../commands/cluster/announced-addresses.ts";
import type { Session } from "../commands/session.ts";
import { HIGH_WATER_BYTES } from "../connection/output-limits.ts";
import type { PendingReply } from "../state/reply-queue.ts";
import { CommandChecks } from "./command-checks.ts";
import { CommandPlan } from "./command-plan.ts";
import type { DepartureGate } from "./departure-gate.ts";
import { asksForFrequency, OBJECT_FREQ, PIKA_FREQ } from "./object-freq.ts";
import type { Observers } from "./observers.ts";
import type { ClientPause } from "./pause.ts";
import { peekPipeline } from "./pipeline-peek.ts";
import { hasRoomForCall, mayRunEarly } from "./pipelining.ts";
import { passQuota } from "./quota-gate.ts";
import { refusalAsWrite } from "./read-only-gate.ts";
import { ScriptGate } from "./script-gate.ts";
import { hangUpWhenSpread } from "./spread-meanwhile.ts";

export interface DispatcherDeps {
  readonly registry: CommandRegistry<Session>;
  readonly calls: Calls;
  readonly pause: ClientPause;
  readonly departures: DepartureGate;
  readonly observers: Observers;
  readonly users: UserGate;
  readonly statistics: Statistics;
  readonly clock: Clock;
  readonly log: Logger;
}

export class Dispatcher {
  /** The plan of the last dispatched command. Undefined if that command was refused or queued. */
  plan: CommandPlan | undefined;
  readonly plans: ReadonlyMap<unknown, CommandPlan>;
  readonly departures: DepartureGate;
  readonly #registry: CommandRegistry<Session>;
  readonly #turn: Turn;
  readonly #pause: ClientPause;
  readonly #observers: Observers;
  readonly #checks: CommandChecks;
  readonly #scripts: ScriptGate;
  readonly #deps: DispatcherDeps;

  constructor(deps: DispatcherDeps) {
    this.#deps = deps;
    this.#registry = deps.registry;
    this.#turn = deps.calls.turn;
    this.#pause = deps.pause;
    this.departures = deps.departures;
    this.#observers = deps.observers;
    this.#scripts = new ScriptGate(deps.calls.scripting);
    this.#checks = new CommandChecks({ ...deps, running: deps.calls.scripting.running, scripts: this.#scripts });
    this.plans = new Map(deps.registry.all.map((command) => [command, new CommandPlan(command)]));
  }

  /** Runs one command of a client. The caller may reuse `argv` afterwards, unless the verdict is `retry` or `whenEmpty`. */
  dispatch(client: Client, argv: Argv): DispatchResult {
    return client.session.access.table.limits === undefined ? this.pass(client, argv) : passQuota(client, argv, this);
  }

  /** Like `dispatch`, but skips the check of the table's quota. */
  pass(client: Client, argv: Argv): DispatchResult {
    return this.#observers.isActive ? this.#observers.dispatch(client, argv, this) : this.run(client, argv);
  }

  /** Like `dispatch`, but skips the quota check, tracking and MONITOR. */
  run(client: Client, argv: Argv): DispatchResult {
    const { session } = client;
    const { reply } = this.#turn;
    argv.database = session.access.database;
    const found = session.refusal ?? this.#registry.resolve(argv);
    if (typeof found === "string") {
      this.plan = undefined;
      return this.#refuseAny(client, argv, found);
    }
    const plan = this.plan?.command === found ? this.plan : (this.plans.get(found) as CommandPlan);
    this.plan = plan;
    const isFrequencyAsked = found === OBJECT_FREQ && asksForFrequency(client);
    client.lastCommand = plan.command.name;
    if (!session.access.table.exists) session.findTable();
    const refusal = this.#checks.findRefusal(client, plan, argv);
    if (refusal === "whenEmpty") return refusal;
    if (refusal !== undefined)
      return refusal.abortsExec ? this.#refuseAny(client, argv, refusal.error) : this.#refuse(client, refusal.error);
    if (session.transaction.isOpen && !plan.command.isTransactionControl) {
      const error = refusalAsWrite(client, found) ?? session.transaction.queue(plan, argv);
      if (error !== undefined) return this.#refuse(client, error);
      this.#scripts.noteQueued(session.access.table, found.name, argv);
      this.plan = undefined;
      reply.simple("QUEUED");
      return "done";
    }
    if (this.#checks.mustWait(client, plan, argv)) return "retry";
    if (isFrequencyAsked) return this.#runData(client, PIKA_FREQ, argv.derive("PIKA", "FREQ", argv.view(2)));
    const { command } = plan;
    return command.scope === "data" ? this.#runData(client, command, argv) : this.#runSession(client, plan, argv);
  }

  /** See peekPipeline. */
  peek(client: Client, decoder: Decoder): number {
    return peekPipeline(decoder, client.session, {
      registry: this.#registry,
      readAhead: client.session.lane.world.local.readAhead,
      followerReads: this.#deps.calls.followerReads,
    });
  }

  /** Returns whether CLIENT PAUSE delays the client's command. If so, the client is woken when the pause ends. */
  isPaused(client: Client, isWrite: boolean): boolean {
    return this.#checks.isPaused(client, isWrite);
  }

  /**
   * Whether CLIENT PAUSE delays a call that was dispatched earlier and has been waiting.
   * If so, the client is woken when the pause ends.
   */
  isCallPaused(client: Client, call: SlotCall): boolean {
    if (!this.#pause.isActive) return false;
    const isHarmless = call.kind === "command" && this.#scripts.declaresNoWrites(client, call.command.name, call.argv);
    return this.isPaused(client, call.isWrite && !isHarmless);
  }

  /** Whether the client waits for the end of CLIENT PAUSE. */
  awaitsUnpause(client: Client): boolean {
    return this.#pause.isWaiting(client);
  }

  /** Whether the command only reads data. */
  isRead(argv: Argv): boolean {
    const command = this.planOf(argv)?.command;
    return command?.scope === "data" && !command.isWrite;
  }

  planOf(argv: Argv): CommandPlan | undefined {
    return this.plans.get(this.#registry.resolve(argv));
  }

  refuse(client: Client, text: string, plan: CommandPlan): DispatchResult {
    this.plan = plan;
    return this.#refuse(client, text);
  }

  #runData(client: Client, command: DataCommand, argv: Argv): DispatchResult {
    const { session, queue } = client;
    const { table, user } = session.access;
    assert(session.access.isAuthenticated, "only a client that has logged in reaches the data");
    let slot = slotOfCommand(command, argv, table);
    if (!table.exists) return this.#refuse(client, noTableText(table.name));
    let isAcross = false;
    if (slot < 0) {
      if (slot === LONG_KEY) return this.#refuse(client, ERRORS.keyTooLong);
      isAcross = slot === SEVERAL_SLOTS && mayRunTogether(table, NO_KEYS, slot);
      const isOverTable =
        slot === ALL_SLOTS &&
        (table.slots > 1 || command.isWalk || readOrderedScan(command, argv, table) !== undefined);
      if (isOverTable || (slot === SEVERAL_SLOTS && !isAcross)) {
        const refusal = refusalAsWrite(client, command);
        if (refusal !== undefined) return this.#refuse(client, refusal);
        if (canSplit(command, slot)) return this.#runSplit(client, command, argv);
        if (goesKeyByKey(command)) return this.#runKeyByKey(client, command, argv);
        return this.#refuse(client, ERRORS.crossSlot);
      }
      slot = 0;
    }
    const { lane, protocol } = session;
    if (!queue.isEmpty && (mayBlock(command, argv) || !hasRoomForCall(client))) return "whenEmpty";
    const call = isAcross
      ? acrossCall({ table, slot, protocol }, command, argv)
      : commandCall({ table, slot, protocol }, command, argv);
    // Decide whether to try reading from a follower. `readFrom: Local` requires only that no write to this slot may be in flight.
    // Requiring an empty reply queue, as READONLY does, would exclude multiplexing clients, which always have a reply pending.
    const asksFollower = user?.readsLocally
      ? !lane.mayWriteTo(slot)
      : session.isReadOnly && table.isTogether && queue.isEmpty;
    if (asksFollower && this.#mayBeStale(session, call)) {
      const result = this.#deps.calls.followerReads.attempt(call, client, this.#turn.reply);
      if (result !== undefined) return result;
    }
    const moved = table.isRedirecting ? this.#redirection(session, call) : undefined;
    if (moved !== undefined) return this.#refuse(client, moved);
    if (command.isWrite) session.written.note(table.id, slot);
    if (call.isAcross && command.isWrite && table.isTogether) session.written.noteAll(table.id);
    return this.#call(client, call);
  }

  /**
   * Returns whether this read may return stale data, so that a follower can serve it. That is unsafe in three cases:
   * - The connection uses WATCH. EXEC would not notice a change that preceded the WATCH but that the read missed.
   * - The read is tracked. The client could cache an old value after its invalidation has already arrived.
   * - Any client tracks the key with BCAST. This connection may be filling that client's cache.
   */
  #mayBeStale(session: Client["session"], call: CommandCall): boolean {
    const isTracked = session.lane.origin !== undefined && !this.#observers.trackers.of(session)?.skipsCommand;
    return !session.transaction.isWatching && !isTracked && !this.#observers.isBroadcast(call);
  }

  #runByKeys(client: Client, command: DataCommand, argv: Argv): DispatchResult {
    const { session, queue, lastActiveMs: begunMs } = client;
    const { access, written, protocol, lane } = session;
    const what = { table: access.table, protocol, command, argv: argv.shared() };
    const split = new KeySplit(lane, what);
    // A slow read such as JSON.MGET stays one task unless it is pipelined. Only then can its retries share one execution.
    const isShareable = !command.isWrite && !command.isQuick && queue.isEmpty && !client.hasMoreInput;
    const isInLane = !isShareable && queue.heldBytes <= HIGH_WATER_BYTES && split.suitsLane(queue.callCount);
    if (!isInLane && !queue.isEmpty) return "whenEmpty";
    if (command.isWrite) written.noteAll(access.table.id);
    if (!isInLane)
      return this.#call(
        client,
        this.#deps.calls.split.callOfKeys(what, (reply) => split.runAsTask(reply)),
      );
    const place = this.#takePlace(
      { client, plan: this.plan as CommandPlan, argv: what.argv, begunMs },
      split.partCount,
    );
    const reply = split.runInLane((changeBytes) => queue.noteHeld(changeBytes));
    this.#answerLater(place, reply);
    return lane.isHeldUp ? "stall" : "later";
  }

  #runSplit(client: Client, command: DataCommand, argv: Argv): DispatchResult {
    if (command.fanOut?.over === "keys") return this.#runByKeys(client, command, argv);
    if (!client.queue.isEmpty) return "whenEmpty";
    const { access, written, protocol } = client.session;
    const { table } = access;
    if (command.isWrite) written.noteAll(table.id);
    return this.#call(client, this.#deps.calls.split.callOf({ table, protocol, command, argv: argv.shared() }));
  }

  #runKeyByKey(client: Client, command: DataCommand, argv: Argv): DispatchResult {
    if (!client.queue.isEmpty) return "whenEmpty";
    const { access, written, protocol, lane } = client.session;
    const { table } = access;
    const onWritten = (slot: number, epoch: number) => {
      written.note(table.id, slot);
      lane.noteWrite(epoch);
    };
    const what = { table, protocol, command, argv: argv.own() };
    const wait = this.#deps.calls.newSpreadWait(what, { onWritten, hangUp: (why) => client.close(why) });
    this.#noteBlocking(client, wait);
    return this.#call(client, wait.call);
  }

  #call(client: Client, call: CommandCall | TaskCall): DispatchResult {
    assert(
      client.queue.isEmpty || (call.kind === "command" && !isBlocking(call)),
      "a task or a blocking command begins only after all earlier commands are answered",
    );
    const open = client.session.lane.call(call, this.#turn.reply);
    if (open === undefined) return "done";
    const plan = this.plan as CommandPlan;
    const place = this.#takePlace({ client, plan, argv: call.argv, begunMs: client.lastActiveMs });
    open.begin(waitsAcross(call) ? hangUpWhenSpread(place) : place);
    if (open instanceof BlockingCall) this.#noteBlocking(client, open);
    // Hold back the client's next commands until a task or a change of functions, such as FUNCTION LOAD, has finished.
    // They may go to another node, which must see the change first.
    if (call.kind === "task" || (call.isAcross && plan.command.keys.kind === "none")) return "stall";
    return isBlocking(call) || client.session.lane.isHeldUp ? "stall" : "later";
  }

  #noteBlocking(client: Client, blocking: Client["blocking"]): void {
    client.blocking = blocking;
    this.departures.noteBlocked(client);
  }

  /** Returns the MOVED error for a call whose slot another node leads, or undefined if the call is not redirected. */
  #redirection(session: Session, { table, slot, command, argv }: CommandCall): string | undefined {
    const route = this.#deps.calls.routes.table?.find(table.id, slot);
    if (route?.kind !== "redirect") return undefined;
    const position = findKeyPositions(command.keys, argv)?.[0] ?? 0;
    if (position === 0 && command.isProgram) return undefined;
    const redisSlot = redisSlotOf(argv.buf, argv.start(position), argv.end(position));
    const address = redirectionFor(session, route.node);
    return address && movedText(redisSlot, address.host, address.port);
  }

  /** Reserves a place in the client's queue for a later reply. The command is counted and timed when that reply arrives. */
  #takePlace(command: AwaitedCommand, callCount = 1): PendingReply {
    const place = command.client.queue.add(callCount);
    place.watch(this.#deps.statistics, command);
    return place;
  }

  #answerLater(place: PendingReply, reply: Promise<Buffer>): void {
    void reply.then(
      (bytes) => place.answer([bytes]),
      (error: unknown) => place.answer([errorReply(failureText(error, this.#deps.log))]),
    );
  }

  #runSession(client: Client, plan: CommandPlan, argv: Argv): DispatchResult {
    const isEarly = mayRunEarly(client, plan.command, argv);
    if (!isEarly && !client.queue.isEmpty) return "whenEmpty";
    const { session, lastActiveMs: begunMs } = client;
    const { reply } = this.#turn;
    const queued = plan.command.isExec ? session.transaction.queued : [];
    const mark = reply.length;
    reply.isRedis74 = session.access.table.isRedis74;
    const later = (plan.command as SessionCommand<Session>).execute(session, argv, reply);
    if (later === undefined) {
      if (queued.length > 0) this.#countQueued({ client, plan, argv, begunMs, queued }, mark);
      return "done";
    }
    if (session.wait?.isBlocked) client.blocking = session.wait;
    const place = this.#takePlace({ client, plan, argv: argv.own(), begunMs, queued });
    const rendered = later.then((write) => render(this.#deps.calls.memory, session.protocol, write));
    this.#answerLater(place, rendered);
    return isEarly && !session.lane.isHeldUp ? "later" : "stall";
  }

  #countQueued(exec: AwaitedCommand, mark: number): void {
    const { buf, length } = this.#turn.reply;
    const elapsedMs = this.#deps.clock.monotonicMs() - exec.begunMs;
    this.#deps.statistics.countQueued(exec, buf.subarray(mark, length), elapsedMs);
  }

  /** Like `#refuse`, but if the command is EXEC, it discards the transaction and replies EXECABORT. */
  #refuseAny(client: Client, argv: Argv, text: string): DispatchResult {
    const { transaction } = client.session;
    const isExec = argv.lengthOf(0) === 4 && argv.text(0).toLowerCase() === "exec";
    if (isExec && transaction.isOpen) transaction.discard();
    return this.#refuse(client, isExec ? execAbortText(text.replace(/^ERR /, "")) : text);
  }

  #refuse(client: Client, text: string): DispatchResult {
    client.session.transaction.spoil();
    if (this.plan !== undefined) this.plan.rejectedCount++;
    this.plan = undefined;
    this.#turn.reply.error(text);
    return "done";
  }
}

/**
 * Whether the call is one blocking command over keys in several slots, such as `BLPOP a b` in a `Together` table.
 * A `Spread` table would run the same command key by key.
 */
function waitsAcross(call: CommandCall | TaskCall): boolean {
  return call.kind === "command" && call.isAcross && isBlocking(call) && goesKeyByKey(call.command);
}

/**
 * Whether the command can be split into one command per slot.
 * @param slot SEVERAL_SLOTS if its keys are in different slots (MGET), or ALL_SLOTS if it covers the whole table (DBSIZE).
 */
function canSplit({ fanOut }: DataCommand, slot: number): boolean {
  return fanOut !== undefined && (slot === SEVERAL_SLOTS) === (fanOut.over === "keys");
}
