/**
 * Reads and writes the database for table-files.ts.
 * It is a separate process, so that its CPU time and memory can be measured alone.
 */

import { readFileSync } from "node:fs";
import { ClassicLevel } from "classic-level";
import { LEVEL_BLOCK_CACHE_BYTES, LEVEL_MEMTABLE_BYTES } from "../../../node/engine/engine-options.ts";
import { HASH_STEP, keyOf, newValue, randomBelow } from "./records.ts";

export interface TableWork {
  readonly location: string;
  readonly tableBytes: number;
  readonly blockBytes: number;
  readonly openTables: number;
  readonly records: number;
  /** The number of reads to measure, and also the number of writes of new keys. */
  readonly operations: number;
}

/** The CPU microseconds per read and per new key, the process's RssAnon, and the duration of the slowest synced write. */
export interface TableFigures {
  readonly readUs: number;
  readonly writeUs: number;
  readonly anonMib: number;
  readonly longestMs: number;
}

const VALUE_BYTES = 1000;
/** Records per write batch. Each batch is sorted and synced, like a node's flush. */
const BATCH_RECORDS = 1000;
const work = JSON.parse(process.argv[2] as string) as TableWork;
const { records, operations } = work;
const db = new ClassicLevel<Buffer, Buffer>(work.location, {
  keyEncoding: "buffer",
  valueEncoding: "buffer",
  writeBufferSize: LEVEL_MEMTABLE_BYTES,
  cacheSize: LEVEL_BLOCK_CACHE_BYTES,
  maxFileSize: work.tableBytes,
  blockSize: work.blockBytes,
  maxOpenFiles: work.openTables,
});

await db.open();
process.stdout.write(JSON.stringify(await measure()));
await db.close();

async function measure(): Promise<TableFigures> {
  const read = (record: number) => {
    if (db.getSync(keyOf(record * HASH_STEP)) === undefined) throw new Error("a record is missing");
  };
  // Warm up with evenly spaced reads, which open every SST file once.
  for (let i = 0; i < operations; i++) read(Math.floor((i * records) / operations));
  const readUs = await cpuOf(async () => {
    for (let i = 0; i < operations; i++) read(randomBelow(records));
  });
  const anonMib = Number(/RssAnon:\s+(\d+)/.exec(readFileSync("/proc/self/status", "latin1"))?.[1]) / 1024;
  let longestMs = 0;
  const writeUs = await cpuOf(async () => {
    for (let at = 0; at < operations; at += BATCH_RECORDS) {
      const hashes = Array.from({ length: BATCH_RECORDS }, () => randomBelow(records * HASH_STEP) | 1);
      // Look up each key first, as a real write command does.
      for (const hash of hashes) db.getSync(keyOf(hash));
      const batch = db.batch();
      for (const hash of hashes.sort((a, b) => a - b)) batch.put(keyOf(hash), newValue(VALUE_BYTES));
      const startMs = performance.now();
      await batch.write({ sync: true });
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
  });
  return { readUs, writeUs, anonMib, longestMs };
}

async function cpuOf(run: () => Promise<void>): Promise<number> {
  const before = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / operations;
}
