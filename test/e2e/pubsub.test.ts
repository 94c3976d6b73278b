/** Tests pub/sub and keyspace notifications across three node processes. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { command, RespClient } from "../support/clients/resp-client.ts";
import { PAUSED_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { type ClusterMember, ProcessCluster } from "../support/processes/process-cluster.ts";
import { budget, hangLimitMs } from "../support/random-budget.ts";
import { waitFor } from "../support/wait-for.ts";

const DEADLINE_MS = 30_000;
const cluster = new ProcessCluster();
const nodeAt = (index: number) => cluster.nodes[index % 3] as ClusterMember;
const open = (index: number) => new RespClient(nodeAt(index).port);
const confirmed = (word: string, name: string, count: number) => `*3${command(word, name).slice(2)}:${count}\r\n`;

function ask(client: RespClient, line: string, expected: string): Promise<void> {
  return client.send(command(...line.split(" "))).expect(expected);
}

async function listen(index: number, channel: string): Promise<RespClient> {
  const client = open(index);
  await ask(client, `subscribe ${channel}`, confirmed("subscribe", channel, 1));
  return client;
}

beforeAll(async () => {
  await cluster.startManager();
  for (let i = 0; i < 3; i++) await cluster.startNode();
  await cluster.create(
    { slots: 8, replicas: 2 },
    { failover: { mode: "Automatic", detectionSeconds: PAUSED_DETECTION_SECONDS } },
  );
});
afterAll(() => cluster.remove());

it("a subscriber receives a message that is published on another node right after the reply to SUBSCRIBE", {
  timeout: hangLimitMs(),
}, async () => {
  const pairs = Array.from({ length: 10 }, async (_, pair) => {
    const [subscriber, publisher] = [open(pair), open(pair + 1 + (pair % 2))];
    let round = 0;
    for (; round < budget(100); round++) {
      const name = `${pair}-${round}`;
      await ask(subscriber, `subscribe ${name}`, confirmed("subscribe", name, 1));
      await ask(publisher, `publish ${name} m`, ":1\r\n");
      await subscriber.expect(command("message", name, "m"));
      await ask(subscriber, "unsubscribe", confirmed("unsubscribe", name, 0));
    }
    return round;
  });
  expect(await Promise.all(pairs)).toEqual(Array(10).fill(budget(100)));
});

it("notify-keyspace-events set on one node applies to all leaders, and each event arrives once", async () => {
  await ask(open(0), "config set notify-keyspace-events Ex", "+OK\r\n");
  const channel = "__keyevent@0__:expired";
  const subscriber = await listen(1, channel);
  const writer = open(2);
  const keys = [..."abcdefghijkl"];
  for (const key of keys) await ask(writer, `psetex ${key} 1 v`, "+OK\r\n");
  const heard = () =>
    subscriber.received
      .split("*3")
      .slice(1)
      .map((message) => `*3${message}`);
  await subscriber.until(() => heard().length >= keys.length);
  expect(heard().sort()).toEqual(keys.map((key) => command("message", channel, key)));
});

it("a subscriber to another table's keyevent channel receives the events from all leaders of that table", async () => {
  const subscriber = await listen(1, "__keyevent@orders:0__:set");
  await cluster.putTable("orders", { slots: 8, replicas: 2 });
  await cluster.whenReady(3);
  const writer = open(2);
  await ask(writer, "select orders", "+OK\r\n");
  await ask(writer, "config set notify-keyspace-events E$", "+OK\r\n");
  for (const key of "abcdefghijkl") {
    await ask(writer, `set ${key} v`, "+OK\r\n");
    await subscriber.expect(command("message", "__keyevent@orders:0__:set", key));
  }
});

it("SUBSCRIBE does not wait for a hung node, and a restarted node learns all subscriptions before it serves a client", async () => {
  const { name, process } = nodeAt(2);
  process.signal("SIGSTOP");
  const subscriber = await listen(0, "news");
  process.signal("SIGKILL");
  await process.ended();
  await ask(open(1), "config set notify-keyspace-events Kg", "+OK\r\n");
  await cluster.startNode({ name });
  const connected = () =>
    new Promise<RespClient>((resolve, reject) => {
      const client = open(2);
      client.socket.once("connect", () => resolve(client)).once("error", reject);
    });
  const first = await waitFor(connected, { timeoutMs: DEADLINE_MS, what: "the node's client port" });
  await ask(first, "publish news m", ":1\r\n");
  await subscriber.expect(command("message", "news", "m"));
  await ask(first, "config get notify-keyspace-events", command("notify-keyspace-events", "gK"));
});
