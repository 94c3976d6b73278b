import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { DataDirectory } from "../../../node/engine/data-directory.ts";
import { batchMarkRange } from "../../../node/engine/format/key-codec.ts";
import type { StorageEngine } from "../../../node/meta/storage-engine.ts";
import { ALL_KEYS } from "../../../node/storage/conversion.ts";
import { EngineChoice } from "../../../node/storage/engine-choice.ts";
import { NodeStore } from "../../../node/storage/node-store.ts";
import { canMount, SmallDisk } from "../../support/limits/small-disk.ts";
import { createDiskStore, filesIn, flipBit, putAll } from "../../support/storage/disk-stores.ts";

const root = mkdtempSync(join(tmpdir(), "pika-engines-"));
let count = 0;
afterAll(() => rmSync(root, { recursive: true, force: true }));

const ENTRIES = Array.from({ length: 3000 }, (_, i) => [Buffer.of(0, i >> 8, i), randomBytes(i)] as const);
const newPath = () => join(root, `${count++}`);
const identityOf = (path: string) => JSON.parse(readFileSync(join(path, "identity.json"), "utf8"));
const unavailable = () => {
  throw new OperatingError("EngineUnavailable", "RocksDB cannot be loaded on plan9");
};

/** Opens the data directory and chooses its engine, as a node does when it starts. */
async function start(path: string, option: "auto" | "rocksdb" | "leveldb", deps = {}) {
  const directory = DataDirectory.open({ path, cluster: undefined });
  const all = { directory, createStore: createDiskStore, log: silentLogger, level: () => 3, ...deps };
  const choice = new EngineChoice(option, all);
  await choice.atStart().finally(() => directory.release());
  return { choice, directory, create: () => createDiskStore(directory.identity.engine, directory.databasePath) };
}

async function filled(option: "rocksdb" | "leveldb", path = newPath()) {
  const { create, directory } = await start(path, option);
  const store = create();
  await store.open();
  await putAll(store, ENTRIES);
  await store.compact(ALL_KEYS);
  await store.close();
  directory.noteData();
  return path;
}

async function expectWhole(path: string, engine: StorageEngine) {
  const { create, directory } = await start(path, "auto");
  const store = create();
  await store.open();
  const all = await store.iterate(ALL_KEYS).next(2 * ENTRIES.length);
  const marks = batchMarkRange();
  const found = all.filter(({ key }) => key.compare(marks.gte) < 0 || key.compare(marks.lt) >= 0);
  await store.close();
  expect([directory.identity.engine, found.length]).toEqual([engine, ENTRIES.length]);
  expect(ENTRIES.filter(([key, value], i) => !found[i]?.key.equals(key) || !found[i].value.equals(value))).toEqual([]);
  expect(readdirSync(path).toSorted()).toEqual(["database", "identity.json"]);
  expect(identityOf(path).formatVersion).toBe(engine === "RocksDB" ? 2 : 1);
}

describe("a new data directory", () => {
  test.each([
    ["auto", 3, "RocksDB"],
    ["auto", 2, "LevelDB"],
    ["rocksdb", 2, "LevelDB"],
    ["leveldb", 3, "LevelDB"],
  ] as const)("with --engine %s at feature level %i uses %s", async (option, level, engine) => {
    expect((await start(newPath(), option, { level: () => level })).directory.identity.engine).toBe(engine);
  });

  test("falls back to LevelDB if RocksDB cannot be loaded, unless RocksDB was explicitly requested", async () => {
    const { directory, choice } = await start(newPath(), "auto", { loadRocksDb: unavailable });
    expect([directory.identity.engine, choice.blocker]).toEqual(["LevelDB", "RocksDB cannot be loaded on plan9"]);
    await expect(start(newPath(), "rocksdb", { loadRocksDb: unavailable })).rejects.toThrow("plan9");
  });

  test.each([
    [3, "RocksDB"],
    [2, "LevelDB"],
  ])(
    "chooses its engine at the first write if it was created below feature level 3: level %i gives %s",
    async (later, engine) => {
      let level = 1;
      const { directory, choice, create } = await start(newPath(), "auto", { level: () => level });
      const beforeFirstWrite = () => choice.beforeFirstWrite();
      const store = new NodeStore({ location: directory.databasePath, create, beforeFirstWrite, onDamage: () => {} });
      await store.open();
      expect([store.disk, directory.hasDatabase, identityOf(directory.path).formatVersion]).toEqual([
        undefined,
        true,
        1,
      ]);
      const [snapshot, early] = [store.snapshot(), store.iterate(ALL_KEYS)];
      level = later;
      await Promise.all([putAll(store, ENTRIES.slice(0, 1000)), putAll(store, ENTRIES.slice(1000))]);
      expect([await early.next(1), await store.iterate(ALL_KEYS, snapshot).next(1)]).toEqual([[], []]);
      await store.close();
      await expectWhole(directory.path, engine as StorageEngine);
    },
  );
});

describe.each([
  ["leveldb", "LevelDB", "rocksdb", "RocksDB"],
  ["rocksdb", "RocksDB", "leveldb", "LevelDB"],
] as const)("an engine conversion from %s", (fromOption, from, toOption, to) => {
  test("leaves one complete database after a crash at any step", async () => {
    const before = await filled(fromOption);
    await expectWhole(before, from);
    const after = newPath();
    cpSync(before, after, { recursive: true });
    await start(after, toOption);
    await expectWhole(after, to);
    const switching = { ...identityOf(after), formatVersion: 2, engine: to, isSwitching: true };
    const steps: [StorageEngine, (path: string) => void][] = [
      [from, (path) => cpSync(join(after, "database/CURRENT"), join(path, "database.next/CURRENT"))],
      [from, (path) => cpSync(join(after, "database"), join(path, "database.next"), { recursive: true })],
      [to, (path) => writeFileSync(join(path, "identity.json"), JSON.stringify(switching))],
      [to, (path) => rmSync(join(path, "database/CURRENT"))],
      [to, (path) => rmSync(join(path, "database"), { recursive: true })],
      [to, (path) => renameSync(join(path, "database.next"), join(path, "database"))],
      // A forced close of the database, as on a full disk, renames its directory like this.
      [to, (path) => renameSync(join(path, "database"), join(path, "database.closing"))],
    ];
    for (const [engine, step] of steps) {
      step(before);
      const crashed = newPath();
      cpSync(before, crashed, { recursive: true });
      await expectWhole(crashed, engine);
    }
  });

  test("keeps the original database if it is aborted", async () => {
    const path = await filled(fromOption);
    await expect(start(path, toOption, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: "Stopping" });
    await expectWhole(path, from);
  });

  test("is refused if the original database is corrupt", async () => {
    const path = await filled(fromOption);
    flipBit(filesIn(join(path, "database"), /\.(ldb|sst)$/)[0] as string, 100_000);
    const { choice, directory } = await start(path, toOption);
    expect([directory.identity.engine, choice.blocker]).toEqual([from, expect.stringContaining("is damaged")]);
  });

  test.runIf(canMount())("is refused if disk space is short, and reports how much it needs", async () => {
    const disk = new SmallDisk(newPath(), 64);
    onTestFinished(() => disk.remove());
    const path = await filled(fromOption, join(disk.path, "data"));
    expect((await start(path, toOption)).choice.blocker).toMatch(/needs 13\d MiB .* enlarge the volume/);
    await expectWhole(path, from);
  });
});

test("a conversion to RocksDB waits for feature level 3", async () => {
  const path = await filled("leveldb");
  expect((await start(path, "rocksdb", { level: () => 2 })).choice.blocker).toContain("needs feature level 3");
  await expectWhole(path, "LevelDB");
});
