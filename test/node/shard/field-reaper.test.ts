/** Tests expired hash fields: which node removes them, how replicas and WATCH see that, and how long they remain stored. */

import { describe, expect, test, vi } from "vitest";
import { isNoExpiry } from "../../../backup/standby/source/later-entries.ts";
import { Argv } from "../../../node/base/argv.ts";
import { EntryHeader, readHeader, viewOf } from "../../../node/binlog/entry.ts";
import { lookups } from "../../../node/datatypes/record.ts";
import { measureExpiryLagMs } from "../../../node/member/expiry-watch.ts";
import { parseEventClasses } from "../../../node/meta/event-classes.ts";
import type { ReplicaId } from "../../../node/meta/ids.ts";
import type { WatchMark } from "../../../node/meta/watch-mark.ts";
import { Leaderships } from "../../../node/shard/replica/leaderships.ts";
import { peekRecord } from "../../../node/shard/slot-data.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { elements, outcomeOf, type Parts, runWhole, TestRun } from "../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const KEY = { database: 0, key: Buffer.from("h") };
const OPTIONS = { cacheBytes: 32 * MIB, segmentBytes: 32 * MIB };
const COUNT = 5000;
const names = (count: number): Parts => ["FIELDS", count, ...elements(count, (i) => [`f${i}`])];
const pairs = (count: number): Parts => elements(count, (i) => [`f${i}`, i]);

const lead = () => new TestDataPlane(new TestDisk(), OPTIONS).lead(1);
const shardOf = (node: TestDataPlane) => node.replica(0).shard;
const run = (node: TestDataPlane, line: string) => node.run(0, ...line.split(" "));
const recordOf = (node: TestDataPlane) =>
  (peekRecord(shardOf(node).data, KEY, { nowMs: 0 }) as Buffer | undefined)?.toString("hex");

/** Starts a leader with the hash `h`. Its field `kept` has no expiry, and `count` other fields expire in a second. */
async function leadWith(count: number): Promise<TestDataPlane> {
  const node = await lead();
  await run(node, "HSET h kept 1");
  await node.run(0, "HSETEX", "h", "PX", 1000, "FIELDS", count, ...pairs(count));
  await node.endTurn();
  return node;
}

/** Advances the clock without firing timers, so expired fields are not removed. */
async function stall(node: TestDataPlane, byMs: number): Promise<void> {
  await node.endTurn();
  node.clock.stall(byMs);
  await node.endTurn();
}

const lagOf = (node: TestDataPlane) => measureExpiryLagMs(node.plane.engine, node.replica(0));

async function reap(node: TestDataPlane): Promise<void> {
  shardOf(node).advanceTime();
  await node.endTurn();
  while (!(await node.plane.engine.expirer.runRound()));
  await node.endTurn();
}

/** Sends a follower the leader's entries that it lacks. Creates a new follower unless one is `given`. */
async function follow(leader: TestDataPlane, given?: TestDataPlane): Promise<TestDataPlane> {
  const node = given ?? new TestDataPlane(new TestDisk(), OPTIONS);
  if (given === undefined) {
    await node.plane.start();
    await node.plane.replicas.create([{ table: TABLE, slot: 0, replica: 9 as ReplicaId }]);
    node.replica(0).becomeFollower(leader.replica(0).term);
  }
  await leader.endTurn();
  for (const replica = node.replica(0); replica.last.index < leader.replica(0).last.index; await node.endTurn()) {
    replica.appendFromLeader(leader.replica(0).entriesFrom(replica.last.index + 1, MIB) ?? []);
  }
  await shardOf(node).replayRest();
  return node;
}

async function expectSameReplay(leader: TestDataPlane): Promise<void> {
  const follower = await follow(leader);
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
  const stateOf = async ({ plane: { engine } }: TestDataPlane) => {
    while (!(await engine.garbage.runRound()));
    return [engine.slot(TABLE, 0)?.nextTreeId, engine.slot(TABLE, 0)?.sizeBytes];
  };
  expect(await stateOf(follower)).toEqual(await stateOf(leader));
  expect([leader.fatals, follower.fatals]).toEqual([[], []]);
}

function listen(node: TestDataPlane): string[] {
  const heard: string[] = [];
  node.plane.executors.useAnnouncer({
    hasEventClasses: true,
    heardClassesOf: () => parseEventClasses("KA") ?? 0,
    announce: (_table, what) => heard.push("event" in what ? what.event : ""),
    countListeners: () => 0,
  });
  const ignore = () => {};
  const onChanged = (_table: unknown, name: string) => heard.push(`invalidate ${name}`);
  node.plane.executors.changes.listener = { listensTo: () => true, onChanged, onFlushed: ignore, onLost: ignore };
  return heard;
}

test.each([
  { level: 5, isDistinguished: true },
  { level: 4, isDistinguished: false },
])(
  "at feature level $level, the log distinguishes a client's HDEL from a field expiry: $isDistinguished",
  async ({ level, isDistinguished }) => {
    const node = await new TestDataPlane(new TestDisk(), { ...OPTIONS, level: () => level }).lead(1);
    const isLastByClient = async () => {
      await node.endTurn();
      const replica = node.replica(0);
      const body = replica.entriesFrom(replica.last.index, MIB)?.[0] as Buffer;
      const header = new EntryHeader();
      readHeader(viewOf(body), 0, header);
      expect(body.includes("HDEL")).toBe(true);
      return isNoExpiry(body, header);
    };
    await run(node, "HSET h kept 1 deleted 1");
    await run(node, "HSETEX h PX 1000 FIELDS 1 f 1");
    await stall(node, 2000);
    await reap(node);
    expect(await isLastByClient()).toBe(false);
    await run(node, "HDEL h deleted");
    expect(await isLastByClient()).toBe(isDistinguished);
    await expectSameReplay(node);
  },
);

test("a hash with a field TTL is stored as documented, and returns to the plain format after HPERSIST", async () => {
  const node = await lead();
  await run(node, "HSET h a 1 b 2");
  const plain = recordOf(node);
  await run(node, "HPEXPIREAT h 1700000060000 FIELDS 1 a");
  expect(recordOf(node)).toBe(
    "43 018bcfe65260 000000000000 02 0161 07018bcfe6526031 0162 0700000000000032".replaceAll(" ", ""),
  );
  await run(node, "HPERSIST h FIELDS 1 a");
  expect([plain, recordOf(node)]).toEqual(["03020161013101620132", plain]);
});

describe.each([
  ["a small hash stored inline", 3],
  ["a large hash stored as a tree", 300],
])("%s", (_name, count) => {
  test.each([false, true])("has its expired fields removed in the background (flushed: %s)", async (isFlushed) => {
    const node = await leadWith(count);
    if (isFlushed) await node.plane.save();
    const heard = listen(node);
    await node.clock.advanceAsync(900);
    expect(heard).toEqual([]);
    await node.clock.advanceAsync(800);
    expect([...new Set(heard)]).toEqual(["invalidate h", "hexpired"]);
    expect([node.plane.engine.expirer.expiredFieldCount, recordOf(node)?.slice(0, 2)]).toEqual([
      count,
      count > 3 ? "23" : "03",
    ]);
  });

  test("disappears when its last field expires, with a single log entry", async () => {
    const node = await leadWith(count);
    await run(node, "HDEL h kept");
    await stall(node, 1000);
    const replies = [];
    for (const line of ["EXISTS h", "TTL h", "KEYS *", "RANDOMKEY", "LLEN h"]) replies.push(await run(node, line));
    expect(replies).toEqual([":0\r\n", ":-2\r\n", "*0\r\n", "$-1\r\n", ":0\r\n"]);
    const [heard, { index }] = [listen(node), node.replica(0).last];
    await reap(node);
    expect(heard).toEqual(["invalidate h", "hexpired", "del"]);
    expect([await run(node, "DBSIZE"), node.replica(0).last.index]).toEqual([":0\r\n", index + 1]);
    expect(node.plane.engine.expirer).toMatchObject({ expiredCount: 0, expiredFieldCount: count });
  });

  test.each([
    ["HSET h f0 new", ["hexpired", "hset"]],
    ["HDEL h f0", ["hexpired"]],
    ["HDEL h kept", ["hexpired", "hdel", "del"]],
    ["HINCRBY h kept 1", ["hincrby"]],
  ])("publishes hexpired when a command removes expired fields: %s", async (line, wanted) => {
    const node = await leadWith(count);
    await stall(node, 1000);
    const heard = listen(node);
    await run(node, line);
    expect(heard.filter((event) => event !== "invalidate h")).toEqual(wanted);
  });

  test("counts as changed for WATCH at each field expiry, even if earlier expired fields are still stored", async () => {
    const node = await leadWith(count);
    await run(node, "HPEXPIRE h 5000 FIELDS 1 f0");
    const shard = shardOf(node);
    const versions = [shard.watchVersion(KEY)];
    const mark = shard.markWatch([KEY]) as WatchMark;
    for (const byMs of [999, 1, 3999, 1]) {
      await stall(node, byMs);
      versions.push(shard.watchVersion(KEY));
    }
    expect(versions.map((version) => versions.indexOf(version))).toEqual([0, 0, 2, 2, 4]);
    expect(shard.areUnchanged([{ keys: [KEY], mark }])).toBe(false);
  });

  // A consistent table's leader logs this time before it replies, so a successor with a slower clock cannot revive the field.
  test.each(["HGET h f1", "HLEN h", "HGETALL h", "HSCAN h 0", "HRANDFIELD h 900", "HTTL h FIELDS 1 f1", "DUMP h"])(
    "records the time of a field expiry that a read has observed: %s",
    async (line) => {
      const node = await leadWith(count);
      const atMs = node.clock.wallMs() + 1000;
      await stall(node, 1500);
      lookups.expiredMs = 0;
      // The leaderships take the time as soon as the command has run.
      const taken: number[] = [];
      const { admitExpiries } = Leaderships.prototype;
      const spy = vi.spyOn(Leaderships.prototype, "admitExpiries").mockImplementation(function (
        this: Leaderships,
        reach,
      ) {
        taken.push(lookups.expiredMs);
        admitExpiries.call(this, reach);
      });
      await run(node, line).finally(() => spy.mockRestore());
      expect(Math.max(...taken)).toBe(atMs);
    },
  );
});

test("a FLUSHALL during the removal of expired fields resets the expirer's cursor", async () => {
  const node = await leadWith(300);
  await node.plane.save();
  await stall(node, 1000);
  shardOf(node).advanceTime();
  shardOf(node).onTouched(KEY, () => queueMicrotask(() => void run(node, "FLUSHALL")));
  await reap(node);
  expect(node.plane.engine.slot(TABLE, 0)).toMatchObject({ keyCount: 0, expiryCursor: undefined });
});

describe("the expiry lag", () => {
  test.each([false, true])("counts fields that the leader cannot remove (flushed: %s)", async (isFlushed) => {
    const node = await leadWith(300);
    if (isFlushed) await node.plane.save();
    await stall(node, 3000);
    shardOf(node).advanceTime();
    const refuse = vi.spyOn(node.plane.room, "refuse").mockReturnValue("ERR the disk is full");
    const lags = [lagOf(node)];
    for (let i = 0; i < 4; i++) {
      await node.clock.advanceAsync(400);
      lags.push(lagOf(node));
    }
    expect(lags).toEqual([2000, 2400, 2800, 3200, 3600]);
    refuse.mockRestore();
    await node.clock.advanceAsync(700);
    expect([node.plane.engine.expirer.expiredFieldCount, lagOf(node)]).toEqual([300, 0]);
  });

  test("lasts until the last field of a large hash is removed", async () => {
    const node = await leadWith(COUNT);
    await node.plane.save();
    await stall(node, 3000);
    shardOf(node).advanceTime();
    const { expirer } = node.plane.engine;
    await expirer.runRound(1);
    expect([expirer.expiredFieldCount < COUNT, lagOf(node)]).toEqual([true, 2000]);
    await reap(node);
    expect([expirer.expiredFieldCount, lagOf(node)]).toEqual([COUNT, 0]);
  });
});

describe("replicas", () => {
  test("remove expired fields only once they become the leader", async () => {
    const leader = await leadWith(300);
    await stall(leader, 1000);
    shardOf(leader).advanceTime();
    const follower = await follow(leader);
    await follower.plane.save();
    const stored = recordOf(follower);
    await follower.clock.advanceAsync(300);
    expect([recordOf(follower), lagOf(follower)]).toEqual([stored, 0]);
    await follower.replica(0).becomeLeader(follower.replica(0).term + 1);
    // The fields stay expired on the new leader, although its own clock has not reached their expiry yet.
    expect(await run(follower, "HLEN h")).toBe(":1\r\n");
    await follower.clock.advanceAsync(600);
    expect(follower.plane.engine.expirer.expiredFieldCount).toBe(300);
  });

  test("remove a hash whose last field expires, even if they skipped it at an earlier field expiry", async () => {
    const leader = await leadWith(3);
    await run(leader, "HPEXPIRE h 2000 FIELDS 1 kept");
    await stall(leader, 1000);
    shardOf(leader).advanceTime();
    const follower = await follow(leader);
    await follower.plane.save();
    await follower.clock.advanceAsync(200);
    await stall(leader, 1000);
    await reap(leader);
    await follow(leader, follower);
    await follower.clock.advanceAsync(1000);
    expect([recordOf(leader), recordOf(follower)]).toEqual([undefined, undefined]);
  });

  test("have different digests if a single field's expiry differs", async () => {
    const digests = new Set<string>();
    for (const atMs of [2000, 2001]) {
      for (const count of [3, 300]) {
        const node = await leadWith(count);
        await run(node, `HPEXPIRE h ${atMs} FIELDS 1 f1`);
        await node.endTurn();
        digests.add(await node.replica(0).digest());
      }
    }
    expect(digests.size).toBe(4);
  });
});

describe(`${COUNT} fields that expire together`, () => {
  test("are removed in small log entries, which a follower replays", async () => {
    const node = await leadWith(COUNT);
    await stall(node, 1000);
    const { index } = node.replica(0).last;
    await reap(node);
    const sizes = node.replica(0).entriesFrom(index + 1, MIB) ?? [];
    expect(Math.max(...sizes.map(({ length }) => length))).toBeLessThan(2048);
    expect(node.plane.engine.expirer.expiredFieldCount).toBe(COUNT);
    await expectSameReplay(node);
  });

  test.each([
    ["HGETALL h", "*2\r\n$4\r\nkept\r\n$1\r\n1\r\n"],
    ["HRANDFIELD h", "$4\r\nkept\r\n"],
    ["HSCANX h a", "*2\r\n$0\r\n\r\n*2\r\n$4\r\nkept\r\n$1\r\n1\r\n"],
  ])("are skipped over several steps by %s", async (line, wanted) => {
    const node = await leadWith(COUNT);
    await stall(node, 1000);
    const stepped = new TestRun(shardOf(node), line.split(" "));
    expect(await stepped.finish()).toBe(wanted);
    expect(stepped.parts.length).toBeGreaterThan(1);
  });

  test.each([[["HSET", "h", ...pairs(COUNT)]], [["HDEL", "h", ...names(COUNT).slice(2)]], [["DUMP", "h"]]])(
    "are not removed while a long command runs on their hash: case %#",
    async (parts) => {
      const node = await leadWith(COUNT);
      const stepped = new TestRun(shardOf(node), parts);
      await stepped.step();
      await stall(node, 1000);
      await reap(node);
      expect([stepped.isOver, node.plane.engine.expirer.expiredFieldCount]).toEqual([false, 0]);
      await stepped.finish();
      await expectSameReplay(node);
    },
  );

  test.each([
    [["HPEXPIRE", "h", 9000, ...names(COUNT)]],
    [["HGETEX", "h", "EX", 9, ...names(COUNT)]],
    [["HSETEX", "h", "FIELDS", COUNT, ...pairs(COUNT), "PX", 9000]],
  ])(
    "all get the same expiry time from a long command with a relative TTL, in a replay too: case %#",
    async (parts) => {
      const node = await leadWith(COUNT);
      const atMs = node.clock.wallMs() + 9000;
      expect(outcomeOf(shardOf(node), parts)).toBe("long");
      const stepped = new TestRun(shardOf(node), parts);
      await stepped.step();
      await stall(node, 500);
      await stepped.finish();
      expect(await run(node, `HPEXPIRETIME h FIELDS 2 f0 f${COUNT - 1}`)).toBe(`*2\r\n:${atMs}\r\n:${atMs}\r\n`);
      await expectSameReplay(node);
    },
  );

  test.each([[["HPERSIST", "h", ...names(COUNT)]], [["SORT", "l", "BY", "nosort", "GET", "*->f1", "STORE", "out"]]])(
    "restart a long write that read them before they expired: case %#",
    async (parts) => {
      const node = await leadWith(COUNT);
      await node.run(0, "RPUSH", "l", ...elements(COUNT, () => ["h"]));
      const stepped = new TestRun(shardOf(node), parts);
      for (let i = 0; i < 2; i++) expect(await stepped.step()).toBe("more");
      await stall(node, 1000);
      await expect(stepped.finish()).rejects.toThrow("refused");
    },
  );
});

test("RESTORE of a hash needs feature level 3 only if the hash has field TTLs", async () => {
  const source = await leadWith(1);
  const dump = async () => Buffer.from((await run(source, "DUMP h")).replace(/^.*\r\n|\r\n$/g, ""), "latin1");
  const old = await new TestDataPlane(new TestDisk(), { ...OPTIONS, level: () => 2 }).lead(1);
  const restore = async () => runWhole(shardOf(old), Argv.of("RESTORE", "h", 0, await dump()));
  expect(await restore()).toMatch(/^-ERR Bad data format/);
  await stall(source, 1000);
  expect(await restore()).toBe("+OK\r\n");
});
