import { afterEach, expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { RDB_TYPE, RdbWriter } from "../../../../node/base/bytes/rdb-payload.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { leadSlots, TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { elements, runWhole } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const { tryMakeRoom } = testMemory;
afterEach(() => {
  testMemory.tryMakeRoom = tryMakeRoom;
});

function start(disk = new TestDisk()) {
  return new TestDataPlane(disk, { cacheBytes: 32 * MIB, segmentBytes: MIB }).lead(1);
}

test("a command that lacks working memory fails with OOM and aborts its whole transaction", async () => {
  const shards = await leadSlots();
  shards.execute(0, "SETBIT", "k", 2 ** 32 - 1, 1);
  shards.execute(0, "SET", "text", "t".repeat(10_000));
  const before = await shards.replica(0).digest();
  testMemory.tryMakeRoom = () => false;
  for (const parts of [
    ["bitop", "NOT", "d", "k"],
    ["bitfield", "k", ...elements(1000, (i) => ["SET", "u1", 40_000 * i, 1])],
    ["lcs", "text", "text"],
  ]) {
    expect(shards.executeAll(0, ["SET", "other", 1], parts).outcome).toBe("refused");
    expect(shards.shard(0).refusal).toEqual({
      reason: "limit",
      isShortage: true,
      error: expect.stringMatching(`^OOM '${parts[0]}' needs`),
    });
  }
  expect(await shards.replica(0).digest()).toBe(before);
  expect(shards.execute(0, "BITOP", "XOR", "d", "k", "text").reply).toBe(`:${512 * MIB}\r\n`);
  expect(shards.failures).toEqual([]);
});

test("a binlog replay and a BITCOUNT that runs in steps both succeed without free memory", async () => {
  const leader = await start();
  await leader.run(0, "SETBIT", "k", 8 * 5 * MIB - 1, 1);
  await leader.run(0, "BITOP", "NOT", "d", "k");
  await leader.endTurn();
  const disk = await leader.die();
  testMemory.tryMakeRoom = () => false;
  const node = await start(disk);
  expect(await node.run(0, "BITCOUNT", "d")).toBe(`:${8 * 5 * MIB - 1}\r\n`);
  await expect(runWhole(node.replica(0).shard, ["BITCOUNT", "d"])).rejects.toThrow("OOM 'bitcount' needs");
  await node.plane.stop();
});

/** Builds the DUMP payload of a set or a sorted set with `count` members. All scores are 0. */
function payloadOf(type: number, count: number, nameBytes: number): Buffer {
  const writer = new RdbWriter(type);
  writer.length(count);
  for (let i = 0; i < count; i++) {
    writer.string(Buffer.from(`${i}`.padEnd(nameBytes, "m")));
    if (type === RDB_TYPE.zset) writer.double(0);
  }
  return writer.finish(9);
}

test("a command that builds a collection in memory is refused if it does not fit, except in a binlog replay", async () => {
  const options = { cacheBytes: 32 * MIB, segmentBytes: MIB };
  const leader = await new TestDataPlane(new TestDisk(), options).lead(1);
  const run = (...parts: (string | number | Buffer)[]) => runWhole(leader.replica(0).shard, Argv.of(...parts));
  const [zset, set] = [payloadOf(RDB_TYPE.zset, 1200, 2000), payloadOf(RDB_TYPE.set, 1200, 7500)];
  await run("RESTORE", "z", 0, zset);
  await run("RESTORE", "s", 0, set);
  await run("SUNIONSTORE", "copy", "s");
  testMemory.tryMakeRoom = () => false;
  for (const parts of [
    ["restore", "d", 0, zset],
    ["restore", "d", 0, set],
    ["zunionstore", "d", 1, "z"],
    ["zunion", 1, "s"],
    ["zrangestore", "d", "z", 0, -1],
    ["georadius", "z", -180, -85, 500, "km", "STORE", "d"],
    ["sunionstore", "d", "s"],
  ]) {
    await expect(run(...parts), String(parts[0])).rejects.toThrow(`OOM '${parts[0]}' needs`);
  }
  expect(await run("ZRANGESTORE", "few", "z", 0, 99)).toBe(":100\r\n");
  await leader.endTurn();
  const node = await new TestDataPlane(await leader.die(), options).lead(1);
  expect(await node.run(0, "EXISTS", "d")).toBe(":0\r\n");
  expect([await node.run(0, "ZCARD", "z"), await node.run(0, "SCARD", "copy")]).toEqual([":1200\r\n", ":1200\r\n"]);
  await node.plane.stop();
});

test("BITOP refuses sources that store more than 1 GiB", async () => {
  const node = await start();
  await node.run(0, "SET", "k", "x".repeat(MIB));
  await expect(node.run(0, "BITOP", "OR", "d", ...elements(1025, () => ["k"]))).rejects.toThrow(
    "combine fewer at once",
  );
  expect(await node.run(0, "EXISTS", "d")).toBe(":0\r\n");
  await node.plane.stop();
});
