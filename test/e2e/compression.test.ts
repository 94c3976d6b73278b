/** zstd needs no feature level: a cluster that has used it can still roll back to 0.5.0. */

import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { filesIn } from "../support/storage/disk-stores.ts";

const LAST_WITHOUT_ZSTD = "1636d83f";
const NAME = "node-0";
const BYTES_OF_EACH_KIND = 500_000;

test.runIf(hasCommit(LAST_WITHOUT_ZSTD, "the rollback from zstd"))(
  "0.5.0 reads SST and blob files that a node has written with zstd",
  async () => {
    const [old, cluster] = [new ProgramCopy(LAST_WITHOUT_ZSTD), new ProcessCluster()];
    onTestFinished(() => cluster.remove().finally(() => old.remove()));
    await old.bundle();
    await cluster.startManager({ program: old.program });
    await cluster.startNode({ name: NAME, flags: ["--compression", "zstd"] });
    await cluster.create({ slots: 1, replicas: 1 });
    // Random hex digits tell the two apart: LZ4 cannot compress them, and zstd halves their size.
    const values = [1000, 5000].flatMap((size) =>
      Array.from({ length: BYTES_OF_EACH_KIND / size }, () => randomBytes(size / 2).toString("hex")),
    );
    await cluster.at(NAME, (redis) => redis.mset([...values.entries()].flat()));
    await cluster.end("SIGTERM", [NAME]);
    for (const pattern of [/\.sst$/, /\.blob$/]) {
      const files = filesIn(join(cluster.dataOf(NAME), "database"), pattern);
      const share = files.reduce((sum, path) => sum + statSync(path).size, 0) / BYTES_OF_EACH_KIND;
      expect(share).toBeGreaterThan(0.5);
      expect(share).toBeLessThan(0.7);
    }

    await cluster.startNode({ name: NAME, program: old.program });
    await cluster.whenReady();
    expect(await cluster.at(NAME, (redis) => redis.mget(Object.keys(values)))).toEqual(values);
  },
);
