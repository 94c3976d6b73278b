/** Tests the replies that clients of a consistent table get while the followers' disks cannot sync. */

import { afterEach, beforeEach, expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { present } from "../../../../node/base/assert.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import type { LiveNode } from "../../../support/nodes/live-node.ts";
import { ONE_SLOT } from "../../../support/storage/test-log.ts";
import { waitFor } from "../../../support/wait-for.ts";

let nodes: LinkedNodes;
let leader: LiveNode;
let followers: [LiveNode, LiveNode];
let clients: RespClient[];

beforeEach(async () => {
  nodes = await new LinkedNodes({ slots: 4, cacheBytes: 8 * 1024 * 1024, isConsistent: true }).start();
  leader = await nodes.elected();
  followers = [0, 1, 2].map((index) => nodes.node(index)).filter((node) => node !== leader) as typeof followers;
  clients = [];
});

afterEach(async () => {
  for (const client of clients) client.socket.destroy();
  for (const node of [leader, ...followers]) node.files.releaseSyncs();
  await nodes.stop();
  expect(nodes.complaints).toEqual([]);
});

async function connect(node: LiveNode, ...lines: string[]): Promise<RespClient> {
  const client = new RespClient(node.server.port, { keepsHistory: true });
  clients.push(client);
  for (const line of lines) await client.call(line);
  client.history.length = 0;
  return client;
}

const shardsOf = ({ plane }: LiveNode) => [...plane.executors.all()].filter(({ table }) => table === tableId(1));
const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);
const loggedCount = (node: LiveNode) => sum(shardsOf(node).map(({ log }) => log.index));
const executedCount = () => sum(shardsOf(leader).map(({ commandCount }) => commandCount));

function holdSyncs(): void {
  for (const { files } of followers) files.holdsSyncs = true;
}

/** Calls `send`, and waits until the leader has executed the command and everything that it sent as a result has arrived. */
async function executed(send: () => unknown): Promise<void> {
  const before = executedCount();
  send();
  await waitFor(() => executedCount() > before, { what: "the command to be executed" });
  await waitFor(() => followers.every((node) => loggedCount(node) === loggedCount(leader)), { what: "the entries" });
  for (const node of [leader, ...followers]) await (await connect(node, "select other")).call("incr passed");
}

it("every node delays replies that depend on an uncommitted write until one follower has synced it", async () => {
  const [writer, local] = [await connect(leader), await connect(leader)];
  const [forwarded, wrong] = [await connect(followers[0]), await connect(followers[1])];
  const all = [writer, local, forwarded, wrong];
  holdSyncs();
  await executed(() => writer.call("set k v"));
  await executed(() => local.call("mget k elsewhere"));
  await executed(() => forwarded.call("get k"));
  await executed(() => wrong.call("lpush k x"));
  expect(all.flatMap((client) => client.history)).toEqual([]);
  followers[1].files.releaseSyncs();
  await waitFor(() => all.every((client) => client.history.length > 0), { what: "the replies" });
  expect(all.flatMap((client) => client.history)).toEqual([
    "OK",
    ["v", null],
    "v",
    { error: expect.stringContaining("WRONGTYPE") },
  ]);
});

it("a script's PUBLISH, keyspace events and invalidations are sent only after the commit", async () => {
  const writer = await connect(leader, "set k old", "config set notify-keyspace-events K$");
  const listeners = [];
  for (const node of [leader, followers[0]]) {
    listeners.push(await connect(node, "subscribe news"), await connect(node, "subscribe __keyspace@0__:k"));
    listeners.push(await connect(node, "hello 3", "client tracking on", "get k"));
  }
  holdSyncs();
  await executed(() =>
    writer.call(["eval", "redis.call('set', 'k', 'new') redis.call('publish', 'news', 'set')", "1", "k"]),
  );
  expect(listeners.flatMap(({ history }) => history)).toEqual([]);
  followers[0].files.releaseSyncs();
  const pushes = [
    ["message", "news", "set"],
    ["message", "__keyspace@0__:k", "set"],
    ["invalidate", ["k"]],
  ];
  expect((await Promise.all(listeners.map((client) => client.takePushes(1)))).flat()).toEqual([...pushes, ...pushes]);
});

it("a BLPOP that times out returns nil only after the write that emptied its list is committed", async () => {
  const [taker, waiter] = [await connect(leader, "rpush list x"), await connect(leader)];
  holdSyncs();
  await executed(() => taker.call("lpop list"));
  await executed(() => waiter.call("blpop list 0.01"));
  await waitFor(async () => `${await (await connect(leader)).call("info clients")}`.includes("blocked_clients:0"), {
    what: "the timeout",
  });
  expect(waiter.history).toEqual([]);
  followers[0].files.releaseSyncs();
  await waitFor(() => waiter.history.length > 0, { what: "the reply" });
  expect(waiter.history).toEqual([null]);
});

it("an uncommitted write is neither shown to a READONLY client nor flushed to the database", async () => {
  const [writer, reader] = [await connect(leader, "set k old"), await connect(followers[0], "readonly")];
  await waitFor(async () => (await reader.call("get k")) === "old", { what: "the follower to execute it" });
  holdSyncs();
  await executed(() => writer.call("set k new"));
  const saved = leader.plane.save();
  expect(await reader.call("get k")).toBe("old");
  expect(shardsOf(leader).filter(({ data, commitIndex }) => data.storedIndex > commitIndex)).toEqual([]);
  followers[1].files.releaseSyncs();
  await saved;
  expect(shardsOf(leader).filter(({ data, state }) => data.storedIndex !== state.index)).toEqual([]);
});

/** Writes a key and waits until it has expired, without reading it or logging another entry. Returns its expiry time. */
async function expire(client: RespClient): Promise<number> {
  leader.plane.setActiveExpiry(false);
  await client.call("set k v px 50");
  const expiresMs = Math.max(...shardsOf(leader).map(({ state }) => state.nowMs)) + 50;
  await waitFor(() => Date.now() > expiresMs, { what: "the expiry" });
  return expiresMs;
}

/** Whether a committed log entry has a time of at least `expiresMs`, so that any next leader sees the key as expired. */
function hasCommittedTime(expiresMs: number): boolean {
  return shardsOf(leader).some(({ state, commitIndex }) => state.nowMs >= expiresMs && commitIndex >= state.index);
}

it("the leader commits its current time before it reports a key as expired, even when disk space is low", async () => {
  const client = await connect(leader);
  const expiresMs = await expire(client);
  leader.plane.room.watermarkBytes = Number.MAX_SAFE_INTEGER;
  expect(nodes.complaints.splice(0)).toMatchObject([{ fields: { requiredBytes: Number.MAX_SAFE_INTEGER } }]);
  expect(await client.call("set other v")).toEqual({ error: expect.stringMatching(/^OOM/) });
  expect(await client.call("get k")).toBe(null);
  expect(hasCommittedTime(expiresMs)).toBe(true);
});

it("after a read of an expired key, the leader logs its current time before a long script locks the table", async () => {
  const expiresMs = await expire(await connect(leader));
  const { executors } = leader.plane;
  const shard = present(executors.find(tableId(1), slotOf(Buffer.from("k"), 0, 1, hashLayout(4))), "the key's slot");
  shard.execute({ command: commandNamed("get"), argv: Argv.of("GET", "k") }, new ReplyWriter(testMemory));
  const hold = executors.scriptRuns.hold({ table: tableId(1), slot: 0 }, ONE_SLOT);
  executors.endTurn();
  expect(shard.state.nowMs).toBeGreaterThanOrEqual(expiresMs);
  hold.release();
});

it("if a commit times out, a write gets `outcome unknown` and a read gets TRYAGAIN", { timeout: 60_000 }, async () => {
  const [writer, reader] = [await connect(leader), await connect(leader)];
  holdSyncs();
  await executed(() => writer.call("set k v"));
  expect(await reader.call("get k")).toEqual({ error: expect.stringMatching(/^TRYAGAIN/) });
  await waitFor(() => writer.history.length > 0, { what: "the reply" });
  expect(writer.history).toEqual([{ error: expect.stringMatching(/^ERR outcome unknown/) }]);
  followers[0].files.releaseSyncs();
  expect(await reader.call("get k")).toBe("v");
});
