/** Tests a node with 384 MiB of memory while many connections write large values faster than gp3 can store them. */

import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { printFigures, scaled, startInCloud } from "../support/cloud/scenario.ts";

const NODE = "node-0";
const CONNECTIONS = 100;
const VALUES_EACH = scaled(80);
const VALUE_BYTES = 100_000;

test("writers that outrun the disk are slowed, and the node stays within its memory limit", async () => {
  const { cluster, cloud } = await startInCloud({ volume: "gp3", nodeCount: 1, memoryMib: 384 });
  await cluster.create({ slots: 64, replicas: 1 });
  const value = randomBytes(VALUE_BYTES);
  const startMs = performance.now();
  const writers = Array.from({ length: CONNECTIONS }, async (_, connection) => {
    const redis = cluster.client(NODE);
    for (let index = 0; index < VALUES_EACH; index++) await redis.set(`${connection}:${index}`, value);
  });
  const failures = (await Promise.allSettled(writers)).filter(({ status }) => status === "rejected");
  printFigures({
    megabytesPerSecond: (CONNECTIONS * VALUES_EACH * VALUE_BYTES) / 1000 / (performance.now() - startMs),
  });
  expect(cloud.memory(NODE).oomKillCount).toBe(0);
  expect(failures).toEqual([]);
  expect(await cluster.client(NODE).dbsize()).toBe(CONNECTIONS * VALUES_EACH);
});
