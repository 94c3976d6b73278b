/** Empties the data directory of a real node while it runs. */

import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

function createCluster(): ProcessCluster {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  return cluster;
}

/** Moves the files away instead of deleting them, because the node could create new ones during a recursive deletion. */
function empty(cluster: ProcessCluster, name: string): void {
  const directory = cluster.dataOf(name);
  for (const file of readdirSync(directory)) renameSync(join(directory, file), cluster.dataOf(`deleted-${file}`));
}

test("a leader hands over its slots with every acknowledged write, stops, and returns as a new node", async () => {
  const cluster = createCluster();
  await cluster.startManager();
  for (let i = 0; i < 2; i++) await cluster.startNode();
  await cluster.create({ slots: 4, replicas: 2, leaders: "Together" });
  const [leader = "", follower = ""] = await cluster.byLeads();
  const redis = cluster.client(follower);
  const acknowledged: string[] = [];
  let isWriting = true;
  const writing = (async () => {
    for (let i = 0; isWriting; i++)
      if (await redis.set(`key${i}`, "v").catch(() => false)) acknowledged.push(`key${i}`);
  })();
  await waitFor(() => acknowledged.length > 100);
  empty(cluster, leader);
  const { process } = cluster.member(leader);
  await process.says("the node's identity file is gone");
  await process.ended();
  const countAtStop = acknowledged.length;
  await waitFor(() => acknowledged.length > countAtStop + 10);
  isWriting = false;
  await writing;
  expect(await redis.exists(acknowledged)).toBe(acknowledged.length);
  await cluster.bringBack(leader);
  expect(await cluster.client(leader).exists(acknowledged)).toBe(acknowledged.length);
}, 90_000);

test("a node without managers stops with the reason, and starts again without data", async () => {
  const cluster = createCluster();
  const { name, process } = await cluster.startAlone();
  await cluster.atAlone((redis) => redis.set("key", "v"));
  empty(cluster, name);
  expect(await process.ended()).toBe(1);
  expect(process.output).toContain("identity.json is gone");
  await cluster.startAlone();
  expect(await cluster.atAlone((redis) => redis.dbsize())).toBe(0);
}, 60_000);
