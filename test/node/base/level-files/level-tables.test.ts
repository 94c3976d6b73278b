import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, truncateSync, unlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { findShortTable, type LevelTable, listLevelTables } from "../../../../node/base/level-files/level-tables.ts";
import { readTable } from "../../../../node/base/level-files/table-blocks.ts";
import { LevelStore } from "../../../../node/engine/leveldb/leveldb-store.ts";

let location: string;
beforeEach(() => {
  location = join(mkdtempSync(join(tmpdir(), "pika-level-tables-")), "database");
});
afterEach(() => rmSync(join(location, ".."), { recursive: true, force: true }));

/** Writes enough data for several SST files, some of which replace earlier ones. */
async function fill(): Promise<readonly LevelTable[]> {
  const store = new LevelStore({ location, memtableBytes: 64 * 1024, blockCacheBytes: 64 * 1024 });
  await store.open();
  for (let round = 0; round < 40; round++) {
    const batch = store.newBatch();
    for (let i = 0; i < 100; i++)
      batch.put(Buffer.from(`key ${(i * 7919) % 1000}`), Buffer.alloc(200, `${round} ${i}`));
    await store.write(batch, { sync: false });
  }
  await store.close();
  return listLevelTables(location);
}

test("listLevelTables reads the names and sizes of the SST files from the manifest", async () => {
  const tables = await fill();
  const files = readdirSync(location).filter((name) => name.endsWith(".ldb"));
  expect(files.length).toBeGreaterThan(0);
  const names = tables.map(({ path }) => basename(path));
  expect(names.filter((name) => !files.includes(name))).toEqual([]);
  expect(tables.map(({ path }) => statSync(path).size)).toEqual(tables.map(({ sizeBytes }) => sizeBytes));
  expect(findShortTable(tables)).toBeUndefined();
  expect(listLevelTables(join(location, "none"))).toEqual([]);
});

test("a truncated, missing or unreadable SST file is reported with its path and the reason", async () => {
  const tables = await fill();
  const [first, last] = [tables[0], tables.at(-1)] as [LevelTable, LevelTable];
  const part = Buffer.alloc(4096);
  let pauses = 0;
  const pause = async () => void pauses++;
  expect(await readTable(first, part, pause)).toBeUndefined();
  expect(pauses).toBe(Math.floor(first.sizeBytes / part.length));
  truncateSync(last.path, 100);
  expect(findShortTable(tables)).toEqual({ path: last.path, reason: `it has 100 of its ${last.sizeBytes} bytes` });
  unlinkSync(first.path);
  expect(findShortTable([first])?.reason).toMatch(/ENOENT/);
  expect(await readTable(first, part, pause)).toBeUndefined();
  // A directory in place of the file simulates a failing disk: it can be opened, but reading it fails.
  mkdirSync(first.path);
  expect(await readTable(first, part, pause)).toMatchObject({
    path: first.path,
    reason: expect.stringMatching(/EISDIR/),
  });
});
