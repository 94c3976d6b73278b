import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Cluster } from "ioredis";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type ReplicaId, tableId } from "../../../../../node/meta/ids.ts";
import type { SlotAssignment, TopologyNode } from "../../../../../node/meta/topology/topology.ts";
import { Harness } from "../../../../support/nodes/server-harness.ts";
import { hasRedis } from "../../../../support/redis/side-by-side.ts";

/** The nodes of each of eight slots, with the leader first. Node 2 is only a follower, and node 3 is a learner. */
const HOLDERS = [
  [0, 1, 2],
  [0, 2, 1],
  [0, 2, 3],
  [1, 0],
  [1, 0],
  [0, 1, 2],
  [1, 2],
  [1, 2],
];
const TABLE = tableId(1);

let harness: Harness;
let client: Cluster;

beforeAll(async () => {
  harness = await new Harness({ tables: [{ name: "default", slots: 8 }], nodeCount: 4 }).start();
  const known = [...harness.topology.value.nodes.values()];
  const nodes = new Map(
    known.map((node, i): [TopologyNode["id"], TopologyNode] => [
      node.id,
      { ...node, announcePort: harness.node(i).port },
    ]),
  );
  const assignments = HOLDERS.map((holders, slot): SlotAssignment => {
    for (const { executors } of harness.nodes) {
      const former = executors.find(TABLE, slot);
      if (former !== undefined) former.isServing = false;
    }
    harness.nodes[holders[0] ?? 0]?.executors.add(TABLE, slot);
    const replicas = holders.map((holder, i) => ({
      id: (8 * i + slot + 1) as ReplicaId,
      node: (known[holder] as TopologyNode).id,
      ...(holder === 3 && { isLearner: true as const }),
    }));
    return { term: 1, leader: 0, replicas };
  });
  harness.topology.replace({ nodes, assignments: new Map([[TABLE, assignments]]) });
  client = new Cluster([{ host: "127.0.0.1", port: harness.port }], { scaleReads: "slave" });
});
afterAll(async () => {
  client.disconnect();
  await harness.stop();
});

const name = (node: number) =>
  String(node + 1)
    .padStart(32, "0")
    .padEnd(40, "0");
const ask = async (...subcommand: readonly string[]): Promise<unknown> =>
  await client.nodes("all")[0]?.call("CLUSTER", ...subcommand);

it("CLUSTER NODES lists a leader with its slot ranges, and a node that only follows as a slave of its leader", async () => {
  const lines = String(await ask("NODES"))
    .trim()
    .split("\n")
    .map((line) => line.replace(/127\S+ (myself,)?/, "").replace(/ 0 0 \d+ connected/, ""));
  expect(lines).toEqual([
    `${name(0)} master - 0-6143 10240-12287`,
    `${name(1)} master - 6144-10239 12288-16383`,
    `${name(2)} slave ${name(0)}`,
    `${name(3)} master -`,
  ]);
});

it("CLUSTER SLOTS lists a node as a replica only if it leads no slot", async () => {
  const ranges = (await ask("SLOTS")) as [number, number, ...[string, number, string][]][];
  expect(ranges.map(([first, last, ...holders]) => [first, last, ...holders.map(([, , id]) => id)])).toEqual([
    [0, 6143, name(0), name(2)],
    [6144, 10239, name(1)],
    [10240, 12287, name(0), name(2)],
    [12288, 16383, name(1)],
  ]);
});

it("CLUSTER SHARDS lists each node once", async () => {
  const shards = (await ask("SHARDS")) as [string, number[], string, (string | number)[][]][];
  const holder = (fields: (string | number)[]) => [fields[1], fields[9]];
  expect(shards.map(([, ranges, , holders]) => [ranges, holders.map(holder)])).toEqual([
    [
      [0, 6143, 10240, 12287],
      [
        [name(0), "master"],
        [name(2), "replica"],
      ],
    ],
    [[6144, 10239, 12288, 16383], [[name(1), "master"]]],
    [[], [[name(3), "master"]]],
  ]);
});

it.each(["REPLICAS", "SLAVES"])(
  "CLUSTER %s returns the lines that CLUSTER NODES has for a master's replicas",
  async (subcommand) => {
    const lines = String(await ask("NODES")).split("\n");
    expect(await ask(subcommand, name(0))).toEqual([lines[2]]);
    expect(await ask(subcommand, name(1))).toEqual([]);
    await expect(ask(subcommand, name(2))).rejects.toThrow("ERR The specified node is not a master");
    await expect(ask(subcommand, "nobody")).rejects.toThrow("ERR Unknown node nobody");
    expect(await ask("COUNT-FAILURE-REPORTS", name(2))).toBe(0);
    await expect(ask("COUNT-FAILURE-REPORTS", "nobody")).rejects.toThrow("ERR Unknown node nobody");
  },
);

it("ioredis.Cluster discovers all nodes that hold slots, and can read from followers", async () => {
  for (let i = 0; i < 50; i++) await client.set(`k${i}`, i);
  for (let i = 0; i < 50; i++) expect(await client.get(`k${i}`)).toBe(String(i));
  const known = client.nodes("all").map(({ options }) => options.port);
  expect(known.sort()).toEqual(
    harness.nodes
      .slice(0, 3)
      .map(({ port }) => port)
      .sort(),
  );
});

it.runIf(hasRedis)("redis-cli --cluster check finds that all slots are covered and all nodes agree", async () => {
  const { stdout } = await promisify(execFile)("redis-cli", ["--cluster", "check", `127.0.0.1:${harness.port}`]);
  expect(stdout).toContain("[OK] All nodes agree about slots configuration.");
  expect(stdout).toContain("[OK] All 16384 slots covered.");
  expect(stdout).toMatch(new RegExp(`S: ${name(2)}[^]*replicates ${name(0)}`));
  expect(stdout).toMatch(/slots:\[0-6143\],\[10240-12287\] \(8192 slots\) master\s+1 additional replica/);
});

it("CLUSTER SLOTS shows one master for a Together table that still has two leaders, unless the table redirects", async () => {
  const { tables } = harness.topology.value;
  const rangesWith = async (clientRouting: "Forward" | "Redirect") => {
    const changed = [...tables].map(([id, table]) => [id, { ...table, clientRouting, leaders: "Together" }] as const);
    harness.topology.replace({ tables: new Map(changed) });
    const ranges = (await ask("SLOTS")) as [number, number, ...[string, number, string][]][];
    harness.topology.replace({ tables });
    return ranges.map(([first, last, ...nodes]) => [first, last, ...nodes.map((node) => node[2])]);
  };
  expect(await rangesWith("Forward")).toEqual([[0, 16_383, name(0)]]);
  expect(new Set((await rangesWith("Redirect")).map((range) => range[2]))).toEqual(new Set([name(0), name(1)]));
});

it("GETKEYSINSLOT and COUNTKEYSINSLOT return an error, not an empty result, if the slot cannot be read", async () => {
  const error = "-CLUSTERDOWN Hash slot not served\r\n";
  const ask = vi.spyOn(harness.node(0).calls, "ask").mockResolvedValue(Buffer.from(error));
  const raw = await harness.client(0);
  await raw.send("CLUSTER GETKEYSINSLOT 0 10\r\nCLUSTER COUNTKEYSINSLOT 0\r\n").expect(error + error);
  ask.mockRestore();
});
