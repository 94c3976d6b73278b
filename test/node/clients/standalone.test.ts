/** A table with `clientRouting: Standalone` answers as one Redis without cluster support, on every node. */

import { describe, expect, test } from "vitest";
import { keepFollowersOfTable } from "../../../node/clients/admin/info-replication.ts";
import { sessionCommands } from "../../../node/clients/commands/session-commands.ts";
import { replicaId, tableId } from "../../../node/meta/ids.ts";
import { startRedis, startTable } from "../../support/backup/import-bench.ts";
import type { Harness } from "../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";
import { hasRedis } from "../../support/redis/side-by-side.ts";
import { nodeIdOf, topologyNode } from "../../support/topology-arbitrary.ts";

const NO_CLUSTER = { error: "ERR This instance has cluster support disabled" };

/**
 * Starts three nodes with the Standalone tables `orders` (all led by node 0) and `open` (Spread).
 * The table `default` is not Standalone.
 */
async function start(): Promise<Harness> {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 4, password: "pw", leaders: "Together" as const },
    { name: "open", slots: 4 },
  ];
  const cluster = await startThreeNodes({ tables });
  for (const name of ["orders", "open"]) cluster.changeTable(name, { clientRouting: "Standalone" });
  return cluster;
}

describe.runIf(hasRedis)("compared with a redis-server without cluster support", () => {
  test("a Standalone table gives the same reply to every cluster command, also in a transaction and in a script", async () => {
    const [ours, theirs] = await Promise.all([startTable({ table: { clientRouting: "standalone" } }), startRedis()]);
    const lines = sessionCommands
      .filter(({ group, name }) => group === "cluster" && !/^pkcluster|myshardid/.test(name))
      .map(({ name, arity }) => {
        const words = name.split("|");
        return [...words, ...Array.from({ length: Math.abs(arity) - words.length }, () => "1")];
      });
    expect(lines.length).toBeGreaterThan(25);
    const inScript = (line: readonly string[]) => ["EVAL", "return redis.pcall(unpack(ARGV))", "0", ...line];
    const commands = [
      ...lines,
      ...[["MULTI"], ["CLUSTER", "SLOTS"], ["READONLY"], ["EXEC"]],
      ...[
        ["CLUSTER", "INFO"],
        ["CLUSTER", "KEYSLOT", "a"],
        ["CLUSTER", "MYID"],
        ["INFO", "cluster"],
      ].map(inScript),
      ...["INFO cluster", "CONFIG GET cluster-enabled", "CONFIG GET databases", "ROLE", "REPLICAOF no one"].map(
        (line) => line.split(" "),
      ),
      ...["MSET a 1 b 2", "MGET a b", "RENAME a b", "SELECT 3", "CLUSTER nosuch"].map((line) => line.split(" ")),
    ];
    const [own, its] = await Promise.all([ours.send(commands), theirs.send(commands)]);
    expect(own.map((reply, i) => [commands[i], reply])).toEqual(its.map((reply, i) => [commands[i], reply]));
  });
});

test("every node presents a Standalone table as a standalone master, and other tables as clusters", async () => {
  const cluster = await start();
  for (const node of [0, 1, 2]) {
    const client = await cluster.client(node);
    expect(await client.call("HELLO 2")).toEqual(expect.arrayContaining(["mode", "cluster"]));
    expect(await client.call("READONLY")).toBe("OK");
    const hello = (await client.call("HELLO 3 AUTH orders pw")) as Map<string, unknown>;
    expect([hello.get("mode"), hello.get("role")]).toEqual(["standalone", "master"]);
    const info = String(await client.call("INFO"));
    for (const line of ["redis_mode:standalone", "cluster_enabled:0", "role:master", "cluster_connections:0"]) {
      expect(info).toContain(`\r\n${line}\r\n`);
    }
    expect(await client.call("ROLE")).toEqual(["master", 0, []]);
    expect(await client.pipeline("CLUSTER INFO", "CLUSTER MYSHARDID", "ASKING")).toEqual(Array(3).fill(NO_CLUSTER));
    expect(await client.call(["EVAL", "return redis.call('INFO', 'server')", "1", "a"])).toContain("mode:standalone");
    expect(await client.pipeline("RESET", "INFO cluster")).toEqual(["RESET", "# Cluster\r\ncluster_enabled:1\r\n"]);
  }
});

test("a change of clientRouting applies to open connections", async () => {
  const cluster = await start();
  const client = await cluster.owner(1);
  cluster.changeTable("orders", { clientRouting: "Forward" });
  expect(await client.call("CLUSTER INFO")).toContain("cluster_state:ok");
});

test("a Standalone table with Spread leaders forwards commands, but still refuses a cross-slot RENAME", async () => {
  const client = await (await start()).client(0, "AUTH open any");
  expect(await client.pipeline("MSET a 1 c 2 d 3", "MGET a c d")).toEqual(["OK", ["1", "2", "3"]]);
  expect(await client.call("RENAME c d")).toEqual({ error: expect.stringMatching(/^CROSSSLOT/) });
});

test("a Standalone table's errors never say `cluster mode`, which JuiceFS uses to detect a cluster", async () => {
  const cluster = await start();
  const client = await cluster.client(1, "AUTH admin root", "SELECT orders");
  const errors = await client.pipeline("CLUSTER INFO", "REPLICAOF 127.0.0.1 1", "SLAVEOF 127.0.0.1 1");
  expect(errors).toEqual(Array(3).fill({ error: expect.not.stringMatching(/cluster mode|cluster_state/) }));
  expect(await client.call("INFO")).toMatch(/maxmemory_policy:noeviction.*aof_enabled:1.*cluster_enabled:0/s);
});

test("PKCLUSTER in a Standalone table returns what CLUSTER returns in a forwarding table", async () => {
  const cluster = await start();
  const client = await cluster.owner(1);
  const ask = (container: string) => client.pipeline(...["SLOTS", "MYID"].map((word) => `${container} ${word}`));
  const own = await ask("PKCLUSTER");
  expect(await client.call("PKCLUSTER NODES")).toMatch(/ master - .* 0-16383\n/);
  expect(await client.call("PKCLUSTER INFO")).toContain("cluster_state:ok");
  expect(await client.call("PKCLUSTER HELP")).toContain("SLOTS");
  cluster.changeTable("orders", { clientRouting: "Forward" });
  expect(own).toEqual(await ask("CLUSTER"));
});

test("INFO replication counts only the followers that WAIT can reach", () => {
  const slotOn = (...numbers: number[]) => ({
    term: 1,
    leader: 0,
    replicas: numbers.map((number) => ({ id: replicaId(number), node: nodeIdOf(number) })),
  });
  const nodes = [1, 2, 3].map((number) => topologyNode(number, { announceHost: "h", announcePort: number }));
  const lines = { connected_slaves: 2, slave0: "ip=h,port=2,state=online", slave1: "ip=h,port=3,state=online" };
  const keep = (...slots: ReturnType<typeof slotOn>[]) => {
    const topology = { nodes: new Map(nodes.map((node) => [node.id, node])), assignments: new Map([[1, slots]]) };
    return keepFollowersOfTable(lines, tableId(1), { topology, self: nodeIdOf(1) } as never);
  };
  expect(keep(slotOn(1, 3), slotOn(1, 3))).toEqual({ connected_slaves: 1, slave0: lines.slave1 });
  expect(keep(slotOn(1, 3), slotOn(1, 2))).toEqual({ connected_slaves: 0 });
  expect(keep(slotOn(2, 1, 3))).toEqual({ connected_slaves: 0 });
});
