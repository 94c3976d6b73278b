/** Tests the replies of CLUSTER and PKCLUSTER for a Range table, and that a cluster client can route by them. */

import { Cluster } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { nodeName } from "../../../../../node/clients/commands/cluster/cluster-shards.ts";
import { tableId } from "../../../../../node/meta/ids.ts";
import { redisSlotOf } from "../../../../../node/meta/slot.ts";
import type { TopologyTable } from "../../../../../node/meta/topology/topology.ts";
import { command } from "../../../../support/clients/resp-client.ts";
import type { LinkedNodes } from "../../../../support/nodes/linked-nodes.ts";
import { openHarness, openNodes } from "../../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../../support/wait-for.ts";

const firstKeys = ["m", "g", "", "t", "zz"];
const INDEXES = [0, 1, 2];

function entryOf(nodes: LinkedNodes, index: number) {
  const { server, calls } = nodes.node(index);
  return [expect.any(String), server.port, nodeName(calls.routes.self), []];
}

/** Waits until the node shows one shard: the first of `shown` as its master, and the others as replicas. */
async function untilShown(nodes: LinkedNodes, at: number, shown: readonly number[]): Promise<void> {
  const client = nodes.client(at);
  const shard = [0, 16_383, ...shown.map((index) => entryOf(nodes, index))];
  await waitFor(async () => {
    expect(await client.call("CLUSTER SLOTS")).toEqual([shard]);
    return true;
  });
}

test("all nodes show the same single master for a Range table, and another master once that node is down", async () => {
  const nodes = await openNodes({ firstKeys, isSpread: true });
  for (const index of INDEXES) await untilShown(nodes, index, [0, 1, 2]);
  const client = nodes.client(2);
  const lines = String(await client.call("CLUSTER NODES")).match(/(master|slave) .*/g);
  expect(lines).toEqual([/^master - .* 0-16383$/, /^slave /, /^slave /].map((line) => expect.stringMatching(line)));
  expect(await client.call("CLUSTER INFO")).toMatch(/cluster_state:ok.*cluster_slots_ok:16384.*cluster_size:1/s);
  expect(await client.call("CLUSTER SHARDS")).toEqual([["slots", [0, 16_383], "nodes", expect.any(Array)]]);
  const shardId = await client.call("CLUSTER MYSHARDID");

  const cluster = new Cluster([{ host: "127.0.0.1", port: nodes.node(0).server.port }]);
  cluster.on("error", () => {});
  onTestFinished(() => cluster.disconnect());
  for (const key of ["a", "h", "n", "u", "zzz"]) expect(await cluster.set(key, key)).toBe("OK");
  expect(await Promise.all(cluster.nodes("master").map((node) => node.dbsize()))).toEqual([5]);
  await nodes.stopNode(nodes.node(0));
  for (const index of [1, 2]) await untilShown(nodes, index, [1, 2]);
  expect(await client.call("CLUSTER MYSHARDID")).toBe(shardId);
  expect(await waitFor(() => cluster.get("a"))).toBe("a");
});

test("a Together table shows its leader as the master, and its follower as a replica after READONLY", async () => {
  const nodes = await openNodes({ firstKeys });
  await untilShown(nodes, 2, [0, 1]);
  await nodes.client(0).call("SET h 1");
  await nodes.caughtUp();
  const [, role, value] = await nodes.client(1).pipeline("READONLY", "ROLE", "GET h");
  expect([role, value]).toEqual([expect.arrayContaining(["slave"]), "1"]);
});

test("GETKEYSINSLOT and COUNTKEYSINSLOT at the master find a hash slot's keys in all ranges", async () => {
  const nodes = await openNodes({ firstKeys, isSpread: true });
  await untilShown(nodes, 1, [0, 1, 2]);
  const [master, other] = [nodes.client(0), nodes.client(1)];
  const slot = redisSlotOf(Buffer.from("x"), 0, 1);
  const tagged = ["a{x}", "h{x}", "x", "{x}"];
  const rest = Array.from({ length: 1500 }, (_, i) => `h{y}${i}`);
  await master.call(["MSET", ...[...tagged, ...rest].flatMap((key) => [key, "v"])]);
  expect(await master.pipeline("CLUSTER KEYSLOT h{x}", `CLUSTER COUNTKEYSINSLOT ${slot}`)).toEqual([slot, 4]);
  expect(((await master.call(`CLUSTER GETKEYSINSLOT ${slot} 9`)) as string[]).sort()).toEqual(tagged);
  expect(await master.call(`CLUSTER GETKEYSINSLOT ${slot} 3`)).toHaveLength(3);
  expect(await other.pipeline(`CLUSTER COUNTKEYSINSLOT ${slot}`, `CLUSTER GETKEYSINSLOT ${slot} 9`)).toEqual([0, []]);
});

test.each(["Forward", "Standalone", "Redirect"] as const)(
  "a Range table lists its real ranges in PKCLUSTER and never redirects, with clientRouting %s",
  async (clientRouting) => {
    const nodes = await openNodes({ firstKeys, isSpread: true });
    nodes.limit(undefined, { clientRouting });
    const client = nodes.client(1);
    const rangeOf = (slot: number) => [firstKeys[slot], slot, entryOf(nodes, slot % 3), entryOf(nodes, (slot + 1) % 3)];
    expect(await client.call("PKCLUSTER RANGES")).toEqual([2, 1, 0, 3, 4].map(rangeOf));
    expect(await client.pipeline("PKCLUSTER KEYRANGE f", "PKCLUSTER KEYRANGE g", "SET a 1")).toEqual([2, 1, "OK"]);
    expect(await client.call(["EVAL", "return redis.call('pkcluster', 'keyrange', 'u')", "0"])).toBe(3);
  },
);

test("a range without a leader is listed without nodes and sets cluster_state:fail, but CLUSTER SLOTS keeps its master", async () => {
  const harness = await openHarness({ tables: [{ name: "default", slots: 2 }] });
  await (await harness.client()).send(command("PKCLUSTER", "RANGES")).expect("*0\r\n");
  const { tables, assignments } = harness.topology.value;
  const [hashed, slots = []] = [tables.get(tableId(1)) as TopologyTable, assignments.get(tableId(1))];
  const table = { ...hashed, id: tableId(2), firstKeys: ["", "Zw=="] };
  harness.topology.replace({
    tables: new Map([[table.id, table]]),
    assignments: new Map([[table.id, slots.map((one, slot) => (slot === 0 ? { ...one, leader: -1 } : one))]]),
  });
  const client = await harness.client();
  await client.send(command("CLUSTER", "SLOTS")).expect("*1\r\n*3\r\n:0\r\n:16383\r\n");
  client.send(command("PKCLUSTER", "RANGES") + command("CLUSTER", "INFO"));
  await waitFor(() => client.received.includes("cluster_size"));
  expect(client.received).toContain("*2\r\n*2\r\n$0\r\n\r\n:0\r\n*3\r\n$1\r\ng\r\n:1\r\n");
  expect(client.received).toContain("cluster_state:fail");
});
