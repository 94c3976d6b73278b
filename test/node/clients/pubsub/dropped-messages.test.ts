/** Tests that each limit that drops a message closes the subscribers that lose it, and no others. */

import { describe, expect, it, onTestFinished } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { openNode } from "../../../support/nodes/open-nodes.ts";
import { type Harness, startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
const TABLE = tableId(1);
const LARGE = Buffer.alloc(MIB);

async function start(): Promise<Harness> {
  const cluster = await startThreeNodes({ nodeCount: 2 });
  for (const node of [0, 1]) {
    const admin = await cluster.client(node, "AUTH admin root", "CONFIG SET notify-keyspace-events KEA");
    await admin.call(["CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0"]);
  }
  return cluster;
}

/** Publishes at node 0, as a script does after its commit. */
function announce(cluster: Harness, channel: string, { message = Buffer.from("m"), isSharded = false } = {}): void {
  cluster.node(0).server.pubsub.announce(TABLE, { isSharded, channel: Buffer.from(channel), message });
}

function announceSet(cluster: Harness, key: string): void {
  cluster.node(0).server.pubsub.announce(TABLE, { event: "set", database: 0, key });
}

/** Fills the table's outbox at node 0 with messages that nobody listens to. Further messages of this turn are dropped. */
function fillOutbox(cluster: Harness): void {
  for (let count = 0; count < 6000; count++) announce(cluster, "unheard");
  for (let count = 0; count < 33; count++) announce(cluster, "unheard", { message: LARGE });
}

/** Subscribes one client for each command at each of the nodes. */
function subscribe(cluster: Harness, nodes: readonly number[], commands: readonly string[]): Promise<RespClient[]> {
  return Promise.all(nodes.flatMap((node) => commands.map((command) => cluster.client(node, command))));
}

async function expectClosed(closed: readonly RespClient[], { kept }: { kept: readonly RespClient[] }): Promise<void> {
  await waitFor(() => closed.every(({ isOpen }) => !isOpen), { what: "the subscribers to be closed" });
  for (const client of kept) expect(await client.call("PING")).toEqual(["pong", ""]);
}

describe("when a table's outbox overflows", () => {
  it("the subscribers of the dropped messages are closed on all nodes", async () => {
    const cluster = await start();
    const events = ["SUBSCRIBE __keyevent@0__:set", "SUBSCRIBE __keyspace@0__:k1", "PSUBSCRIBE __keyspace@0__:*1"];
    const closed = await subscribe(cluster, [0, 1], ["SUBSCRIBE news", "PSUBSCRIBE n*s", "SSUBSCRIBE part", ...events]);
    for (const node of [0, 1]) {
      closed.push(await cluster.client(node, "AUTH orders pw", "SUBSCRIBE __keyevent@default:0__:set"));
    }
    const otherEvents = ["SUBSCRIBE __keyevent@0__:del", "SUBSCRIBE __keyspace@0__:k2", "PSUBSCRIBE __keyspace@0__:*2"];
    const kept = await subscribe(
      cluster,
      [0, 1],
      ["SSUBSCRIBE news", "PSUBSCRIBE n*x", "SUBSCRIBE part", ...otherEvents],
    );
    kept.push(await cluster.client(1, "AUTH orders pw", "SUBSCRIBE news"));
    fillOutbox(cluster);
    announce(cluster, "news");
    announce(cluster, "part", { isSharded: true });
    announceSet(cluster, "k1");
    await expectClosed(closed, { kept });
  });

  it("and too many keys are hit to remember, the subscribers of their common prefix are closed", async () => {
    const cluster = await start();
    const closed = await subscribe(cluster, [0, 1], ["SUBSCRIBE __keyspace@0__:user:29999", "PSUBSCRIBE *:29999"]);
    const others = ["SUBSCRIBE __keyspace@0__:order:1", "SUBSCRIBE __keyevent@0__:del", "PSUBSCRIBE __keyspace@1__:*"];
    const kept = await subscribe(cluster, [0, 1], others);
    fillOutbox(cluster);
    for (let index = 0; index < 30_000; index++) announceSet(cluster, `user:${index}`);
    await expectClosed(closed, { kept });
  });
});

it("an event that is too expensive to match closes the subscribers that may have lost it", async () => {
  const cluster = await start();
  const closed = await subscribe(cluster, [0, 1], [`PSUBSCRIBE *${"a".repeat(1000)}b`, "PSUBSCRIBE __keyspace@0__:a*"]);
  const kept = await subscribe(cluster, [0, 1], ["SUBSCRIBE __keyevent@0__:set", "PSUBSCRIBE __keyspace@0__:b*"]);
  announceSet(cluster, "a".repeat(10_000));
  await expectClosed(closed, { kept });
});

describe("a lagging node closes the subscribers that have lost a message", () => {
  /** Publishes 60 MiB to node 1 while it reads nothing. */
  async function flood(cluster: Harness): Promise<void> {
    const { publisher } = cluster.node(0).server.pubsub;
    const wantedCount = publisher.publishedCount + 60;
    for (let count = 0; count < 60; count++) announce(cluster, "flood", { message: LARGE });
    await waitFor(() => publisher.publishedCount === wantedCount);
  }

  it.each([
    ["when it catches up", () => {}],
    ["after the bus has given up on it", (cluster: Harness) => cluster.node(0).calls.bus.noteRound(2000, 2000)],
    ["after its link was replaced", () => {}, true],
  ])("%s", async (_, giveUp, isCut = false) => {
    const cluster = await start();
    const closed = await subscribe(cluster, [1], ["SUBSCRIBE flood", "SSUBSCRIBE late"]);
    const kept = [await cluster.client(1, "SUBSCRIBE quiet"), await cluster.client(0, "SSUBSCRIBE late")];
    const release = cluster.links.hold("requests");
    announce(cluster, "flood", { message: LARGE });
    await waitFor(() => cluster.node(0).server.pubsub.publisher.publishedCount === 1);
    giveUp(cluster);
    await flood(cluster);
    announce(cluster, "late", { message: LARGE, isSharded: true });
    await kept[1]?.takePushes(1);
    if (isCut) cluster.links.cut();
    else release();
    await expectClosed(closed, { kept });
  });

  it("or all subscribers of the table, if too many were hit to name", async () => {
    const cluster = await start();
    const names = Array.from({ length: 70 }, (_, index) => `${index}`.padEnd(16_000, "x"));
    const closed = await subscribe(
      cluster,
      [1],
      names.map((name) => `SUBSCRIBE ${name}`),
    );
    const kept = [await cluster.client(1, "AUTH orders pw", "SUBSCRIBE news")];
    await cluster.client(1, "SUBSCRIBE flood");
    const release = cluster.links.hold("requests");
    await flood(cluster);
    for (const name of names) announce(cluster, name, { message: LARGE });
    await waitFor(() => cluster.node(0).server.pubsub.publisher.publishedCount === 60 + names.length);
    release();
    await expectClosed(closed, { kept });
  });
});

it("a change of leader and a broken link close no subscriber", async () => {
  const cluster = await start();
  const kept = await subscribe(cluster, [0, 1], ["PSUBSCRIBE *", "SSUBSCRIBE news"]);
  announce(cluster, "news", { isSharded: true });
  announceSet(cluster, "k");
  cluster.links.disconnect();
  cluster.move(0, 1);
  await cluster.links.connect();
  // SUBSCRIBE returns only after the other node has taken all earlier messages.
  await cluster.client(0, "SUBSCRIBE other");
  await expectClosed([], { kept });
});

it("a script with too many events closes the subscribers of those that it drops", async () => {
  const node = await openNode({ slots: 1 });
  const connect = async (command: string) => {
    const client = await RespClient.connect(node.port);
    onTestFinished(() => client.close());
    await client.call(command);
    return client;
  };
  const client = await connect("CONFIG SET notify-keyspace-events Eg$");
  const [closed, kept] = [
    await connect("SUBSCRIBE __keyevent@0__:del"),
    await connect("SUBSCRIBE __keyevent@0__:expire"),
  ];
  const script = `local words = {} for i = 1, 2000 do words[i] = 'k' end
    for i = 1, 263 do redis.call('MSET', unpack(words)) end
    return redis.call('DEL', 'k')`;
  expect(await client.call(["EVAL", script, "1", "k"])).toBe(1);
  await expectClosed([closed], { kept: [kept] });
});
