/** Tests RocksDB with flipped bits in their files, and with the leftovers of crashes, which must not count as damage. */

import { cpSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inject, test } from "vitest";
import { findDamagedLog } from "../../../../node/base/level-files/record-log.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { isStoreDamage } from "../../../../node/engine/store/store.ts";
import { ALL_KEYS } from "../../../../node/storage/conversion.ts";
import { budget } from "../../../support/random-budget.ts";
import { checkStore, createDiskStore, filesIn, flipBit, putAll } from "../../../support/storage/disk-stores.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";

const root = makeSuiteFolder();
let count = 0;

const random = new Prng(inject("seed"));
/** The test entries. Some values are large enough for blob files, and some are all zeros, like an incomplete write. */
const ENTRIES = Array.from({ length: 2000 }, (_, i) => {
  const value = Buffer.from(Array.from({ length: i % 20 === 0 ? 5000 : 400 }, () => random.nextBelow(256)));
  return [
    Buffer.from(`key ${String(i).padStart(4, "0")}`),
    i % 100 === 1 && i < 500 ? Buffer.alloc(2000) : value,
  ] as const;
});

/** A copy of an open database, as a crash would leave it: 1,000 entries in ten batches, all in the write-ahead log. */
async function crashed() {
  const [location, copy] = [join(root, `${count++}`), join(root, `${count++}`)];
  const store = createDiskStore(location);
  await store.open();
  for (let i = 0; i < 1000; i += 100) await putAll(store, ENTRIES.slice(i, i + 100));
  cpSync(location, copy, { recursive: true });
  await store.close();
  return { location: copy, log: filesIn(copy, /^\d+\.log$/).at(-1) as string };
}

async function compacted() {
  const location = join(root, `${count++}`);
  const store = createDiskStore(location);
  await store.open();
  await putAll(store, ENTRIES);
  await store.compact(ALL_KEYS);
  await store.close();
  return location;
}

test("every flipped bit in the write-ahead log or the manifest is found before the database opens", async () => {
  const { location, log } = await crashed();
  expect(await findDamagedLog(location)).toBeUndefined();
  for (const path of [log, ...filesIn(location, /^MANIFEST/)]) {
    const { size } = statSync(path);
    const offsets = [0, 4, 5, 6, size - 1, ...Array.from({ length: budget(100) }, () => random.nextBelow(size))];
    // Skip the last bytes of each 32 KiB log block, because they may be padding.
    for (const offset of offsets.filter((offset) => offset % 32_768 < 32_762)) {
      const bit = random.nextBelow(8);
      flipBit(path, offset, bit);
      expect([offset, (await findDamagedLog(location))?.path]).toEqual([offset, path]);
      flipBit(path, offset, bit);
    }
  }
  flipBit(log, 100_000);
  const refusal = { code: "StoreCorrupt", message: expect.stringContaining(`${log}: the record at offset 98304`) };
  await expect(createDiskStore(location).open()).rejects.toMatchObject(refusal);
});

test("a flipped bit in the last record's length is not mistaken for an incomplete write", async () => {
  const { location, log } = await crashed();
  const lengthAt = statSync(log).size - (statSync(log).size % 32_768) + 4;
  for (let bit = 0; bit < 16; bit++) {
    flipBit(log, lengthAt + (bit >> 3), bit & 7);
    expect([bit, (await findDamagedLog(location))?.path]).toEqual([bit, log]);
    flipBit(log, lengthAt + (bit >> 3), bit & 7);
  }
});

test("a write-ahead log that is truncated, or has a hole in its last batch, does not count as corrupt", async () => {
  const { location, log } = await crashed();
  const whole = readFileSync(log);
  for (let run = 0; run < budget(100); run++) {
    writeFileSync(log, whole);
    truncateSync(log, random.nextBelow(whole.length));
    expect(await findDamagedLog(location)).toBeUndefined();
  }
  const page = whole.length - (whole.length % 4096) - 8192;
  writeFileSync(log, Buffer.from(whole).fill(0, 4096, 8192));
  expect(await findDamagedLog(location)).toMatchObject({ path: log });
  writeFileSync(log, Buffer.from(whole).fill(0, page, page + 4096));
  const store = createDiskStore(location);
  await store.open();
  expect([899, 900].map((i) => store.getSync(ENTRIES[i]?.[0] as Buffer) !== undefined)).toEqual([true, false]);
  await store.close();
});

test("a flipped bit in an SST or blob file is either detected or changes no value", async () => {
  const outcomes = { found: 0, harmless: 0 };
  for (let run = 0; run < budget(16); run++) {
    // Use a new database for each run: RocksDB's block cache outlives a database, and would hide the flipped bit.
    const location = await compacted();
    const store = createDiskStore(location);
    const paths = filesIn(location, /\.(sst|blob)$/);
    const path = paths[run % paths.length] as string;
    const { size } = statSync(path);
    // Every fourth run flips a bit near the end of the file, where the index, the filter and the footer are.
    const offset = run % 4 === 0 ? size - 1 - random.nextBelow(8000) : random.nextBelow(size);
    flipBit(path, offset, run % 8);
    try {
      await store.open();
      const values = await store.getMany(ENTRIES.map(([key]) => key));
      expect(ENTRIES.filter(([, value], i) => !values[i]?.equals(value))).toEqual([]);
      await checkStore(store);
      outcomes.harmless++;
    } catch (error) {
      if (!isStoreDamage(error)) throw error;
      await expect(
        store
          .close()
          .then(() => store.open())
          .then(() => checkStore(store)),
      ).rejects.toSatisfy(isStoreDamage);
      outcomes.found++;
    }
    await store.close();
  }
  expect(outcomes.found).toBeGreaterThan(outcomes.harmless);
});
