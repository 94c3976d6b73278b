import { describe, expect, it } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { type Harness, type HarnessOptions, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

let harness: Harness;

async function start(options: HarnessOptions = {}): Promise<void> {
  harness = await startHarness({ nodeCount: 3, ...options });
}

const nodeAt = (index: number) => harness.nodes[index] as Harness["nodes"][number];
const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;
const confirmed = (word: string, name: string, count = 1) => `*3\r\n${bulk(word)}${bulk(name)}:${count}\r\n`;
const asPush = (array: string) => `>${array.slice(1)}`;

async function listen(node: number, word: string, name: string): Promise<RespClient> {
  const client = await harness.client(node);
  await client.send(command(word, name)).expect(confirmed(word, name));
  return client;
}

/** The reply to a command, as text. */
async function ask(client: RespClient, ...parts: string[]): Promise<string> {
  const end = bulk("the end");
  client.send(command(...parts) + command("echo", "the end"));
  return (await client.takeThrough(end)).slice(0, -end.length);
}

/** Checks that the subscriber has no further messages: the next thing that it receives is the reply to a PING. */
const expectNoMore = (client: RespClient) => client.send(command("ping")).expect(command("pong", ""));

describe("in a cluster", () => {
  it("a message reaches channel, pattern and shard subscribers on all nodes, and the reply counts them all", async () => {
    await start();
    const near = await listen(0, "subscribe", "news");
    const far = await listen(1, "subscribe", "news");
    const pattern = await listen(2, "psubscribe", "n*s");
    const shard = await listen(2, "ssubscribe", "news");
    const publisher = await harness.client(0);
    await publisher.send(command("publish", "news", "a") + command("spublish", "news", "b")).expect(":3\r\n:1\r\n");
    for (const client of [near, far]) await client.expect(command("message", "news", "a"));
    await pattern.expect(command("pmessage", "n*s", "news", "a"));
    await shard.expect(command("smessage", "news", "b"));
    for (const client of [near, far, pattern, shard]) await expectNoMore(client);
    expect(await ask(publisher, "pubsub", "numsub", "news")).toBe(`*2\r\n${bulk("news")}:2\r\n`);
    expect(await ask(publisher, "pubsub", "shardnumsub", "news")).toBe(`*2\r\n${bulk("news")}:1\r\n`);
    expect(await ask(publisher, "pubsub", "numpat")).toBe(":1\r\n");
    expect(await ask(publisher, "pubsub", "shardchannels", "n*")).toBe(command("news"));
    await shard.send(command("sunsubscribe")).expect(confirmed("sunsubscribe", "news", 0));
    expect(await ask(publisher, "spublish", "news", "c")).toBe(":0\r\n");
    far.socket.destroy();
    await waitFor(async () => (await ask(publisher, "publish", "news", "d")) === ":2\r\n", { what: "the lower count" });
  });

  it("SUBSCRIBE waits until a hung node misses its heartbeats, and no message overtakes the confirmation", async () => {
    await start();
    const release = harness.links.hold("requests");
    const [subscriber, publisher] = [await harness.client(0), await harness.client(0)];
    subscriber.send(command("subscribe", "c"));
    await waitFor(async () => (await ask(publisher, "publish", "c", "m")) === ":1\r\n", { what: "the subscription" });
    await ask(publisher, "ping");
    expect(subscriber.received).toBe("");
    nodeAt(0).calls.bus.noteRound(2000, 2000);
    await subscriber.expect(confirmed("subscribe", "c") + command("message", "c", "m"));
    release();
  });

  it("pipelined messages are sent in order, in a few batches, and only to nodes with subscribers", async () => {
    await start();
    const subscriber = await listen(1, "subscribe", "a");
    await subscriber.send(command("psubscribe", "b*")).expect(confirmed("psubscribe", "b*", 2));
    const sentTo: unknown[] = [];
    for (const link of harness.links.peers[0]?.links ?? []) {
      const send = link.send.bind(link);
      link.send = (name, id, message) => {
        sentTo.push(link.peer);
        send(name, id, message);
      };
    }
    const sent = Array.from({ length: 300 }, (_, i) => [i % 3 === 0 ? "b" : "a", String(i)] as const);
    (await harness.client(0)).send(sent.map((one) => command("publish", ...one)).join(""));
    const heard = sent.map((one) => (one[0] === "a" ? command("message", ...one) : command("pmessage", "b*", ...one)));
    await subscriber.expect(heard.join(""));
    expect(new Set(sentTo)).toEqual(new Set([harness.links.peers[1]?.id]));
    expect(sentTo.length).toBeLessThan(10);
  });

  it("a node that reconnects learns the subscriptions that began or ended while it was disconnected", async () => {
    await start();
    const leaving = await listen(1, "subscribe", "old");
    const staying = await listen(1, "subscribe", "kept");
    harness.links.disconnect();
    await leaving.send(command("unsubscribe")).expect(confirmed("unsubscribe", "old", 0));
    await listen(2, "psubscribe", "k*");
    await harness.links.connect();
    const { bus } = nodeAt(0).calls;
    await waitFor(() => harness.links.peers.every(({ id }) => !bus.awaitsGreeting(id)), { what: "the greetings" });
    const publisher = await harness.client(0);
    expect(await ask(publisher, "pubsub", "channels")).toBe(command("kept"));
    expect(await ask(publisher, "publish", "kept", "m")).toBe(":2\r\n");
    await staying.expect(command("message", "kept", "m"));
  });

  it("a publisher is slowed down by a lagging node, so that no message is lost", async () => {
    await start({ nodeCount: 2 });
    const subscriber = await listen(1, "subscribe", "c");
    const release = harness.links.hold("requests");
    const message = "m".repeat(800_000);
    const publisher = (await harness.client(0)).send(command("publish", "c", message).repeat(6));
    await waitFor(() => nodeAt(0).server.pubsub.publisher.publishedCount === 3, { what: "the window to fill" });
    await publisher.expect(":1\r\n".repeat(3));
    for (let turn = 0; turn < 20; turn++) await nextTurn();
    expect([publisher.received, nodeAt(0).server.pubsub.publisher.publishedCount]).toEqual(["", 3]);
    release();
    await publisher.expect(":1\r\n".repeat(3));
    await subscriber.expect(command("message", "c", message).repeat(6));
  });

  it("a lagging node loses no message even with many concurrent publishers", async () => {
    await start({ nodeCount: 2 });
    await ask(await harness.client(1), "config", "set", "client-output-buffer-limit", "pubsub 0 0 0");
    (await listen(1, "subscribe", "c")).socket.pause();
    const release = harness.links.hold("requests");
    const publish = Buffer.from(command("publish", "c", "m".repeat(1024 * 1024)));
    const publishers = await Promise.all(Array.from({ length: 40 }, () => harness.client(0)));
    for (const publisher of publishers) publisher.send(publish);
    const { statistics, pubsub } = nodeAt(0).server;
    await waitFor(() => statistics.inputBytes === 40 * publish.length, { what: "all to be read" });
    release();
    for (const publisher of publishers) await publisher.expect(":1\r\n");
    expect(pubsub.publisher.droppedCount).toBe(0);
    await waitFor(() => nodeAt(1).server.pubsub.publisher.deliveredCount === 40, { what: "all messages" });
    for (const client of nodeAt(1).server.clients.all()) client.close();
  });

  it("a message that is published in MULTI arrives only once the transaction's writes are readable", async () => {
    await start();
    const subscriber = await listen(0, "subscribe", "c");
    const publisher = await harness.client(0);
    const keys = ["a", "b", "c", "d"];
    for (const key of keys) {
      publisher.send(command("multi") + command("set", key, "1") + command("publish", "c", key) + command("exec"));
      await subscriber.expect(command("message", "c", key));
      expect(await ask(await harness.client(1), "get", key)).toBe(bulk("1"));
    }
  });
});

describe("pub/sub with several tables", () => {
  const tables = [
    { name: "default", slots: 1 },
    { name: "shop", slots: 1, password: "secret" },
  ];

  it("one table's messages and subscriptions are invisible to another table", async () => {
    await start({ tables });
    const subscriber = await listen(1, "psubscribe", "*");
    const shop = await harness.client(0);
    await ask(shop, "auth", "shop", "secret");
    expect([await ask(shop, "publish", "c", "m"), await ask(shop, "pubsub", "numpat")]).toEqual([":0\r\n", ":0\r\n"]);
    await expectNoMore(subscriber);
  });

  it("a connection loses its subscriptions when it logs in to another table", async () => {
    await start({ tables, nodeCount: 1 });
    const client = await harness.client();
    await ask(client, "hello", "3", "auth", "shop", "secret");
    await ask(client, "subscribe", "c");
    await ask(client, "select", "default");
    expect(await ask(client, "subscribe", "d")).toMatch(/^-ERR this connection has subscriptions in another table/);
    expect(await ask(client, "auth", "default", "any")).toBe(`+OK\r\n${asPush(confirmed("unsubscribe", "c", 0))}`);
    expect(nodeAt(0).server.pubsub.active.size).toBe(0);
  });

  it("deleting a table closes its subscribers", async () => {
    await start({ tables });
    const subscriber = await listen(1, "subscribe", "c");
    harness.topology.replace({ tables: new Map([...harness.topology.value.tables].slice(1)) });
    await subscriber.closed();
    await waitFor(() => nodeAt(0).server.pubsub.interests.of(tableId(1)) === undefined, { what: "the interest to go" });
  });
});

describe("a subscriber", () => {
  it("in RESP3 gets messages after its pending replies, and also during a blocking command", async () => {
    await start({ nodeCount: 1 });
    const client = await harness.client();
    await ask(client, "hello", "3");
    await ask(client, "subscribe", "c");
    const message = asPush(command("message", "c", "m"));
    expect(await ask(client, "publish", "c", "m")).toBe(`:1\r\n${message}`);
    client.send(command("blpop", "list", 0));
    await waitFor(() => nodeAt(0).server.clients.blockedCount === 1, { what: "the pop to block" });
    await ask(await harness.client(), "publish", "c", "m");
    await client.expect(message);
  });

  it("appears in CLIENT LIST and INFO, and is exempt from the idle timeout", async () => {
    const clock = new VirtualClock();
    await start({ nodeCount: 1, clock, server: { idleSeconds: 5 } });
    const subscriber = await listen(0, "psubscribe", "p*");
    const other = await harness.client();
    expect(await ask(other, "client", "list", "type", "pubsub")).toMatch(
      /^\$\d+\r\n[^\n]* flags=P .* psub=1 .*\n\r\n$/,
    );
    expect(await ask(other, "info", "stats")).toContain("pubsub_patterns:1");
    await clock.advanceAsync(10_000);
    await other.closed();
    await expectNoMore(subscriber);
    subscriber.socket.destroy();
    await waitFor(() => nodeAt(0).server.clients.count === 0, { what: "the subscriber to go" });
  });

  it("that never reads is closed at the pubsub output limit, while other subscribers get every message", async () => {
    await start({ nodeCount: 1 });
    const publisher = await harness.client();
    await ask(publisher, "config", "set", "client-output-buffer-limit", "pubsub 1mb 0 0");
    const [deaf, reading] = [await listen(0, "subscribe", "c"), await listen(0, "subscribe", "c")];
    deaf.socket.pause();
    const message = "m".repeat(256 * 1024);
    let count = "";
    for (let round = 0; round < 100 && count !== ":1\r\n"; round++) {
      count = await ask(publisher, "publish", "c", message);
      await reading.expect(command("message", "c", message));
    }
    expect(count).toBe(":1\r\n");
  });

  it("gets the full grace period of the soft output limit, however long ago it sent its last command", async () => {
    const clock = new VirtualClock();
    await start({ nodeCount: 1, clock });
    const publisher = await harness.client();
    await ask(publisher, "config", "set", "client-output-buffer-limit", "pubsub 0 1kb 5");
    (await listen(0, "subscribe", "c")).socket.pause();
    await clock.advanceAsync(10_000);
    const message = "m".repeat(1024 * 1024);
    const { clients } = nodeAt(0).server;
    const isBehind = () => [...clients.all()].some(({ bufferUse }) => bufferUse.outputBytes > 2 * message.length);
    while (!isBehind()) await ask(publisher, "publish", "c", message);
    await clock.advanceAsync(4000);
    expect(clients.count).toBe(2);
    await clock.advanceAsync(2000);
    expect(clients.count).toBe(1);
  });
});

describe("pub/sub limits", () => {
  it("expensive pattern matching yields to other clients between messages, and is refused above a step limit", async () => {
    await start({ nodeCount: 1 });
    const pattern = `*${"a".repeat(1000)}b`;
    await listen(0, "psubscribe", pattern);
    const publisher = await harness.client();
    expect(await ask(publisher, "publish", "a".repeat(100_000), "m")).toMatch(/^-ERR matching takes too many steps/);
    expect(await ask(publisher, "pubsub", "numpat")).toBe(":1\r\n");
    const { publisher: counts } = nodeAt(0).server.pubsub;
    publisher.send(command("publish", `${"a".repeat(2500)}b`, "m").repeat(5));
    const seen = new Set<number>();
    while (counts.publishedCount < 5) seen.add(await nextTurn().then(() => counts.publishedCount));
    expect([...seen]).toEqual(expect.arrayContaining([1, 2, 3, 4]));
  });

  it("the subscriptions of all nodes and tables share a memory budget, which one table cannot use up", async () => {
    const tables = ["default", "second", "third"].map((name) => ({ name, slots: 2 }));
    // This memory limit allows 1,000 subscriptions with names of 8 bytes.
    await start({ nodeCount: 2, tables, server: { memory: { clientBytes: 2 * 408_000, limitBytes: 2 ** 30 } } });
    const subscribe = async (node: number, table: string, count: number) => {
      const client = await harness.client(node);
      const names = Array.from({ length: count }, (_, i) => `${node}:${String(i).padStart(6, "0")}`);
      client.send(command("select", table) + command("subscribe", ...names));
      await waitFor(() => client.received.endsWith(`:${count}\r\n`) || /-OOM .*\r\n/.test(client.received));
      return { client, error: /-(OOM .*)\r\n/.exec(client.received)?.[1] };
    };
    const first = await subscribe(0, "default", 750);
    expect(first.error).toBeUndefined();
    expect((await subscribe(1, "default", 1)).error).toMatch(/^OOM too many subscriptions: those of this table/);
    expect((await subscribe(1, "second", 250)).error).toMatch(/those of this table/);
    expect((await subscribe(1, "second", 187)).error).toBeUndefined();
    for (const node of [0, 1]) expect((await subscribe(node, "third", 48)).error).toMatch(/those of this table/);
    expect((await subscribe(1, "third", 47)).error).toBeUndefined();
    first.client.received = "";
    await first.client.send(command("subscribe", "0:000000")).expect("*3\r\n");
    first.client.socket.destroy();
    await waitFor(() => [0, 1].every((node) => nodeAt(node).server.pubsub.interests.sizeBytes === (187 + 47) * 408));
    expect((await subscribe(1, "third", 550)).error).toBeUndefined();
    harness.links.disconnect();
    await waitFor(() => nodeAt(0).server.pubsub.interests.sizeBytes === 0);
  });

  it("SUBSCRIBE refuses an overlong channel name, and more subscriptions than a table may have", async () => {
    await start({ nodeCount: 1 });
    const client = await harness.client();
    expect(await ask(client, "subscribe", "c".repeat(16_384))).toMatch(/^-ERR .* at most 16383 bytes/);
    const many = `*200001\r\n${bulk("subscribe")}${bulk("c").repeat(200_000)}`;
    await client.send(many).expect("-ERR this table has too many subscriptions at this node\r\n");
  });
});
