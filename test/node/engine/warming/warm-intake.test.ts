import { expect, test } from "vitest";
import { ByteWriter } from "../../../../node/base/bytes/byte-writer.ts";
import type { CountedSlot } from "../../../../node/shard/replica/replica-warming.ts";
import { writeWarmRecord } from "../../../../node/wire/replication/warming.ts";
import { WarmPair } from "../../../support/replication/warm-pair.ts";

const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;
const NIL = "$-1\r\n";

/** Returns a leader and a follower that have run the commands. The follower has the data on disk, but not in its cache. */
async function startCold(...commands: (string | number)[][]): Promise<WarmPair> {
  const pair = await WarmPair.start();
  await pair.write(commands);
  await pair.chill();
  return pair;
}

/** Replaces the records in a warming message with one forged record for `key`, as a faulty leader might. */
function forge([slot]: readonly CountedSlot[], key: string, record: Buffer): CountedSlot[] {
  const out = new ByteWriter();
  const rangeOf = (buf: Buffer) => ({ buf, start: 0, end: buf.length });
  writeWarmRecord(out, { database: 0, isUsed: true }, { key: rangeOf(Buffer.from(key)), value: rangeOf(record) });
  return [{ ...(slot as CountedSlot), records: out.written() }];
}

async function expectValue(pair: WarmPair, key: string, reply: string): Promise<void> {
  await pair.promote();
  expect((await pair.ask([["GET", key]])).replies).toEqual([reply]);
  expect(pair.intake.mismatchCount).toBe(0);
}

test("a warmed follower serves strings, collections and long records without reading its disk", async () => {
  const long = "x".repeat(9000);
  const pair = await startCold(["SET", "a", "1", "EX", 100], ["HSET", "h", "f", "v"], ["SET", "long", long]);
  expect(pair.offer(pair.walk())).toBe("taken");
  await pair.promote();
  const { replies, readCount } = await pair.ask([
    ["GET", "a"],
    ["TTL", "a"],
    ["HGET", "h", "f"],
    ["GET", "long"],
  ]);
  expect(replies).toEqual([bulk("1"), ":100\r\n", bulk("v"), bulk(long)]);
  expect([readCount, pair.intake.counts.accepted, pair.intake.mismatchCount]).toEqual([0, 3, 0]);
});

test("writes to warmed long records reach the database whole, and leave no body behind", async () => {
  const long = "x".repeat(9000);
  const pair = await startCold(["SET", "edited", long], ["SET", "shortened", long], ["SET", "deleted", long]);
  pair.offer(pair.walk());
  await pair.write([
    ["APPEND", "edited", "y"],
    ["SET", "shortened", "s"],
    ["DEL", "deleted"],
  ]);
  await pair.chill();
  await pair.leader.plane.save();
  expect(await pair.follower.replica(0).digest()).toBe(await pair.leader.replica(0).digest());
  const iterator = pair.follower.disk.store.iterate({ gte: Buffer.alloc(0), lt: Buffer.of(255) });
  expect((await iterator.next(100)).filter(({ value }) => value.length >= long.length)).toHaveLength(1);
});

test("records find their databases, although the replicas' caches know only key spaces", async () => {
  const pair = await WarmPair.start();
  await pair.write([["SET", "k", "zero"]]);
  pair.leader.database = 3;
  await pair.write([["SET", "k", "flushed"], ["FLUSHDB"], ["SET", "k", "three"], ["SWAPDB", 0, 3]]);
  await pair.chill();
  pair.offer(pair.walk());
  await pair.promote();
  expect(await pair.ask([["GET", "k"]])).toEqual({ replies: [bulk("three")], readCount: 0 });
  pair.follower.database = 3;
  expect(await pair.ask([["GET", "k"]])).toEqual({ replies: [bulk("zero")], readCount: 0 });
});

test("records wait until the follower has applied the log up to their position", async () => {
  const pair = await startCold(["SET", "n", 1]);
  await pair.leader.run(0, "INCR", "n");
  const records = pair.walk();
  expect(pair.offer(records)).toBe("early");
  await pair.ship();
  expect(pair.offer(records)).toBe("taken");
  await expectValue(pair, "n", bulk("2"));
});

test("records from before the stored index are late", async () => {
  const pair = await startCold(["SET", "k", "old"]);
  const records = pair.walk();
  await pair.write([["SET", "k", "new"]]);
  await pair.chill();
  expect(pair.offer(records)).toBe("late");
  await expectValue(pair, "k", bulk("new"));
});

test.each([
  ["the applied entry", []],
  ["an earlier entry", [["SET", "other", "later"]]],
])("records are late if the follower's log has another entry in place of %s", async (_, later) => {
  const pair = await startCold(["SET", "k", "v"]);
  await pair.write([["SET", "other", "v"]]);
  const [slot] = pair.walk() as [CountedSlot];
  await pair.write(later);
  const { term, crc } = slot.position;
  expect(pair.offer([{ ...slot, position: { ...slot.position, crc: crc ^ 1 } }])).toBe("late");
  expect(pair.offer([{ ...slot, position: { ...slot.position, term: term + 1 } }])).toBe("late");
  expect(pair.intake.counts.accepted).toBe(0);
  expect(pair.offer([slot])).toBe("taken");
  expect(pair.intake.counts.accepted).toBe(1);
});

test("records of the stored index are taken, although the restarted follower's log is not in memory", async () => {
  const pair = await startCold(["SET", "k", "v"]);
  const [slot] = pair.walk() as [CountedSlot];
  await pair.write([["SET", "other", "v"]]);
  expect(pair.offer([{ ...slot, position: { ...slot.position, crc: slot.position.crc ^ 1 } }])).toBe("late");
  expect([pair.offer([slot]), pair.intake.counts.accepted]).toEqual(["taken", 1]);
});

test.each([
  [["SET", "k", "new"], bulk("new")],
  [["DEL", "k"], NIL],
])("a later %s wins over the record", async (command, reply) => {
  const pair = await startCold(["SET", "k", "old"]);
  const records = pair.walk();
  await pair.write([command]);
  expect(pair.offer(records)).toBe("taken");
  expect(pair.intake.counts).toEqual({ accepted: 0, cached: 1, skipped: 0 });
  await expectValue(pair, "k", reply);
});

test("a record that has expired at the follower's time is skipped", async () => {
  const pair = await startCold(["SET", "k", "v", "PX", 500]);
  const records = pair.walk();
  pair.leader.clock.jumpWall(1000);
  await pair.write([["SET", "other", "v"]]);
  pair.offer(records);
  expect(pair.intake.counts).toEqual({ accepted: 0, cached: 0, skipped: 1 });
});

test.each([
  ["a tree", Buffer.concat([Buffer.of(0x21), Buffer.alloc(32, 1)])],
  ["field expiries", Buffer.concat([Buffer.of(0x43), Buffer.alloc(6, 1), Buffer.alloc(9)])],
])("a record with %s is skipped", async (_, record) => {
  const pair = await startCold(["SET", "k", "v"]);
  pair.offer(forge(pair.walk(), "k", record));
  expect(pair.intake.counts).toEqual({ accepted: 0, cached: 0, skipped: 1 });
});

test.each([
  [["FLUSHDB"], NIL],
  [["SWAPDB", 0, 1], bulk("one")],
])("records are late while a %s is not stored", async (command, reply) => {
  const pair = await WarmPair.start();
  pair.leader.database = 1;
  await pair.write([["SET", "k", "one"]]);
  pair.leader.database = 0;
  await pair.write([["SET", "k", "zero"]]);
  await pair.chill();
  const records = pair.walk();
  await pair.write([command]);
  expect(pair.offer(records)).toBe("late");
  await pair.follower.plane.save();
  expect(pair.offer(pair.walk())).toBe("taken");
  await expectValue(pair, "k", reply);
});

test("records from between two unstored SWAPDBs are late, although the databases are as they were stored", async () => {
  const pair = await WarmPair.start();
  pair.leader.database = 1;
  await pair.write([["SET", "k", "one"]]);
  await pair.chill();
  await pair.write([["SWAPDB", 0, 1]]);
  const records = pair.walk();
  await pair.write([["SWAPDB", 0, 1]]);
  expect(pair.offer(records)).toBe("late");
  await expectValue(pair, "k", NIL);
});

test("a slot takes no records while a batch that a full disk has refused may still appear", async () => {
  const pair = await startCold(["SET", "k", "v"]);
  await pair.write([["SET", "other", "v"]]);
  pair.follower.disk.store.faults.capacityBytes = 0;
  await expect(pair.follower.plane.save()).rejects.toThrow("full");
  expect(pair.offer(pair.walk())).toBe("unwanted");
});

test("a slot that is wholly cached, and a slot that this node leads, want no records", async () => {
  const pair = await WarmPair.start();
  await pair.write([["SET", "k", "v"]]);
  expect(pair.offer(pair.walk())).toBe("unwanted");
  await pair.chill();
  await pair.promote();
  expect(pair.offer(pair.walk())).toBe("unwanted");
});

test("a record that differs from the database empties the slot's clean cache, and ends its warming", async () => {
  const pair = await startCold(["SET", "k", "right"], ["SET", "other", "v"]);
  await pair.write([["SET", "dirty", "v"]]);
  const records = pair.walk();
  pair.offer([...forge(records, "k", Buffer.from("\x01wrong")), ...records]);
  expect(await Promise.all(pair.checks)).toEqual([false, true]);
  expect([pair.intake.mismatchCount, pair.offer(records)]).toEqual([1, "unwanted"]);
  await pair.promote();
  const keys = ["k", "other", "dirty"];
  expect(await pair.ask(keys.map((key) => ["GET", key]))).toEqual({
    replies: [bulk("right"), bulk("v"), bulk("v")],
    readCount: 2,
  });
});

test("a write that is flushed during the comparison is no mismatch", async () => {
  const pair = await startCold(["SET", "k", "old"]);
  const read = Promise.withResolvers<void>();
  const { store } = pair.follower.disk;
  const getMany = store.getMany.bind(store);
  store.getMany = (keys) => read.promise.then(() => getMany(keys));
  pair.offer(pair.walk());
  await pair.write([["SET", "k", "new"]]);
  await pair.follower.plane.save();
  read.resolve();
  expect(await Promise.all(pair.checks)).toEqual([true]);
});
