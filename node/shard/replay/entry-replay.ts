/**
 * Executes a log entry on a slot's data. Recovery, followers, a standby's leader and the rollback of a failed turn all use this
 * code. The commands have the same result as at their first execution, and their replies are discarded.
 * A source trailer is stored before the entry's commands run, so that a cache miss on the trailer wastes none of their work.
 * An entry that this program cannot execute was made by a newer version, and causes the OperatingError LogEntryUnknown.
 */

import { REPLAY_CODE } from "../../base/activity.ts";
import { Argv } from "../../base/argv.ts";
import { OperatingError } from "../../base/errors.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_COMMANDS,
  LARGE_ENTRY_BYTES,
  readCommand,
  readHeader,
  viewOf,
} from "../../binlog/entry.ts";
import type { EntryBytes } from "../../binlog/reader.ts";
import { findSourceTrailer } from "../../binlog/source-trailer.ts";
import { beginShortTry, endShortTry } from "../../commands/steps/in-steps.ts";
import { LONG, WHOLE_REPLY } from "../../commands/steps/reply-part.ts";
import { countKeyObjectBytes } from "../../commands/steps/work-memory.ts";
import { LONG_WRITE_ARGUMENTS, sliceWrite, type WriteSlices } from "../../commands/steps/write-slices.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { MISS } from "../../engine/transaction.ts";
import { tableId } from "../../meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../meta/protocol-version.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { BatchStep } from "../executor.ts";
import type { DraftedWrite } from "../long-runs/drafted-write.ts";
import type { CallLoads } from "../misses/call-loads.ts";
import { dryRun, isInMemory, mayReadMuch } from "../misses/dry-run.ts";
import { LastingLoads } from "../misses/lasting-loads.ts";
import type { ShardNode } from "../shard-node.ts";
import type { SlotData, SlotState, TransactionStamp } from "../slot-data.ts";
import { storeSourcePosition } from "../standby/standby-keys.ts";

/** A smaller entry cannot be a long write. It cannot hold LONG_WRITE_ARGUMENTS arguments, each with a four-byte length prefix. */
const LEAST_LONG_BYTES = 4 * LONG_WRITE_ARGUMENTS;
/**
 * An entry with more commands than this is replayed over several turns.
 * One long script can log such entries in many slots, and replaying them all at once would block the thread.
 */
const MAX_SHORT_COMMANDS = 256;
/** Before an entry above this size is replayed, the cache is shrunk to free memory for it. The leader did the same. */
const UNMEASURED_ENTRY_BYTES = 1024 * 1024;
/**
 * The extra memory that replaying an entry needs, as a multiple of the entry's size.
 * A write that is executed in slices goes straight into the cache.
 * Other writes need more, because their transaction buffers them.
 */
const COPIES = { sliced: 1.5, other: 3 };

/** The position of a slot's last executed entry. Each slot has one such object, which is updated in place. */
export interface MutableState extends SlotState {
  index: number;
  term: number;
  crc: number;
  nowMs: number;
}

/** The parts of a slot that are needed to replay one log entry. */
export interface ReplayedData {
  readonly data: SlotData;
  readonly state: MutableState;
  /** Called just before the transaction with a replayed entry's changes is committed. */
  beforeReplayCommit(): void;
}

export interface ReplayAttempt {
  /** The loads of an entry that keeps missing. Without them, the attempt may miss. */
  readonly loads?: CallLoads | undefined;
  /**
   * Whether the replay may throw LONG.
   * Nothing has changed then, and the caller uses `readSteppedEntry` to replay the entry in steps.
   */
  readonly mayBeLong?: boolean | undefined;
}

interface ReplayTarget<Slot = ReplayedData> extends ReplayAttempt {
  readonly slot: Slot;
}

type TriedTarget = ReplayTarget<Pick<ReplayedData, "data">>;

/** A log entry that holds one large write. Its buffers are not reused, so it can be replayed over several turns. */
export interface LongEntry extends BatchStep {
  /** The write, divided into smaller writes. Undefined if the command implements its own steps (commands/steps/in-steps.ts). */
  readonly slices: WriteSlices | undefined;
  readonly header: EntryHeader;
  readonly crc: number;
  /** The entry's position in the source table's log. Only entries that a standby has received from its source have this trailer. */
  readonly trailer: Buffer | undefined;
}

/** A log entry whose commands are too much work for one turn. Its buffer is not reused, so it can be replayed over several. */
export interface LongBatch {
  readonly header: EntryHeader;
  readonly bytes: EntryBytes;
}

/** Executes `entry`, and advances the slot's `state` to it. After a cache miss, it changes nothing and returns the load. */
export function replayEntry(node: ShardNode, target: ReplayTarget, entry: EntryBytes): Promise<void> | undefined {
  const { header } = node;
  readHeader(entry.view, entry.start, header);
  makeRoomFor(node, entry, COPIES.other);
  node.activity.enter(header.table, REPLAY_CODE);
  try {
    begin(node, target, header);
    const loading =
      storeTrailer(target.slot.data, header, findSourceTrailer(entry)) ??
      (header.kind === KIND_COMMANDS ? executeCommands(node, target, entry) : undefined);
    if (loading === undefined) commit(target, header, entry.crc);
    return loading;
  } finally {
    node.activity.leave();
  }
}

/** Executes a later entry early and rolls it back, only to start loading the data that it needs. */
export function tryOutEntry(node: ShardNode, data: SlotData, entry: EntryBytes): void {
  const target = { slot: { data }, mayBeLong: true };
  readHeader(entry.view, entry.start, node.header);
  try {
    begin(node, target, node.header);
    if (executeCommands(node, target, entry) === undefined) data.rollback();
  } catch {
    // Ignore the error: this execution only prefetches, and was rolled back. A faulty entry throws again when it is replayed.
  }
}

/** Returns the entry's write if it can be executed in slices. Otherwise returns undefined, and the entry is left to `replayEntry`. */
export function readLongEntry(node: ShardNode, entry: EntryBytes): LongEntry | undefined {
  const only = entry.end - entry.start < LEAST_LONG_BYTES ? undefined : readOnlyCommand(node, entry);
  if (only === undefined || !sliceWrite(only.command, only.argv)) return undefined;
  makeRoomFor(node, entry, COPIES.sliced);
  const kept = keep(only, entry);
  return { ...kept, slices: sliceWrite(kept.command, kept.argv) };
}

/** Prepares an entry for a replay in steps, after `replayEntry` has thrown LONG for it. */
export function readSteppedEntry(node: ShardNode, entry: EntryBytes): LongEntry | LongBatch {
  const only = readOnlyCommand(node, entry);
  if (only !== undefined) return keep(only, entry);
  const header = new EntryHeader();
  readHeader(entry.view, entry.start, header);
  const body = entry.buf.subarray(entry.start, entry.end);
  const buf = body.length >= LARGE_ENTRY_BYTES ? body : Buffer.from(body);
  return { header, bytes: { ...entry, buf, view: viewOf(buf), start: 0, end: buf.length } };
}

/**
 * Replays an entry with many commands in one transaction, and yields before each command. A yielded load must be awaited.
 * Nothing changes unless the generator runs to its end. After a cache miss, it returns the load.
 */
export function* replayLongBatch(
  node: ShardNode,
  slot: ReplayedData,
  batch: LongBatch,
): Generator<Promise<unknown> | undefined, Promise<void> | undefined> {
  const { data } = slot;
  const { header, bytes } = batch;
  const dataOf = () => (data.space.isDropped ? undefined : data);
  const loads = new LastingLoads(node.loads, { table: tableId(header.table), kind: "replay", dataOf });
  const lasting = data.beginLasting(stampOf(node, header, false), loads.carried);
  const trailer = findSourceTrailer(bytes);
  let isOpen = true;
  try {
    if (trailer !== undefined) {
      storeSourcePosition(data.tx, header.table, trailer);
      lasting.endCommand();
    }
    for (let position = 0, at = ENTRY_HEADER_BYTES; position < header.count; position++) {
      yield;
      const step = loads.mayMiss ? readStep(node, bytes, at) : undefined;
      while (step !== undefined && !isInMemory(step, data) && mayReadMuch(step) && loads.mayMiss) {
        const stamp = { ...stampOf(node, header, false), seed: seedInBatch(header.seed, position) };
        lasting.resume(true);
        const place = { tx: data.tx, stamp, reply: node.replayReply };
        const loading = loads.attempt(step, () => (dryRun(step, place) ? undefined : lasting));
        if (loading === undefined) break;
        yield loading;
      }
      lasting.resume();
      stampOf(node, header, false);
      at = executeNext(node, data, { header, bytes, at, position });
      lasting.endCommand();
      loads.endCommand();
    }
    makeRoomFor(node, bytes, COPIES.sliced);
    isOpen = false;
    commit({ slot }, header, bytes.crc);
    return undefined;
  } catch (thrown) {
    if (!isOpen) throw thrown;
    isOpen = false;
    return abort(data, thrown);
  } finally {
    loads.endCommand();
    if (isOpen) {
      lasting.resume();
      data.rollback();
    }
  }
}

/** Decodes the command at byte offset `at`. Returns undefined if it is damaged or unknown, which its execution reports. */
export function readStep(
  { deps }: ShardNode,
  bytes: EntryBytes,
  at: number,
): (BatchStep & { readonly end: number }) | undefined {
  const argv = new Argv(bytes.buf);
  const end = readCommand(bytes, { at, end: bytes.end }, argv);
  const command = end < 0 ? undefined : deps.resolve(argv);
  return typeof command === "object" && command.scope === "data" ? { command, argv, end } : undefined;
}

function makeRoomFor({ deps }: ShardNode, { start, end }: EntryBytes, copies: number): void {
  if (end - start > UNMEASURED_ENTRY_BYTES) deps.memory.makeRoom(copies * (end - start));
}

function readOnlyCommand(node: ShardNode, entry: EntryBytes): LongEntry | undefined {
  const header = new EntryHeader();
  readHeader(entry.view, entry.start, header);
  if (header.kind !== KIND_COMMANDS || header.count !== 1) return undefined;
  const step = readStep(node, entry, entry.start + ENTRY_HEADER_BYTES);
  if (step === undefined) return undefined;
  const { command, argv } = step;
  const trailer = findSourceTrailer(entry);
  return { command, argv, slices: undefined, header, crc: entry.crc, trailer: trailer && Buffer.from(trailer) };
}

/** Copies the arguments out of the log reader's reused buffer. A large entry has its own buffer, and needs no copy. */
function keep(read: LongEntry, entry: EntryBytes): LongEntry {
  return entry.end - entry.start >= LARGE_ENTRY_BYTES ? read : { ...read, argv: read.argv.own() };
}

/** Finishes the replay of a long entry by committing its prepared draft. After a cache miss, it changes nothing and returns the load. */
export function commitLongEntry(
  node: ShardNode,
  target: ReplayTarget,
  {
    argv,
    header,
    crc,
    trailer,
    drafted,
  }: LongEntry & { readonly drafted: Pick<DraftedWrite, "execute" | "beforeCommit"> },
): Promise<void> | undefined {
  begin(node, target, header);
  const { data } = target.slot;
  const { tx } = data;
  const loading = storeTrailer(data, header, trailer);
  if (loading !== undefined) return loading;
  try {
    tx.database = argv.database;
    drafted.execute({ argv, reply: node.replayReply, tx, part: WHOLE_REPLY, stamp: node.stamp });
  } catch (thrown) {
    return abort(data, thrown);
  } finally {
    node.replayReply.clear();
  }
  drafted.beforeCommit();
  commit(target, header, crc);
  return undefined;
}

function begin(node: ShardNode, { slot, loads }: TriedTarget, header: EntryHeader): void {
  slot.data.begin(stampOf(node, header, loads?.mayMiss ?? true), loads?.carried ?? node.loads.ofReplays);
}

/** Copies the entry's time, seed and feature level into the node's shared `stamp`, and returns it. */
function stampOf({ stamp }: ShardNode, header: EntryHeader, mayMiss: boolean): TransactionStamp {
  if (header.level > MAX_FEATURE_LEVEL) throw unknownEntry(`feature level ${header.level}`, header);
  stamp.nowMs = header.nowMs;
  stamp.seed = header.seed;
  stamp.level = header.level;
  stamp.mayMiss = mayMiss;
  return stamp;
}

function commit({ slot }: ReplayTarget, header: EntryHeader, crc: number): void {
  const { data, state } = slot;
  slot.beforeReplayCommit();
  state.index = header.index;
  state.term = header.term;
  state.crc = crc;
  state.nowMs = Math.max(state.nowMs, header.nowMs);
  data.commit(state);
}

/** Rolls the transaction back. Returns the load if `thrown` is MISS, and otherwise rethrows it. */
function abort(data: SlotData, thrown: unknown): Promise<void> {
  if (thrown === MISS) return data.rollbackMiss();
  data.rollback();
  throw thrown;
}

/** Stores the source position from an entry's trailer, if any. After a MISS, it rolls the transaction back and returns the load. */
function storeTrailer(data: SlotData, { table }: EntryHeader, trailer: Buffer | undefined): Promise<void> | undefined {
  try {
    if (trailer !== undefined) storeSourcePosition(data.tx, table, trailer);
    return undefined;
  } catch (thrown) {
    return abort(data, thrown);
  }
}

function executeCommands(
  node: ShardNode,
  { slot: { data }, mayBeLong }: TriedTarget,
  bytes: EntryBytes,
): Promise<void> | undefined {
  const { header } = node;
  if (mayBeLong) beginShortTry();
  try {
    if (mayBeLong && header.count > MAX_SHORT_COMMANDS) throw LONG;
    for (let position = 0, at = bytes.start + ENTRY_HEADER_BYTES; position < header.count; position++)
      at = executeNext(node, data, { header, bytes, at, position });
    return undefined;
  } catch (thrown) {
    return abort(data, thrown);
  } finally {
    endShortTry();
  }
}

/** Executes the command at byte offset `at`, which is number `position` in its entry. Returns the offset of the next command. */
function executeNext(
  { context, replayArgv, replayReply, activity, deps }: ShardNode,
  { tx }: SlotData,
  { header, bytes, at, position }: LongBatch & { readonly at: number; readonly position: number },
): number {
  const next = readCommand(bytes, { at, end: bytes.end }, replayArgv);
  if (next < 0) throw unknownEntry(`a damaged command in an entry with crc ${bytes.crc}`, header);
  const command = deps.resolve(replayArgv);
  if (typeof command === "string" || command.scope !== "data") {
    throw unknownEntry(`the command '${replayArgv.text(0)}'`, header);
  }
  if (replayArgv.count > LONG_WRITE_ARGUMENTS)
    deps.memory.makeRoom(countKeyObjectBytes(command, replayArgv) + COPIES.other * (next - at));
  context.argv = replayArgv;
  context.reply = replayReply;
  context.tx = tx;
  replayReply.rewind(0);
  tx.random.reseed(seedInBatch(header.seed, position));
  tx.database = replayArgv.database;
  const outerCode = activity.swapInner(command.activityCode);
  try {
    command.execute(context);
  } finally {
    activity.swapInner(outerCode);
  }
  return next;
}

/**
 * Returns the seed for write number `position` of an entry. Each write has its own seed because reads are not logged: their
 * random draws must not affect later writes.
 */
export function seedInBatch(seed: number, position: number): number {
  return (seed + Math.imul(position, 0x9e3779b1)) >>> 0;
}

/**
 * Writes the reply of a blocking command that finds no data and must not wait, as inside MULTI.
 * A blocking list move, such as BLMOVE, replies nil like LMOVE. Other commands reply as if they had timed out.
 */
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
