/** Tests what a client of node 2 gets when that node's link to the leader breaks. The simulation covers failovers. */

import { describe, expect, it } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { PREVIOUS_RELEASE, THIS_RELEASE } from "../../../../node/base/transitions.ts";
import { REPLY_LOST } from "../../../../node/calls/replies/refusals.ts";
import { MAX_LOGGED_REPLY_BYTES } from "../../../../node/shard/receipts/make-receipt.ts";
import type { Command } from "../../../support/clients/resp-client.ts";
import { SyncNodes, type SyncOptions } from "../../../support/nodes/sync-nodes.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const LARGE = "x".repeat(MAX_LOGGED_REPLY_BYTES + 1);
const MANY = Array.from({ length: 20_000 }, (_, i) => String(i));
const UNKNOWN = { error: expect.stringContaining("ERR outcome unknown") };

function breakLink(cluster: SyncNodes): void {
  const { forwardingClient } = cluster.nodes.node(2).calls;
  present(forwardingClient.find(nodeIdOf(1)), "the link to the leader").link.close("broken by the test");
}

/** Lets the leader execute the commands, and breaks the link before their replies are confirmed. */
async function loseReplies(cluster: SyncNodes, commands: readonly Command[]) {
  const before = cluster.leader.entryCount;
  cluster.holdAcks();
  const replies = cluster.client(2).pipeline(...commands);
  await cluster.passUntil(() => cluster.leader.entryCount > before);
  await cluster.settle();
  breakLink(cluster);
  cluster.releaseAcks();
  return await cluster.finish(replies);
}

async function openWith(commands: readonly Command[], options?: SyncOptions): Promise<SyncNodes> {
  const cluster = await SyncNodes.open(options);
  await cluster.finish(cluster.client(2).askAll(["PING", ...commands]));
  return cluster;
}

const countsOf = (cluster: SyncNodes) => cluster.nodes.node(2).peering.doubtCounts;

describe("a write that has run gets its true reply, and runs once", () => {
  it.each<[string, Command[], Command[], unknown, Command, unknown]>([
    ["INCR", [], ["INCR b"], 1, "GET b", "1"],
    ["a pipeline", [], ["INCR b", "INCR a", "INCR b"], 2, "MGET a b", ["1", "2"]],
    ["SPOP", ["SADD b x"], ["SPOP b"], "x", "SCARD b", 0],
    ["an EXEC over slots", ["SET c 7"], ["MULTI", "INCR b", "GET c", "INCR a", "EXEC"], [1, "7", 1], "GET a", "1"],
    ["an EXEC that only reads its first slot", [], ["MULTI", "GET b", "INCR a", "EXEC"], [null, 1], "GET a", "1"],
    ["a script", [], [["EVAL", "return {redis.call('incr', KEYS[1]), 'r'}", 1, "b"]], [1, "r"], "GET b", "1"],
    [
      "a script that fails after a write",
      [],
      [["EVAL", "redis.call('incr', KEYS[1]) return redis.error_reply('MINE no')", 1, "b"]],
      { error: "MINE no" },
      "GET b",
      "1",
    ],
    ["a move between slots", ["RPUSH b x y"], ["LMOVE b a LEFT LEFT"], "x", "LLEN b", 1],
    ["a blocking pop that need not wait", ["RPUSH b x y"], ["BLPOP b 0"], ["b", "x"], "LLEN b", 1],
    ["a long write", [], [["RPUSH", "b", ...MANY]], MANY.length, "LLEN b", MANY.length],
    ["a write in steps", [["RPUSH", "b", ...MANY]], ["SORT b STORE {b}to"], MANY.length, "LLEN {b}to", MANY.length],
    ["a pop of a large element", [["RPUSH", "b", LARGE, "y"]], ["LPOP b"], LARGE, "LLEN b", 1],
    ["a pop of many elements", [["RPUSH", "b", ...MANY, "y"]], [`LPOP b ${MANY.length}`], MANY, "LLEN b", 1],
    ["a reply that is too large", [["SET", "b", LARGE]], ["GETSET b v"], { error: REPLY_LOST }, "GET b", "v"],
  ])("%s", async (...[, setup, commands, reply, check, state]) => {
    const cluster = await openWith(setup);
    expect((await loseReplies(cluster, commands)).at(-1)).toEqual(reply);
    expect(await cluster.finish(cluster.client(2).call(check))).toEqual(state);
    expect(countsOf(cluster).executed).toBeGreaterThan(0);
    expect(countsOf(cluster).unknown).toBe(0);
    const { live, replayed } = await cluster.finish(cluster.leader.digests());
    expect(replayed).toEqual(live);
  });

  it("a script that only publishes", async () => {
    const cluster = await openWith([]);
    const subscriber = cluster.client(0);
    await cluster.finish(subscriber.send("SUBSCRIBE news\r\n").takeThrough(":1\r\n"));
    const script = "return redis.call('publish', 'news', 'first')";
    expect(await loseReplies(cluster, [["EVAL", script, 1, "b"]])).toEqual([1]);
    await cluster.finish(cluster.client(0).call("PUBLISH news last"));
    expect((await subscriber.takeThrough("last\r\n")).match(/first/g)).toHaveLength(1);
  });
});

describe("a blocked pop", () => {
  async function block(cluster: SyncNodes, pop = "BLPOP b 0") {
    const worker = cluster.client(2).send(`${pop}\r\n`);
    await cluster.passUntil(() => cluster.nodes.node(2).peering.forwardsInFlight === 1);
    await cluster.settle();
    return worker;
  }

  it.each([
    ["BLPOP d 0", "*2\r\n$1\r\nd\r\n$1\r\nx\r\n"],
    ["BLPOP c d 0", "*2\r\n$1\r\nd\r\n$1\r\nx\r\n"],
    ["BLMOVE d a LEFT LEFT 0", "$1\r\nx\r\n"],
  ])("gets the element that it had popped, and no second one: %s", async (pop, reply) => {
    const cluster = await openWith([]);
    const worker = await block(cluster, pop);
    cluster.holdAcks();
    const before = cluster.leader.entryCount;
    cluster.client(0).send("RPUSH d x y\r\n");
    await cluster.passUntil(() => cluster.leader.entryCount >= before + 2);
    breakLink(cluster);
    cluster.releaseAcks();
    await cluster.finish(worker.expect(reply));
    expect(await cluster.finish(cluster.client(2).call("LRANGE d 0 -1"))).toEqual(["y"]);
  });

  it("keeps waiting, although it was sent before the feature level rose", async () => {
    const cluster = await openWith([]);
    cluster.nodes.topology.replace({ featureLevel: PREVIOUS_RELEASE.featureLevel });
    const worker = await block(cluster);
    cluster.nodes.topology.replace({ featureLevel: THIS_RELEASE.featureLevel });
    await cluster.pass(2000);
    breakLink(cluster);
    await cluster.finish(cluster.client(0).call("RPUSH b x"));
    await cluster.finish(worker.expect("*2\r\n$1\r\nb\r\n$1\r\nx\r\n"));
  });

  it("is closed after CLIENT UNBLOCK, if no leader returns", async () => {
    const cluster = await openWith([]);
    await cluster.finish(cluster.nodes.stopNode(cluster.nodes.node(1)));
    const worker = cluster.client(2);
    const id = await cluster.finish(worker.call("CLIENT ID"));
    worker.send("BLPOP b 0\r\n");
    await cluster.settle();
    breakLink(cluster);
    cluster.change(({ term }) => ({ leader: 1, term: term + 1 }));
    await cluster.finish(cluster.client(2).call(`CLIENT UNBLOCK ${id} ERROR`));
    await cluster.finish(worker.closed());
    expect(countsOf(cluster).unknown).toBe(1);
  });

  it("keeps waiting, although it has been idle for longer than receipts are kept", async () => {
    const cluster = await openWith([]);
    const worker = await block(cluster);
    await cluster.pass(70_000);
    breakLink(cluster);
    await cluster.passUntil(() => countsOf(cluster).absent === 1);
    await cluster.finish(cluster.client(0).call("RPUSH b x"));
    await cluster.finish(worker.expect("*2\r\n$1\r\nb\r\n$1\r\nx\r\n"));
  });

  it("is closed at the previous feature level, even if the leader's term changes", async () => {
    const cluster = await openWith([]);
    cluster.nodes.topology.replace({ featureLevel: PREVIOUS_RELEASE.featureLevel });
    const worker = await block(cluster);
    breakLink(cluster);
    cluster.change(({ term }) => ({ term: term + 1 }));
    await cluster.finish(worker.closed());
    expect([worker.received, countsOf(cluster).unknown]).toEqual(["", 1]);
  });
});

it("a write gets no success while it has fewer copies than minInSyncReplicas asks for", async () => {
  const cluster = await openWith([], { table: { minInSyncReplicas: 1 } });
  cluster.holdAcks();
  const client = await cluster.write(cluster.client(2), "INCR b\r\n");
  breakLink(cluster);
  await cluster.pass(1000);
  cluster.mark(["member", "out"]);
  expect(await cluster.finish(client.takeThrough("\r\n"))).toMatch(/^-ERR outcome unknown/);
});

it("a write gets outcome unknown at the previous feature level, and leaves no receipt", async () => {
  const cluster = await openWith([]);
  cluster.nodes.topology.replace({ featureLevel: PREVIOUS_RELEASE.featureLevel });
  expect(await loseReplies(cluster, ["INCR b"])).toEqual([UNKNOWN]);
  expect(cluster.leader.plane.log.receipts.count).toBe(0);
});

it("the leader and its follower index the receipts of forwarded writes, and a local write has none", async () => {
  const cluster = await openWith([]);
  const countReceipts = () => [0, 1].map((node) => cluster.nodes.node(node).plane.log.receipts.count);
  await cluster.finish(cluster.client(0).call("INCR b"));
  expect(countReceipts()).toEqual([0, 0]);
  await cluster.finish(cluster.client(2).call("INCR b"));
  expect(countReceipts()).toEqual([1, 1]);
});
