/** Tests which keys are evicted when keys are unevenly spread over slots, nodes, databases and the expiry index. */

import { expect, test, vi } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import type { EvictionPolicy } from "../../../node/meta/tables/table-quota.ts";
import type { SizeLedger } from "../../../node/quota/core/size-ledger.ts";
import { sendMany } from "../../support/clients/common-calls.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import type { LinkedNodes, LinkedOptions } from "../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const VALUE = "v".repeat(1000);
const HOUR_MS = 3_600_000;

async function write(client: RespClient, count: number, lineOf: (i: number) => string): Promise<void> {
  expect(new Set(await sendMany(client, count, lineOf))).toEqual(new Set(["OK"]));
}

async function countExisting(client: RespClient, count: number, keyOf: (i: number) => string): Promise<number> {
  return Number(await client.call(["EXISTS", ...Array.from({ length: count }, (_, i) => keyOf(i))]));
}

/** Sets the limit a little above the table's current size. Returns a function that waits until the table is within the limit. */
async function limitToSize(nodes: LinkedNodes, evictionPolicy: EvictionPolicy): Promise<() => Promise<unknown>> {
  const maxBytes = nodes.usedBytes + 500;
  nodes.limit({ maxBytes, evictionPolicy });
  await waitFor(() => [0, 1, 2].every((index) => nodes.table(index).usedBytes === nodes.usedBytes), { what: "sizes" });
  return () => waitFor(() => nodes.usedBytes <= maxBytes, { what: "the table to be within its limit" });
}

/** Starts nodes with an eviction policy and a very high limit, so they track key use but evict nothing yet. */
function openRoomy(evictionPolicy: EvictionPolicy, options: LinkedOptions): Promise<LinkedNodes> {
  return openNodes({ quota: { maxBytes: 1e9, evictionPolicy }, ...options });
}

/** Writes hashes with one field that expires in an hour. `keySeconds` is the TTL of the keys themselves, or 0 for none. */
async function writeHashes(client: RespClient, count: number, keySeconds = 0): Promise<void> {
  const script = `for i = 1, ${count} do
    redis.call('HSETEX', 'h' .. i, 'EX', 3600, 'FIELDS', 1, 'f', 'v')
    if ${keySeconds} > 0 then redis.call('EXPIRE', 'h' .. i, ${keySeconds}) end
  end`;
  expect(await client.call(["EVAL", script, "0"])).toBe(null);
}

test.each<[EvictionPolicy, LinkedOptions]>([
  ["volatile-ttl", { slots: 2 }],
  ["volatile-ttl", { slots: 2, isConsistent: true }],
  ["volatile-lru", { firstKeys: ["", "h5"] }],
  ["volatile-random", { slots: 1 }],
])("%s finds the keys with a TTL among many hashes that have only expiring fields: %j", async (policy, options) => {
  const nodes = await openRoomy(policy, options);
  const client = nodes.client(0);
  await client.call("SELECT 2");
  await writeHashes(client, 3000);
  nodes.skip(1000);
  await write(client, 100, (i) => `SET old${i} ${VALUE} EX ${7200 + i}`);
  nodes.skip(1000);
  await nodes.flush();
  const settled = await limitToSize(nodes, policy);
  await write(client, 20, (i) => `SET new${i} ${VALUE} EX 9000`);
  await nodes.flush();
  await write(client, 30, (i) => `SET lasting${i} ${VALUE}`);
  await settled();
  expect(await countExisting(client, 3000, (i) => `h${i + 1}`)).toBe(3000);
  if (policy === "volatile-ttl") expect(await countExisting(client, 40, (i) => `old${i}`)).toBe(0);
  if (policy !== "volatile-random") expect(await countExisting(client, 20, (i) => `new${i}`)).toBe(20);
  expect(nodes.complaints).toEqual([]);
});

test("volatile-ttl ranks a hash by its own TTL, not by the TTLs of its fields", async () => {
  const nodes = await openRoomy("volatile-ttl", { slots: 1 });
  const client = nodes.client(0);
  await writeHashes(client, 1500, 20_000);
  await write(client, 100, (i) => `SET s${i} ${VALUE} EX 7200`);
  await nodes.flush();
  const settled = await limitToSize(nodes, "volatile-ttl");
  await write(client, 50, (i) => `SET lasting${i} ${VALUE}`);
  await settled();
  expect(await countExisting(client, 1500, (i) => `h${i + 1}`)).toBe(1500);
  // The hashes are evicted when nothing else is left.
  await write(client, 70, (i) => `SET more${i} ${VALUE}`);
  await settled();
  expect(await countExisting(client, 100, (i) => `s${i}`)).toBe(0);
});

test("volatile-lru keeps hot keys even if they are adjacent in the expiry index", async () => {
  const nodes = await openRoomy("volatile-lru", { slots: 1 });
  const client = nodes.client(0);
  const loop = (count: number, call: string) => client.call(["EVAL", `for i = 0, ${count - 1} do ${call} end`, "0"]);
  await loop(7000, "redis.call('SET', 'lasting' .. i, 'v')");
  await loop(1400, "redis.call('SET', 'hot' .. i, 'v', 'EX', 1000)");
  await write(client, 600, (i) => `SET cold${i} ${VALUE} EX 2000`);
  await nodes.flush();
  nodes.skip(HOUR_MS);
  await loop(1400, "redis.call('GET', 'hot' .. i)");
  const settled = await limitToSize(nodes, "volatile-lru");
  await write(client, 300, (i) => `SET new${i} ${VALUE}`);
  await settled();
  expect(await countExisting(client, 1400, (i) => `hot${i}`)).toBe(1400);
});

const SPREAD = { isSpread: true, slots: 6 };

test.each<[EvictionPolicy, LinkedOptions]>([
  ["allkeys-lru", SPREAD],
  ["allkeys-lru", { slots: 128, isConsistent: true }],
  ["allkeys-lru", { isSpread: true, firstKeys: ["", "hot3", "hot6", "{"] }],
  ["allkeys-lfu", SPREAD],
  ["volatile-lru", SPREAD],
  ["volatile-lfu", SPREAD],
  ["volatile-ttl", SPREAD],
])("%s evicts no hot keys if all cold keys are in one slot: %j", async (policy, options) => {
  const nodes = await openRoomy(policy, options);
  const client = nodes.client(0);
  const hot = (i: number) => `hot${i}`;
  await write(client, 400, (i) => `SET {a}old${i} ${VALUE} EX 7200`);
  nodes.skip(HOUR_MS);
  await write(client, 100, (i) => `SET ${hot(i)} ${VALUE} EX 90000`);
  for (let i = 0; i < 3; i++) await sendMany(client, 100, (key) => `STRLEN ${hot(key)}`);
  const settled = await limitToSize(nodes, policy);
  await write(client, 250, (i) => `SET {a}new${i} ${VALUE} EX 7200`);
  await settled();
  expect(await countExisting(client, 100, hot)).toBe(100);
  expect(nodes.complaints).toEqual([]);
});

test("allkeys-random does not empty the nodes and databases that have few keys", async () => {
  const nodes = await openRoomy("allkeys-random", SPREAD);
  const [client, other] = [nodes.client(0), nodes.client(0)];
  const value = "v".repeat(100);
  const inDatabases = (lineOf: (i: number) => string) =>
    sendMany(other, 30, (i) => (i % 2 === 0 ? `SELECT ${1 + i / 2}` : lineOf(i)));
  await write(client, 6000, (i) => `SET {a}old${i} ${value}`);
  await write(client, 100, (i) => `SET few${i} ${value}`);
  await inDatabases(() => `SET {a}alone ${value}`);
  await nodes.flush();
  const settled = await limitToSize(nodes, "allkeys-random");
  await write(client, 1500, (i) => `SET {a}new${i} ${value}`);
  await settled();
  // Each key survives with a chance of 78 %. The bounds are loose, because a node evicts its keys in batches.
  expect(await countExisting(client, 100, (i) => `few${i}`)).toBeGreaterThan(40);
  expect((await inDatabases(() => "EXISTS {a}alone")).filter((reply) => reply === 1).length).toBeGreaterThan(4);
});

test.each(["fails", "does not try"])(
  "other nodes evict their warmer keys if the node with the coldest keys %s",
  async (fault) => {
    const nodes = await openRoomy("volatile-ttl", { isSpread: true });
    const client = nodes.client(0);
    const late = (i: number) => `${nodes.tagOf(0)}late${i}`;
    await write(client, 100, (i) => `SET ${nodes.tagOf(1)}soon${i} ${VALUE} EX 100`);
    await write(client, 100, (i) => `SET ${late(i)} ${VALUE} EX 9000`);
    if (fault === "fails") {
      const failure = new OperatingError("StoreFull", "the database is closed");
      vi.spyOn(nodes.node(1).plane.engine.sampler, "sample").mockRejectedValue(failure);
    } else vi.spyOn(nodes.table(1).size?.ledger as SizeLedger, "excessBytes", "get").mockReturnValue(0);
    const settled = await limitToSize(nodes, "volatile-ttl");
    // A node whose eviction fails reports that at once.
    // If it just does not evict, the other nodes notice only when writers start to wait, at 4 % above the limit.
    await client.call(`SET ${late(100)} ${VALUE.repeat(fault === "fails" ? 2 : 20)} EX 9000`);
    const hasEvicted = () => {
      nodes.skip(1000);
      return nodes.table(0).counts.evictedKeys > 0;
    };
    await waitFor(hasEvicted, { what: "an eviction" });
    await settled();
  },
);
