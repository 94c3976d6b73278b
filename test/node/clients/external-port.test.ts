/** Tests that clients of the external port get the nodes' external addresses, and other clients the internal ones. */

import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { Cluster } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { ExternalPort } from "../../../node/clients/connection/external-port.ts";
import { replicaId, tableId } from "../../../node/meta/ids.ts";
import type { ExternalAccess } from "../../../node/meta/topology/external-access.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { freePort } from "../../support/free-port.ts";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";
import { waitFor } from "../../support/wait-for.ts";

const ORDERS = tableId(2);
const NAMED = Object.fromEntries([0, 1, 2].map((i) => [`n${i}`, { host: `n${i}.example`, port: 30_000 + i }]));
const INTERNAL = /127\.0\.0\.1|\b700\d\b/;

async function isOpen(port: number): Promise<boolean> {
  const client = await RespClient.connect(port).catch(() => undefined);
  client?.close();
  return client !== undefined;
}

/**
 * Starts three nodes. The table `default` redirects clients, and the nodes 0, 1 and 2 lead its keys b, c and d.
 * Node 0 leads all slots of the table `orders`, and node 1 follows.
 */
async function start() {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 4, password: "pw", leaders: "Together" as const },
  ];
  const cluster = await startThreeNodes({ tables });
  const { topology } = cluster;
  const replicasOf = (slot: number) =>
    [0, 1].map((node) => ({ id: replicaId(2000 + 10 * slot + node), node: cluster.node(node).id }));
  const slots = [0, 1, 2, 3].map((slot) => ({ term: 2, leader: 0, replicas: replicasOf(slot) }));
  topology.replace({ assignments: new Map(topology.value.assignments).set(ORDERS, slots) });
  cluster.changeTable("default", { clientRouting: "Redirect" });
  const ports = [await freePort(), await freePort(), await freePort()];
  /** The nodes share one machine, so each gets a topology with a different external port. */
  const announce = async (addresses: ExternalAccess["addresses"]) => {
    const epoch = topology.value.epoch + 1;
    for (const node of ports.keys()) topology.lag(node);
    for (const [node, port] of ports.entries()) {
      topology.value = { ...topology.value, epoch, external: { port, addresses } };
      topology.catchUp(node);
      topology.lag(node);
    }
    for (const port of ports) await waitFor(() => isOpen(port), { what: "the external port" });
  };
  const outside = async (node: number, ...lines: readonly string[]) => {
    const client = new RespClient(ports[node] ?? 0);
    onTestFinished(() => void client.socket.destroy());
    await client.pipeline(...lines);
    return client;
  };
  return { cluster, ports, announce, outside };
}

test("MOVED and CLUSTER report external addresses to external clients, and internal addresses to the rest", async () => {
  const { cluster, announce, outside } = await start();
  const inner = await cluster.client(0);
  const questions = ["GET c", "CLUSTER SLOTS", "CLUSTER SHARDS"];
  const before = await inner.pipeline(...questions);
  await announce(NAMED);
  expect(await inner.pipeline(...questions)).toEqual(before);
  expect(await (await cluster.client(0)).call("GET c")).toEqual({ error: "MOVED 7365 127.0.0.1:7001" });

  const outer = await outside(0);
  expect(await outer.call("GET c")).toEqual({ error: "MOVED 7365 n1.example:30001" });
  for (const line of ["CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "PKCLUSTER SLOTS"]) {
    const text = JSON.stringify(await outer.call(line)).replace(/@\d+/g, "");
    expect(text, line).not.toMatch(INTERNAL);
    for (const i of [0, 1, 2]) expect(text, line).toMatch(new RegExp(`n${i}\\.example\\D+3000${i}`));
  }
});

test("ROLE and INFO at a replica give an external client the master's external address", async () => {
  const { announce, outside } = await start();
  await announce(NAMED);
  const replica = await outside(1, "AUTH orders pw", "READONLY");
  expect(((await replica.call("ROLE")) as unknown[]).slice(0, 3)).toEqual(["slave", "n0.example", 30_000]);
  expect(await replica.call("INFO replication")).toMatch(/master_host:n0\.example\r\n(.*\r\n)*master_port:30000/);
});

test("SENTINEL reports external addresses to external clients, and sends only them +switch-master if one changes", async () => {
  const { cluster, announce, outside } = await start();
  cluster.changeTable("orders", { clientRouting: "Standalone" });
  await announce(NAMED);
  const outer = await outside(2, "AUTH orders pw");
  expect(await outer.call("SENTINEL get-master-addr-by-name orders")).toEqual(["n0.example", "30000"]);
  for (const line of ["masters", "master orders", "replicas orders", "sentinels orders"]) {
    const text = JSON.stringify(await outer.call(`SENTINEL ${line}`));
    expect(text, line).toContain(".example");
    expect(text, line).not.toMatch(INTERNAL);
  }
  const inner = await cluster.owner(2, "SUBSCRIBE +switch-master");
  await outer.call("SUBSCRIBE +switch-master");
  await announce({ ...NAMED, n0: { host: "moved.example", port: 30_000 } });
  expect(await outer.takePushes(1)).toEqual([
    ["message", "+switch-master", "orders n0.example 30000 moved.example 30000"],
  ]);
  await inner.call("PING");
  expect(inner.pushes).toEqual([]);
});

test.each([
  ["all nodes have an address", [0, 1, 2]],
  ["one node has no address yet", [0, 2]],
])("an external cluster client reaches every key when %s", async (_what, announced) => {
  const { cluster, ports, announce, outside } = await start();
  await announce(Object.fromEntries(announced.map((i) => [`n${i}`, { host: "127.0.0.1", port: ports[i] ?? 0 }])));
  const client = new Cluster([{ host: "127.0.0.1", port: ports[0] ?? 0 }]);
  onTestFinished(() => client.disconnect());
  for (const key of ["a", "b", "c", "d"]) expect(await client.set(key, `value of ${key}`)).toBe("OK");
  const known = client.nodes("all").map(({ options }) => options.port);
  expect(known.toSorted()).toEqual(announced.map((i) => ports[i]).toSorted());
  expect(await (await cluster.client(1)).call("GET c")).toBe("value of c");
  const atOther = await (await outside(2)).call("GET c");
  expect(atOther).toEqual(announced.includes(1) ? { error: `MOVED 7365 127.0.0.1:${ports[1]}` } : "value of c");
});

test("the external port retries listening while its number is in use, and closes some time after it is disabled", async () => {
  const port = await freePort();
  const other = createServer().listen(port, "127.0.0.1");
  await once(other, "listening");
  const clock = new VirtualClock();
  const accepted: Socket[] = [];
  let wanted: number | undefined = port;
  const external = new ExternalPort(
    { host: "127.0.0.1", backlog: 8 },
    { clock, log: silentLogger, wanted: () => wanted, onConnection: (socket) => accepted.push(socket) },
  );
  onTestFinished(() => {
    external.stop();
    for (const socket of accepted) socket.destroy();
  });
  external.start();
  await waitFor(() => clock.pendingCount === 1, { what: "a retry to be due" });
  await once(other.close(), "close");
  clock.advance(2000);
  await waitFor(() => isOpen(port), { what: "the port" });
  expect(external.has(await waitFor(() => accepted[0]))).toBe(true);

  wanted = undefined;
  external.follow();
  clock.advance(29_000);
  wanted = port;
  external.follow();
  clock.advance(60_000);
  expect(await isOpen(port)).toBe(true);
  wanted = undefined;
  external.follow();
  clock.advance(20_000);
  external.follow();
  expect(await isOpen(port)).toBe(true);
  clock.advance(10_000);
  expect(await isOpen(port)).toBe(false);
});
