/**
 * Executes commands on one slot's replica, and creates their log entries. shard-state.ts has the replica's state.
 *
 * Invariants
 * 1. A command is logged if and only if it changed something. A forwarded script is also logged, without commands, if it
 *    only published.
 * 2. A command that has a cache miss, blocks or fails changes nothing.
 * 3. While the table is read-only, entries are logged only for expiry.
 * The replica refuses commands unless it is the leader, is not fenced, holds the lease, and has applied its whole log.
 */

import { EXEC_CODE } from "../base/activity.ts";
import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { codeOf, messageOf } from "../base/errors.ts";
import { hasTransition } from "../base/transitions.ts";
import { appendGroup } from "../binlog/group-writer.ts";
import type { Receipt } from "../binlog/receipts/receipt.ts";
import { beginShortTry, endShortTry, steppingOf } from "../commands/steps/in-steps.ts";
import { LONG, WHOLE_REPLY } from "../commands/steps/reply-part.ts";
import { LONG_WRITE_ARGUMENTS, LONG_WRITE_BYTES } from "../commands/steps/write-slices.ts";
import { BLOCK, type DataCommand, isPlainWrite, needOf } from "../commands/table/command.ts";
import { isStoreDamage } from "../engine/store/store.ts";
import { MISS } from "../engine/transaction.ts";
import type { Ticket, TicketId } from "../meta/ticket.ts";
import { MemoryShortage, toRefusalReply } from "../resp/memory-shortage.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type {
  AcrossRequest,
  BatchRequest,
  CommandRequest,
  KeyAhead,
  LongRequest,
  LongRun,
  Outcome,
  Refusal,
  SlotExecutor,
} from "./executor.ts";
import { KeptSeeds } from "./kept-seeds.ts";
import { LongRead } from "./long-runs/long-read.ts";
import type { PreparedWrite, RunHost } from "./long-runs/long-run.ts";
import { isLongWrite, LongWrite } from "./long-runs/long-write.ts";
import { SteppedRun } from "./long-runs/stepped-run.ts";
import { readOnlyText } from "./read-only-text.ts";
import { type FoundReceipts, findReceipts } from "./receipts/find-receipts.ts";
import { makeReceipt } from "./receipts/make-receipt.ts";
import { LARGE_COMMAND_BYTES } from "./sampling/key-sampler.ts";
import type { FinishedRun } from "./shard-node.ts";
import { RECOVERING, ShardState } from "./shard-state.ts";
import type { Miss } from "./slot-data.ts";
import { MAX_ENTRY_BYTES, MAX_MISSES, TOO_LARGE } from "./slot-data.ts";
import { readPagesAhead, STEPS_AHEAD } from "./transactions/batch-read-ahead.ts";
import { NOT_SERVED, type RunRequest, TableRun, TOO_EARLY } from "./transactions/table-run.ts";

const ARRAY = "*".charCodeAt(0);

export class SlotShard extends ShardState implements SlotExecutor, RunHost {
  refusal: Refusal | undefined;
  /** The seeds that random commands reuse when they retry after a cache miss. Created at the first such miss. */
  #keptSeeds: KeptSeeds | undefined;

  execute(request: CommandRequest, reply: ReplyWriter): Outcome {
    const { activity } = this.node;
    const { index } = this.log;
    activity.enter(this.log.table, request.command.activityCode);
    // No `finally` is needed, because `#execute` catches everything that a command throws.
    const outcome = this.#execute(request, reply);
    activity.leave();
    if (this.log.index !== index) {
      assert(outcome === "done", "a command that misses the cache, blocks or fails is not logged");
      assert(!this.isReadOnly, "no command is logged in a read-only table");
    }
    return outcome;
  }

  #execute(request: CommandRequest, reply: ReplyWriter): Outcome {
    const { command, argv, loads, ticket } = request;
    if (!this.isServing) return this.#refuse();
    if (ticket !== undefined && !this.takesTicket(ticket)) return this.refuseForNow();
    const node = this.node;
    if (this.isReadOnly && command.isWrite) return this.#refuseWith(readOnlyText(this));
    if (command.canGrow && this.#refusesGrowth(command.isLimited)) return "refused";
    if (command.isWrite && (argv.count > LONG_WRITE_ARGUMENTS || argv.buf.length > LONG_WRITE_BYTES)) {
      if (argv.buf.length > MAX_ENTRY_BYTES && argv.sizeBytes() > MAX_ENTRY_BYTES) return this.#refuseWith(TOO_LARGE);
      if (isLongWrite(command, argv)) return "long";
    }
    const mark = reply.begin();
    const { shortContext: context, stamp } = node;
    this.begin(command.isRandom ? this.#drawSeed([argv]) : 0, loads);
    context.argv = argv;
    context.reply = reply;
    context.table = this.log.table;
    context.tx = this.data.tx;
    context.tx.database = argv.database;
    const { isOn: hasEvents } = node.events;
    let result: typeof BLOCK | void;
    let hasChanges: boolean;
    try {
      if (this.#wouldMiss(command, argv)) return this.#abort(MISS, reply, mark);
      result = hasEvents ? node.events.run(this.table, command, context) : command.execute(context);
      hasChanges = result !== BLOCK && this.data.hasChanges();
      if (hasChanges) {
        assert(command.isWrite, "only a command with the flag write changes data");
        if (ticket === undefined) node.log.writer.append(this.log, stamp, argv);
        else {
          const receipt = this.#receiptOf(request, reply, mark);
          appendGroup(node.log.writer, stamp, [{ log: this.log, commands: [request], receipt }]);
        }
      }
      node.leaderships.admitExpiries(this);
    } catch (thrown) {
      if (thrown === MISS || thrown === LONG) node.leaderships.forgetExpiries();
      if (thrown === LONG) {
        this.#rollback(reply, mark);
        return "long";
      }
      const outcome = this.#abort(thrown, reply, mark);
      if (command.isRandom && outcome !== "refused") this.#keepSeed([argv], outcome);
      return outcome;
    }
    reply.end();
    this.missCount = 0;
    this.commandCount++;
    node.executedCount++;
    this.quota?.noteUse(command, argv);
    if (command.countsLookups) node.countLookups(this.keyspace);
    const { sampler } = node;
    if (--sampler.countdown <= 0) sampler.sample(this, { command, argv });
    const movedBytes = hasChanges ? argv.end(argv.count - 1) - argv.start(0) : reply.length - mark;
    if (movedBytes >= LARGE_COMMAND_BYTES) sampler.noteLarge(this, { command, argv }, movedBytes);
    if (hasEvents) node.events.announceLast();
    if (hasChanges) this.commit();
    else this.data.rollback();
    return result === BLOCK ? "block" : "done";
  }

  /**
   * Whether a single-key command would have a cache miss on its key.
   * Always false for a random command, because only a miss during execution saves its seed for the retry.
   */
  #wouldMiss(command: DataCommand, argv: Argv): boolean {
    if (!this.data.hasPendingReads) return false;
    const { hasOneKey, isRandom, keys } = command;
    if (!hasOneKey || isRandom || keys.kind !== "range" || keys.first >= argv.count) return false;
    const key = { buf: argv.buf, start: argv.start(keys.first), end: argv.end(keys.first) };
    return this.data.wouldMiss(key, needOf(command, argv));
  }

  executeAll({ steps, table, loads, ticket }: BatchRequest, reply: ReplyWriter): Outcome {
    this.node.activity.enter(this.table, EXEC_CODE);
    try {
      return this.#runTogether({ batch: steps, reach: table, mayBlock: false, loads, ticket }, reply, 0);
    } finally {
      this.node.activity.leave();
    }
  }

  executeAcross({ command, argv, table, loads, ticket }: AcrossRequest, reply: ReplyWriter): Outcome {
    if (command.program === undefined) beginShortTry();
    this.node.activity.enter(this.table, command.activityCode);
    try {
      return this.#runTogether({ batch: [{ command, argv }], reach: table, mayBlock: true, loads, ticket }, reply, 0);
    } finally {
      this.node.activity.leave();
      endShortTry();
    }
  }

  beginLong(command: DataCommand, argv: Argv, { reach, ticket }: LongRequest = {}): LongRun {
    this.quota?.noteUse(command, argv);
    const { sampler } = this.node;
    const sampled = { command, argv, layout: reach };
    if (--sampler.countdown <= 0) sampler.sample(this, sampled);
    sampler.noteLong(this, sampled);
    if (reach !== undefined || steppingOf(command) !== undefined) {
      return new SteppedRun(this, this.node, { command, argv, ticket, layout: reach });
    }
    const Run = command.isWrite ? LongWrite : LongRead;
    return new Run(this, this.node, { command, argv, ticket });
  }

  findReceipts(tickets: readonly TicketId[]): Promise<FoundReceipts> {
    return findReceipts(this.node.log, this.log, tickets);
  }

  /** Once the term has passed, another leader may have told the sender that the write is absent. */
  takesTicket({ term }: Ticket): boolean {
    return term >= this.log.leadTerm && hasTransition({ featureLevel: this.node.deps.level() }, "receipts");
  }

  executePrepared(write: PreparedWrite, reply: ReplyWriter): "done" | "refused" | Miss {
    assert(this.isLeading, "only the leader executes a prepared write");
    const mark = reply.begin();
    this.begin(0, write.loads);
    const checkCeiling = (wouldGrow: () => boolean) => this.node.checkCeiling(this.table, wouldGrow);
    try {
      write.execute({ reply, tx: this.data.tx, part: WHOLE_REPLY, stamp: this.node.stamp, checkCeiling });
      if (this.data.hasChanges()) write.append(this.#receiptOf(write, reply, mark));
    } catch (thrown) {
      return this.#abort(thrown, reply, mark);
    }
    reply.end();
    this.missCount = 0;
    if (write.command.countsLookups) this.node.countLookups(this.keyspace);
    if (this.data.hasChanges()) this.commit();
    else this.data.rollback();
    return "done";
  }

  admits(command: DataCommand): boolean {
    if (!this.isServing) {
      this.#refuse();
      return false;
    }
    if (this.isReadOnly && command.isWrite) {
      this.#refuseWith(readOnlyText(this));
      return false;
    }
    return !(command.canGrow && this.#refusesGrowth(command.isLimited));
  }

  refuseForNow(): "refused" {
    this.refusal = RECOVERING;
    return "refused";
  }

  /** Turns an error that a command threw into a refusal. The node keeps running, because the command wrote only to an overlay. */
  refuseFault(thrown: unknown): "refused" {
    if (thrown instanceof MemoryShortage) {
      this.refusal = { reason: "limit", ...toRefusalReply(thrown) };
      return "refused";
    }
    if (codeOf(thrown) === "CommandRefused") return this.#refuseWith(messageOf(thrown));
    if (isStoreDamage(thrown)) return this.#refuseWith(`ERR ${messageOf(thrown)}`);
    this.node.deps.onCommandFailed(thrown);
    return this.#refuseWith(`ERR internal error: ${messageOf(thrown)}`);
  }

  readAhead(argv: Argv, position: number, { need = "value", isFreshFollower = false, kind }: KeyAhead = {}): boolean {
    const key = { buf: argv.buf, start: argv.start(position), end: argv.end(position) };
    return (this.isServing || isFreshFollower) && this.data.readAhead({ database: argv.database, key, need }, kind);
  }

  uncountMiss(): void {
    if (this.missCount > 0) this.missCount--;
  }

  /** Returns the receipt of a forwarded write, whose reply is complete and begins at `start`. */
  #receiptOf(
    { ticket, command }: { readonly ticket?: Ticket | undefined; readonly command: DataCommand | undefined },
    { buf, length }: ReplyWriter,
    start: number,
  ): Receipt | undefined {
    return ticket && makeReceipt({ ticket, command, memory: this.node.deps.memory }, { buf, start, end: length });
  }

  /** Like `#receiptOf`, for a transaction. The caller of `executeAll` has written an array's header before `mark`. */
  #receiptOfRun({ ticket, batch, mayBlock }: RunRequest, reply: ReplyWriter, mark: number): Receipt | undefined {
    if (ticket === undefined) return undefined;
    if (mayBlock) return this.#receiptOf({ ticket, command: batch[0]?.command }, reply, mark);
    return this.#receiptOf({ ticket, command: undefined }, reply, reply.buf.lastIndexOf(ARRAY, mark - 1));
  }

  /** Returns the seed for a random command. A retry gets the seed for which its records were loaded. */
  #drawSeed(argvs: readonly Argv[]): number {
    return this.#keptSeeds?.take(argvs) ?? this.node.deps.seeds.nextUint32();
  }

  /** Keeps the seed of a random command that has just had a cache miss, for its retry. */
  #keepSeed(argvs: readonly Argv[], { loaded }: Miss): void {
    this.#keptSeeds ??= new KeptSeeds();
    this.#keptSeeds.keep(argvs, this.node.stamp.seed, loaded);
  }

  #runTogether(what: RunRequest, reply: ReplyWriter, leastMs: number): Outcome {
    if (!this.isServing) return this.#refuse();
    const node = this.node;
    const { batch, reach, loads, ticket } = what;
    if (ticket !== undefined && !this.takesTicket(ticket)) return this.refuseForNow();
    if (this.isReadOnly && batch.some(({ command }) => isPlainWrite(command)))
      return this.#refuseWith(readOnlyText(this));
    if (batch.some(({ command }) => command.isLimited) && this.#refusesGrowth(true)) return "refused";
    if (node.finished !== undefined) return this.#commitFinished(node.finished, what, reply);
    if (this.#shouldHoldTable(what)) {
      this.missCount = 0;
      return "long";
    }
    const mark = reply.begin();
    const isRandom = batch.some(({ command }) => command.isRandom);
    this.begin(isRandom ? this.#drawSeed(batch.map((one) => one.argv)) : 0, loads, leastMs);
    const run = new TableRun(node, this, { reach, loads });
    let outcome: Outcome;
    try {
      outcome = run.executeAll(what, reply);
      node.leaderships.admitExpiries(this.table);
      run.commit(outcome === "done" ? this.#receiptOfRun(what, reply, mark) : undefined);
    } catch (thrown) {
      if (thrown === MISS || thrown === LONG || thrown === TOO_EARLY) node.leaderships.forgetExpiries();
      if (thrown === MISS) run.noteMiss();
      const loaded = run.rollback();
      reply.rewind(mark);
      reply.end();
      if (thrown === LONG) return "long";
      if (thrown === TOO_EARLY) return this.#runTogether(what, reply, run.laterMs);
      if (thrown === NOT_SERVED) return this.refuseForNow();
      if (thrown !== MISS) {
        run.chargeCalls();
        return this.refuseFault(thrown);
      }
      this.missCount++;
      const pageLoads = this.#readPagesAhead(what, run.stepIndex + 1, reply);
      const miss = {
        loaded: pageLoads.length === 0 ? loaded : Promise.all([loaded, ...pageLoads]).then(() => undefined),
      };
      if (isRandom)
        this.#keepSeed(
          batch.map((one) => one.argv),
          miss,
        );
      return miss;
    }
    reply.end();
    this.missCount = 0;
    node.countLookups(this.keyspace);
    node.leaderships.noteExpiries();
    return outcome;
  }

  /** Whether a script or EXEC has missed so often on a remote disk that it should hold its table, where a miss does not restart it. */
  #shouldHoldTable({ batch, mayBlock, loads }: RunRequest): boolean {
    const hasMissedOften = loads?.hasMissedOften ?? this.missCount >= MAX_MISSES;
    return (
      hasMissedOften &&
      this.node.loads.isDiskRemote &&
      (!mayBlock || batch[0]?.command.traits.includes("script") === true)
    );
  }

  /** After an EXEC has missed although its records were loaded, loads pages for its commands from `from` on. */
  #readPagesAhead({ batch, reach, loads }: RunRequest, from: number, reply: ReplyWriter): Promise<void>[] {
    const { node } = this;
    if (loads === undefined || loads.hasKeysLeft || !node.loads.isDiskRemote) return [];
    const slots = { layout: reach, dataOf: node.ledDataOf(this.table), reply, loads: loads.carried };
    return readPagesAhead(node, batch.slice(from, from + STEPS_AHEAD), slots);
  }

  #commitFinished(finished: FinishedRun, what: RunRequest, reply: ReplyWriter): Outcome {
    // Clear `finished` first. The commit wakes blocked commands,
    // which would otherwise commit this run again instead of executing.
    this.node.finished = undefined;
    // The run has read its records in earlier turns, when they may have been unconfirmed.
    this.node.leaderships.noteExposure();
    const mark = reply.begin();
    try {
      reply.raw(finished.replies);
      finished.commit(this.#receiptOfRun(what, reply, mark));
      return "done";
    } catch (thrown) {
      reply.rewind(mark);
      return this.refuseFault(thrown);
    } finally {
      reply.end();
    }
  }

  #abort(thrown: unknown, reply: ReplyWriter, mark: number): Miss | "refused" {
    if (thrown !== MISS) {
      this.#rollback(reply, mark);
      return this.refuseFault(thrown);
    }
    reply.rewind(mark);
    reply.end();
    this.missCount++;
    return { loaded: this.data.rollbackMiss() };
  }

  #rollback(reply: ReplyWriter, mark: number): void {
    this.data.rollback();
    reply.rewind(mark);
    reply.end();
  }

  #refuse(): Outcome {
    this.refusal = this.absenceRefusal;
    return "refused";
  }

  /**
   * Returns true, and sets `refusal`, if there is no room for a write that may grow the table.
   * @param isLimited if true, a full disk or quota refuses the write. If false, only the quota's hard ceiling does.
   */
  #refusesGrowth(isLimited: boolean): boolean {
    const { quota } = this;
    const error = isLimited ? (this.node.deps.refuseForRoom() ?? quota?.refuseGrowth()) : quota?.refuseAboveCeiling();
    if (error === undefined) return false;
    this.refusal = { reason: "limit", error };
    return true;
  }

  #refuseWith(error: string): "refused" {
    this.refusal = { reason: "limit", error };
    return "refused";
  }
}
