/** Tests `quota.maxBytes` without eviction, through clients of three linked nodes. */

import { expect, test } from "vitest";
import { Metrics } from "../../../node/base/metrics.ts";
import type { Quotas } from "../../../node/quota/quotas.ts";
import { observeQuotas } from "../../../node/status/quota-metrics.ts";
import { sendMany } from "../../support/clients/common-calls.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const OOM = "OOM command not allowed when used memory > 'maxmemory'.";
const VALUE = "v".repeat(1000);
const maxBytes = 100_000;

const errorOf = (reply: unknown) => JSON.stringify(reply);
const isOom = (reply: unknown) => errorOf(reply).includes(OOM);

async function fill(client: RespClient, prefix = "k"): Promise<void> {
  expect(isOom((await sendMany(client, 130, (i) => `SET ${prefix}${i} ${VALUE}`)).at(-1))).toBe(true);
}

test.each([
  ["the leader", 0],
  ["a node that forwards", 2],
])("a full table refuses writes that add data, but serves reads and deletions: client at %s", async (_, index) => {
  const nodes = await openNodes({ quota: { maxBytes } });
  const client = nodes.client(index);
  await fill(client);
  expect(nodes.usedBytes).toBeGreaterThan(maxBytes);
  expect(nodes.usedBytes).toBeLessThan(maxBytes + 1100);
  for (const line of ["HSET h f 1", "INCR n", "MSET a 1 b 2", "COPY k0 c", `APPEND k0 ${"x".repeat(600_000)}`]) {
    expect(errorOf(await client.call(line))).toContain(OOM);
  }
  expect(await client.pipeline("GET k0", "EXPIRE k0 100", "DEL k1 k2 k3", "SET again 1")).toEqual([VALUE, 1, 3, "OK"]);
  await nodes.caughtUp();
  expect(nodes.complaints).toEqual([]);
});

test("a whole transaction is aborted if the table is full when a write is queued or at EXEC", async () => {
  const nodes = await openNodes({ quota: { maxBytes } });
  const [early, late] = [nodes.client(2), nodes.client(2)];
  await early.pipeline("MULTI", "DEL k0", "SET a 1");
  await fill(nodes.client(0));
  expect(errorOf(await early.call("EXEC"))).toContain(`EXECABORT Transaction discarded because of: ${OOM}`);
  await waitFor(() => nodes.table(2).status.isFull, { what: "the other node to know" });
  const replies = await late.pipeline("MULTI", "DEL k0", "SET a 1", "EXEC");
  expect(replies.map(isOom)).toEqual([false, false, true, false]);
  expect(errorOf(replies[3])).toContain("EXECABORT");
  expect((await late.pipeline("MULTI", "STRLEN k0", "DEL k0", "EXEC")).at(-1)).toEqual([1000, 1]);
});

test("a full table refuses scripts as Redis does, based on their flags or at their first write", async () => {
  const nodes = await openNodes({ quota: { maxBytes } });
  const client = nodes.client(2);
  const library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
  expect(await client.call(["FUNCTION", "LOAD", library])).toBe("l");
  await fill(client);
  const run = (script: string) => client.call(["EVAL", script, "0"]);
  const set = "return redis.call('SET', 'a', '1')";
  expect(await run("return redis.call('STRLEN', 'k0')")).toBe(1000);
  expect(isOom(await run(set))).toBe(true);
  expect(await run(`redis.call('DEL', 'none') ${set}`)).toBe("OK");
  expect(isOom(await run("#!lua\nreturn 1"))).toBe(true);
  expect(await run("#!lua flags=no-writes\nreturn 1")).toBe(1);
  expect(await run(`#!lua flags=allow-oom\n${set}`)).toBe("OK");
  expect(isOom(await client.call("FCALL f 0"))).toBe(true);
  expect(isOom(await client.call(["FUNCTION", "LOAD", "REPLACE", library]))).toBe(true);
  expect(await client.call("FUNCTION DELETE l")).toBe("OK");
});

const LARGE = (command: string) => (i: number) => `${command} ${i} ${VALUE}`;
test.each([
  ["DEL of a large hash", LARGE("HSET big"), ["DEL big"]],
  ["UNLINK of a large sorted set", (i: number) => `ZADD big ${i} ${i}${VALUE}`, ["UNLINK big"]],
  ["LTRIM", LARGE("RPUSH big"), ["LTRIM big 0 0"]],
  ["XTRIM", LARGE("XADD big *"), ["XTRIM big MAXLEN 1"]],
  ["FLUSHALL", (i: number) => `SET k${i} ${VALUE}`, ["FLUSHALL"]],
  ["FLUSHDB of one of two databases", (i: number) => `SET k${i} ${VALUE}`, ["FLUSHDB"]],
])("a full table accepts writes again immediately after %s", async (_, lineOf, lines) => {
  const nodes = await openNodes({ quota: { maxBytes }, slots: 1, cacheBytes: 64 * 1024 });
  const client = nodes.client(0);
  await client.pipeline("SELECT 1", "SET other 1", "SELECT 0");
  expect(isOom((await sendMany(client, 130, lineOf)).at(-1))).toBe(true);
  await nodes.flush();
  expect((await client.pipeline(...lines, "SET again 1")).at(-1)).toBe("OK");
  expect(nodes.usedBytes).toBeLessThan(0.25 * maxBytes);
});

test("a full table accepts writes again after keys expire", async () => {
  const nodes = await openNodes({ quota: { maxBytes } });
  const client = nodes.client(0);
  await fill(client);
  await sendMany(client, 50, (i) => `PEXPIRE k${i} 1`);
  await waitFor(async () => (await client.call("SET again 1")) === "OK", { what: "room" });
});

test.each([
  ["evenly", [0, 1, 2]],
  ["to one slot", [1, 1, 1]],
])("fast writers on three nodes exceed the limit by less than 10 percent: writing %s", async (_, slots) => {
  const nodes = await openNodes({ quota: { maxBytes: 500_000 }, isSpread: true });
  const write = (slot: number, index: number) =>
    sendMany(nodes.client(index), 600, (i) => `SET ${nodes.tagOf(slot)}${index}-${i} ${VALUE}`);
  const replies = (await Promise.all(slots.map(write))).flat();
  expect(replies.every((reply) => reply === "OK" || isOom(reply))).toBe(true);
  expect(nodes.usedBytes).toBeGreaterThan(500_000);
  expect(nodes.usedBytes).toBeLessThan(550_000);
});

test("the slots of a node that is down still count towards the limit", async () => {
  const nodes = await openNodes({ quota: { maxBytes }, isSpread: true });
  await sendMany(nodes.client(1), 60, (i) => `SET ${nodes.tagOf(1)}${i} ${VALUE}`);
  const { usedBytes } = nodes;
  await nodes.caughtUp();
  await waitFor(() => [0, 2].every((index) => nodes.table(index).usedBytes === usedBytes), { what: "the reports" });
  await nodes.stopNode(nodes.node(1));
  const replies = await sendMany(nodes.client(0), 60, (i) => `SET ${nodes.tagOf(0)}${i} ${VALUE}`);
  expect(replies.filter((reply) => reply === "OK")).toHaveLength(40);
});

test("the new leader of a consistent table enforces the size limit", async () => {
  const nodes = await openNodes({ quota: { maxBytes }, isConsistent: true });
  const old = await nodes.elected();
  const index = [0, 1, 2].findIndex((one) => nodes.node(one) !== old);
  await sendMany(nodes.client(index), 60, (i) => `SET a${i} ${VALUE}`);
  await nodes.stopNode(old);
  await nodes.elected();
  await fill(nodes.client(index));
  expect(nodes.usedBytes).toBeGreaterThan(maxBytes);
  expect(nodes.usedBytes).toBeLessThan(1.1 * maxBytes);
});

test("adding, raising or removing the quota of a table with data takes effect immediately", async () => {
  const nodes = await openNodes();
  const client = nodes.client(0);
  await sendMany(client, 150, (i) => `SET k${i} ${VALUE}`);
  expect(nodes.quotas[0]?.tables).toEqual([]);
  nodes.limit({ maxBytes });
  expect(isOom(await client.call("SET a 1"))).toBe(true);
  expect(await client.call(["EVAL", "#!lua flags=allow-oom\nreturn redis.call('SET', 'b', '1')", "0"])).toBe("OK");
  await nodes.caughtUp();
  expect(await nodes.client(1).pipeline("READONLY", "GET b")).toEqual(["OK", "1"]);
  nodes.limit({ maxBytes: 2 * maxBytes });
  expect(await client.call("SET a 1")).toBe("OK");
  nodes.limit({ maxBytes });
  nodes.limit(undefined);
  expect(await client.call("SET a 1")).toBe("OK");
  expect(nodes.leaders.map(({ quota }) => quota)).toEqual([undefined, undefined, undefined, undefined]);
});

test("a node that has not heard the size of every slot says so in INFO, and has no metric for the table's size", async () => {
  const nodes = await openNodes();
  await nodes.client(0).ask("SET", "k", VALUE);
  await nodes.stopNode(nodes.node(0));
  nodes.limit({ maxBytes });
  const metrics = new Metrics();
  observeQuotas(metrics, nodes.quotas[2] as Quotas);
  expect(await nodes.client(2).call("INFO memory")).toContain("\ntable_size_known:0\r");
  expect(await metrics.text()).not.toContain("pika_table_used_bytes{");
});

test("INFO, CONFIG GET and the metrics show the table's quota, even after CONFIG SET maxmemory", async () => {
  const nodes = await openNodes({ quota: { maxBytes } });
  const client = nodes.client(0);
  const metrics = new Metrics();
  observeQuotas(metrics, nodes.quotas[0] as Quotas);
  expect(await client.call("CONFIG SET maxmemory 1 maxmemory-policy allkeys-lru")).toBe("OK");
  await fill(client);
  expect(await client.call("DBSIZE")).toBe(100);
  const info = String(await client.call("INFO"));
  for (const line of [`used_memory:${nodes.usedBytes}`, "maxmemory:100000", "maxmemory_policy:noeviction"]) {
    expect(info).toContain(`\n${line}\r`);
  }
  expect(info).not.toContain("table_size_known");
  expect(await client.call("CONFIG GET maxmemory")).toEqual(["maxmemory", "100000"]);
  expect((await metrics.text()).split("\n").filter((line) => line.startsWith("pika_"))).toEqual([
    'pika_table_quota_bytes{table="default"} 100000',
    `pika_table_used_bytes{table="default"} ${nodes.usedBytes}`,
    'pika_table_full{table="default"} 1',
    'pika_table_evicting{table="default"} 0',
    'pika_table_refused_writes_total{table="default"} 30',
    'pika_table_evicted_keys_total{table="default"} 0',
  ]);
  nodes.limit(undefined);
  expect(await metrics.text()).not.toContain("default");
  expect(await client.call("CONFIG GET maxmemory")).toEqual(["maxmemory", "1"]);
});
