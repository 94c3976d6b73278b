/**
 * Runs commands atomically across the slots of a table: an EXEC, a script, or one command with keys in several slots.
 * The run opens a transaction on each slot that it accesses, and logs one entry for each slot that it changes.
 *
 * Invariants
 * 1. An entry names only keys of its slot, and holds exactly the writes that were executed there, in their order.
 * 2. All slots see the same time, which is not earlier than any slot's own time.
 * 3. Nothing else runs until `commit` or `rollback`, except between the commands of a `LastingRun` (script-runs.ts).
 *    After a throw, only `rollback` is allowed.
 * 4. A run's entries form a group. The log and the followers keep all of them or none (binlog/group-link.ts).
 */

import type { Argv } from "../../base/argv.ts";
import { assert, present } from "../../base/assert.ts";
import { nextTurn } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import { Prng } from "../../base/prng.ts";
import { drawByWeight } from "../../base/weighted-draw.ts";
import { appendGroup } from "../../binlog/group-writer.ts";
import type { Receipt } from "../../binlog/receipts/receipt.ts";
import type { KeyEvent } from "../../commands/events/key-events.ts";
import { slotInTransaction } from "../../commands/keys/key-search.ts";
import type { ScanCursors } from "../../commands/keys/scan-cursors.ts";
import { splitCommand } from "../../commands/multi-slot/fan-out.ts";
import type { PagedValue } from "../../commands/multi-slot/paged-value.ts";
import { findEffects } from "../../commands/multi-slot/slot-effects.ts";
import { ENTRY_STAGE } from "../../commands/multi-slot/staged-pages.ts";
import { finishUnlessLong } from "../../commands/steps/in-steps.ts";
import { LONG } from "../../commands/steps/reply-part.ts";
import { requireMemory } from "../../commands/steps/work-memory.ts";
import { BLOCK, type DataCommand, type ScriptHost, UNFINISHED } from "../../commands/table/command.ts";
import {
  ALL_SLOTS,
  LONG_KEY,
  mayRunTogether,
  SEVERAL_SLOTS,
  slotOfCommand,
  slotOfKeys,
  type TableReach,
} from "../../commands/table/key-slots.ts";
import { unlogged } from "../../commands/table/unlogged.ts";
import { lookups } from "../../datatypes/record.ts";
import { MISS, type Transaction } from "../../engine/transaction.ts";
import type { Loads } from "../../engine/transactions/loads.ts";
import { type SlotTransactions, TrialTransaction } from "../../engine/transactions/trial-transaction.ts";
import { slotOf } from "../../meta/slot.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { Ticket } from "../../meta/ticket.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { headerNumber, isErrorReply } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { LostMessages } from "../changes/lost-messages.ts";
import type { BatchStep } from "../executor.ts";
import type { CallLoads } from "../misses/call-loads.ts";
import { dryRun, isInMemory, mayReadMuch } from "../misses/dry-run.ts";
import { LastingLoads } from "../misses/lasting-loads.ts";
import { readOnlyText } from "../read-only-text.ts";
import { mustJoinRing } from "../receipts/make-receipt.ts";
import { seedInBatch, writeTimeout } from "../replay/entry-replay.ts";
import { LARGE_COMMAND_BYTES } from "../sampling/key-sampler.ts";
import type { MutableStamp, ShardNode } from "../shard-node.ts";
import { type LastingTransaction, MAX_ENTRY_BYTES, type SlotData, TOO_LARGE } from "../slot-data.ts";
import { readRecordsAhead, STEPS_AHEAD } from "./batch-read-ahead.ts";
import type { RunSlot } from "./run-slot.ts";
import type { LastingRun } from "./script-runs.ts";
import type { TableSlots, TableWalk } from "./table-walk.ts";
import { walkTable } from "./whole-table.ts";

/** Thrown where a slot that the run needs is not served here now. */
export const NOT_SERVED: unique symbol = Symbol("not served");
/** Thrown if a slot's time is ahead of the run's time. The run must restart with the time `laterMs`. */
export const TOO_EARLY: unique symbol = Symbol("too early");
/** Returned by `execute` if the command needs slots that this table does not allow in the same transaction. */
const OUT_OF_REACH: unique symbol = Symbol("out of reach");

/** An EXEC that takes longer than this is rolled back, and restarts as a `LastingRun`, which spans several turns. */
const SHORT_BATCH_MS = 30;
/** The clock is read only once per this many fast commands, because reading it costs a tenth of such a command. */
const UNTIMED_COMMANDS = 32;
/** A transaction that moves a value above this size to another slot restarts as a `LastingRun`, which spans several turns. */
const SHORT_PAGED_BYTES = 8 * 1024 * 1024;
/** The most keyspace events that a run buffers until its commit. Further events are dropped, and their subscribers closed. */
const MAX_EVENTS = 262_144;

export interface RunRequest {
  readonly batch: readonly BatchStep[];
  readonly reach: TableReach;
  /** Whether a blocking command may wait. False in an EXEC, where such a command replies as if it had timed out. */
  readonly mayBlock: boolean;
  readonly ticket?: Ticket | undefined;
  readonly loads?: CallLoads | undefined;
}

interface RunShape {
  readonly reach: TableReach;
  readonly lastingStamp?: MutableStamp;
  /** The loads of a call that keeps missing. A run that spans several turns has its own instead. */
  readonly loads?: CallLoads | undefined;
}

/** A run's state in one slot: its transaction, and the writes to log. */
interface Share {
  readonly slot: RunSlot;
  readonly log: RunSlot["log"];
  readonly commands: { readonly argv: Argv }[];
  readonly lasting: LastingTransaction | undefined;
  hasMissed: boolean;
  /**
   * Whether the log may write the commands' long arguments without copying them.
   * That is safe in a `LastingRun`, whose argument buffers are never reused.
   */
  isLent: boolean;
  /** Set at the commit, in the slot to which a forwarded write was sent. */
  receipt: Receipt | undefined;
}

export class TableRun implements LastingRun, SlotTransactions, TableSlots {
  readonly reach: TableReach;
  /** The time with which the run must restart after it has thrown TOO_EARLY. */
  laterMs = 0;
  /** The index of the batch's current command. */
  stepIndex = 0;
  readonly #node: ShardNode;
  /**
   * The time, seed and feature level of a run that spans several turns. Undefined for other runs.
   * Such a run needs its own copy, because other clients' commands overwrite the node's shared stamp meanwhile.
   */
  readonly #lastingStamp: MutableStamp | undefined;
  /** The suspended walk of a whole-table command that has thrown UNFINISHED. */
  #walk: TableWalk | undefined;
  /** The index of the first command whose record a `LastingRun` has not prefetched. */
  #readAheadIndex = 0;
  /** The loads of a `LastingRun`. `#loading` is the one for which its command has thrown UNFINISHED. */
  readonly #loads: LastingLoads | undefined;
  #loading: Promise<unknown> | undefined;
  /** The object that all of the run's transactions carry. */
  readonly #carried: Loads;
  readonly #callLoads: CallLoads | undefined;
  /** Whether the transactions of a `LastingRun` may throw MISS now, because nothing is being written. */
  #mayMiss = false;
  #missed: Share[] = [];
  /** The state of the slot to which the call was routed. It is the first element of `#shares`. */
  readonly #home: Share;
  readonly #shares: Share[];
  #others: Map<number, Share> | undefined;
  /** The run's state in the slot that it accessed most recently. */
  #current: Share;
  #readCount = 0;
  #executedCount = 0;
  /**
   * True while the writes that a multi-slot command has produced are applied to their slots.
   * These writes emit no keyspace events, because the events were collected when the command itself was executed.
   */
  #isInEffects = false;
  /** The bytes that the commit will copy for the values that are logged as pages. */
  #commitBytes = 0;
  #eventCount = 0;
  #lostEvents: LostMessages | undefined;
  #afterCommit: (() => void)[] | undefined;
  /** Whether the running script's commands are refused if they would grow a full table. */
  #isScriptLimited = false;
  #scriptCallCount = 0;

  /**
   * `home` is the slot to which the call was routed. Pass `lastingStamp` for a run that may span several turns.
   * Without it, the caller must already have begun a transaction on `home`, with `node.stamp`.
   */
  constructor(node: ShardNode, home: RunSlot, { reach, lastingStamp, loads }: RunShape) {
    this.reach = reach;
    this.#node = node;
    this.#lastingStamp = lastingStamp;
    this.#callLoads = loads;
    const { table } = home.log;
    this.#loads =
      lastingStamp &&
      new LastingLoads(node.loads, { table, kind: "command", layout: reach, dataOf: node.ledDataOf(table) });
    this.#carried = this.#loads?.carried ?? home.data.tx.loads;
    this.#home = shareOf(home, lastingStamp && home.data.beginLasting(lastingStamp, this.#carried));
    this.#shares = [this.#home];
    this.#current = this.#home;
  }

  get memory(): WorkingMemory {
    return this.#node.deps.memory;
  }

  get table(): number {
    return this.#home.log.table;
  }

  get nowMs(): number {
    return (this.#lastingStamp ?? this.#node.stamp).nowMs;
  }

  get seed(): number {
    return (this.#lastingStamp ?? this.#node.stamp).seed;
  }

  get scripts(): ScriptHost {
    return present(this.#node.scripts, "the node's scripts");
  }

  get cursors(): ScanCursors | undefined {
    return this.#node.cursors;
  }

  get #isReadOnly(): boolean {
    return this.#node.readOnlyTables.has(this.#home.log.table);
  }

  get hasWrites(): boolean {
    return this.#shares.some((share) => dataOf(share).hasChanges());
  }

  /**
   * Executes the batch, and writes the replies in order.
   * @throws `CommandRefused` with CROSSSLOT if a command's slots may not join this transaction, or LONG if the batch must
   * restart as a `LastingRun`, which spans several event-loop iterations.
   */
  executeAll({ batch, mayBlock }: RunRequest, reply: ReplyWriter): "done" | "block" {
    const { deps } = this.#node;
    const limitMs = Math.min(SHORT_BATCH_MS, this.#node.account.shares.stepLimitMs);
    const endMs = batch.length > 1 ? deps.clock.monotonicMs() + limitMs : 0;
    for (let index = 0; index < batch.length; index++) {
      const { command } = batch[index] as BatchStep;
      this.stepIndex = index;
      if (this.#executeAt(batch, index, reply) === BLOCK) {
        if (mayBlock) return "block";
        this.#timeOut(command, reply);
      }
      const isTimed = !command.flags.includes("fast") || index % UNTIMED_COMMANDS === UNTIMED_COMMANDS - 1;
      if (isTimed && index < batch.length - 1 && deps.clock.monotonicMs() > endMs) throw LONG;
    }
    return "done";
  }

  executeStep(batch: readonly BatchStep[], index: number, reply: ReplyWriter): void {
    // Drop an unfinished walk of the previous step. A script may have been killed in the middle of it.
    if (index !== this.stepIndex) this.#walk = undefined;
    this.stepIndex = index;
    if (this.#node.loads.isDiskRemote) {
      const steps = batch.slice(Math.max(index + 1, this.#readAheadIndex), index + STEPS_AHEAD);
      this.#readAheadIndex = index + STEPS_AHEAD;
      readRecordsAhead(steps, { layout: this.reach, dataOf: this.#node.ledDataOf(this.#home.log.table) });
    }
    if (this.#executeAt(batch, index, reply) === BLOCK) this.#timeOut((batch[index] as BatchStep).command, reply);
  }

  #executeAt(batch: readonly BatchStep[], index: number, reply: ReplyWriter): typeof BLOCK | void {
    const { command, argv } = batch[index] as BatchStep;
    const result = this.execute(command, argv, reply);
    if (result === OUT_OF_REACH) throw new OperatingError("CommandRefused", ERRORS.crossSlot);
    return result;
  }

  /** Runs a command, which may be a script. Returns BLOCK if a blocking command found nothing, and wrote no reply. */
  execute(command: DataCommand, argv: Argv, reply: ReplyWriter): typeof BLOCK | typeof OUT_OF_REACH | void {
    const { activity } = this.#node;
    const outerCode = activity.swapInner(command.activityCode);
    try {
      const result = this.#route(command, argv, reply);
      this.#executedCount++;
      return result;
    } finally {
      activity.swapInner(outerCode);
    }
  }

  #route(command: DataCommand, argv: Argv, reply: ReplyWriter): typeof BLOCK | typeof OUT_OF_REACH | void {
    const slot = slotOfCommand(command, argv, this.reach);
    const reached = slot === ALL_SLOTS ? slotInTransaction(command, argv, this.reach) : slot;
    if (!mayRunTogether(this.reach, this.#home.log.slot, reached)) return OUT_OF_REACH;
    if (slot === LONG_KEY) return reply.error(ERRORS.keyTooLong);
    // A write above the quota's hard ceiling aborts the whole transaction, not just this command.
    // Otherwise a script that pops an element and then fails to push it would lose the element.
    // The internal database is exempt, because FUNCTION DELETE writes there.
    if (command.canGrow && argv.database !== INTERNAL_DATABASE) this.#node.checkCeiling(this.#home.log.table);
    // As in Redis, tracking clients are notified of a flush even if it removes nothing.
    const { listener } = this.#node.changes;
    if (listener && command.traits.includes("flush")) this.afterCommit(() => listener.onFlushed(this.#home.log.table));
    if (command.program !== undefined) return command.program(this, argv, reply);
    if (this.#lastingStamp !== undefined) this.#resume(this.#lastingStamp);
    this.#home.slot.quota?.noteUse(command, argv);
    const { found, absent } = lookups;
    let result: typeof BLOCK | void;
    if (slot === ALL_SLOTS) result = this.#walkOn({ command, argv }, reply);
    else if (this.#loads?.mayMiss && argv.database !== INTERNAL_DATABASE)
      result = this.#runWhenLoaded(slot, { command, argv }, reply);
    else result = this.#runOnKeys(slot, { command, argv }, reply);
    this.#sample(command, argv);
    if (!command.countsLookups || argv.database === INTERNAL_DATABASE) {
      lookups.found = found;
      lookups.absent = absent;
    }
    if (this.#home.lasting !== undefined) {
      this.#node.countLookups(this.#home.slot.keyspace);
      this.#home.lasting.endCommand();
      this.#loads?.endCommand();
    }
    return result;
  }

  #runOnKeys(slot: number, step: BatchStep, reply: ReplyWriter): typeof BLOCK | void {
    if (slot === SEVERAL_SLOTS) return this.#runAcross(step.command, step.argv, reply);
    return this.runIn(slot >= 0 ? slot : this.#home.log.slot, step, reply);
  }

  /** Runs a command of a `LastingRun` on a remote disk. @throws UNFINISHED, without any effect, if its data must be loaded first. */
  #runWhenLoaded(slot: number, step: BatchStep, reply: ReplyWriter): typeof BLOCK | void {
    if (!step.command.isWrite) return this.#readOrPause(step, reply, () => this.#runOnKeys(slot, step, reply));
    if (!(slot >= 0 && isInMemory(step, this.#enter(slot).slot.data)) && mayReadMuch(step)) {
      const share = this.#enter(slot >= 0 ? slot : this.#home.log.slot);
      const stamp = { ...this.#node.stamp, seed: seedInBatch(this.seed, share.commands.length) };
      this.#readOrPause(step, reply, () => {
        if (!dryRun(step, { tx: share.slot.data.tx, slots: this, isAcross: slot < 0, stamp, reply })) throw MISS;
      });
      this.#resume(this.#lastingStamp as MutableStamp);
    }
    return this.#runOnKeys(slot, step, reply);
  }

  /** Calls `read`, which must change no data, and turns its MISS into UNFINISHED. */
  #readOrPause<Result>(step: BatchStep, reply: ReplyWriter, read: () => Result): Result {
    const mark = reply.mark();
    let result: Result | undefined;
    this.#loading = this.#loads?.attempt(step, () => {
      this.#mayMiss = true;
      try {
        result = read();
        return undefined;
      } catch (thrown) {
        if (thrown !== MISS) throw thrown;
        return this.#current.lasting;
      } finally {
        this.#mayMiss = false;
      }
    });
    if (this.#loading === undefined) return result as Result;
    reply.rewind(mark);
    this.#home.lasting?.endCommand();
    throw UNFINISHED;
  }

  #sample(command: DataCommand, argv: Argv): void {
    const { sampler } = this.#node;
    const { slot } = this.#home;
    if (--sampler.countdown <= 0) sampler.sample(slot, { command, argv, layout: this.reach });
    const sentBytes = command.isWrite ? argv.end(argv.count - 1) - argv.start(0) : 0;
    if (sentBytes >= LARGE_COMMAND_BYTES) sampler.noteLarge(slot, { command, argv, layout: this.reach }, sentBytes);
  }

  beginScript(flags: readonly string[] | undefined): string | undefined {
    if (flags !== undefined && this.#isReadOnly) return readOnlyText(this.#home.slot);
    this.#isScriptLimited = flags === undefined;
    return flags === undefined || flags.includes("allow-oom") ? undefined : this.#home.slot.quota?.refuseGrowth();
  }

  call(command: DataCommand, argv: Argv, reply: ReplyWriter): boolean {
    if (command.isWrite && this.#isReadOnly) {
      reply.error(readOnlyText(this.#home.slot));
      return true;
    }
    const { quota } = this.#home.slot;
    if (quota !== undefined && argv.database !== INTERNAL_DATABASE) {
      const error = this.#isScriptLimited && command.isLimited ? quota.refuseGrowth() : undefined;
      if (error !== undefined) {
        reply.error(error);
        return true;
      }
      if (command.isWrite) this.#isScriptLimited = false;
      // A call that is repeated after a load has been counted.
      if (this.#loading === undefined) this.#scriptCallCount++;
    }
    // As in Redis, a script that has already written is allowed to finish, even without room.
    const refusal = command.isLimited ? this.#node.deps.refuseForRoom() : undefined;
    const result =
      refusal === undefined || this.hasWrites ? this.#executeCalled(command, argv, reply) : reply.error(refusal);
    if (result === BLOCK) this.#timeOut(command, reply);
    return result !== OUT_OF_REACH;
  }

  #executeCalled(command: DataCommand, argv: Argv, reply: ReplyWriter): ReturnType<TableRun["execute"]> {
    this.#loading = undefined;
    try {
      return this.execute(command, argv, reply);
    } catch (thrown) {
      if (thrown === MISS && !command.hasOneKey) this.#callLoads?.noteCalled({ command, argv: argv.own() });
      throw thrown;
    }
  }

  /** Replies as if a blocking command had timed out. The command found no data, and cannot wait inside a script or EXEC. */
  #timeOut(command: DataCommand, reply: ReplyWriter): void {
    const { deps, replayReply } = this.#node;
    for (const note of command.reading?.takeNotes?.() ?? []) {
      replayReply.clear();
      this.execute(deps.resolve(note) as DataCommand, note, replayReply);
    }
    writeTimeout(command, reply);
  }

  afterCommit(run: () => void): void {
    this.#afterCommit ??= [];
    this.#afterCommit.push(run);
  }

  slotOf(buf: Buffer, start: number, end: number): number {
    return slotOf(buf, start, end, this.reach);
  }

  transactionOf(slot: number): Transaction {
    return this.#enter(slot).slot.data.tx;
  }

  runIn(slot: number, step: BatchStep, reply: ReplyWriter): typeof BLOCK | void {
    const share = this.#enter(slot);
    const { context, stamp } = this.#node;
    context.argv = step.argv;
    context.reply = reply;
    context.table = share.log.table;
    context.tx = share.slot.data.tx;
    context.tx.database = step.argv.database;
    const { isWrite } = step.command;
    // Seed a write by its position in the entry, as its replay will.
    // Seed reads by their count, so that two reads get different random numbers.
    context.tx.random.reseed(seedInBatch(stamp.seed, isWrite ? share.commands.length : -1 - this.#readCount));
    share.slot.commandCount++;
    const unloggedCount = unlogged.count;
    const result = this.#isInEffects ? step.command.execute(context) : this.#executeWithEvents(step.command);
    // Count a read only after it has succeeded, so that a retry after a cache miss gets the same seed.
    if (!isWrite) this.#readCount++;
    else if (result !== BLOCK && unlogged.count === unloggedCount) share.commands.push(step);
    return result;
  }

  askIn(slot: number, step: BatchStep, reply: ReplyWriter): void {
    const run = () => this.runIn(slot, step, reply);
    if (this.#loads?.mayMiss && !step.command.isWrite) this.#readOrPause(step, reply, run);
    else run();
    this.#loads?.endCommand();
  }

  /** Returns a random slot. In a Range table, slots differ in size, so the choice is weighted by key count. */
  drawSlot(database: number): number {
    const random = new Prng(seedInBatch(this.seed, -++this.#readCount));
    const { slots, ranges } = this.reach;
    if (ranges === undefined) return random.nextBelow(slots);
    const keyCounts = Array.from({ length: slots }, (_, slot) => {
      const tx = this.transactionOf(slot);
      tx.database = database;
      return tx.recordCount();
    });
    return drawByWeight(keyCounts, random.nextFloat()) ?? 0;
  }

  noteMiss(): void {
    if (!this.#current.hasMissed) this.#missed.push(this.#current);
    this.#current.hasMissed = true;
  }

  get isLoading(): boolean {
    return this.#missed.length > 0 || this.#loading !== undefined;
  }

  async loaded(): Promise<void> {
    const missed = this.#missed;
    this.#missed = [];
    for (const share of missed) share.hasMissed = false;
    // Ignore a failed read, which the retried command repeats. If the database is damaged, the node has already stopped.
    await Promise.all(missed.map(({ lasting }) => lasting?.loadMissed().catch(nextTurn)));
    await this.#loading;
  }

  /**
   * Appends the log entries, and commits the transactions.
   * @param receipt is logged if the run has changed data or published a message.
   * @throws `CommandRefused` before any change.
   */
  commit(receipt?: Receipt): void {
    const { log, stamp } = this.#node;
    const shares = this.#shares;
    if (this.#lastingStamp !== undefined) this.#resume(this.#lastingStamp);
    const changed = shares.filter((share) => dataOf(share).hasChanges());
    const hasEffect = changed.length > 0 || this.#afterCommit !== undefined;
    const logged = receipt !== undefined && hasEffect ? this.#addReceipt(receipt) : changed;
    // Check again at the commit, because the table may have become read-only while a long script or EXEC was running.
    if (logged.length > 0 && this.#isReadOnly)
      throw new OperatingError("CommandRefused", readOnlyText(this.#home.slot));
    if (sizeOf(changed) > MAX_ENTRY_BYTES) throw new OperatingError("CommandRefused", TOO_LARGE);
    appendGroup(log.writer, stamp, logged);
    // End the first transaction last, because ending it may evict cached data that the other transactions point to.
    for (let i = shares.length - 1, at = logged.length - 1; i >= 0; i--) {
      const share = shares[i] as Share;
      const data = dataOf(share);
      if (at < 0 || share !== logged[at]) data.rollback();
      else {
        share.slot.keepChanges();
        at--;
      }
    }
    shares.length = 0;
    this.#node.executedCount += this.#executedCount;
    for (const { slot } of changed) slot.notifyWatchers();
    this.#node.committingSlot = this.#home.log.slot;
    for (const run of this.#afterCommit ?? []) run();
    this.chargeCalls();
  }

  /** Gives the receipt to the home slot. Returns the shares that then get an entry, in their order. Some may have no commands. */
  #addReceipt(receipt: Receipt): Share[] {
    this.#home.receipt = receipt;
    return this.#shares.filter((share) => {
      if (dataOf(share).hasChanges()) return true;
      share.commands.length = 0;
      return share === this.#home || mustJoinRing(share.slot, this.#node.leaderships.isTimeDue(share.slot));
    });
  }

  /**
   * Counts the commands that the run's scripts have called against the table's quota. No command is counted twice.
   * A failed run is counted too, unless it will be restarted.
   */
  chargeCalls(): void {
    if (this.#scriptCallCount > 0) this.#home.slot.quota?.noteScriptCalls(this.#scriptCallCount);
    this.#scriptCallCount = 0;
  }

  /** Rolls back the transactions of all slots. Resolves when the data for all noted cache misses is loaded. */
  rollback(): Promise<void> {
    if (this.#lastingStamp !== undefined) this.chargeCalls();
    this.#loads?.endCommand();
    const loads: Promise<void>[] = [];
    for (const share of this.#shares.splice(0).reverse()) {
      const data = dataOf(share);
      if (share.hasMissed) loads.push(data.rollbackMiss());
      else data.rollback();
    }
    return Promise.all(loads).then(() => undefined);
  }

  #enter(slot: number): Share {
    const share = slot === this.#home.log.slot ? this.#home : (this.#others?.get(slot) ?? this.#open(slot));
    // A probe follows a MISS, and `noteMiss` must still find the slot that threw it.
    if (!this.#carried.isProbing) this.#current = share;
    share.lasting?.resume(this.#mayMiss);
    share.slot.noteUse();
    return share;
  }

  /**
   * Restores this run's time, seed and feature level in the node's shared stamp, and zeroes the shared hit and miss counters.
   * Other clients' commands may have overwritten both since this run's previous command.
   */
  #resume(stamp: MutableStamp): void {
    Object.assign(this.#node.stamp, stamp);
    lookups.found = 0;
    lookups.absent = 0;
  }

  /** Runs one step of a whole-table command. It resumes the command's suspended walk, if there is one. */
  #walkOn(step: BatchStep, reply: ReplyWriter): void {
    this.#walk ??= walkTable(this, step, reply.protocol);
    const { done, value: answer } = this.#walk.next();
    if (!done) throw this.#lastingStamp === undefined ? LONG : UNFINISHED;
    this.#walk = undefined;
    answer(reply);
  }

  #open(number: number): Share {
    const { stamp } = this.#node;
    const slot = this.#node.findSlot(this.#home.log.table, number);
    const lastingStamp = this.#lastingStamp;
    if (slot === undefined || !(lastingStamp ? slot.isLeading : slot.isServing)) throw NOT_SERVED;
    if (lastingStamp === undefined) {
      this.laterMs = slot.nowMs();
      if (this.laterMs > stamp.nowMs) throw TOO_EARLY;
      slot.data.beginBeside(stamp);
    }
    const share = shareOf(slot, lastingStamp && slot.data.beginLasting(lastingStamp, this.#carried));
    this.#shares.push(share);
    this.#others ??= new Map();
    this.#others.set(number, share);
    return share;
  }

  #executeWithEvents(command: DataCommand): typeof BLOCK | void {
    const { context, events } = this.#node;
    if (!events.isOn) return command.execute(context);
    const result = events.run(this.#home.log.table, command, context);
    if (this.#eventCount >= MAX_EVENTS) for (const event of events.last) this.#dropEvent(event);
    else if (events.last.length > 0) this.afterCommit(events.announceLast);
    this.#eventCount += events.last.length;
    return result;
  }

  #dropEvent(event: KeyEvent): void {
    if (this.#lostEvents === undefined) {
      const lost = new LostMessages();
      this.afterCommit(() => this.#node.announcer?.announce(this.#home.log.table, lost));
      this.#lostEvents = lost;
    }
    this.#lostEvents.add(event);
  }

  /** Runs and logs the command once in each slot, with the keys of that slot. */
  #runParts({ command, argv }: BatchStep, join: "sum" | "ok", reply: ReplyWriter): void {
    const { replayReply } = this.#node;
    let sum = 0;
    for (const part of splitCommand(command, argv, this.reach)) {
      replayReply.clear();
      this.runIn(part.slot, { command, argv: part.argv }, replayReply);
      assert(!isErrorReply(replayReply.buf), "no part fails of a command that never fails");
      if (join === "sum") sum += headerNumber(replayReply.buf, 0);
    }
    if (join === "sum") reply.integer(sum);
    else reply.ok();
  }

  #runAcross(command: DataCommand, argv: Argv, reply: ReplyWriter): typeof BLOCK | void {
    const { context, events } = this.#node;
    const { fanOut } = command;
    // Split the command by slot only while keyspace events are off. Events must be in key order, but the parts run in slot order.
    if (fanOut?.over === "keys" && fanOut.neverFails && !events.isOn) {
      return this.#runParts({ command, argv }, fanOut.join, reply);
    }
    const tx = new TrialTransaction(this, dataOf(this.#home).tx);
    tx.database = argv.database;
    tx.mayShareTrees = true;
    const mark = reply.mark();
    context.argv = argv;
    context.reply = reply;
    context.table = this.#home.log.table;
    context.tx = tx;
    if (this.#executeWithEvents(command) === BLOCK) return BLOCK;
    if (tx.changes.length === 0) return;
    const { found, absent } = lookups;
    const { commands, paged } = findEffects({ command, argv, tx, reply, mark });
    if (paged !== undefined) this.#runPaged(paged, command, reply);
    for (const effect of commands) this.#runEffect(effect);
    lookups.found = found;
    lookups.absent = absent;
  }

  /**
   * Writes a value that is stored in pages to its target key. All pieces of the value go into one log entry.
   * For a large value, it throws LONG to restart the transaction as a `LastingRun`. Only such a run can free pages as it goes.
   */
  #runPaged(value: PagedValue, { name }: DataCommand, reply: ReplyWriter): void {
    const isLarge = value.sizeBytes > SHORT_PAGED_BYTES;
    if (isLarge && this.#lastingStamp === undefined) throw LONG;
    const { key } = value.target;
    const slot = this.slotOf(key, 0, key.length);
    const share = this.#enter(slot);
    share.isLent ||= isLarge;
    // The pieces stay in memory until the commit, which copies them to the cache.
    // Unless `isLent` is set, it also copies them to the log's buffer.
    this.#commitBytes += (share.isLent ? 1 : 2) * value.sizeBytes;
    requireMemory(reply, name, value.sizeBytes + this.#commitBytes);
    const put = (piece: Argv) => {
      this.#runEffect(piece, slot);
      this.#home.lasting?.endCommand();
    };
    this.#runEffect(finishUnlessLong(value.cut({ stage: ENTRY_STAGE, put })), slot);
  }

  /**
   * Executes one of the single-slot writes that a multi-slot command has produced.
   * `slot` defaults to the slot of the write's keys.
   */
  #runEffect(argv: Argv, slot?: number): void {
    const { replayReply, deps } = this.#node;
    const command = deps.resolve(argv);
    assert(typeof command !== "string" && command.scope === "data", "an effect is a command over data");
    replayReply.clear();
    this.#isInEffects = true;
    const result = this.runIn(slot ?? slotOfKeys(command.keys, argv, this.reach), { command, argv }, replayReply);
    this.#isInEffects = false;
    assert(result !== BLOCK && !isErrorReply(replayReply.buf), "an effect does what its trial did");
  }
}

function shareOf(slot: RunSlot, lasting: LastingTransaction | undefined): Share {
  return { slot, log: slot.log, commands: [], lasting, hasMissed: false, isLent: false, receipt: undefined };
}

/** Returns the slot's data, after making the run's transaction the slot's open transaction. */
function dataOf({ slot, lasting }: Share): SlotData {
  lasting?.resume();
  return slot.data;
}

function sizeOf(shares: readonly Share[]): number {
  let sizeBytes = 0;
  for (const { commands } of shares)
    for (const { argv } of commands) sizeBytes += argv.sizeBytes() + 4 * argv.count + 4;
  return sizeBytes;
}
