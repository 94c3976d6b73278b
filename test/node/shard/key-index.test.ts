/** Tests a replica's ordered index with real commands, in a replay, in snapshots, and when replicas are compared. */

import { expect, test } from "vitest";
import { KeyBlock } from "../../../node/engine/ordered/key-block.ts";
import type { SlotIndex } from "../../../node/engine/ordered/slot-index.ts";
import type { SlotSpace } from "../../../node/engine/slot-space.ts";
import { describeNode } from "../../../node/status/node-info.ts";
import { checkStoredIndex, type StoredIndex } from "../../support/storage/stored-index.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { TABLE } from "../../support/storage/test-log.ts";

const OPTIONS = { segmentBytes: 1 << 22, cacheBytes: 8 << 20 };
const KEY_COUNT = 5;

function switchIndex({ plane }: TestDataPlane, isOn: boolean): void {
  plane.replicas.switchIndexes(new Map([[TABLE, isOn ? { orderedKeys: true } : {}]]));
}

function spaceOf({ plane }: TestDataPlane): SlotSpace {
  return plane.engine.slot(TABLE, 0) as SlotSpace;
}

async function runAll(node: TestDataPlane, ...lines: string[]): Promise<void> {
  for (const line of lines) expect(await node.run(0, ...line.split(" ")), line).not.toMatch(/^-/);
  await node.endTurn();
}

async function flushed(node: TestDataPlane): Promise<StoredIndex> {
  await node.plane.save();
  return await checkStoredIndex(node.disk.store, { table: TABLE, slot: 0 });
}

async function build(node: TestDataPlane): Promise<StoredIndex> {
  await node.plane.save();
  while (!(await node.plane.engine.indexBuilder.runRound()));
  return await flushed(node);
}

async function startFilled(isIndexed: boolean): Promise<TestDataPlane> {
  const node = await new TestDataPlane(new TestDisk(), OPTIONS).lead(1);
  switchIndex(node, isIndexed);
  await runAll(node, "SET string v EX 100", "HSET hash a 1", "RPUSH list a", "SADD set a");
  node.database = 3;
  await runAll(node, "ZADD zset 1 a");
  node.database = 0;
  return node;
}

/** Returns a new follower that has installed the leader's snapshot. */
async function copyOf(leader: TestDataPlane, isIndexed: boolean): Promise<TestDataPlane> {
  const follower = await new TestDataPlane(new TestDisk(), OPTIONS).lead(1);
  switchIndex(follower, isIndexed);
  follower.replica(0).becomeFollower(follower.replica(0).term);
  const source = await leader.replica(0).openSnapshot();
  const sink = await follower.replica(0).installSnapshot(source);
  await sink.write(await source.next(Number.POSITIVE_INFINITY));
  await source.close();
  await sink.commit();
  return follower;
}

test("the ordered index tracks the keys through type changes, large writes, expiry and FLUSHDB", async () => {
  const node = await startFilled(true);
  const { engine } = node.plane;
  expect(await flushed(node)).toEqual({ phase: "complete", entryCount: KEY_COUNT });
  await node.run(0, "SADD", "large", ...Array.from({ length: 20_000 }, (_, i) => i));
  await runAll(node, "SET list v", "PERSIST string", "PEXPIRE set 10", "HPEXPIRE hash 10 FIELDS 1 a");
  expect((await flushed(node)).entryCount).toBe(KEY_COUNT + 1);
  spaceOf(node).advanceTime(spaceOf(node).nowMs + 20);
  while (!(await engine.expirer.runRound()));
  expect((await flushed(node)).entryCount).toBe(KEY_COUNT - 1);
  await runAll(node, "SWAPDB 0 3", "FLUSHDB");
  await flushed(node);
  while (!(await engine.keyspaces.runRound()));
  expect((await flushed(node)).entryCount).toBe(KEY_COUNT - 2);
  await runAll(node, "FLUSHALL", "SET after v");
  expect(await flushed(node)).toEqual({ phase: "complete", entryCount: 1 });
});

test("log replay keeps the ordered index correct even before the topology is known", async () => {
  const first = await startFilled(true);
  await flushed(first);
  await runAll(first, "DEL hash", "SET one v", "SET other v");
  const next = await new TestDataPlane(await first.die(), { ...OPTIONS, hasOrderedKeys: () => false }).lead(1);
  expect(spaceOf(next).hasKeyIndex).toBe(true);
  expect(await flushed(next)).toEqual({ phase: "complete", entryCount: KEY_COUNT + 1 });
});

test("a slot that was never flushed has a complete index after a crash, without a rebuild", async () => {
  const first = await startFilled(true);
  const next = await new TestDataPlane(await first.die(), { ...OPTIONS, hasOrderedKeys: () => true }).lead(1);
  expect(await flushed(next)).toEqual({ phase: "complete", entryCount: KEY_COUNT });
});

test("a snapshot includes the ordered index, and a receiver without ordered keys deletes it", async () => {
  const leader = await startFilled(true);
  expect(spaceOf(await copyOf(leader, true)).hasKeyIndex).toBe(true);
  const follower = await copyOf(leader, false);
  expect(spaceOf(follower).hasKeyIndex).toBe(false);
  expect(await build(follower)).toEqual({ phase: "none", entryCount: 0 });
});

test("the receiver of a snapshot builds a missing or partial index, without changing the digest", async () => {
  const leader = await startFilled(false);
  const digest = await leader.replica(0).digest();
  const early = await copyOf(leader, true);
  switchIndex(leader, true);
  await flushed(leader);
  await leader.plane.engine.indexBuilder.runRound(1);
  const late = await copyOf(leader, true);
  expect(await flushed(late)).toEqual({ phase: "building", entryCount: KEY_COUNT - 1 });
  expect(await late.replica(0).digest()).toBe(digest);
  for (const node of [early, late]) {
    expect(spaceOf(node).hasKeyIndex).toBe(false);
    expect(await build(node)).toEqual({ phase: "complete", entryCount: KEY_COUNT });
    expect(await node.replica(0).digest()).toBe(digest);
  }
});

test.each([
  ["a missing entry", "hash", 0],
  ["an entry without a record", "ghost", 1],
  ["a wrong type", "hash", 1],
  ["a lost expiry", "string", 1],
])("computing the digest detects a wrong index and triggers a rebuild: %s", async (_, name, type) => {
  const node = await startFilled(true);
  const digest = await node.replica(0).digest();
  const { blocks } = spaceOf(node).index as SlotIndex;
  const block = new KeyBlock();
  block.set(block.add({ hash: 0, keyspace: 0, keyBuf: Buffer.from(name), keyStart: 0, keyEnd: name.length }), type, 0);
  blocks.push(block);
  node.plane.engine.noteApplied(spaceOf(node));
  await node.plane.save();
  await expect(node.replica(0).digest()).rejects.toMatchObject({ code: "IndexWrong" });
  expect(spaceOf(node).hasKeyIndex).toBe(false);
  await build(node);
  expect(await build(node)).toEqual({ phase: "complete", entryCount: KEY_COUNT });
  expect(await node.replica(0).digest()).toBe(digest);
});

test("INFO shows the progress of the index build only if ordered keys are enabled", async () => {
  const node = await startFilled(false);
  const sources = { programVersion: "", plane: node.plane, peering: undefined, topology: () => undefined };
  const lines = () =>
    Object.entries(describeNode("persistence", sources)).filter(([name]) => name.startsWith("ordered_"));
  expect(lines()).toEqual([]);
  switchIndex(node, true);
  expect(Object.fromEntries(lines())).toMatchObject({ ordered_index_building: 1, ordered_index_built_perc: "0.00%" });
  await build(node);
  expect(Object.fromEntries(lines())).toMatchObject({ ordered_index_building: 0, ordered_index_built_perc: "100.00%" });
});
