/** Checks the size verification and the key sampling that quotas use, on the databases of releases. */

import { globSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { SystemClock } from "../../node/base/clock.ts";
import { Engine } from "../../node/engine/engine.ts";
import { engineOptions } from "../../node/engine/engine-options.ts";
import { generationRange, KIND_PAGE, recordKeyOffset } from "../../node/engine/format/key-codec.ts";
import type { StoreEntry } from "../../node/engine/store/store.ts";
import { LevelReader } from "../../node/storage/level-reader.ts";
import { testMemory } from "../support/limits/test-memory.ts";
import { createDiskStore, putAll } from "../support/storage/disk-stores.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { unpackSet } from "./release-set.ts";
import { releasePath } from "./releases.ts";

const ALL = { gte: Buffer.alloc(1), lt: Buffer.alloc(1, 0xff) };
const RECORD_KINDS = [1, 5];

function sizeOf({ key, value }: StoreEntry): number {
  if (key[8] === KIND_PAGE) return 10 + value.length;
  return RECORD_KINDS.includes(key[8] as number) ? key.length - recordKeyOffset(key) + value.length : 0;
}

test.each([
  ["a8365fb", 0],
  // This release's stored size still includes a collection that was deleted just before the node stopped.
  ["40b0731", 46_260],
] as const)("the data of %s", async (release, driftBytes) => {
  const directory = makeFolder();
  unpackSet(releasePath(release, "alone-stopped.tar.br"), directory);
  const released = await LevelReader.open(dirname(globSync(join(directory, "**/CURRENT"))[0] as string), () => {});
  const iterator = released.iterate(ALL);
  const entries = await iterator.next(1_000_000, 2 ** 30);
  await iterator.close();
  await released.close();
  const store = createDiskStore(join(directory, "copy"));
  const engine = new Engine(engineOptions(1024 * 1024), {
    memory: testMemory,
    store,
    clock: new SystemClock(),
    log: { syncExecuted: async () => {} },
    fatal: (error) => expect.unreachable(String(error)),
  });
  await store.open();
  await putAll(
    store,
    entries.map(({ key, value }) => [key, value]),
  );
  await store.close();
  await engine.open();
  let [totalBytes, correctedBytes, keyCount, sampledCount] = [0, 0, 0, 0];
  for (const { table, slot, record } of engine.storedSlots()) {
    const space = engine.openSlot({ table, slot, hashKey: { k0: 0, k1: 0 } }, record.replica);
    const { gte, lt } = generationRange(record.generation);
    const own = entries.filter(({ key }) => key.compare(gte) >= 0 && key.compare(lt) < 0);
    await engine.verifySize(space, new AbortController().signal);
    correctedBytes += record.sizeBytes - space.sizeBytes;
    expect(space).toMatchObject({ isSizeVerified: true, sizeBytes: own.reduce((sum, one) => sum + sizeOf(one), 0) });
    totalBytes += space.sizeBytes;
    keyCount += space.databases?.visibleCount ?? space.keyCount;
    const names = new Set<string>();
    for (let round = 0; round < 8; round++) {
      const sample = await engine.sampler.sample(space, { count: 1024, among: "all", nowMs: 0, random: 0.5 });
      for (const { database, key } of sample) names.add(`${database} ${key}`);
    }
    sampledCount += names.size;
  }
  await engine.close();
  expect(totalBytes).toBeGreaterThan(100_000);
  expect(correctedBytes).toBe(driftBytes);
  expect(sampledCount).toBe(keyCount);
});
