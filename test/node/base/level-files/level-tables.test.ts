import { randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, statSync, truncateSync, unlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { findShortTable, type LevelTable, listLevelTables } from "../../../../node/base/level-files/level-tables.ts";
import { verifyTable } from "../../../../node/base/level-files/table-blocks.ts";
import { writeLevelDatabase } from "../../../support/storage/level-directory.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let location: string;
beforeEach(() => {
  location = join(makeFolder(), "database");
});

/** Writes enough data for several SST files, some of which replace earlier ones. */
async function fill(): Promise<readonly LevelTable[]> {
  const entries = Array.from({ length: 8000 }, (_, i) => ({
    key: Buffer.from(`key ${(i * 7919) % 1000}`),
    value: randomBytes(1000),
  }));
  await writeLevelDatabase(location, entries);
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
  expect(await verifyTable(first)).toBeUndefined();
  truncateSync(last.path, 100);
  expect(findShortTable(tables)).toEqual({ path: last.path, reason: `it has 100 of its ${last.sizeBytes} bytes` });
  unlinkSync(first.path);
  expect(findShortTable([first])?.reason).toMatch(/ENOENT/);
  expect(await verifyTable(first)).toBeUndefined();
  // A directory in place of the file simulates a failing disk: it can be opened, but reading it fails.
  mkdirSync(first.path);
  expect(await verifyTable(first)).toMatchObject({
    path: first.path,
    reason: expect.stringMatching(/EISDIR/),
  });
});
