/**
 * After `pika down`, the node that leads the most slots loses its database. The cluster must start without manual intervention.
 */

import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { afterEach, beforeEach, expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { readTopologyFile } from "../../node/member/topology-file.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT } from "../support/processes/program.ts";

/** The quickstart, with `orders` as an asynchronous table. Its followers can take over only because of their stop records. */
const MANIFEST = readFileSync(join(ROOT, "examples/quickstart.yaml"), "utf8").replace(
  "  slots: 16\n",
  "$&  replication: Asynchronous\n",
);
const KEYS = Array.from({ length: 500 }, (_, i) => `key-${i}`);
const LOGINS = [{}, { username: "orders", password: "quick-start-only" }];

let cluster: LocalClusterProcess;
beforeEach(async () => {
  cluster = await LocalClusterProcess.create("demo", 3);
});
afterEach(() => cluster.remove());

async function inEachTable<T>(ask: (redis: Redis, key: string) => Promise<T>): Promise<T[][]> {
  const clients = LOGINS.map((login) => cluster.client(0, login));
  try {
    return await Promise.all(clients.map((redis) => Promise.all(KEYS.map((key) => ask(redis, key)))));
  } finally {
    for (const redis of clients) redis.disconnect();
  }
}

/** Returns the name of the node that leads the most slots, according to the newest topology file of the stopped cluster. */
async function findBusiestLeader(): Promise<string> {
  const stored = await Promise.all(
    [0, 1, 2].map((node) => readTopologyFile(cluster.dataOf(`node-${node}`), undefined)),
  );
  const [newest] = stored.flatMap((topology) => topology ?? []).toSorted((a, b) => b.epoch - a.epoch);
  const { assignments, nodes } = present(newest, "a topology");
  const leaders = [...assignments.values()].flat().flatMap(({ replicas, leader }) => replicas[leader]?.node ?? []);
  const [busiest] = [...Map.groupBy(leaders, (node) => node)].toSorted(([, a], [, b]) => b.length - a.length);
  return `node-${nodes.get(present(busiest, "a leader")[0])?.name.at(-1)}`;
}

test("if a leader loses its database after a clean shutdown, followers take over at the restart and lose no write", {
  timeout: 240_000,
}, async () => {
  const started = await cluster.up(cluster.writeManifest(MANIFEST, "Together"));
  expect(started).toMatchObject({ code: 0, stdout: expect.stringMatching(/table orders: .*asynchronous/) });
  await inEachTable((redis, key) => redis.set(key, key));
  expect(await cluster.down()).toMatchObject({ code: 0 });
  const directory = cluster.dataOf(await findBusiestLeader());
  rmSync(join(directory, "database"), { recursive: true });

  // Start with the quickstart's own detection time.
  // A longer one would widen the loss window, within which any follower may take over.
  expect(await cluster.up(cluster.write("cluster.yaml", MANIFEST))).toMatchObject({ code: 0 });
  await cluster.ready();
  expect(await inEachTable((redis, key) => redis.get(key))).toEqual([KEYS, KEYS]);
  expect(readdirSync(directory).filter((name) => name.startsWith("retired-"))).toHaveLength(1);
});
