/** A whole node on a file system that reports 1 TB, of which 40 GB are free. */

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { Redis } from "ioredis";
import { expect, onTestFinished, test, vi } from "vitest";
import { createWholeNode } from "../../support/nodes/whole-node.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

async function startAndWrite(dataDir: string): Promise<string> {
  const node = createWholeNode({ dataDir });
  await node.start();
  const redis = new Redis(node.clientPort, "127.0.0.1");
  const reply = await redis.set("hello", "world").catch((error: Error) => error.message);
  redis.disconnect();
  await node.stop();
  return reply;
}

test("a disk with 4 percent free accepts writes if other programs filled it, but not if the node's own data did", async () => {
  const dataDir = makeFolder();
  const space = { ...fs.statfsSync(dataDir), frsize: 1000, blocks: 1e9, bavail: 4e7 };
  const statfs = vi.spyOn(fs, "statfsSync").mockReturnValue(space);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
  expect(await startAndWrite(dataDir)).toBe("OK");

  // A sparse file of 900 GB simulates the node's own data.
  fs.writeFileSync(join(dataDir, "sparse"), "");
  fs.truncateSync(join(dataDir, "sparse"), 900e9);
  expect(await startAndWrite(dataDir)).toMatch(/^OOM .* less than 46.6 GiB/);
});
