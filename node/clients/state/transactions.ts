/**
 * One connection's MULTI queue and WATCH state. calls/exec.ts turns them into calls.
 *
 * Invariants
 * - All queued and watched keys must be in one slot, or the reply is CROSSSLOT.
 *   A `Together` table is exempt while its slots share one leader.
 * - If a command could not be queued, EXEC replies EXECABORT.
 * - EXEC and DISCARD also end the watches.
 * - A transaction runs in one table. A command that would switch tables is refused.
 */

import { getHeapStatistics } from "node:v8";
import type { Argv } from "../../base/argv.ts";
import { ExecCalls } from "../../calls/exec.ts";
import type { Lane } from "../../calls/lane.ts";
import type { CallTarget } from "../../calls/slot-call.ts";
import { slotInTransaction } from "../../commands/keys/key-search.ts";
import type { LaterReply } from "../../commands/table/command.ts";
import { LONG_KEY, mayRunTogether, NO_KEYS } from "../../commands/table/key-slots.ts";
import { slotOf } from "../../meta/slot.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { commandLimit } from "../../resp/limits.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { transactionLimitBytes } from "../../resp/transaction-limit.ts";
import type { BatchStep } from "../../shard/executor.ts";
import type { Access } from "../auth/access.ts";
import type { Session, SessionTransaction } from "../commands/session.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import { completeExec, type QueuedCommand } from "./exec-reply.ts";
import type { WrittenSlots } from "./written-slots.ts";

/**
 * The limit on queued commands. Each takes about 1.1 kB of V8's heap together with its write,
 * and exhausting the heap would crash the process.
 */
const MAX_COMMANDS = Math.floor(getHeapStatistics().heap_size_limit / 1536);
/** The overhead counted for each queued command, in addition to its arguments. */
const COMMAND_BYTES = 128;
const NO_REPLIES = Buffer.from("*0\r\n");

/** The part of a session that Transaction uses. */
interface TransactionSession extends Session {
  readonly access: Access;
  readonly lane: Lane;
  readonly written: WrittenSlots;
}

export class Transaction implements SessionTransaction {
  isOpen = false;
  isExecuting = false;
  readonly #session: TransactionSession;
  readonly #calls: ExecCalls;
  #commands: QueuedCommand[] = [];
  #slot = NO_KEYS;
  /**
   * The database for the next queued command. A queued SELECT updates it immediately, because EXEC runs the SELECT itself only
   * after the data commands.
   */
  #database = 0;
  #isSpoilt = false;
  #queuedBytes = 0;

  constructor(session: TransactionSession) {
    this.#session = session;
    this.#calls = new ExecCalls(session.lane);
  }

  get queuedCount(): number {
    return this.#commands.length;
  }

  /** What EXEC would run now. */
  get queued(): readonly QueuedCommand[] {
    return this.#commands;
  }

  /** The size of the queued commands. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  get watchedKeys(): ExecCalls["watchedKeys"] {
    return this.#calls.watchedKeys;
  }

  get isWatching(): boolean {
    return this.#calls.watchedSlot >= 0;
  }

  /**
   * Whether EXEC would do nothing but make one call, so that the lane alone can keep it in order with other commands.
   * That excludes a watch, session commands, and commands such as FUNCTION LOAD, whose effect other nodes must see first.
   */
  get isSingleCall(): boolean {
    const isOfSlot = ({ plan: { command } }: QueuedCommand) =>
      command.scope === "data" && !(command.isProgram && command.keys.kind === "none");
    return this.#commands.length > 0 && !this.#calls.hasWatch && this.#commands.every(isOfSlot);
  }

  begin(): void {
    this.isOpen = true;
    this.#database = this.#session.access.database;
  }

  /**
   * Marks the open transaction as failed after a refused command.
   * EXEC will reply EXECABORT, so queued and further commands are dropped.
   */
  spoil(): void {
    if (!this.isOpen) return;
    this.#isSpoilt = true;
    this.#commands = [];
    this.#queuedBytes = 0;
  }

  /** Queues a command. Returns an error text if the command is refused, which also makes EXEC fail. */
  queue(plan: CommandPlan, argv: Argv): string | undefined {
    const error = this.#refusal(plan, argv);
    if (error !== undefined) {
      this.spoil();
      return error;
    }
    if (this.#isSpoilt) return undefined;
    const owned = argv.own();
    owned.database = this.#database;
    if (plan.command.name === "select") {
      const place = this.#session.access.findSelected(argv.text(1), this.#database);
      if (typeof place !== "string") this.#database = place.database;
    }
    this.#queuedBytes += owned.buf.length + COMMAND_BYTES;
    this.#commands.push({ plan, argv: owned });
    return undefined;
  }

  /** Puts another command in the place of a queued one. */
  replace(index: number, command: QueuedCommand): void {
    this.#commands[index] = command;
  }

  discard(): void {
    this.#close();
    this.unwatch();
  }

  execute(reply: ReplyWriter): void | Promise<LaterReply> {
    if (this.#isSpoilt) {
      this.discard();
      reply.error(ERRORS.execAbort);
      return;
    }
    const commands = this.#commands;
    const steps: BatchStep[] = [];
    for (const { plan, argv } of commands)
      if (plan.command.scope === "data") steps.push({ command: plan.command, argv });
    // If no command has valid keys, there is no slot, so use slot 0. Such commands give the same errors on any slot.
    const target = this.#targetOf(this.isWatching ? this.#calls.watchedSlot : Math.max(0, this.#slot));
    this.#close();
    if (steps.length > 0 && target.table.isTogether) this.#session.written.noteAll(target.table.id);
    else if (steps.length > 0) this.#session.written.note(target.table.id, target.slot);
    if (steps.length === 0 || steps.length < commands.length) return this.#executeMixed(target, commands, steps);
    return this.#calls.execute(target, steps, reply)?.then(asLaterReply);
  }

  watch(argv: Argv, reply: ReplyWriter): void | Promise<LaterReply> {
    const keys = Array.from({ length: argv.count - 1 }, (_, i) => Buffer.from(argv.view(i + 1)));
    const { table } = this.#session.access;
    const slots = keys.map((key) => slotOf(key, 0, key.length, table));
    const slot = this.isWatching ? this.#calls.watchedSlot : (slots[0] ?? 0);
    if (slots.every((one) => mayRunTogether(table, slot, one))) {
      const watched = keys.map((key) => ({ database: argv.database, key }));
      return this.#calls.watch(this.#targetOf(slot), watched, reply)?.then(asLaterReply);
    }
    reply.error(ERRORS.crossSlot);
  }

  unwatch(): void {
    this.#calls.unwatch();
  }

  async #executeMixed(target: CallTarget, commands: QueuedCommand[], steps: BatchStep[]): Promise<LaterReply> {
    this.isExecuting = true;
    try {
      const data = steps.length > 0 || this.isWatching ? await this.#calls.executeLogged(target, steps) : NO_REPLIES;
      this.unwatch();
      return await completeExec({ session: this.#session, memory: this.#session.lane.world.memory }, commands, data);
    } finally {
      this.isExecuting = false;
    }
  }

  #targetOf(slot: number): CallTarget {
    return { table: this.#session.access.table, slot, protocol: this.#session.protocol };
  }

  #refusal(plan: CommandPlan, argv: Argv): string | undefined {
    if (plan.command.flags.includes("nomulti")) return ERRORS.notInTransaction;
    // Enforce the transaction's size limit only once the queued commands exceed two thirds of `commandLimit`.
    // Below that, one more command of any size is accepted.
    const isNearlyFull = this.#queuedBytes > (2 * commandLimit.bytes) / 3;
    if (isNearlyFull && this.#queuedBytes + argv.sizeBytes() > transactionLimitBytes())
      return tooLargeText(`${transactionLimitBytes()} bytes`);
    if (this.queuedCount === MAX_COMMANDS) return tooLargeText(`${MAX_COMMANDS} commands`);
    const { table } = this.#session.access;
    const { command } = plan;
    if (command.scope === "session") return this.#leavesTable(command.name, argv) ? ERRORS.notInTransaction : undefined;
    const slot = slotInTransaction(command, argv, table);
    if (slot === LONG_KEY) return ERRORS.keyTooLong;
    const homes = this.isWatching ? [this.#slot, this.#calls.watchedSlot] : [this.#slot];
    if (!homes.every((home) => mayRunTogether(table, home, slot))) return ERRORS.crossSlot;
    if (this.#slot === NO_KEYS && slot >= 0) this.#slot = slot;
    return undefined;
  }

  /**
   * Whether a session command could switch to another table. MULTI refuses it, because the commands queued after it would still
   * run in the current table.
   */
  #leavesTable(name: string, argv: Argv): boolean {
    if (name === "auth") return true;
    if (name === "select") {
      const place = this.#session.access.findSelected(argv.text(1), this.#database);
      return typeof place !== "string" && place.tableName !== this.#session.access.table.name;
    }
    if (name !== "hello") return false;
    for (let i = 2; i < argv.count; i++) if (argv.text(i).toUpperCase() === "AUTH") return true;
    return false;
  }

  #close(): void {
    this.isOpen = false;
    this.#commands = [];
    this.#slot = NO_KEYS;
    this.#isSpoilt = false;
    this.#queuedBytes = 0;
  }
}

function tooLargeText(limit: string): string {
  return `ERR the transaction is too large to be queued: this node's memory allows ${limit}; split it, or use a pipeline without MULTI`;
}

function asLaterReply(bytes: Buffer): LaterReply {
  return (reply) => reply.raw(bytes);
}
