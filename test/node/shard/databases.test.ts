/** Tests numbered databases in the shard layer: in the log, in recovery, in an undone turn, in snapshots and in digests. */

import { expect, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { cutIntoRanges, describeRange } from "../../../node/shard/copies/copy-ranges.ts";
import { writeText } from "../../contract/transaction.contract.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { seeds } from "../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { ONE_SLOT } from "../../support/storage/test-log.ts";
import { callOf, elements, longText, type Parts, TestRun } from "../../support/storage/test-run.ts";

const DATABASES = [0, 1, 15];
const KEYS = ["a", "b", "c"];

function start(disk = new TestDisk(), level = 2): Promise<TestDataPlane> {
  return new TestDataPlane(disk, { level: () => level, cacheBytes: 128 * 1024 }).lead(1);
}

async function follow(): Promise<TestDataPlane> {
  const node = await start();
  node.replica(0).becomeFollower(node.replica(0).term);
  return node;
}

function runIn(node: TestDataPlane, database: number, ...parts: Parts): Promise<string> {
  node.database = database;
  return node.run(0, ...parts);
}

async function change(node: TestDataPlane, random: Prng, count: number): Promise<void> {
  const pick = <T>(choices: readonly T[]) => choices[random.nextBelow(choices.length)] as T;
  for (let i = 0; i < count; i++) {
    const key = pick(KEYS);
    const command = pick<Parts>([
      ["SET", key, i],
      ["SET", key, i, "EX", 1000],
      ["RPUSH", key, longText(3000), i],
      ["RPUSH", key, longText(3000), i],
      ["MOVE", key, pick(DATABASES)],
      ["COPY", key, pick(KEYS), "DB", pick(DATABASES), "REPLACE"],
      ["SWAPDB", pick(DATABASES), pick(DATABASES)],
      random.nextBelow(8) === 0 ? ["FLUSHALL"] : ["FLUSHDB"],
    ]);
    await runIn(node, pick(DATABASES), ...command);
    if (i % 7 === 6) await node.plane.engine.keyspaces.runRound();
  }
}

/** Returns everything that clients can see: the key counts, and each database's keys, values and expiries. */
async function contents(node: TestDataPlane): Promise<string[]> {
  const seen = [await runIn(node, 0, "PIKA", "KEYSPACE")];
  for (const database of DATABASES) {
    seen.push(await runIn(node, database, "KEYS", "*"));
    for (const key of KEYS) seen.push(await node.run(0, "DUMP", key), await node.run(0, "PEXPIRETIME", key));
  }
  return seen;
}

async function catchUp(leader: TestDataPlane, follower: TestDataPlane): Promise<void> {
  const to = follower.replica(0);
  while (to.last.index < leader.replica(0).last.index) {
    const entries = leader.replica(0).entriesFrom(to.last.index + 1, 1_000_000) ?? [];
    expect(to.appendFromLeader(entries)).toMatchObject({ kind: "appended" });
    await follower.endTurn();
  }
  await to.shard.replayRest();
}

/** Sends the ranges of the leader's snapshot that the follower lacks, and then commits or suspends the copy. */
async function copy(leader: TestDataPlane, follower: TestDataPlane, end: "commit" | "suspend"): Promise<void> {
  const source = await leader.replica(0).openSnapshot();
  const sink = await follower.replica(0).installSnapshot(source);
  const ranges = cutIntoRanges(await source.next(Number.POSITIVE_INFINITY));
  const { isWanted } = await sink.compare(ranges.map(describeRange));
  await sink.write(ranges.filter((_, at) => isWanted[at]).flat());
  await source.close();
  await sink[end]();
}

test.each(seeds({ first: 1, count: 4 }))(
  "log replication, snapshots and crash recovery all give the same numbered databases: seed %i",
  async (seed) => {
    const random = new Prng(seed);
    let leader = await start();
    const [byLog, bySnapshot] = [await follow(), await follow()];
    for (const end of ["suspend", "commit", undefined] as const) {
      await change(leader, random, 40);
      await leader.endTurn();
      await catchUp(leader, byLog);
      await (end === undefined ? catchUp(leader, bySnapshot) : copy(leader, bySnapshot, end));
      await bySnapshot.plane.engine.keyspaces.runRound();
    }
    const expected = await contents(leader);
    leader = await start(await leader.die(seed));
    expect(await contents(leader)).toEqual(expected);
    const digest = await leader.replica(0).digest();
    for (const follower of [byLog, bySnapshot]) {
      expect(await follower.replica(0).digest()).toBe(digest);
      await follower.replica(0).becomeLeader(9);
      expect(await contents(follower)).toEqual(expected);
      await follower.plane.engine.keyspaces.runRound();
      expect([follower.plane.engine.slot(1, 0)?.abandonedCount, follower.fatals]).toEqual([0, []]);
    }
  },
);

test("a failed log write rolls back FLUSHDB and SWAPDB too", async () => {
  const node = await start();
  await change(node, new Prng(1), 30);
  await runIn(node, 1, "SET", "a", "kept");
  await node.endTurn();
  await node.plane.engine.flusher.flushAll();
  await runIn(node, 0, "SWAPDB", 0, 15);
  await node.endTurn();
  const expected = await contents(node);
  await runIn(node, 1, "FLUSHDB");
  await runIn(node, 1, "SET", "b", "lost");
  await runIn(node, 0, "SWAPDB", 0, 1);
  node.disk.files.freeBytes = 0;
  expect(await node.endTurn()).toBeDefined();
  node.disk.files.freeBytes = Number.POSITIVE_INFINITY;
  expect(await contents(node)).toEqual(expected);
});

test("the digest depends on each key's database, and covers the internal database", async () => {
  const node = await start();
  const digests = new Set<string>();
  for (const command of [
    ["SET", "a", 1],
    ["MOVE", "a", 1],
    ["SWAPDB", 1, 2],
  ]) {
    await node.run(0, ...command);
    await node.endTurn();
    digests.add(await node.replica(0).digest());
  }
  const { engine } = node.plane;
  const tx = engine.begin(engine.slot(1, 0) as Parameters<typeof engine.begin>[0], 0, 0);
  tx.database = INTERNAL_DATABASE;
  writeText(tx, "library", "code");
  tx.forEachTouched(() => expect.unreachable());
  tx.commit();
  digests.add(await node.replica(0).digest());
  expect([digests.size, node.replica(0).shard.recordCount]).toEqual([4, 1]);
});

test("long commands use their selected database, even across a SWAPDB and in a replay", async () => {
  const leader = await start();
  const many = elements(3000, (i) => [`element ${i}`]);
  await runIn(leader, 0, "RPUSH", "a", "zero");
  await runIn(leader, 1, "RPUSH", "a", "one");
  expect(await runIn(leader, 1, "RPUSH", "a", ...many)).toBe(":3001\r\n");
  await runIn(leader, 1, "SET", "b", longText(600_000));
  expect(await runIn(leader, 1, "GET", "b")).toHaveLength(600_011);
  const { argv } = callOf(["RPUSH", "a", ...many]);
  argv.database = 1;
  const write = new TestRun(leader.replica(0).shard, argv);
  await write.step();
  await runIn(leader, 0, "SWAPDB", 0, 1);
  expect(await write.finish()).toBe(":3001\r\n");
  await leader.endTurn();
  const follower = await follow();
  await catchUp(leader, follower);
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
  expect(await runIn(leader, 1, "KEYS", "*")).toBe("*1\r\n$1\r\na\r\n");
});

test("a COPY … DB that was refused at feature level 1 copies nothing when it is replayed at a higher level", async () => {
  let node = await start(new TestDisk(), 1);
  const reply = new ReplyWriter(testMemory);
  node
    .replica(0)
    .shard.executeAll(
      { steps: [callOf(["SET", "a", 1]), callOf(["COPY", "a", "a", "DB", 1])], table: ONE_SLOT },
      reply,
    );
  expect(reply.buf.toString("latin1", 0, reply.length)).toMatch(/^\+OK\r\n-ERR syntax error/);
  await node.endTurn();
  node = await start(await node.die());
  expect([await runIn(node, 0, "EXISTS", "a"), await runIn(node, 1, "EXISTS", "a")]).toEqual([":1\r\n", ":0\r\n"]);
});
