/**
 * Dumps a slot's live keys in the format of log entries. Each entry has one SET or RESTORE that recreates a key.
 * Refuses a value that exceeds the maximum entry size or the free memory.
 */

import { Argv } from "../../base/argv.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import { OperatingError } from "../../base/errors.ts";
import type { Pace } from "../../base/time/pace.ts";
import {
  commandSizeBytes,
  ENTRY_HEADER_BYTES,
  EntryHeader,
  viewOf,
  writeCommand,
  writeHeader,
} from "../../binlog/entry.ts";
import { dumpAsRdb } from "../../commands/keys/dump-rdb.ts";
import { moduleTypeOf } from "../../commands/keys/module-types.ts";
import {
  inlineStringOf,
  openStoredKey,
  restoreCommandOf,
  type StoredRecord,
  setCommandOf,
  treeBytesOf,
} from "../../commands/keys/stored-key.ts";
import { isStage } from "../../commands/multi-slot/staged-pages.ts";
import { pageKey, recordKeyOffset, treeRange } from "../../engine/format/key-codec.ts";
import { isRecordExpired, recordTreeIds } from "../../engine/format/record-format.ts";
import type { Store } from "../../engine/store/store.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { StoredSlot } from "../hash/stored-slot.ts";
import { MAX_ENTRY_BYTES } from "../slot-data.ts";

const READ_RECORDS = 256;
const READ_BYTES = 256 * 1024;
/** How many copies of a value are in memory while it is dumped: the serialized value, with its pages or later its command and entry. */
const COPY_COUNT = 3;

export interface KeySource {
  readonly memory: WorkingMemory;
  readonly table: number;
  readonly slot: number;
  readonly generation: number;
  /** The live database, from which pages are read. It is not a snapshot, so the slot must not change while its keys are read. */
  readonly store: Pick<Store, "iterate">;
  readonly pace: Pace;
}

/**
 * Yields one encoded entry for each live key, all with the slot's term, index and time. Closes `stored`.
 * @throws OperatingError ValueTooLarge
 */
export async function* readKeyEntries(stored: StoredSlot, source: KeySource): AsyncGenerator<Buffer> {
  const { table, slot, pace } = source;
  const { position, nowMs, hashKey } = stored;
  const { term, index } = position;
  const header = Object.assign(new EntryHeader(), { table, slot, term, index, nowMs, level: 1, count: 1 });
  try {
    for (const [database, records] of stored.databases.entries()) {
      const read = () => records.next(READ_RECORDS, READ_BYTES);
      for (let entries = await read(); entries.length > 0; entries = await read()) {
        for (const { key, value } of entries) {
          if (pace.isOver()) await pace.nextSlice();
          if (isRecordExpired(value, 0, nowMs)) continue;
          const record = { key: key.subarray(recordKeyOffset(key)), value };
          if (isStage(database, record.key)) continue;
          const text = inlineStringOf(value);
          const command = text
            ? setCommandOf(record, text)
            : restoreCommandOf(record, await dump(record, hashKey, source));
          yield encode(header, Object.assign(Argv.of(...command), { database }));
        }
      }
    }
  } finally {
    await stored.close();
  }
}

async function dump(record: StoredRecord, hashKey: HashKey, source: KeySource): Promise<Buffer> {
  const { pace, memory, generation } = source;
  const pages = new Map<string, Buffer>();
  const opened = openStoredKey(record, {
    hashKey,
    readPage: (tree, page) => pages.get(pageKey(generation, tree, page).toString("latin1")),
  });
  const sizeBytes = moduleTypeOf(opened.record)?.payloadBytes(opened.record) ?? treeBytesOf(opened.record);
  if (sizeBytes > MAX_ENTRY_BYTES || (sizeBytes > READ_BYTES && !memory.tryMakeRoom(COPY_COUNT * sizeBytes))) {
    throw new OperatingError(
      "ValueTooLarge",
      `a value of ${sizeBytes} bytes cannot be saved in lost-writes: it must be below 1 GiB, and needs three times its size in memory; give the node more memory, or copy its data directory and then remove it`,
    );
  }
  await loadPages(record, source, pages);
  for (const steps = dumpAsRdb(opened); ;) {
    const step = steps.next();
    if (step.done) {
      pages.clear();
      return step.value;
    }
    if (pace.isOver()) await pace.nextSlice();
  }
}

/** Reads all pages of the value into `pages`, by their database keys. */
async function loadPages({ value }: StoredRecord, source: KeySource, pages: Map<string, Buffer>): Promise<void> {
  for (const tree of recordTreeIds(value, 0, value.length)) {
    const iterator = source.store.iterate(treeRange(source.generation, tree));
    const read = () => iterator.next(READ_RECORDS, READ_BYTES);
    try {
      for (let entries = await read(); entries.length > 0; entries = await read()) {
        for (const entry of entries) pages.set(entry.key.toString("latin1"), entry.value);
      }
    } finally {
      await iterator.close();
    }
  }
}

function encode(header: EntryHeader, argv: Argv): Buffer {
  const buf = Buffer.alloc(ENTRY_HEADER_BYTES + commandSizeBytes(argv));
  const view = viewOf(buf);
  writeCommand({ buf, view }, writeHeader(view, 0, header), argv);
  return buf;
}
