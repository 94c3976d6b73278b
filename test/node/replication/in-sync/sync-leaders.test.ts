/** Tests what waits for the confirmation of a synchronous table's writes, as clients see it. */

import { describe, expect, it, vi } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { present } from "../../../../node/base/assert.ts";
import { HeldReplies } from "../../../../node/calls/replies/held-replies.ts";
import {
  NO_REPLICAS,
  UNCOMMITTED_READ,
  UNCOMMITTED_WRITE,
  UNREPLICATED_WRITE,
} from "../../../../node/calls/replies/refusals.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { listLogEnds } from "../../../../node/member/insight/log-ends.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { failoverWaitMsOf } from "../../../../node/meta/lease-rules.ts";
import { ArchiveSource } from "../../../../node/replication/archive-source.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import type { ArchiveEntries } from "../../../../node/wire/replication/archive.ts";
import type { LogPosition } from "../../../../node/wire/replication/binlog-sync.ts";
import { TERM_LEAP } from "../../../../operator/manager/consensus/core/majorities.ts";
import { type Command, command } from "../../../support/clients/resp-client.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { markedReplicas, SyncNodes } from "../../../support/nodes/sync-nodes.ts";
import { ONE_SLOT } from "../../../support/storage/test-log.ts";
import { waitFor } from "../../../support/wait-for.ts";

const STALL_MS = failoverWaitMsOf(undefined) + 500;
const UNKNOWN = `-${UNCOMMITTED_WRITE}\r\n`;
const POPPED = "*2\r\n$1\r\nb\r\n$1\r\nx\r\n";
const SPREAD = { leaders: undefined };

const WRITES: readonly (readonly [string, string])[] = [
  ["INCR b\r\nSTRLEN b\r\nINCR a\r\nPING\r\nEXISTS c\r\nINCR a\r\n", ":1\r\n:1\r\n:1\r\n+PONG\r\n:0\r\n:2\r\n"],
  ["MULTI\r\nINCR b\r\nPING\r\nEXEC\r\n", "*2\r\n:2\r\n+PONG\r\n"],
  ["MSET a 1 b 1\r\n", "+OK\r\n"],
  [command("EVAL", "return redis.call('incr', KEYS[1])", 1, "b"), ":2\r\n"],
  [
    `${command("SET", "c", "x".repeat(100_000))}GET c\r\nINCR b\r\n`,
    `+OK\r\n$100000\r\n${"x".repeat(100_000)}\r\n:3\r\n`,
  ],
  ["FLUSHDB\r\n", "+OK\r\n"],
  [command("RPUSH", "b", ...new Array(20_000).fill("x")), ":20000\r\n"],
];
const withoutQueued = (text: string) => text.replace(/^\+OK\r\n(\+QUEUED\r\n)+/, "");

/** Sends each read on its own connection. Returns those that are answered before the held acknowledgements are released. */
async function listAnswered(cluster: SyncNodes, reads: readonly string[]): Promise<string[]> {
  const clients = reads.map(() => cluster.client());
  await Promise.all(clients.map((client) => client.call("PING")));
  const answered: string[] = [];
  const replies = reads.map((read, i) => clients[i]?.askAll(read.split("; ")).then(() => answered.push(read)));
  await cluster.settle();
  await cluster.pass(20);
  const early = reads.filter((read) => answered.includes(read));
  cluster.releaseAcks();
  await cluster.finish(Promise.all(replies));
  return early;
}

/** Returns how the node answers an archiver that has slot 0 up to `known`. */
function fetchForArchive({ nodes }: SyncNodes, node: number, known: readonly LogPosition[]) {
  const sent: unknown[] = [];
  const send = (_name: string, _id: number, message: unknown) => void sent.push(message);
  const channel: Channel = { peer: undefined, isOpen: true, hasBulkRoom: true, send, sendUrgent: send };
  const { id: table, hashSeed } = present(nodes.topology.value.tables.get(tableId(1)), "the table");
  const ask = { table, hashSeed: Buffer.from(hashSeed, "hex"), acceptsFollower: false, slots: [{ slot: 0, known }] };
  new ArchiveSource(nodes.node(node).plane.replicas, () => nodes.topology.value).handlers.archiveFetch(channel, 1, ask);
  return (sent[0] as ArchiveEntries).slots[0];
}

describe.each([0, 2])("a client of node %i", (node) => {
  it.each([
    ["a Together table", {}],
    ["a Spread table", { table: SPREAD }],
  ])("gets no reply before both the leader's sync and the follower's acknowledgement, in %s", async (_, options) => {
    const cluster = await SyncNodes.open(options);
    const { files } = cluster.leader;
    for (const [i, [asked, replies]] of WRITES.entries()) {
      const releases = [() => files.releaseSyncs(), () => cluster.releaseAcks()];
      if ((i + node / 2) % 2 === 1) releases.reverse();
      files.holdsSyncs = true;
      cluster.holdAcks();
      const client = await cluster.write(cluster.client(node), asked);
      releases[0]?.();
      await cluster.settle();
      expect(withoutQueued(client.received), asked.slice(0, 20)).toBe("");
      releases[1]?.();
      await client.until(() => withoutQueued(client.received) === replies);
    }
  });

  it("gets `outcome unknown` and then NOREPLICAS once nothing is confirmed for too long, while other reads go on", async () => {
    const cluster = await SyncNodes.open();
    const client = cluster.client(node);
    await client.send("SET a 1\r\n").expect("+OK\r\n");
    cluster.holdAcks();
    await cluster.write(client, "INCR b\r\n");
    await cluster.write(client, "INCR b\r\n".repeat(9));
    await waitFor(() => cluster.log(0).last.index === 11);
    cluster.releaseOneAck();
    await client.expect(":1\r\n");
    await cluster.pass(STALL_MS);
    await client.expect(UNKNOWN.repeat(9));
    await client.send("INCR c\r\nGET a\r\n").expect(`-${NO_REPLICAS}\r\n$1\r\n1\r\n`);
    await client.send("MULTI\r\nINCR c\r\nEXEC\r\n").until(() => client.received.includes(NO_REPLICAS));
    await cluster.client().send("GET b\r\n").expect(`-${UNCOMMITTED_READ}\r\n`);
    cluster.mark(["member", "out"]);
    await cluster.settle();
    await cluster.client(node).send("INCR b\r\nINCR c\r\n").expect(":11\r\n:1\r\n");
  });

  it("gets the key counts of INFO and MEMORY STATS without waiting for a follower", async () => {
    const cluster = await SyncNodes.open();
    await cluster.client().ask("SET", "a", 1);
    cluster.holdAcks();
    await cluster.write(cluster.client(), "SET b 1\r\n");
    const [info, stats] = await cluster.finish(cluster.client(node).askAll(["INFO keyspace", "MEMORY STATS"]));
    expect(info).toContain("db0:keys=2,");
    expect(stats).toContain("keys.count");
  });

  it("gets the element of a woken BLPOP only after both the acknowledgement and a valid lease", async () => {
    const cluster = await SyncNodes.open();
    const { lease } = cluster.leader.plane.replicas;
    const client = cluster.client(node).send("BLPOP b 0\r\n");
    await cluster.settle();
    cluster.holdAcks();
    await cluster.write(cluster.client(), "RPUSH b x\r\n");
    await waitFor(() => cluster.log(0, 1).last.index === 3);
    lease.set(Number.NEGATIVE_INFINITY);
    cluster.releaseAcks();
    await cluster.settle();
    expect(client.received).toBe("");
    lease.set(Number.POSITIVE_INFINITY);
    await client.expect(POPPED);
  });

  it.each([1, TERM_LEAP])("keeps its held write and its blocked pop when the term rises by %i", async (rise) => {
    const cluster = await SyncNodes.open();
    const worker = cluster.client(node).send("BLPOP b 0\r\n");
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(node), "INCR a\r\n");
    cluster.change(({ term }) => ({ term: term + rise }));
    await cluster.passUntil(() => cluster.log(0).last.term === 1 + rise);
    cluster.releaseAcks();
    await cluster.finish(client.expect(":1\r\n"));
    client.send("RPUSH b x\r\n");
    await cluster.finish(worker.expect(POPPED));
  });
});

it("a reply waits for each awaited follower and each member, but not for a follower that is out", async () => {
  const cluster = await SyncNodes.open({ marks: ["member", "member", 5] });
  const client = cluster.client();
  for (const late of [1, 2]) {
    cluster.holdAcks((node) => node === late);
    await cluster.write(client, "INCR b\r\n");
    expect(client.received).toBe("");
    cluster.releaseAcks();
    await client.expect(`:${late}\r\n`);
  }
  cluster.holdAcks((node) => node === 2);
  await cluster.write(client, "INCR b\r\n");
  cluster.mark(["member", "member", "out"]);
  await client.expect(":3\r\n");
  await client.send("INCR b\r\n").expect(":4\r\n");
});

it("in a Together table, a write waits for earlier turns in other slots, but not for later ones", async () => {
  const cluster = await SyncNodes.open();
  cluster.holdAcks();
  const first = await cluster.write(cluster.client(), "INCR b\r\n");
  const second = await cluster.write(cluster.client(), "MSET a 1 b 1\r\n");
  const third = await cluster.write(cluster.client(), "INCR b\r\n");
  cluster.holdAcks((_, slot) => slot !== 0);
  await first.expect(":1\r\n");
  await cluster.settle();
  expect([second.received, third.received]).toEqual(["", ""]);
  cluster.releaseAcks();
  await third.expect(":2\r\n");
});

describe("while a write is unconfirmed", () => {
  it.each([
    ["a Together table", {}],
    ["a Spread table", { table: SPREAD }],
  ])("only the reads of its key, scans and scripts wait, in %s", async (_, options) => {
    const cluster = await SyncNodes.open(options);
    await cluster.client().call("MSET a 1 {b}1 1");
    cluster.holdAcks();
    await cluster.write(cluster.client(), "SET b 1\r\n");
    const free = ["GET a", "GET {b}1", "TTL {b}2", "MGET a {b}1", "MULTI; GET {b}1; EXEC", "WATCH a", "PING"];
    const held = ["GET b", "EXISTS b", "MGET a b", "MULTI; GET b; EXEC", "LCS {b}1 b", "TYPE b", "SET b 2 NX"];
    const scans = [
      "DBSIZE",
      "PIKA HISTORY",
      "KEYS *",
      "SCAN 0 COUNT 1000",
      "EVAL_RO return(redis.call('get','b')) 1 {b}1",
    ];
    const answered = await listAnswered(cluster, [...free, ...held, ...scans]);
    expect(answered).toEqual(free);
  });

  it("the reads of a large value wait, although the write has changed only a few bytes in one of its pages", async () => {
    const cluster = await SyncNodes.open();
    const client = cluster.client();
    const names = Array.from({ length: 3000 }, (_, i) => `name${i}`);
    const filled = await client.pipeline(
      ["SET", "string", "x".repeat(300_000)],
      ["RPUSH", "list", ...names],
      ["HSET", "hash", ...names.flatMap((name) => [name, "1"])],
      ["ZADD", "zset", ...names.flatMap((name) => ["1", name])],
      ["JSON.SET", "json", "$", JSON.stringify(Object.fromEntries(names.map((name) => [name, "1".repeat(100)])))],
      ...names.slice(0, 500).map((name, i) => ["XADD", "stream", `1-${i + 1}`, name, "1".repeat(100)]),
      ["XGROUP", "CREATE", "stream", "g", "0"],
      ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">"],
    );
    expect(JSON.stringify(filled)).not.toContain('"error"');
    for (const [write, read] of [
      ["SETRANGE string 100000 y", "GETRANGE string 100000 100000"],
      ["SETBIT string 900000 1", "GET string"],
      ["LSET list 1500 other500", "LINDEX list 1500"],
      ["HINCRBY hash name1500 1", "HGET hash name1500"],
      ["ZINCRBY zset 1 name1500", "ZSCORE zset name1500"],
      [`JSON.SET json $.name1500 '"${"2".repeat(100)}"'`, "JSON.GET json $.name1500"],
      ["XCLAIM stream g c 0 1-250 RETRYCOUNT 7", "XPENDING stream g - + 500"],
    ] as const) {
      cluster.holdAcks();
      await cluster.write(cluster.client(), `${write}\r\n`);
      expect(await listAnswered(cluster, [read, "GET other"])).toEqual(["GET other"]);
    }
  });

  it.each(["FLUSHDB", "FLUSHALL", "SWAPDB 0 1", "DEL b", "RENAME b c"])("a read waits after %s", async (write) => {
    const cluster = await SyncNodes.open();
    await cluster.client().call("SET b 1");
    cluster.holdAcks();
    await cluster.write(cluster.client(), `${write}\r\n`);
    expect(await listAnswered(cluster, ["GET b"])).toEqual([]);
  });

  it("keyspace events, a script's messages and invalidations wait", async () => {
    const cluster = await SyncNodes.open();
    const [listener, writer] = [cluster.client(), cluster.client()];
    await writer.call("CONFIG SET notify-keyspace-events KA");
    await listener.askAll(["HELLO 3", "CLIENT TRACKING ON", "GET b", "PSUBSCRIBE *"]);
    cluster.holdAcks();
    const script = "redis.call('set', KEYS[1], 1) redis.call('publish', 'news', 1)";
    await cluster.write(cluster.client(), command("EVAL", script, 1, "b"));
    expect(listener.pushes).toEqual([]);
    cluster.releaseAcks();
    await waitFor(() => listener.pushes.length === 3);
  });

  it("it reaches neither the database nor a named backup", async () => {
    const cluster = await SyncNodes.open();
    const { plane } = cluster.leader;
    const space = present(plane.engine.slot(tableId(1), 0), "the slot");
    const positions = () => [
      plane.engine.durableIndex(space),
      listLogEnds([cluster.log(0)], [tableId(1)]).slots[0]?.[3],
    ];
    await cluster.client().call("SET b 1");
    await plane.save();
    cluster.holdAcks();
    await cluster.write(cluster.client(), "SET b 2\r\n");
    const saved = plane.save();
    await cluster.pass(500);
    expect(positions()).toEqual([2, 2]);
    const snapshot = await cluster.log(0).openSnapshot(1);
    expect(snapshot.position.index).toBe(2);
    await snapshot.close();
    cluster.releaseAcks();
    await cluster.finish(saved);
    expect(positions()).toEqual([3, 3]);
  });
});

describe("in a Spread table whose slots have different followers", () => {
  /** Slot 3, with the key `a`, has its follower on node 2. The other slots have theirs on node 1. */
  async function openWithListener() {
    const cluster = await SyncNodes.open({ marks: ["member", "member", "member"], table: SPREAD });
    const all = present(cluster.nodes.topology.value.assignments.get(tableId(1)), "the slots");
    const keep = (nodesOf: (slot: number) => number[]) =>
      cluster.change((_, slot) => ({
        replicas: all[slot]?.replicas.filter((_, i) => nodesOf(slot).includes(i)) ?? [],
      }));
    keep((slot) => [0, slot === 3 ? 2 : 1]);
    await cluster.settle();
    await cluster.passUntil(() => cluster.isConfirmed);
    const listener = cluster.client();
    await listener.askAll(["CONFIG SET notify-keyspace-events KA", "HELLO 3", "PSUBSCRIBE *"]);
    const heard = () =>
      listener.pushes.map((push) =>
        (push as string[])
          .slice(2)
          .join(" ")
          .replace(/^__.*__:/, ""),
      );
    return { cluster, keep, heard };
  }

  it("a slot that waits for its follower neither delays nor loses the events and messages of the others", async () => {
    const { cluster, heard } = await openWithListener();
    cluster.holdAcks((node) => node === 2);
    const held = await cluster.write(cluster.client(), "SET a 1\r\n");
    const client = cluster.client();
    const script = "redis.call('incr', KEYS[1]) redis.call('publish', 'news', 1)";
    await client.pipeline(["SET", "b", "1"], ["EVAL", script, "1", "c"]);
    await cluster.settle();
    expect(heard()).toEqual(["b set", "c incrby", "news 1"]);
    await cluster.pass(STALL_MS);
    await held.expect(UNKNOWN);
    await client.call("DEL b");
    await cluster.settle();
    expect(heard().slice(3)).toEqual(["b del"]);
    cluster.nodes.complaints.length = 0;
  });

  it("a PUBLISH waits for earlier events, but does not hold up later ones", async () => {
    const { cluster, heard } = await openWithListener();
    cluster.holdAcks((node) => node === 2);
    await cluster.write(cluster.client(), "SET a 1\r\nPUBLISH news 1\r\n");
    await cluster.client().call("SET b 1");
    cluster.releaseAcks();
    await waitFor(() => heard().length === 3);
    expect(heard()).toEqual(["b set", "a set", "news 1"]);
  });

  it("a key's events keep their order when its slot gets another follower", async () => {
    const { cluster, keep, heard } = await openWithListener();
    cluster.holdAcks((node) => node === 1);
    await cluster.write(cluster.client(), "SET c 1\r\n");
    await cluster.write(cluster.client(), "SET b 1\r\n");
    keep((slot) => (slot === 0 ? [0] : [0, slot === 3 ? 2 : 1]));
    await cluster.settle();
    await cluster.client().call("DEL b");
    cluster.releaseAcks();
    await waitFor(() => heard().length === 3);
    expect(heard()).toEqual(["c set", "b set", "b del"]);
  });
});

it("a command that stages a large value gets NOREPLICAS once nothing is confirmed for too long", async () => {
  const cluster = await SyncNodes.open();
  const client = cluster.client();
  await cluster.finish(client.call("SETRANGE b 24000000 x"));
  cluster.holdAcks();
  const before = cluster.leader.entryCount;
  const copied = client.call("BITOP NOT c b");
  await cluster.passUntil(() => cluster.leader.entryCount > before + 8);
  await cluster.pass(STALL_MS);
  expect(await cluster.finish(copied)).toEqual({ error: NO_REPLICAS });
});

it("a read that finds its key expired waits for an entry with a later time", async () => {
  const cluster = await SyncNodes.open();
  await cluster.client().call("SET b 1 PX 50");
  cluster.clock.stall(60);
  cluster.holdAcks();
  const client = await cluster.write(cluster.client(), "GET b\r\n");
  expect(client.received).toBe("");
  cluster.releaseAcks();
  await client.expect("$-1\r\n");
});

describe("on a full disk, only the read that finds a key expired fails", () => {
  const FIELDS = Array.from({ length: 5000 }, (_, i) => [`f${i}`, "x".repeat(100)]).flat();
  const REFUSED = { error: expect.stringMatching(/^MISCONF .*ENOSPC/) };

  /** Returns a cluster whose leader's disk is full. The key `b` and a field of the large hash `d` have just expired. */
  async function openFull(): Promise<SyncNodes> {
    const cluster = await SyncNodes.open();
    cluster.leader.plane.setActiveExpiry(false);
    const writes = [["HSET", "d", ...FIELDS], "SET c 1", "HPEXPIRE d 2000 FIELDS 1 f1", "SET b 1 PX 2000"];
    for (const write of writes) await cluster.finish(cluster.client().askAll([write]));
    await cluster.pass(2100);
    cluster.leader.files.freeBytes = 0;
    return cluster;
  }

  it("in a pipeline, and until the log has room for a later time", async () => {
    const cluster = await openFull();
    const { leader } = cluster;
    const reads = ["GET b", "MGET c b", ["EVAL", "return redis.call('get', KEYS[1])", 1, "b"], "HGETALL d"];
    const ask = (read: Command) => cluster.finish(cluster.client().pipeline("GET c", read, "GET c"));
    const { entryCount } = leader;
    // A repeated read must fail too. The log has no later time, so a new leader with a slower clock would still have the key.
    for (const read of [...reads, ...reads]) expect(await ask(read), String(read)).toEqual(["1", REFUSED, "1"]);
    expect([leader.plane.executors.failedTurnCount, leader.entryCount]).toEqual([0, entryCount]);
    leader.files.freeBytes = Number.POSITIVE_INFINITY;
    expect(await ask("GET b")).toEqual(["1", null, "1"]);
    expect(leader.entryCount).toBe(entryCount + 1);
    expect(cluster.nodes.complaints.splice(0)).toMatchObject([{ fields: { errorCode: "ENOSPC" } }]);
  });

  it("if it holds its table, as a long script does", async () => {
    const cluster = await openFull();
    const { executors } = cluster.leader.plane;
    const steps = [{ command: commandNamed("get"), argv: Argv.of("GET", "b") }];
    const reply = new ReplyWriter(testMemory);
    const hold = executors.scriptRuns.hold({ table: tableId(1), slot: 0 }, ONE_SLOT);
    hold.run.executeStep(steps, 0, reply);
    executors.endTurn();
    const shard = present(executors.find(tableId(1), 0), "the key's slot");
    hold.commitIn(Buffer.alloc(0), () => shard.executeAll({ steps, table: ONE_SLOT }, reply));
    hold.release();
    expect([shard.refusal, executors.endTurn()]).toMatchObject([REFUSED, undefined]);
    expect(cluster.nodes.complaints.splice(0)).toMatchObject([{ fields: { errorCode: "ENOSPC" } }]);
  });
});

it("a new leader shows nothing before the first entry of its term is confirmed in every slot", async () => {
  const cluster = await SyncNodes.open();
  await cluster.client().call("SET b 1");
  cluster.holdAcks();
  cluster.change(() => ({ term: 2 }));
  await cluster.passUntil(() => [0, 1, 2, 3].every((slot) => cluster.log(slot, 1).last.term === 2));
  expect(await listAnswered(cluster, ["GET b", "GET a"])).toEqual([]);
});

it("a new leader may flush the log that it inherited, but gives it to no backup before it is confirmed", async () => {
  const cluster = await SyncNodes.open({ table: { isArchived: true } });
  const archived = cluster.log(0).last;
  cluster.holdAcks();
  await cluster.write(cluster.client(), "INCR b\r\n");
  const { plane } = cluster.nodes.node(1);
  const listEnds = () => listLogEnds([cluster.log(0, 1)], [tableId(1)]).slots.map((slot) => slot[3]);
  await waitFor(() => cluster.log(0, 1).last.index === archived.index + 1);
  // Node 0 stays a member, but never follows the new leader.
  const { roles } = cluster.leader.peering.replication;
  await roles.stop();
  cluster.leader.peering.replication.leader.unlead(tableId(1), 0);
  cluster.log(0).becomeFollower(1);
  cluster.change((_, slot) => (slot === 0 ? { term: 2, leader: 1 } : {}), { leaders: undefined });
  await cluster.passUntil(() => cluster.log(0, 1).isServing);
  expect(fetchForArchive(cluster, 1, [archived])).toMatchObject({ state: "more", entries: [] });
  expect(fetchForArchive(cluster, 1, [])?.state).toBe("refused");
  expect(listEnds()).toEqual([]);
  expect(plane.executors.find(tableId(1), 0)?.flushableIndex).toBe(archived.index + 1);
  cluster.change((slot, number) => (number === 0 ? { replicas: markedReplicas(slot, 0, ["out", "member"]) } : {}));
  await cluster.passUntil(() => listEnds().length > 0);
  expect(fetchForArchive(cluster, 1, [archived])).toMatchObject({ state: "all", entries: { length: 2 } });
  expect(listEnds()).toEqual([archived.index + 2]);
});

it("while a failed follower cannot be dropped, the expiry of many keys does not stop the reads of others", async () => {
  const cluster = await SyncNodes.open();
  const client = cluster.client();
  const expiring = Array.from({ length: 3000 }, (_, i) => ["SET", `{b}${i}`, "1", "PX", "3000"]);
  await cluster.finish(client.pipeline(["SET", "b", "1"], ...expiring));
  await cluster.finish(cluster.nodes.stopNode(cluster.nodes.node(1)));
  await cluster.pass(STALL_MS);
  expect(await client.call("GET b")).toBe("1");
  cluster.mark(["member", "out"]);
  await cluster.passUntil(() => cluster.leader.plane.engine.expirer.expiredCount === expiring.length);
});

it.each(["KEYS *", "SCAN 0"])(
  "%s reads small slots together, because each round waits for a confirmation",
  async (scan) => {
    const cluster = await SyncNodes.open();
    await cluster.client().call("MSET a 1 b 1 c 1 d 1");
    const { local, turn } = cluster.leader.calls;
    const { attempt } = local;
    const turnOfSlot = new Map<number, number>();
    local.attempt = (call, ...rest) => {
      turnOfSlot.set(call.slot, turn.number);
      return attempt.call(local, call, ...rest);
    };
    await cluster.client().call(scan);
    expect(new Set([1, 2, 3].map((slot) => present(turnOfSlot.get(slot), "a visit"))).size).toBe(1);
  },
);

it("after a failed log write, the leader confirms the earlier and the later writes", async () => {
  const cluster = await SyncNodes.open();
  const { files, plane } = cluster.leader;
  cluster.holdAcks();
  const earlier = await cluster.write(cluster.client(), "INCR b\r\n");
  files.freeBytes = 0;
  expect(await cluster.client().call(["APPEND", "b", "0".repeat(10_000)])).toEqual({
    error: expect.stringMatching(/^MISCONF/),
  });
  files.freeBytes = Number.POSITIVE_INFINITY;
  await cluster.passUntil(() => plane.executors.find(tableId(1), 0)?.isServing === true);
  expect(await listAnswered(cluster, ["GET b"])).toEqual([]);
  await earlier.expect(":1\r\n");
  await cluster.finish(waitFor(async () => (await cluster.client().call("INCR b")) === 2));
  cluster.nodes.complaints.length = 0;
});

describe("a held write", () => {
  it.each([false, true])(
    "fails when another node takes its slot over (the slot's followers have changed meanwhile: %s)",
    async (hasChanged) => {
      const cluster = await SyncNodes.open({ table: SPREAD });
      cluster.holdAcks();
      const client = await cluster.write(cluster.client(), "INCR b\r\n");
      if (hasChanged) cluster.mark(["member", "member", "out"]);
      await cluster.settle();
      cluster.change(() => ({ term: 2, leader: 1 }));
      await cluster.finish(client.expect(UNKNOWN));
    },
  );

  it("is answered as soon as it is acknowledged, although its slot's followers have changed meanwhile", async () => {
    const cluster = await SyncNodes.open({ table: SPREAD });
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), "INCR b\r\n");
    cluster.mark(["member", "member", "out"]);
    await cluster.settle();
    expect(client.received).toBe("");
    cluster.releaseAcks();
    await client.expect(":1\r\n");
  });

  it("is answered when its table becomes asynchronous", async () => {
    const cluster = await SyncNodes.open();
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), "INCR b\r\n");
    cluster.mark(["out", "out"], { synchrony: undefined });
    await client.expect(":1\r\n");
  });

  it("is answered after the first election when its table becomes consistent", async () => {
    const cluster = await SyncNodes.open({ marks: ["member", "member", "member"] });
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), "INCR b\r\n");
    const consistent = { consistency: "Consistent", replicas: 3, synchrony: undefined } as const;
    cluster.change(({ term }) => ({ consensus: "joining", term: term + TERM_LEAP }), consistent);
    await cluster.passUntil(() => cluster.log(0).last.term > 1);
    expect(client.received).toBe("");
    cluster.releaseAcks();
    await cluster.finish(client.expect(":1\r\n"));
  });
});

it("a leader does not step down before the no-op of a read that found its key expired is confirmed", async () => {
  const cluster = await SyncNodes.open();
  const client = cluster.client();
  await client.call("SET b 1 PX 100000");
  let hasSteppedDown = false;
  Object.assign(present(cluster.nodes.managers[0], "the leader's managers"), {
    reportSteppedDown: async () => {
      hasSteppedDown = true;
      return true;
    },
    // The manager's answer arrives in the same turn as the read.
    askGrant: async () => {
      const { calls } = cluster.leader;
      cluster.clock.stall(100_001);
      const read = Promise.withResolvers<number>();
      const { attempt } = calls.local;
      calls.local.attempt = (...parts) => {
        read.resolve(600);
        return attempt.apply(calls.local, parts);
      };
      client.send("GET b\r\n");
      return await read.promise;
    },
  });
  cluster.change(({ replicas }) => ({ successor: present(replicas[1], "the follower").id }));
  await client.expect("$-1\r\n");
  await cluster.passUntil(() => hasSteppedDown);
  expect(cluster.log(0, 1).last).toEqual(cluster.log(0).last);
});

it("writes wait for a slot's first members, unless the table was asynchronous before", async () => {
  const cluster = await SyncNodes.open({ marks: ["out", "out"], table: { synchrony: "joining" } });
  const client = cluster.client();
  await client.send("INCR b\r\n").expect(":1\r\n");
  cluster.mark(["out", "out"], { synchrony: "on" });
  await cluster.settle();
  client.send("INCR b\r\n");
  await cluster.pass(200);
  expect(await cluster.client().call("GET b")).toBe("1");
  cluster.mark(["member", "out"]);
  await client.expect(":2\r\n");
});

it("a table that opens as synchronous takes no write before its leaders have applied that topology", async () => {
  const cluster = await SyncNodes.open({ marks: ["out", "out"], table: { synchrony: undefined, isRestoring: true } });
  const { roles } = cluster.leader.peering.replication;
  await roles.stop();
  cluster.mark(["member", "member"], { synchrony: "on", isRestoring: undefined });
  const client = cluster.client().send("INCR b\r\n");
  await cluster.pass(200);
  expect(client.received).toBe("");
  roles.start();
  await cluster.finish(client.expect(":1\r\n"));
});

it("a reply that has waited for the lease fails if its own slot was taken over, although its group still serves", async () => {
  const cluster = await SyncNodes.open({ table: SPREAD });
  const { lease } = cluster.leader.plane.replicas;
  const client = cluster.client();
  await client.call("PING");
  vi.spyOn(HeldReplies.prototype, "endTurn").mockImplementationOnce(function (this: HeldReplies) {
    lease.set(Number.NEGATIVE_INFINITY);
    return this.endTurn();
  });
  const replies = client.pipeline("DEL b", "DEL c");
  await cluster.settle();
  const { routes } = cluster.leader.calls;
  vi.spyOn(routes, "takeoverEpoch").mockImplementation((_, slot) => (slot === 1 ? routes.epoch + 1 : 0));
  lease.set(Number.POSITIVE_INFINITY);
  expect(await cluster.finish(replies)).toEqual([0, { error: expect.stringContaining("ERR outcome unknown") }]);
});

describe("with minInSyncReplicas", () => {
  const table = { minInSyncReplicas: 1 };

  it.each([true, false])(
    "pipelined writes share one short wait before NOREPLICAS (a member joins: %s)",
    async (joins) => {
      const cluster = await SyncNodes.open({ marks: ["member", "out"], table });
      const client = cluster.client().send("INCR b\r\nINCR a\r\nEXISTS b\r\n");
      await cluster.pass(100);
      if (joins) cluster.mark(["member", "member"]);
      else await cluster.pass(2200);
      await client.expect(joins ? ":1\r\n".repeat(3) : `${`-${NO_REPLICAS}\r\n`.repeat(2)}:0\r\n`);
    },
  );

  it("a transaction is refused while one of its slots lacks members, but writes to its other slots succeed", async () => {
    const cluster = await SyncNodes.open({ table });
    cluster.change((slot, number) => (number === 3 ? { replicas: markedReplicas(slot, 3, ["member", "out"]) } : {}));
    await cluster.settle();
    await cluster.finish(cluster.client().send("MSET a 5 b 5\r\n").expect(`-${NO_REPLICAS}\r\n`));
    await cluster.client().send("INCR b\r\n").expect(":1\r\n");
  });

  it("a held write gets `outcome unknown` if its only follower is dropped", async () => {
    const cluster = await SyncNodes.open({ table });
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), "INCR b\r\n");
    cluster.mark(["member", "out"]);
    await client.expect(`-${UNREPLICATED_WRITE}\r\n`);
  });

  it("that reply waits for the lease too", async () => {
    const cluster = await SyncNodes.open({ table });
    const { lease } = cluster.leader.plane.replicas;
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), `MULTI\r\nINCR b\r\nEXEC\r\n`);
    const reader = cluster.client().send("GET b\r\n");
    await cluster.settle();
    // Each topology renews the lease here, because the test has no managers.
    const isHeld = vi.spyOn(lease, "isHeld", "get").mockReturnValue(false);
    cluster.mark(["member", "out"]);
    await cluster.settle();
    expect([withoutQueued(client.received), reader.received]).toEqual(["", ""]);
    isHeld.mockRestore();
    lease.set(Number.NEGATIVE_INFINITY);
    lease.set(Number.POSITIVE_INFINITY);
    await reader.expect("$1\r\n1\r\n");
    await client.until(() => withoutQueued(client.received) === `-${UNREPLICATED_WRITE}\r\n`);
  });

  it("a table that is becoming synchronous holds its writes until its set has members", async () => {
    const cluster = await SyncNodes.open({ marks: ["out", "out"], table: { ...table, synchrony: "joining" } });
    const before = cluster.leader.entryCount;
    const client = cluster.client().send("INCR b\r\n");
    await cluster.pass(3000);
    expect([client.received, cluster.leader.entryCount]).toEqual(["", before]);
    cluster.mark(["member", "member"]);
    await cluster.finish(client.expect(":1\r\n"));
  });
});
