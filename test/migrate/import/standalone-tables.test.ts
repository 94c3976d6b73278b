/**
 * Tests Pika's own tools on a `Standalone` table, which tells clients that it is not a cluster.
 * The tools must still find the table's nodes and use the Pika-specific commands.
 */

import { expect, onTestFinished, test } from "vitest";
import { TableReplicas } from "../../../migrate/import/settle/target-replicas.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { RoutedServer } from "../../../operator/redis/routed-server.ts";
import { Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import { importBetween, readAll, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";

const table = { clientRouting: "standalone" } as const;

/** Three nodes that announce their real ports. */
async function startSpread() {
  const cluster = await startThreeNodes();
  cluster.changeTable("default", { clientRouting: "Standalone" });
  const { topology, nodes } = cluster;
  const announced = [...topology.value.nodes.values()].map((node, i) => ({
    ...node,
    announcePort: nodes[i]?.port ?? 0,
  }));
  topology.replace({ nodes: new Map(announced.map((node) => [node.id, node])) });
  const ports = nodes.map(({ port }) => port);
  return { ports, address: readAddress("target", { url: `redis://127.0.0.1:${ports[0]}` }) };
}

test("a Standalone table can be an import's source or target, but not both at once", async () => {
  const [source, target, back] = await Promise.all([startRedis(), startTable({ table }), startRedis()]);
  await source.send([
    ["SET", "a", "1"],
    ["HSET", "h", "f", "1"],
  ]);
  expect((await importBetween(source.url, target.url)).result).toBe(true);
  expect((await importBetween(target.url, back.url)).result).toBe(true);
  expect(await readAll(back)).toEqual(await readAll(source));
  expect((await importBetween(target.url, target.url)).result).toBe("the source and the target are the same");
});

test("an import discovers and reaches all nodes of a Standalone table", async () => {
  const { ports, address } = await startSpread();
  const server = new Server(address, new SystemClock());
  onTestFinished(() => server.close(new Error("the test is over")));
  expect(await identify(server)).toMatchObject({ product: "Pika cluster", isSharded: false });
  expect(server.otherNodes.map(({ port }) => port)).toEqual(ports);
  for (const node of server.otherNodes) expect(String(await server.callAt(node, ["PING"]))).toBe("PONG");
});

test("an import still reads the target's leaders if the table becomes Standalone during the import", async () => {
  const target = await startTable({ table });
  const server = new Server(readAddress("target", { url: target.url }), new SystemClock());
  onTestFinished(() => server.close(new Error("the test is over")));
  const facts = await identify(server);
  const earlier = { ...facts, info: new Map(facts.info).set("redis_mode", "cluster") };
  const { history, leaders } = await new TableReplicas(server, facts).read([], true);
  expect(await new TableReplicas(server, earlier).read([], true)).toMatchObject({ history, leaders });
});

test("a Standalone table can be a source even if its read-only user may not list the nodes", async () => {
  const cluster = await startThreeNodes();
  cluster.changeTable("orders", { clientRouting: "Standalone" });
  cluster.declare("orders", "reader", "+@read +info ~*");
  const url = `redis://orders_reader:pw@127.0.0.1:${cluster.node(0).port}`;
  const server = new Server(readAddress("source", { url }), new SystemClock());
  onTestFinished(() => server.close(new Error("the test is over")));
  expect((await identify(server)).product).toBe("Pika cluster");
});

test("a restore into a Standalone table sends each key to its leader, and waits for followers", async () => {
  const { ports, address } = await startSpread();
  const target = new RoutedServer(address, new SystemClock());
  onTestFinished(() => target.close(new Error("the test is over")));
  await target.survey(target.openLane());
  expect(["b", "c", "d"].map((key) => target.leaderOf(Buffer.from(key)).port)).toEqual(ports);
  expect(target.noWaitUntilMs).toBe(0);
});
