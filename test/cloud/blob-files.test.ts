/** Tests read-ahead when a scan reads hundreds of blob files at once, and the page cache holds only about a fifth of them. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createReadAheadCheck } from "../../node/storage/speed/device-read-ahead.ts";
import { printFigures } from "../support/cloud/scenario.ts";
import { runTool } from "../support/cloud/tools.ts";
import { Volume } from "../support/cloud/volume.ts";
import { MemoryGroup } from "../support/limits/memory-group.ts";
import { BLOB_READER, type BlobWork, VALUE_BYTES, writeBlobs } from "../support/storage/blob-reader.ts";
import { filesIn } from "../support/storage/disk-stores.ts";

const FILE_COUNT = 300;
const VALUES_PER_FILE = 300;
const VALUE_COUNT = FILE_COUNT * VALUES_PER_FILE;
const MEMORY_BYTES = 128 * 2 ** 20;

test("scans and compactions of 300 blob files read ahead, and random reads do not pay for it", {
  timeout: 600_000,
}, async () => {
  const volume = await Volume.create("unlimited");
  onTestFinished(() => volume.remove());
  const memory = new MemoryGroup(MEMORY_BYTES);
  onTestFinished(() => memory.remove());
  const location = join(volume.path, "database");
  await writeBlobs(location, FILE_COUNT, VALUES_PER_FILE);
  expect(filesIn(location, /\.blob$/).length).toBeGreaterThan(1.4 * FILE_COUNT);
  await volume.limit("gp3");

  const measure = async (work: BlobWork) => {
    await volume.dropPageCache();
    const before = volume.counts;
    const reader = [process.execPath, BLOB_READER, location, work, `${VALUE_COUNT}`];
    await runTool(["sh", "-c", `${memory.entrance}; exec "$0" "$@"`, ...reader]);
    const figures = {
      reads: volume.counts.reads - before.reads,
      readBytes: volume.counts.readBytes - before.readBytes,
    };
    printFigures({ work, ...figures });
    return figures;
  };
  const scan = await measure("scan");
  expect.soft(scan.reads).toBeLessThan(0.25 * VALUE_COUNT);
  expect.soft(scan.readBytes).toBeLessThan(1.5 * VALUE_COUNT * VALUE_BYTES);
  const [alone, beside] = [await measure("get"), await measure("getBesideScans")];
  expect.soft(beside.reads).toBeLessThan(1.1 * alone.reads);
  expect.soft((await measure("compact")).reads).toBeLessThan(0.25 * VALUE_COUNT);
});

test("a node notices a large read-ahead of its volume, and its correction", async () => {
  const volume = await Volume.create("unlimited", 2 ** 26);
  onTestFinished(() => volume.remove());
  const check = createReadAheadCheck(volume.path);
  const reported = [4096, 128].map((sizeKib) => {
    writeFileSync(join(volume.home, "block/queue/read_ahead_kb"), `${sizeKib}`);
    return check(2 ** 30);
  });
  expect(reported).toEqual([4096, undefined]);
});
