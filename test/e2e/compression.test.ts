/** Checks that `--compression zstd` reaches both kinds of the database's files, and that a node reads them without the flag. */

import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { filesIn } from "../support/storage/disk-stores.ts";

const BYTES_OF_EACH_KIND = 500_000;

test("a node writes SST and blob files with zstd, and reads them with the default compression", async () => {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const { name } = await cluster.startAlone({ flags: ["--compression", "zstd"] });
  // Random hex digits tell the two apart: LZ4 cannot compress them, and zstd halves their size.
  const values = [1000, 5000].flatMap((size) =>
    Array.from({ length: BYTES_OF_EACH_KIND / size }, () => randomBytes(size / 2).toString("hex")),
  );
  await cluster.atAlone((redis) => redis.mset([...values.entries()].flat()));
  await cluster.end("SIGTERM");
  for (const pattern of [/\.sst$/, /\.blob$/]) {
    const files = filesIn(join(cluster.dataOf(name), "database"), pattern);
    const share = files.reduce((sum, path) => sum + statSync(path).size, 0) / BYTES_OF_EACH_KIND;
    expect(share).toBeGreaterThan(0.5);
    expect(share).toBeLessThan(0.7);
  }
  await cluster.startAlone();
  expect(await cluster.atAlone((redis) => redis.mget(Object.keys(values)))).toEqual(values);
});
