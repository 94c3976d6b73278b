/** Tests the survey of hot and large keys, and OBJECT FREQ, on three linked nodes. Node 0 leads, and node 2 forwards. */

import { expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { surveyKeys } from "../../../../node/member/insight/key-survey.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { sendMany } from "../../../support/clients/common-calls.ts";
import type { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";

const NOT_TRACKED = "An LFU maxmemory policy is not selected";

function survey(nodes: LinkedNodes, node = 0, random = new Prng(1)) {
  const { executors: shards, engine } = nodes.node(node).plane;
  // Freeze the clock, so that the survey does not hit its time limit on a slow machine.
  const clock = new SystemClock();
  const nowMs = clock.monotonicMs();
  clock.monotonicMs = () => nowMs;
  return surveyKeys(
    { clock, shards, engine, random: () => random.nextFloat() },
    tableId(1),
    new AbortController().signal,
  );
}

test("the hot-key survey counts forwarded commands, commands in scripts and reads on followers", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  // Send the lighter load first. After the heavier one, the sampling rate would be too low to notice it.
  await sendMany(client, 2000, (i) => (i % 2 ? "INCR k" : "TTL asked"));
  await client.call("SELECT 3");
  await client.call(["EVAL", "for i = 1, 20000 do redis.call('GET', KEYS[1]) end", "1", "k"]);
  expect((await survey(nodes)).hot.map(({ database, key }) => [database, key])).toEqual([
    [3, "k"],
    [0, "k"],
  ]);
  await nodes.caughtUp();
  const reader = nodes.client(1);
  await reader.call("READONLY");
  await sendMany(reader, 300, () => "GET other");
  expect((await survey(nodes, 1)).hot.map(({ key }) => key)).toEqual(["other"]);
  expect(await reader.call("PIKA FREQ k")).toBeGreaterThan(0);
});

test("the survey finds the large keys among 6,000 small ones, and reports their current sizes", async () => {
  const nodes = await openNodes({ cacheBytes: 256 * 1024 });
  const client = nodes.client(2);
  const listed = async () => (await survey(nodes)).large.filter(({ sizeBytes }) => sizeBytes > 1000);
  await client.call(["SET", "written", "v".repeat(200_000)]);
  await client.call(["EVAL", "redis.call('SET', KEYS[1], string.rep('v', 100000))", "1", "scripted"]);
  await sendMany(client, 3000, (i) => `RPUSH grown ${"e".repeat(20)}${i}`);
  await sendMany(client, 6000, (i) => `SET small${i} v`);
  await nodes.flush();
  const first = await survey(nodes);
  expect(first.totalKeys).toBe(6003);
  expect(first.sampledKeys).toBeLessThan(2100);
  expect(await listed()).toMatchObject([
    { key: "written", type: "string", sizeBytes: expect.closeTo(200_000, -4) },
    { key: "scripted" },
    { key: "grown", type: "list" },
  ]);
  await client.pipeline("DEL written", "SET scripted v");
  expect(await listed()).toMatchObject([{ key: "grown" }]);
  await client.call("FLUSHALL");
  expect(await survey(nodes)).toMatchObject({ large: [], totalKeys: 0 });
});

test("random sampling finds a large key that no recent command has accessed", async () => {
  const nodes = await openNodes();
  const client = nodes.client(0);
  await client.pipeline("SELECT 5", "SETRANGE cold 50000 v");
  await sendMany(client, 500, (i) => `SET small${i} v`);
  await nodes.flush();
  nodes.node(0).plane.executors.sampler.forget(tableId(1));
  const { large, sampledKeys } = await survey(nodes);
  expect([sampledKeys, large[0]]).toMatchObject([501, { key: "cold", database: 5 }]);
});

test("OBJECT FREQ works right after a SCAN or with an LFU policy, and otherwise returns Redis's error", async () => {
  const nodes = await openNodes();
  const client = nodes.client(2);
  await client.pipeline("SET hot v", "SET cold v");
  await sendMany(client, 1000, () => "GET hot");
  const ask = async (...lines: string[]) => (await client.pipeline(...lines)).slice(1);
  const [hot, ...others] = await ask("SCAN 0", "OBJECT FREQ hot", "OBJECT FREQ cold", "OBJECT FREQ absent");
  expect(hot).toBeCloseTo(10 * Math.log2(1000), -1.3);
  expect(others).toEqual([0, null]);
  expect(JSON.stringify(await ask("PING", "OBJECT FREQ hot"))).toContain(NOT_TRACKED);
  nodes.limit({ maxBytes: 1e9, evictionPolicy: "allkeys-lfu" });
  expect(await ask("PING", "OBJECT FREQ cold")).toEqual([0]);
});
