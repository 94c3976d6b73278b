/** Tests, with the real storage engine, that the disk space of deleted data is freed. */

import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { generationRange } from "../../../../node/engine/format/key-codec.ts";
import { sumBlobs } from "../../../../node/engine/rocksdb/blob-files.ts";
import { RocksStore } from "../../../../node/engine/rocksdb/rocksdb-store.ts";
import { ALL_KEYS } from "../../../../node/storage/conversion.ts";
import { BlobCollector } from "../../../../node/storage/space/blob-collector.ts";
import { startDiskNode } from "../../../support/nodes/disk-node.ts";
import { filesIn, putAll, SMALL_TUNING } from "../../../support/storage/disk-stores.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
const keyOf = (i: number) => Buffer.concat([generationRange(1).gte, Buffer.from(`x${i}`)]);
const sizeOf = (location: string) =>
  filesIn(location, /\.(sst|blob|log)$/).reduce(
    (sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0),
    0,
  );

/** Opens a store with 12 MiB of values in `fileCount` blob files. In each file, every second value is garbage. */
async function halfDeadStore(fileCount: number) {
  const store = new RocksStore({ location: makeFolder(), tuning: { ...SMALL_TUNING, memtableBytes: 64 * MIB } });
  await store.open();
  onTestFinished(() => store.close());
  const values = Array.from({ length: 768 }, (_, i) => [keyOf(1000 + i), randomBytes(16_384)] as const);
  const length = values.length / fileCount;
  for (let at = 0; at < values.length; at += length) {
    await putAll(store, values.slice(at, at + length));
    await store.compact({ gte: keyOf(1000 + at), lt: keyOf(1001 + at) });
  }
  const batch = store.newBatch();
  for (const [i, [key]] of values.entries()) if (i % 2 === 1) batch.delete(key);
  await store.write(batch, { sync: true });
  await store.compact(ALL_KEYS);
  const deadBytes = async () => sumBlobs((await store.fileUse()).blobs, "deadBytes");
  expect(await deadBytes()).toBeGreaterThan(4 * MIB);
  return { store, deadBytes, kept: values.filter((_, i) => i % 2 === 0) };
}

test.each([2, 24])("blob collection removes all dead values and keeps the live ones: %i files", async (fileCount) => {
  const { store, deadBytes, kept } = await halfDeadStore(fileCount);
  await new BlobCollector(store, () => true).collect(0);
  expect(await deadBytes()).toBe(0);
  const entries = await store.iterate(ALL_KEYS).next(1000);
  expect(entries.length).toBe(kept.length);
  expect(kept.every(([key, value], i) => entries[i]?.key.equals(key) && entries[i].value.equals(value))).toBe(true);
});

test("blob collection needs some free space, but less than the size of the live values", async () => {
  const { store, deadBytes } = await halfDeadStore(24);
  const before = await deadBytes();
  await new BlobCollector(store, () => false).collect(0);
  expect(await deadBytes()).toBe(before);
  // 12 MiB are less than the 6 MiB of live values plus the 8 MiB of slack that a compaction reserves.
  await new BlobCollector(store, (sizeBytes) => sizeBytes < 12 * MIB).collect(MIB);
  expect(await deadBytes()).toBeLessThanOrEqual(MIB);
});

test("an idle node frees disk space after DEL, expiry or FLUSHALL, even across a restart", async () => {
  const keys = Array.from({ length: 600 }, (_, i) => `key ${i}`);
  const run = async (commands: readonly string[][], isRestarted: boolean) => {
    const dataDir = makeFolder();
    const database = join(dataDir, "database");
    const node = await startDiskNode(dataDir);
    await node.send(keys.map((key) => ["SET", key, randomBytes(24_000).toString("base64")]));
    await node.stop();
    const full = await startDiskNode(dataDir);
    expect(sizeOf(database)).toBeGreaterThan(12 * MIB);
    await full.send([...commands, ["SAVE"]]);
    if (isRestarted) await full.stop().then(() => startDiskNode(dataDir));
    await waitFor(() => sizeOf(database) < 2 * MIB, { timeoutMs: 50_000 });
  };
  const deletes = keys.map((key) => ["DEL", key]);
  const expiries = keys.map((key) => ["PEXPIRE", key, "1"]);
  await Promise.all([run(expiries, false), run(deletes, true), run([["FLUSHALL"]], true)]);
}, 60_000);

test("COMPACT accepts Pika's argument forms, and INFO then shows is_compact:Yes", async () => {
  const { ask, send } = await startDiskNode(makeFolder());
  expect(await ask("INFO", "stats")).toContain("is_compact:No");
  const valid = [[], ["ALL"], ["hash"], ["db0,db15"], ["db1", "zset"]];
  expect(await send(valid.map((words) => ["COMPACT", ...words]))).toEqual(valid.map(() => "OK"));
  expect(await ask("INFO", "stats")).toContain("is_compact:Yes");
  for (const words of [["db16"], [""], ["all", "db0"], ["db0", "db1"], ["db0", "all", "all"]]) {
    expect(JSON.stringify(await ask("COMPACT", ...words))).toContain("use COMPACT [db0,db1,...]");
  }
});
