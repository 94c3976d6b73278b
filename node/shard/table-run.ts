/**
 * Commands that run as one: an EXEC, a script, or one command over keys of several slots. It opens a transaction on each
 * slot that it meets, and makes one entry for each slot that it has changed.
 *
 * Invariants
 * 1. An entry names only keys of its slot, and holds exactly the writes that were executed there, in their order.
 * 2. All slots see one time, which is not before that of any of them.
 * 3. It ends by `commit` or by `rollback` before anything else runs. After a throw only `rollback` is left.
 * 4. Entries of several slots are a group, which the log and the followers keep whole (binlog/group-link.ts).
 */

import type { Argv } from "../base/argv.ts";
import { assert, present } from "../base/assert.ts";
import { OperatingError } from "../base/errors.ts";
import { appendGroup } from "../binlog/group-writer.ts";
import { BLOCK, type CommandRunner, type DataCommand, type ScriptHost } from "../commands/command.ts";
import {
  crossSlotText,
  findKeys,
  LONG_KEY,
  NO_KEYS,
  SEVERAL_SLOTS,
  slotOfKeys,
  type TableReach,
} from "../commands/key-slots.ts";
import { findEffects } from "../commands/slot-effects.ts";
import { lookups } from "../datatypes/record.ts";
import type { Transaction } from "../engine/transaction.ts";
import { type SlotTransactions, TrialTransaction } from "../engine/trial-transaction.ts";
import { INTERNAL_DATABASE } from "../meta/databases.ts";
import { slotOf } from "../meta/slot.ts";
import { ERRORS } from "../resp/error-texts.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { isErrorReply } from "../resp/reply-scan.ts";
import { seedInBatch, writeTimeout } from "./entry-replay.ts";
import type { BatchStep } from "./executor.ts";
import type { RunSlot } from "./run-slot.ts";
import type { ShardNode } from "./shard-node.ts";
import { MAX_ENTRY_BYTES, TOO_LARGE } from "./slot-data.ts";
import { runOverTable, type TableSlots } from "./whole-table.ts";

/** Thrown where a slot that the run needs is not served here now. */
export const NOT_SERVED: unique symbol = Symbol("not served");
/** Thrown where a slot's time is ahead of the run's. It must begin again, at `laterMs`. */
export const TOO_EARLY: unique symbol = Symbol("too early");
/** What `execute` answers for keys of slots that the table does not let one transaction have. */
const OUT_OF_REACH: unique symbol = Symbol("out of reach");

/** Keyspace events that a run keeps until its commit. Later ones are dropped, as they would be while they wait to be sent. */
const MAX_EVENTS = 262_144;

export interface RunRequest {
  readonly batch: readonly BatchStep[];
  readonly reach: TableReach;
  /** False in an EXEC, where a command that would block replies as at a time-out. */
  readonly mayBlock: boolean;
}

/** What a run has in one slot. */
interface Share {
  readonly slot: RunSlot;
  readonly log: RunSlot["log"];
  readonly commands: { readonly argv: Argv }[];
  hasMissed: boolean;
}

export class TableRun implements CommandRunner, SlotTransactions, TableSlots {
  readonly reach: TableReach;
  /** See TOO_EARLY. */
  laterMs = 0;
  /** Its table is held, and its time is that of the hold's beginning (script-runs.ts). */
  isPinned: boolean;
  readonly #node: ShardNode;
  /** The share of the slot that the call was routed by. It is the first of all. */
  readonly #home: Share;
  readonly #shares: Share[];
  #others: Map<number, Share> | undefined;
  /** The share that was read last. */
  #current: Share;
  #readCount = 0;
  /** The effects of a trial are being executed. Its events are those of the command that was tried. */
  #isInEffects = false;
  #eventCount = 0;
  #afterCommit: (() => void)[] | undefined;

  /** The transaction of `home` has begun, with the node's stamp. */
  constructor(node: ShardNode, home: RunSlot, reach: TableReach) {
    this.reach = reach;
    this.isPinned = node.pinned !== undefined;
    this.#node = node;
    this.#home = shareOf(home);
    this.#shares = [this.#home];
    this.#current = this.#home;
  }

  get table(): number {
    return this.#home.log.table;
  }

  get nowMs(): number {
    return this.#node.stamp.nowMs;
  }

  get seed(): number {
    return this.#node.stamp.seed;
  }

  get scripts(): ScriptHost {
    return present(this.#node.scripts, "the node's scripts");
  }

  get hasWrites(): boolean {
    return this.#shares.some(({ slot }) => slot.data.hasChanges());
  }

  /** Writes the replies one after the other. @throws `ReplyTooLong` with a CROSSSLOT where a command is out of reach. */
  executeAll({ batch, mayBlock }: RunRequest, reply: ReplyWriter): "done" | "block" {
    for (const { command, argv } of batch) {
      const result = this.execute(command, argv, reply);
      if (result === OUT_OF_REACH) {
        const keys = batch.flatMap((step) => findKeys(step.command.keys, step.argv));
        throw new OperatingError("ReplyTooLong", crossSlotText(keys, this.reach));
      }
      if (result === BLOCK && mayBlock) return "block";
      if (result === BLOCK) writeTimeout(command, reply);
    }
    return "done";
  }

  /** Runs a command, which may be a program. BLOCK: it has found nothing, and has written no reply. */
  execute(command: DataCommand, argv: Argv, reply: ReplyWriter): typeof BLOCK | typeof OUT_OF_REACH | void {
    const { slots, isTogether } = this.reach;
    const slot = slotOfKeys(command.keys, argv, slots);
    const isOverTable = slot === NO_KEYS && command.fanOut !== undefined && slots > 1;
    const isAway = isOverTable || slot === SEVERAL_SLOTS || (slot >= 0 && slots > 1 && slot !== this.#home.log.slot);
    if (isAway && !isTogether) return OUT_OF_REACH;
    if (slot === LONG_KEY) return reply.error(ERRORS.keyTooLong);
    // As in Redis, trackers hear of a flush also where it finds nothing to remove.
    const { listener } = this.#node.changes;
    if (listener && command.name.startsWith("flush")) this.afterCommit(() => listener.onFlushed(this.#home.log.table));
    if (command.program !== undefined) return command.program(this, argv, reply);
    const { found, absent } = lookups;
    let result: typeof BLOCK | void;
    if (isOverTable) result = runOverTable(this, { command, argv }, reply);
    else if (slot === SEVERAL_SLOTS) result = this.#runAcross(command, argv, reply);
    else result = this.runIn(isAway ? slot : this.#home.log.slot, { command, argv }, reply);
    if (!this.#node.traits.of(command).countsLookups || argv.database === INTERNAL_DATABASE) {
      lookups.found = found;
      lookups.absent = absent;
    }
    return result;
  }

  call(command: DataCommand, argv: Argv, reply: ReplyWriter): boolean {
    // As in Redis, a script that has begun to write may end its work.
    const refusal = this.#node.traits.of(command).isLimited ? this.#node.deps.refuseForRoom() : undefined;
    const result = refusal === undefined || this.hasWrites ? this.execute(command, argv, reply) : reply.error(refusal);
    if (result === BLOCK) writeTimeout(command, reply);
    return result !== OUT_OF_REACH;
  }

  afterCommit(run: () => void): void {
    this.#afterCommit ??= [];
    this.#afterCommit.push(run);
  }

  slotOf(buf: Buffer, start: number, end: number): number {
    return slotOf(buf, start, end, this.reach.slots);
  }

  transactionOf(slot: number): Transaction {
    return this.#enter(slot).slot.data.tx;
  }

  runIn(slot: number, step: BatchStep, reply: ReplyWriter): typeof BLOCK | void {
    const share = this.#enter(slot);
    const { context, stamp, traits } = this.#node;
    context.argv = step.argv;
    context.reply = reply;
    context.tx = share.slot.data.tx;
    context.tx.database = step.argv.database;
    const { isWrite } = traits.of(step.command);
    // A write draws by its place in the entry, as its replay will. Two reads in a row must not draw the same.
    context.tx.random.reseed(seedInBatch(stamp.seed, isWrite ? share.commands.length : -++this.#readCount));
    share.slot.commandCount++;
    const result = this.#isInEffects ? step.command.execute(context) : this.#executeWithEvents(step.command);
    if (result !== BLOCK && isWrite) share.commands.push(step);
    return result;
  }

  noteMiss(): void {
    this.#current.hasMissed = true;
  }

  /** Makes the entries and keeps the changes. Answers the slots that were changed. @throws `ReplyTooLong` before it does. */
  commit(): readonly number[] {
    const { log, stamp } = this.#node;
    const shares = this.#shares;
    const changed = shares.filter(({ slot }) => slot.data.hasChanges());
    if (sizeOf(changed) > MAX_ENTRY_BYTES) throw new OperatingError("ReplyTooLong", TOO_LARGE);
    appendGroup(log.writer, stamp, changed);
    // The first transaction ends last, because its end may evict what the others point to.
    for (let i = shares.length - 1; i >= 0; i--) {
      const { slot } = shares[i] as Share;
      if (slot.data.hasChanges()) slot.keepChanges();
      else slot.data.rollback();
    }
    shares.length = 0;
    for (const { slot } of changed) slot.notifyWatchers();
    for (const run of this.#afterCommit ?? []) run();
    return changed.map((share) => share.log.slot);
  }

  /** Leaves no trace. Resolves when all that was noted as missed has been read. */
  rollback(): Promise<void> {
    const loads: Promise<void>[] = [];
    for (const { slot, hasMissed } of this.#shares.splice(0).reverse()) {
      if (hasMissed) {
        slot.data.rollbackMiss();
        loads.push(slot.data.loaded());
      } else slot.data.rollback();
    }
    return Promise.all(loads).then(() => undefined);
  }

  #enter(slot: number): Share {
    this.#current = slot === this.#home.log.slot ? this.#home : (this.#others?.get(slot) ?? this.#open(slot));
    return this.#current;
  }

  #open(number: number): Share {
    const { stamp } = this.#node;
    const slot = this.#node.findSlot(this.#home.log.table, number);
    if (!slot?.isServing) throw NOT_SERVED;
    this.laterMs = slot.nowMs();
    if (this.laterMs > stamp.nowMs && !this.isPinned) throw TOO_EARLY;
    slot.data.begin(stamp, true);
    const share = shareOf(slot);
    this.#shares.push(share);
    this.#others ??= new Map();
    this.#others.set(number, share);
    return share;
  }

  #executeWithEvents(command: DataCommand): typeof BLOCK | void {
    const { context, events } = this.#node;
    if (!events.isOn) return command.execute(context);
    const result = events.run(this.#home.log.table, command, context);
    if (events.lastCount > 0 && this.#eventCount < MAX_EVENTS) this.afterCommit(events.announceLast);
    this.#eventCount += events.lastCount;
    return result;
  }

  #runAcross(command: DataCommand, argv: Argv, reply: ReplyWriter): typeof BLOCK | void {
    const { context, replayReply, deps } = this.#node;
    const tx = new TrialTransaction(this, this.#home.slot.data.tx);
    tx.database = argv.database;
    const mark = reply.mark();
    context.argv = argv;
    context.reply = reply;
    context.tx = tx;
    if (this.#executeWithEvents(command) === BLOCK) return BLOCK;
    if (tx.changes.length === 0) return;
    const { found, absent } = lookups;
    this.#isInEffects = true;
    for (const effect of findEffects({ command, argv, tx, reply, mark })) {
      const resolved = deps.resolve(effect);
      assert(typeof resolved !== "string" && resolved.scope === "data", "an effect is a command over data");
      replayReply.clear();
      const slot = slotOfKeys(resolved.keys, effect, this.reach.slots);
      const result = this.runIn(slot, { command: resolved, argv: effect }, replayReply);
      assert(result !== BLOCK && !isErrorReply(replayReply.buf), "an effect does what its trial did");
    }
    this.#isInEffects = false;
    lookups.found = found;
    lookups.absent = absent;
  }
}

function shareOf(slot: RunSlot): Share {
  return { slot, log: slot.log, commands: [], hasMissed: false };
}

function sizeOf(shares: readonly Share[]): number {
  let sizeBytes = 0;
  for (const { commands } of shares)
    for (const { argv } of commands) sizeBytes += argv.sizeBytes() + 4 * argv.count + 4;
  return sizeBytes;
}
