/** Tests bulk writes on RocksDB. test/sim/engine/bulk-mutants.ts has a bug for each trap. */

import { randomBytes } from "node:crypto";
import { cpSync, readFileSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { LAST_BATCH_FILE } from "../../../node/storage/batch-marks.ts";
import { NodeStore } from "../../../node/storage/node-store.ts";
import { canMount, SmallDisk } from "../../support/limits/small-disk.ts";
import { createDiskStore, filesIn, putAll } from "../../support/storage/disk-stores.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const BATCH_COUNT = 4;
/** All values together fit one memtable. */
const VALUE_BYTES = 2000;
const keysOf = (batch: number) => Array.from({ length: 100 }, (_, i) => Buffer.from(`key ${batch} ${i}`));
const KEYS = Array.from({ length: BATCH_COUNT }, (_, batch) => keysOf(batch)).flat();

/** The store may not compact, as on a low disk. That must not keep a bulk write from becoming durable. */
async function openStore(location = join(makeFolder(), "database")) {
  const disk = createDiskStore(location);
  const store = new NodeStore(disk, { location, onDamage: () => {}, mayCompact: () => false });
  await store.open();
  onTestFinished(() => store.close().catch(() => undefined));
  return { store, disk, location };
}

async function* makeBatches(store: NodeStore, afterBatch: (number: number) => unknown = () => {}) {
  for (let number = 0; number < BATCH_COUNT; number++) {
    const batch = store.newBatch();
    for (const key of keysOf(number)) batch.put(key, randomBytes(VALUE_BYTES));
    yield batch;
    await afterBatch(number);
  }
}

/** Returns the files as a kill would leave them now. */
function copyOf(location: string): string {
  const copy = join(makeFolder(), "database");
  cpSync(location, copy, { recursive: true });
  return copy;
}

async function countFound(store: NodeStore): Promise<number> {
  return (await store.getMany(KEYS)).filter((value) => value !== undefined).length;
}

test("a bulk write bypasses the write-ahead log, and is durable when it returns", async () => {
  const { store, location } = await openStore();
  let logBytes = 0;
  const measureLog = () => {
    logBytes = filesIn(location, /\.log$/).reduce((sum, path) => sum + statSync(path).size, 0);
  };
  await store.writeBulk(makeBatches(store, measureLog));
  expect(logBytes, "written twice").toBeLessThan(VALUE_BYTES);
  const copy = await openStore(copyOf(location)).catch(() => undefined);
  expect(copy && (await countFound(copy.store)), "lost batches").toBe(KEYS.length);
});

test("a kill during a bulk write is not taken for damage, even if another write was started meanwhile", async () => {
  const { store, location } = await openStore();
  await putAll(store, [[Buffer.from("before"), Buffer.of(1)]]);
  const lastBatch = readFileSync(join(location, LAST_BATCH_FILE), "latin1");
  const copies: string[] = [];
  let other: Promise<void> | undefined;
  const interfere = async () => {
    other ??= putAll(store, [[Buffer.from("other"), Buffer.of(1)]]);
    // These reads take as long as the other write would.
    for (let i = 0; i < 20; i++) await store.readRanges([]);
    copies.push(copyOf(location));
  };
  await store.writeBulk(makeBatches(store, interfere));
  await other;
  for (const copy of copies) {
    expect(readFileSync(join(copy, LAST_BATCH_FILE), "latin1"), "early mark").toBe(lastBatch);
    const { store: restarted } = await openStore(copy);
    expect(["before", "other"].map((key) => restarted.getSync(Buffer.from(key))?.length)).toEqual([1, undefined]);
  }
});

test("the loss of a bulk write is detected", async () => {
  const { store, location } = await openStore();
  await putAll(store, [[Buffer.from("before"), Buffer.of(1)]]);
  await store.close();
  await store.open();
  const manifestOf = (directory: string) => filesIn(directory, /^MANIFEST/).at(-1) as string;
  const { size } = statSync(manifestOf(location));
  await store.writeBulk(makeBatches(store));
  const copy = copyOf(location);
  truncateSync(manifestOf(copy), size);
  const failure = await openStore(copy).catch((error: Error) => error.message);
  expect(failure, "unnoticed loss").toEqual(expect.stringContaining("was synced, but the database ends at batch"));
});

test("the loss of a bulk write is detected if only its first batches are left", async () => {
  const { store, disk, location } = await openStore();
  await putAll(store, [[Buffer.from("before"), Buffer.of(1)]]);
  let copy = "";
  // RocksDB may flush a memtable at any time.
  await store.writeBulk(
    makeBatches(store, async (number) => {
      if (number !== BATCH_COUNT - 1) return;
      await disk.flushMemtable();
      copy = copyOf(location);
    }),
  );
  cpSync(join(location, LAST_BATCH_FILE), join(copy, LAST_BATCH_FILE));
  const failure = await openStore(copy).catch((error: Error) => error.message);
  expect(failure, "unnoticed loss").toEqual(expect.stringContaining("was synced, but the database ends at batch"));
});

test.runIf(canMount())(
  "a bulk write fails if the disk fills up meanwhile, and the database can be reopened",
  async () => {
    const disk = new SmallDisk(join(makeFolder(), "disk"), 24);
    onTestFinished(() => disk.remove());
    const { store } = await openStore(join(disk.path, "database"));
    await putAll(store, [[Buffer.from("before"), Buffer.of(1)]]);
    // RocksDB has preallocated its write-ahead log, and would free that space for the flush. An empty log is not replaced.
    await store.close();
    await store.open();
    const outcome = await store.writeBulk(makeBatches(store, () => disk.fillTo(0))).catch(({ code }) => code);
    expect(outcome, "lost batches").toBe("StoreFull");
    await expect(store.writeBulk(makeBatches(store))).rejects.toMatchObject({ code: "StoreFull" });
    await store.close();
    disk.makeRoom();
    const reopened = await store.open().catch(({ message }) => message);
    expect(reopened, "still open").toBeUndefined();
    expect([store.getSync(Buffer.from("before"))?.length, await countFound(store)]).toEqual([1, 0]);
    await store.writeBulk(makeBatches(store));
    await store.close();
    const { store: restarted } = await openStore(join(disk.path, "database"));
    expect(await countFound(restarted)).toBe(KEYS.length);
  },
);
