import { readdirSync } from "node:fs";
import { afterEach, beforeAll, expect, test } from "vitest";
import { packDocument } from "../../../../backup/archive/container.ts";
import type { StoredBase } from "../../../../backup/archive/core/chain.ts";
import { baseFolder, basePartKey, tableFolder, tableKey } from "../../../../backup/archive/names.ts";
import { type BaseCopy, packPart } from "../../../../backup/archive/objects.ts";
import { ArchiveCopies } from "../../../../backup/standby/copies/archive-copies.ts";
import type { SlotCopy, SlotStep } from "../../../../backup/standby/ports.ts";
import { present } from "../../../../node/base/assert.ts";
import { ByteWriter } from "../../../../node/base/bytes/byte-writer.ts";
import { writeEntry } from "../../../../node/base/bytes/entry-view.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { sizeOfEntries } from "../../../../node/shard/copies/copy-ranges.ts";
import { FOLDER, ORDERS } from "../../../support/backup/archiver-world.ts";
import { MemoryObjectStore } from "../../../support/backup/memory-object-store.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";
import { CLUSTER } from "../../../support/topology-arbitrary.ts";

const OPTIONS = { cacheBytes: 16 * 1024 * 1024, segmentBytes: 4 * 1024 * 1024 };
const { signal } = new AbortController();
const store = new MemoryObjectStore();
const scratchDirectory = makeSuiteFolder();
const copies = new ArchiveCopies({ store, clock: new SystemClock(), logger: silentLogger, scratchDirectory });
let base: StoredBase;
let step: SlotStep;
let digests: { readonly base: string; readonly last: string };

async function storeBase(node: TestDataPlane, table = FOLDER): Promise<StoredBase> {
  const source = await node.replica(0).openSnapshot(undefined, true);
  const folder = baseFolder(table, 0, { timeMs: 5, run: "0".repeat(16) });
  const totals = { partCount: 0, entryCount: 0, sizeBytes: 0, storedBytes: 0 };
  for (let some = await source.next(500_000); some.length > 0; some = await source.next(500_000)) {
    const body = new ByteWriter();
    for (const entry of some) writeEntry(body, entry);
    const header = { slot: 0, timeMs: 5, part: totals.partCount++, entryCount: some.length };
    await store.put(basePartKey(folder, header.part), await packPart(header, body.written()));
    totals.entryCount += some.length;
    totals.sizeBytes += sizeOfEntries(some);
  }
  await source.close();
  const { position, nowMs, keyCount, expiringCount } = source;
  return { folder, copy: { slot: 0, timeMs: 5, logAfterMs: 4, position, nowMs, keyCount, expiringCount, ...totals } };
}

/** Applies the copy to the leader of a new standby, closes the copy, and returns a digest of the slot's data. */
async function digestOf(copy: SlotCopy, options = OPTIONS): Promise<string> {
  const replica = (await new TestDataPlane(new TestDisk(), options).lead(1)).replica(0);
  try {
    const staged = await replica.openCopy(copy.state);
    for await (const entries of copy.entries) await staged.write(entries);
    await staged.finish();
    await staged.apply([]);
    return await replica.digest();
  } finally {
    await copy.close();
  }
}

function changeBase(changes: Partial<BaseCopy>): StoredBase {
  return { ...base, copy: { ...base.copy, ...changes } };
}

beforeAll(async () => {
  const table = { ...ORDERS, clusterId: CLUSTER, leaders: "Spread" };
  await store.put(tableKey(FOLDER), packDocument(table));
  const node = await new TestDataPlane(new TestDisk(), OPTIONS).lead(1);
  const replica = node.replica(0);
  for (let i = 0; i < 100; i++) await node.run(0, "SET", `key-${i}`, "v".repeat(20_000), "PX", 1000);
  await node.run(0, "SADD", "set", ...Array.from({ length: 200 }, (_, i) => `member-${i}`));
  await node.endTurn();
  base = await storeBase(node);
  const baseDigest = await replica.digest();
  await node.run(0, "SPOP", "set", 50);
  await node.run(0, "PEXPIRE", "key-1", 5000);
  node.database = 2;
  for (let i = 0; i < 30; i++) await node.run(0, "SET", `later-${i}`, "w".repeat(20_000));
  await node.endTurn();
  const bodies = present(replica.entriesFrom(base.copy.position.index + 1, Number.POSITIVE_INFINITY), "the log");
  async function* entries(): AsyncGenerator<Buffer> {
    yield* bodies;
  }
  step = { slot: 0, copy: { base, cause: "Gap" }, last: replica.last, entries };
  digests = { base: baseDigest, last: await replica.digest() };
});

afterEach(() => expect(readdirSync(scratchDirectory)).toEqual([]));

test("openBase reproduces a slot from a base copy with several parts", async () => {
  expect(base.copy.partCount).toBeGreaterThan(3);
  expect(await digestOf(await copies.openBase(base, signal))).toBe(digests.base);
});

test("openReplayed creates no scratch database if there are no log entries to replay", async () => {
  const copy = await copies.openReplayed({ ...step, last: base.copy.position }, signal);
  expect(readdirSync(scratchDirectory)).toEqual([]);
  expect(await digestOf(copy)).toBe(digests.base);
});

test.each([
  ["lacks a part", () => ({ partCount: base.copy.partCount - 1 })],
  ["names a missing part", () => ({ partCount: base.copy.partCount + 1 })],
  ["has the parts of another copy", () => ({ timeMs: 6 })],
])("reading a base copy fails with ArchiveDamaged if the copy %s", async (_, change) => {
  const copy = await copies.openBase(changeBase(change()), signal);
  await expect(digestOf(copy)).rejects.toMatchObject({ code: "ArchiveDamaged" });
});

test("a base copy yields no more entries after it is closed", async () => {
  const copy = await copies.openBase(base, signal);
  const entries = copy.entries[Symbol.asyncIterator]();
  expect((await entries.next()).done).toBe(false);
  await copy.close();
  expect((await entries.next()).done).toBe(true);
});

test("concurrent openReplayed calls run one at a time, and each reproduces the source slot", async () => {
  const [first, second] = [copies.openReplayed(step, signal), copies.openReplayed(step, signal)];
  expect((await first).state.position).toEqual(step.last);
  expect(await digestOf(await first)).toBe(digests.last);
  const copy = await second;
  await (await first).close();
  expect(await digestOf(copy)).toBe(digests.last);
});

test("openReplayed fails with ArchiveDamaged if the log ends before the requested position", async () => {
  const opening = copies.openReplayed({ ...step, last: { ...step.last, index: step.last.index + 1 } }, signal);
  await expect(opening).rejects.toMatchObject({ code: "ArchiveDamaged", message: expect.stringContaining("ends at") });
});

test("openReplayed stops when its signal aborts", async () => {
  const stopping = new AbortController();
  const entries = () => {
    stopping.abort();
    return step.entries(signal);
  };
  await expect(copies.openReplayed({ ...step, entries }, stopping.signal)).rejects.toMatchObject({
    name: "AbortError",
  });
});

test("openReplayed fails with ScratchFull before reading a slot that is too large for the scratch directory", async () => {
  const copy = { base: changeBase({ storedBytes: 2 ** 52, partCount: 99 }), cause: "Gap" } as const;
  const refusal = { code: "ScratchFull", message: expect.stringContaining("copying slot 0 again needs") };
  await expect(copies.openReplayed({ ...step, copy }, signal)).rejects.toMatchObject(refusal);
});

test("a copy of an approximate slot, plain or replayed, fills an approximate slot and is refused by an exact one", async () => {
  const approximate = { ...OPTIONS, isApproximate: () => true };
  const table = { ...ORDERS, clusterId: "a".repeat(32), leaders: "Spread", keyCount: "Approximate" };
  const folder = tableFolder(table.clusterId, table);
  await store.put(tableKey(folder), packDocument(table));
  const node = await new TestDataPlane(new TestDisk(), { ...approximate, cacheBytes: 64 * 1024 }).lead(1);
  const replica = node.replica(0);
  for (let i = 0; i < 600; i++) {
    await node.run(0, "SET", `key-${i % 300}`, "v".repeat(1000), "PX", 100_000);
    if (i % 30 === 0) await node.endTurn().then(() => node.plane.engine.flusher.flushAll());
  }
  await node.endTurn();
  const [own, ownDigest] = [await storeBase(node, folder), await replica.digest()];
  expect(own.copy.keyCount).toBeGreaterThan(300);
  await node.run(0, "SET", "key-1", "later");
  await node.run(0, "APPEND", "key-2", "later");
  await node.endTurn();
  async function* entries(): AsyncGenerator<Buffer> {
    yield* present(replica.entriesFrom(own.copy.position.index + 1, Number.POSITIVE_INFINITY), "the log");
  }
  const ownStep: SlotStep = { slot: 0, copy: { base: own, cause: "Gap" }, last: replica.last, entries };
  for (const [open, digest] of [
    [() => copies.openBase(own, signal), ownDigest],
    [() => copies.openReplayed(ownStep, signal), await replica.digest()],
  ] as const) {
    expect(await digestOf(await open(), approximate)).toBe(digest);
    await expect(digestOf(await open(), OPTIONS)).rejects.toThrow("create it again with keyCount: Approximate");
  }
});
