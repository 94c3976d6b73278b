/**
 * Commands without keys (DBSIZE, KEYS, SCAN, RANDOMKEY, FLUSHDB) within a transaction over all slots of a table.
 * Each is a walk that stops where it must wait for the disk or has done a step's work, and resumes from there. So it holds
 * only a piece of the table in memory, however many keys the table has.
 */

import type { Argv } from "../base/argv.ts";
import { scanSlot } from "../commands/keys/scan.ts";
import { readCursor, readScanOptions, type ScanOptions } from "../commands/keys/scan-options.ts";
import { joinLeaders } from "../commands/multi-slot/leader-join.ts";
import type { TableReach } from "../commands/table/key-slots.ts";
import { HASHES } from "../engine/loaded-range.ts";
import { MISS, type Transaction } from "../engine/transaction.ts";
import { ERRORS } from "../resp/error-texts.ts";
import { type Protocol, ReplyWriter } from "../resp/reply.ts";
import { isNilReply } from "../resp/reply-scan.ts";
import type { BatchStep } from "./executor.ts";

/** Records that one scan of a slot looks at. It is less than the engine reads at a time. */
const PIECE_RECORDS = 512;
/** Records that a step looks at: one or two milliseconds. */
const STEP_RECORDS = 8192;
/** Opening a slot costs about as much as looking at this many records. */
const SLOT_RECORDS = 4;
/** When a slot must be read from disk, the next slots are read with it, up to this many records and slots. */
const READ_AHEAD = { leastRecords: 1024, mostRecords: 16_384, slots: 256 };
const IN_STEPS = "ERR this command reads all slots in steps, so it cannot be part of a transaction or script";

/** The open run (table-run.ts). */
export interface TableSlots {
  readonly reach: TableReach;
  transactionOf(slot: number): Transaction;
  runIn(slot: number, step: BatchStep, reply: ReplyWriter): unknown;
  /** A random slot, another one at each call. */
  drawSlot(): number;
  /** The slot that was read last has thrown MISS. */
  noteMiss(): void;
}

type Answer = (reply: ReplyWriter) => void;
/** After each yield it goes on once all that was noted as missed has been read. It returns what writes the reply. */
export type TableWalk<Result = Answer> = Generator<undefined, Result>;

const slotReply = new ReplyWriter();

export function* walkTable(run: TableSlots, step: BatchStep, protocol: Protocol): TableWalk {
  const { fanOut } = step.command;
  const { slots } = run.reach;
  const ask = (slot: number) => untilRead(run, () => render(protocol, (reply) => run.runIn(slot, step, reply)));
  if (fanOut?.over !== "leaders") return yield* scan(run, step.argv);
  const { join } = fanOut;
  if (join === "arrays") return yield* listKeys(run, step.argv);
  if (join === "keyRange" && slots > 1) return (reply) => reply.error(IN_STEPS);
  if (join === "keyRange" || join === "anyValue") {
    const first = run.drawSlot();
    let found = yield* ask(first);
    for (let i = 1; i < slots && isNilReply(found); i++) found = yield* ask((first + i) % slots);
    return (reply) => reply.raw(found);
  }
  const replies: Buffer[] = [];
  for (let slot = 0; slot < slots; slot++) replies.push(yield* ask(slot));
  return (reply) => joinLeaders({ join, pick: 0 }, replies, reply);
}

function* listKeys(run: TableSlots, argv: Argv): TableWalk {
  const filter = readScanOptions(argv.derive("match", argv.view(1)), { from: 0, allowsType: false }) as ScanOptions;
  const keys = new KeyWalk(run, argv.database, { ...filter, count: Number.POSITIVE_INFINITY });
  yield* keys.walk();
  return (reply) => keys.write(reply);
}

function* scan(run: TableSlots, argv: Argv): TableWalk {
  const cursor = readCursor(argv, 1);
  const options = cursor === undefined ? ERRORS.invalidCursor : readScanOptions(argv, { from: 2, allowsType: true });
  if (typeof options === "string") return (reply) => reply.error(options);
  const keys = new KeyWalk(run, argv.database, options);
  const next = yield* keys.walk(cursor);
  return (reply) => {
    reply.array(2);
    reply.bulkText(String(next));
    keys.write(reply);
  };
}

/** Collects keys as SCAN does outside a transaction (commands/multi-slot/scan-join.ts), with the same cursors. */
class KeyWalk {
  readonly #run: TableSlots;
  readonly #database: number;
  readonly #options: ScanOptions;
  readonly #pieces: Buffer[] = [];
  #keyCount = 0;
  #sizeBytes = 0;
  #stepRecords = 0;

  constructor(run: TableSlots, database: number, options: ScanOptions) {
    this.#run = run;
    this.#database = database;
    this.#options = options;
  }

  /** Returns the cursor to go on from, which is 0 at the end of the table. */
  *walk(cursor = 0): TableWalk<number> {
    let hash = cursor % HASHES;
    for (let slot = Math.floor(cursor / HASHES); slot < this.#run.reach.slots; slot++, hash = 0) {
      if (this.#keyCount >= this.#options.count) return slot * HASHES;
      hash = yield* this.#walkSlot(slot, hash);
      if (hash >= 0) return slot * HASHES + hash;
    }
    return 0;
  }

  write(reply: ReplyWriter): void {
    reply.array(this.#keyCount);
    for (const piece of this.#pieces) reply.raw(piece);
  }

  /** Returns the hash to go on from, or -1 at the end of the slot. */
  *#walkSlot(slot: number, fromHash: number): TableWalk<number> {
    this.#stepRecords += SLOT_RECORDS;
    if (fromHash === 0 && this.#enter(slot).recordCount() === 0) return -1;
    let hash = fromHash;
    for (let left = this.#options.count - this.#keyCount; left > 0 && hash >= 0; ) {
      if (this.#stepRecords >= STEP_RECORDS) {
        this.#stepRecords = 0;
        yield;
      }
      const options = { ...this.#options, count: Math.min(left, PIECE_RECORDS) };
      const read = () => scanSlot(this.#enter(slot), hash, options);
      const { next, keys, seenCount } = yield* untilRead(this.#run, read, () => hash === 0 && this.#readAhead(slot));
      this.#keep(keys);
      this.#stepRecords += seenCount;
      left -= seenCount;
      hash = next;
    }
    return hash;
  }

  /** A table of many small slots would otherwise wait for the disk once for each of them. */
  #readAhead(missed: number): void {
    const { leastRecords, mostRecords, slots } = READ_AHEAD;
    const end = Math.min(this.#run.reach.slots, missed + slots);
    let left = Math.min(mostRecords, Math.max(leastRecords, this.#options.count));
    for (let slot = missed; slot < end && left > 0; slot++) {
      const tx = this.#enter(slot);
      const count = tx.recordCount();
      left -= count;
      try {
        if (count > 0 && slot > missed) tx.scanRecords(0, () => false);
      } catch (thrown) {
        if (thrown !== MISS) throw thrown;
        this.#run.noteMiss();
      }
    }
  }

  #enter(slot: number): Transaction {
    const tx = this.#run.transactionOf(slot);
    tx.database = this.#database;
    return tx;
  }

  #keep(keys: readonly Buffer[]): void {
    if (keys.length === 0) return;
    const piece = render(2, (reply) => {
      for (const key of keys) reply.bulk(key);
    });
    this.#pieces.push(piece);
    this.#keyCount += keys.length;
    this.#sizeBytes += piece.length;
    slotReply.checkRoom(this.#sizeBytes);
  }
}

/** Repeats `read`, which must change nothing, until it does not miss. */
function* untilRead<Result>(run: TableSlots, read: () => Result, onMiss?: () => unknown): TableWalk<Result> {
  for (;;) {
    try {
      return read();
    } catch (thrown) {
      if (thrown !== MISS) throw thrown;
      run.noteMiss();
      onMiss?.();
    }
    yield;
  }
}

function render(protocol: Protocol, write: (reply: ReplyWriter) => unknown): Buffer {
  slotReply.clear();
  slotReply.protocol = protocol;
  write(slotReply);
  return Buffer.from(slotReply.buf.subarray(0, slotReply.length));
}
