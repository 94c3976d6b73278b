/** Tests the SENTINEL commands of a Standalone table, and when subscribers are notified of a new master. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { replicaId, tableId } from "../../../../node/meta/ids.ts";
import { startRedis } from "../../../support/backup/import-bench.ts";
import type { Decoded } from "../../../support/clients/reply-decoder.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { freePort } from "../../../support/free-port.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

type Fields = Map<string, string>;

const [ORDERS, OPEN] = [tableId(2), tableId(3)];
const NO_MASTER = { error: "ERR No such master with that name" };
const addressOf = (node: number) => ["127.0.0.1", `${7000 + node}`];
const switchOf = (name: string, from: number, to: number) => [name, ...addressOf(from), ...addressOf(to)].join(" ");

/** Starts three nodes. Node 0 leads all slots of the table `orders`, and node 1 follows. The table `open` is Spread. */
async function start(standalone = ["orders", "open"]) {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 4, password: "pw", leaders: "Together" as const },
    { name: "open", slots: 4 },
  ];
  const cluster = await startThreeNodes({ tables });
  const { topology } = cluster;
  /** Assigns all slots of a table to `nodes`, of which the first is the leader. */
  const place = (table: typeof ORDERS, ...nodes: readonly number[]) => {
    const slots = (topology.value.assignments.get(table) ?? []).map(({ term }, slot) => ({
      term: term + 1,
      leader: nodes.length > 0 ? 0 : -1,
      replicas: nodes.map((node) => ({ id: replicaId(1000 * table + 10 * slot + node), node: cluster.node(node).id })),
    }));
    topology.replace({ assignments: new Map(topology.value.assignments).set(table, slots) });
  };
  place(ORDERS, 0, 1);
  for (const name of standalone) cluster.changeTable(name, { clientRouting: "Standalone" });
  return { cluster, place };
}

/** Returns the messages that the client has received. A PING goes first, because its reply follows all pending messages. */
async function heardBy(client: RespClient): Promise<Decoded[]> {
  await client.call("PING");
  return client.pushes.splice(0);
}

test("SENTINEL at every node lists the leader as the master, its followers as replicas, and the other nodes as Sentinels", async () => {
  const { cluster } = await start();
  for (const node of [0, 1, 2]) {
    const client = await cluster.owner(node, "HELLO 3");
    const ask = (line: string) => client.call(`SENTINEL ${line}`);
    const ports = async (line: string) => ((await ask(line)) as Fields[]).map((fields) => Number(fields.get("port")));
    expect(await ask("get-master-addr-by-name orders")).toEqual(addressOf(0));
    expect(Object.fromEntries((await ask("master orders")) as Fields)).toMatchObject({
      name: "orders",
      port: "7000",
      flags: "master",
      "num-slaves": "1",
      "num-other-sentinels": "2",
      quorum: "2",
    });
    expect([await ports("replicas orders"), await ports("slaves orders")]).toEqual([[7001], [7001]]);
    expect(await ports("sentinels orders")).toEqual([7000, 7001, 7002].filter((port) => port !== 7000 + node));
    expect(await ask("myid")).toBe(await client.call("PKCLUSTER MYID"));
    expect(await ask("ckquorum orders")).toMatch(/^OK 3 usable Sentinels/);
    expect(await ask("help")).toContain("MASTER <table>");
    for (const line of ["failover orders", "monitor a b 1 1", "remove orders", "reset *", "set orders quorum 1"]) {
      expect(await ask(line)).toEqual({ error: expect.stringContaining("edit its manifest") });
    }
  }
});

test("SENTINEL shows only the tables that the connection may access", async () => {
  const { cluster } = await start();
  cluster.declare("orders", "app", "+@all ~* &*");
  const namesFor = async (...login: string[]) => {
    const client = await cluster.client(0, "HELLO 3", ...login);
    return ((await client.call("SENTINEL MASTERS")) as Fields[]).map((fields) => fields.get("name"));
  };
  expect(await namesFor()).toEqual(["open"]);
  expect(await namesFor("AUTH orders pw")).toEqual(["open", "orders"]);
  expect(await namesFor("AUTH orders_app pw")).toEqual(["orders"]);
  expect(await namesFor("AUTH admin root")).toEqual(["open", "orders"]);
  const stranger = await cluster.client(0);
  for (const name of ["orders", "nosuch", "default"]) {
    const lines = ["get-master-addr-by-name", "master", "replicas", "sentinels", "ckquorum"];
    const replies = await stranger.pipeline(...lines.map((word) => `SENTINEL ${word} ${name}`));
    expect(replies).toEqual([null, ...Array(4).fill(NO_MASTER)]);
  }
});

test("SENTINEL is an unknown command for a connection that may access no Standalone table", async () => {
  const client = await (await start(["orders"])).cluster.client(0);
  const error = "ERR unknown command 'SENTINEL', with args beginning with: 'MASTERS' ";
  expect(await client.call("SENTINEL MASTERS")).toEqual({ error });
});

test("a user who is denied INFO by -@dangerous is denied SENTINEL MASTERS, too", async () => {
  const { cluster } = await start();
  const denied = { error: expect.stringMatching(/^NOPERM/) };
  expect(await (await cluster.user("+@all -@dangerous")).pipeline("INFO", "SENTINEL MASTERS")).toEqual([
    denied,
    denied,
  ]);
  const allowed = await cluster.user("+sentinel +subscribe &+switch-master", "HELLO 3", "SUBSCRIBE +switch-master");
  expect(await allowed.call("SENTINEL GET-MASTER-ADDR-BY-NAME orders")).toEqual(addressOf(0));
});

test("a subscriber with access to the table gets exactly one +switch-master message when the leader changes", async () => {
  const { cluster, place } = await start();
  const exact = await cluster.owner(2, "SUBSCRIBE +switch-master");
  const byPattern = await cluster.owner(1, "HELLO 3", "PSUBSCRIBE *");
  const stranger = await cluster.client(1, "SUBSCRIBE +switch-master");
  const application = await cluster.client(1, "PSUBSCRIBE *");
  const hearAll = () => Promise.all([exact, byPattern, stranger, application].map(heardBy));

  place(ORDERS, 1, 0);
  const message = switchOf("orders", 0, 1);
  expect(await hearAll()).toEqual([
    [["message", "+switch-master", message]],
    [["pmessage", "*", "+switch-master", message]],
    [],
    [],
  ]);
  place(OPEN, 2);
  expect(await hearAll()).toEqual([[], [], [["message", "+switch-master", switchOf("open", 0, 2)]], []]);
  place(ORDERS, 1, 2);
  expect((await hearAll()).flat()).toEqual([]);
});

test("a leader change with a leaderless period in between sends one +switch-master, from the old master to the new", async () => {
  const { cluster, place } = await start();
  const [listener, requester] = [await cluster.owner(2, "SUBSCRIBE +switch-master"), await cluster.owner(2)];
  place(ORDERS);
  expect(await requester.call("SENTINEL GET-MASTER-ADDR-BY-NAME orders")).toBe(null);
  place(ORDERS, 1);
  expect(await heardBy(listener)).toEqual([["message", "+switch-master", switchOf("orders", 0, 1)]]);
});

test("SENTINEL flags an unreachable master as s_down, or names another node at once if the table is Spread", async () => {
  const { cluster } = await start();
  const listener = await cluster.client(1, "AUTH open any", "SUBSCRIBE +switch-master");
  const client = await cluster.owner(1, "HELLO 3");
  cluster.links.disconnect();
  expect(await listener.takePushes(1)).toEqual([["message", "+switch-master", switchOf("open", 0, 1)]]);
  await waitFor(async () => (await client.call("SENTINEL CKQUORUM orders")) instanceof Object);
  expect(await client.call("SENTINEL CKQUORUM orders")).toEqual({ error: expect.stringMatching(/^NOQUORUM 1 /) });
  expect(await client.call("SENTINEL GET-MASTER-ADDR-BY-NAME open")).toEqual(addressOf(1));
  expect(((await client.call("SENTINEL MASTER orders")) as Fields).get("flags")).toBe("s_down,master,disconnected");
});

test("clients cannot redirect Sentinel clients by publishing to reserved channels such as +switch-master", async () => {
  const { cluster } = await start();
  const reserved = { error: expect.stringContaining("reserved for Sentinel") };
  // Sentinel connections without a login, and those of the administrator, subscribe in the table `default`.
  for (const client of [await cluster.owner(1), await cluster.client(1)]) {
    for (const channel of ["+switch-master", "+reboot", "+sentinel"]) {
      expect(await client.call(["PUBLISH", channel, "x"])).toEqual(reserved);
      expect(await client.call(["EVAL", "return redis.pcall('PUBLISH', ARGV[1], 'x')", "0", channel])).toEqual(
        reserved,
      );
    }
  }
  cluster.changeTable("open", { clientRouting: "Forward" });
  expect(await (await cluster.client(1, "AUTH open any")).call("PUBLISH +switch-master x")).toBe(0);
  cluster.changeTable("orders", { clientRouting: "Forward" });
  expect(await (await cluster.client(1)).call("PUBLISH +switch-master x")).toBe(0);
});

describe.runIf(hasRedis)("compared with a real Redis Sentinel", () => {
  async function startSentinel(masterPort: number): Promise<RespClient> {
    const [port, folder] = [await freePort(), makeFolder()];
    const file = join(folder, "sentinel.conf");
    writeFileSync(
      file,
      `bind 127.0.0.1\nport ${port}\ndir ${folder}\nsentinel monitor orders 127.0.0.1 ${masterPort} 1\n`,
    );
    const child = spawn("redis-server", [file, "--sentinel"], { stdio: "ignore" });
    const exited = once(child, "exit");
    (await waitFor(() => RespClient.connect(port))).close();
    const client = new RespClient(port);
    onTestFinished(async () => {
      client.socket.destroy();
      child.kill("SIGKILL");
      await exited;
    });
    await client.call("HELLO 3");
    return client;
  }

  test("SENTINEL MASTERS, REPLICAS and SENTINELS return the same fields, in the same order and of the same kinds", async () => {
    const master = await startRedis("--repl-diskless-sync-delay", "0");
    await startRedis("--replicaof", "127.0.0.1", `${master.port}`);
    await waitFor(async () => String(await master.ask("INFO", "replication")).includes("state=online"));
    const [theirs] = await Promise.all([startSentinel(master.port), startSentinel(master.port)]);
    const ours = await (await start(["orders"])).cluster.owner(0, "HELLO 3");
    const shapeOf = (reply: Decoded) =>
      [...((reply as Fields[])[0] ?? [])].map(([name, value]) => [name, /^\d{1,15}$/.test(value)]);
    for (const line of ["SENTINEL SENTINELS orders", "SENTINEL REPLICAS orders", "SENTINEL MASTERS"]) {
      const its = await waitFor(async () => {
        const shape = shapeOf(await theirs.call(line));
        return shape.length > 0 && shape;
      });
      expect(shapeOf(await ours.call(line)), line).toEqual(its);
    }
    for (const line of ["SENTINEL GET-MASTER-ADDR-BY-NAME nosuch", "SENTINEL MASTER nosuch", "SENTINEL MASTER"]) {
      expect(await ours.call(line), line).toEqual(await theirs.call(line));
    }
  });
});
