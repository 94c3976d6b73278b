/** Measures how LevelDB's limit on open SST files affects reads and writes in a 100 GB database that has more files than that. */

import { execFileSync } from "node:child_process";
import { copyFileSync, linkSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LEVEL_TABLE_BYTES, openTablesWithin } from "../../../node/engine/engine-options.ts";
import { memoryBudget } from "../../../node/limits/memory.ts";
import { fillInOrder } from "./fill.ts";
import type { TableFigures, TableWork } from "./work.ts";

const KIB = 1024;
/** 100 GB of data. Each record fills one block, which yields block indexes of the usual size with the fewest records. */
const LARGE = { records: 24_500_000, valueBytes: 4096, timeoutMs: 3_600_000 };
const LEVELDB_OPEN_FILES = 1000;
const MEMORY_LIMITS_MIB = [640, 4096, 16_384];

/** Needs 65 GB of free disk and about twenty minutes. With less free space, it measures a smaller database. */
export async function benchLargeDatabase(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), "pika-tables-"));
  const location = join(directory, "database");
  try {
    return measureLarge(location, await fillInOrder({ ...LARGE, location }));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function measureLarge(location: string, records: number): string {
  const tables = listTables(location);
  const diskBytes = tables.reduce((sum, name) => sum + statSync(join(location, name)).size, 0);
  const settings = MEMORY_LIMITS_MIB.map((mib) => ({
    name: `a node limited to ${mib.toLocaleString("en")} MiB`,
    openTables: openTablesWithin(memoryBudget(mib * KIB * KIB, 0).indexBytes),
  }));
  const work = { location, records, operations: 10_000, tableBytes: LEVEL_TABLE_BYTES, blockBytes: 4 * KIB };
  const rows = [{ name: "LevelDB's default", openTables: LEVELDB_OPEN_FILES }, ...settings].map(
    ({ name, openTables }) => {
      const { readUs, writeUs, anonMib } = measureCopy({ ...work, openTables });
      return `| ${name} | ${openTables} | ${readUs.toFixed(0)} | ${writeUs.toFixed(0)} | ${anonMib.toFixed(0)} |`;
    },
  );
  return [
    `${records.toLocaleString("en")} records of 4 KiB: ${((records * LARGE.valueBytes) / 1e9).toFixed(1)} GB, which take ${(diskBytes / 1e9).toFixed(1)} GB on disk in ${tables.length.toLocaleString("en")} SST files. 10,000 reads of random records, then 10,000 new keys of 1,000 B in synced batches, each read first. CPU is that of the whole process.`,
    "",
    "| setting | SST files that may be open | µs of CPU a read | µs of CPU a new key | RssAnon, MiB |",
    "|---|---|---|---|---|",
    ...rows,
  ].join("\n");
}

function listTables(location: string): string[] {
  return readdirSync(location).filter((name) => name.endsWith(".ldb"));
}

/** Measures on a copy, so that every setting starts from the same database. */
function measureCopy(work: TableWork): TableFigures {
  const location = copyOf(work.location);
  const found = JSON.parse(run({ ...work, location })) as TableFigures;
  rmSync(location, { recursive: true });
  return found;
}

function run(work: TableWork): string {
  const args = [join(import.meta.dirname, "work.ts"), JSON.stringify(work)];
  return execFileSync(process.execPath, args, { encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
}

/** Copies the database. SST files are immutable, so they are hard-linked. */
function copyOf(location: string): string {
  const copy = `${location}-copy`;
  mkdirSync(copy);
  for (const name of readdirSync(location)) {
    const put = name.endsWith(".ldb") ? linkSync : copyFileSync;
    put(join(location, name), join(copy, name));
  }
  return copy;
}
