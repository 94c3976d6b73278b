/**
 * Executes a log entry on a slot's data: the same code for recovery, followers and the undo of a failed turn.
 * What the entry holds was executed before with the same result; its replies go nowhere.
 * Refuses an entry that this program cannot execute (OperatingError LogEntryUnknown): it was made by a newer version.
 */

import { Argv } from "../base/argv.ts";
import { OperatingError } from "../base/errors.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_COMMANDS,
  LARGE_ENTRY_BYTES,
  readCommand,
  readHeader,
} from "../binlog/entry.ts";
import type { EntryBytes } from "../binlog/reader.ts";
import type { DataCommand } from "../commands/command.ts";
import { WHOLE_REPLY } from "../commands/reply-part.ts";
import { LONG_WRITE_ARGUMENTS, sliceWrite } from "../commands/write-slices.ts";
import { MISS } from "../engine/transaction.ts";
import { MAX_FEATURE_LEVEL } from "../meta/protocol-version.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { DraftedWrite, SlicedCommand } from "./drafted-write.ts";
import type { ShardNode } from "./shard-node.ts";
import type { SlotData, SlotState } from "./slot-data.ts";

/** No smaller entry is long: each argument takes four bytes for its length. */
const LEAST_LONG_BYTES = 4 * LONG_WRITE_ARGUMENTS;

/** The position behind the last entry executed. One object of a slot, changed in place. */
export interface MutableState extends SlotState {
  index: number;
  term: number;
  crc: number;
  nowMs: number;
}

interface ReplayTarget {
  readonly data: SlotData;
  readonly state: MutableState;
  readonly mayMiss: boolean;
}

/** An entry of one large write, in memory that stays valid. */
export interface LongEntry extends SlicedCommand {
  readonly header: EntryHeader;
  readonly crc: number;
}

/** Executes `entry` and moves `state` behind it. False: something must be read first (`data.loaded()`), nothing happened. */
export function replayEntry(node: ShardNode, target: ReplayTarget, entry: EntryBytes): boolean {
  const { header } = node;
  readHeader(entry.view, entry.start, header);
  begin(node, target, header);
  if (header.kind === KIND_COMMANDS && !executeCommands(node, target.data, entry)) return false;
  commit(target, header, entry.crc);
  return true;
}

/** The entry's write where that can be executed in slices. Undefined for all others, which `replayEntry` executes or refuses. */
export function readLongEntry(node: ShardNode, entry: EntryBytes): LongEntry | undefined {
  if (entry.end - entry.start < LEAST_LONG_BYTES) return undefined;
  const header = new EntryHeader();
  const read = new Argv(entry.buf);
  readHeader(entry.view, entry.start, header);
  if (header.kind !== KIND_COMMANDS || header.count !== 1) return undefined;
  if (readCommand(entry, { at: entry.start + ENTRY_HEADER_BYTES, end: entry.end }, read) < 0) return undefined;
  const command = node.deps.resolve(read);
  if (typeof command === "string" || command.scope !== "data" || !sliceWrite(command, read)) return undefined;
  const argv = entry.end - entry.start >= LARGE_ENTRY_BYTES ? read : read.own();
  const slices = sliceWrite(command, argv);
  return slices && { command, argv, slices, header, crc: entry.crc };
}

/** As `replayEntry`, for a long entry whose draft is ready. */
export function commitLongEntry(
  node: ShardNode,
  target: ReplayTarget,
  { argv, header, crc, drafted }: LongEntry & { readonly drafted: DraftedWrite },
): boolean {
  begin(node, target, header);
  try {
    target.data.tx.database = argv.database;
    drafted.execute({ argv, reply: node.replayReply, tx: target.data.tx, part: WHOLE_REPLY, stamp: node.stamp });
  } catch (thrown) {
    return abort(target.data, thrown);
  } finally {
    node.replayReply.clear();
  }
  drafted.beforeCommit();
  commit(target, header, crc);
  return true;
}

function begin({ stamp }: ShardNode, { data, mayMiss }: ReplayTarget, header: EntryHeader): void {
  if (header.level > MAX_FEATURE_LEVEL) throw unknownEntry(`feature level ${header.level}`, header);
  stamp.nowMs = header.nowMs;
  stamp.seed = header.seed;
  stamp.level = header.level;
  stamp.mayMiss = mayMiss;
  data.begin(stamp);
}

function commit({ data, state }: ReplayTarget, header: EntryHeader, crc: number): void {
  state.index = header.index;
  state.term = header.term;
  state.crc = crc;
  state.nowMs = Math.max(state.nowMs, header.nowMs);
  data.commit(state);
}

/** Ends the transaction. Answers false after a MISS, and throws all else again. */
function abort(data: SlotData, thrown: unknown): false {
  if (thrown === MISS) {
    data.rollbackMiss();
    return false;
  }
  data.rollback();
  throw thrown;
}

function executeCommands(node: ShardNode, data: SlotData, entry: EntryBytes): boolean {
  const { context, replayArgv, replayReply, header } = node;
  const { end, crc } = entry;
  let at = entry.start + ENTRY_HEADER_BYTES;
  const { count } = header;
  context.argv = replayArgv;
  context.reply = replayReply;
  context.tx = data.tx;
  try {
    for (let i = 0; i < count; i++) {
      at = readCommand(entry, { at, end }, replayArgv);
      if (at < 0) throw unknownEntry(`a damaged command in an entry with crc ${crc}`, header);
      const command = node.deps.resolve(replayArgv);
      if (typeof command === "string" || command.scope !== "data") {
        throw unknownEntry(`the command '${replayArgv.text(0)}'`, header);
      }
      replayReply.rewind(0);
      data.tx.random.reseed(seedInBatch(header.seed, i));
      data.tx.database = replayArgv.database;
      command.execute(context);
    }
    return true;
  } catch (thrown) {
    return abort(data, thrown);
  }
}

/**
 * The seed of the `position`-th writing command of an entry. Commands that only read are not logged, so what they draw
 * must not move the numbers of those behind them.
 */
export function seedInBatch(seed: number, position: number): number {
  return (seed + Math.imul(position, 0x9e3779b1)) >>> 0;
}

/** The reply of a command that would block where it may not: that of its time-out, but a move answers as LMOVE does. */
export function writeTimeout(command: DataCommand, reply: ReplyWriter): void {
  if (command.overKey === undefined && command.group === "list") reply.nil();
  else if (command.replyTimeout) command.replyTimeout(reply);
  else reply.nilArray();
}

function unknownEntry(
  what: string,
  header: { readonly table: number; readonly slot: number; readonly index: number },
): OperatingError {
  return new OperatingError(
    "LogEntryUnknown",
    `the log's entry ${header.index} of slot ${header.slot}, table ${header.table}, holds ${what}, which this program does not know; start it with the version that wrote it`,
    { data: { table: header.table, slot: header.slot, index: header.index } },
  );
}
