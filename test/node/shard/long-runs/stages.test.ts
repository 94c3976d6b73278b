/** Tests moving a large value to another slot in pieces. Whatever happens between two pieces, exactly one key has the value. */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { present } from "../../../../node/base/assert.ts";
import { Pace } from "../../../../node/base/time/pace.ts";
import { PIECE_BYTES } from "../../../../node/commands/multi-slot/paged-value.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { readKeyEntries } from "../../../../node/shard/copies/key-entries.ts";
import { MAX_PIECE_BYTES } from "../../../../node/shard/standby/standby-slot.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { cutOf, type Line, Site, streamOf } from "../../../support/standby/standby-machines.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { callOf, elements, longText, type Parts, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const REACH = { ...hashLayout(2), hasOrderedKeys: false, isTogether: true };
/** Keys of the slots 0 and 1. */
const [A = "", B = ""] = [0, 1].map(
  (slot) =>
    [..."abcdefgh"].map((tag) => `{${tag}}`).find((tag) => slotOf(Buffer.from(tag), 0, 3, REACH) === slot) ?? "",
);
const OK = "+OK\r\n";
const OLD = "$3\r\nold\r\n";
const FAR_MS = 4_000_000_000_000;
const wide = (i: number) => `${i}`.padEnd(900, "w");
const HASH: Line = ["HSET", A, ...elements(1500, (i) => [`f${i}`, wide(i)])];

const VALUES: Record<string, readonly Line[]> = {
  "a hash with field expiries": [HASH, ["HPEXPIREAT", A, FAR_MS - 1, "FIELDS", 2, "f1", "f2"]],
  "a sorted set": [["ZADD", A, ...elements(500, (i) => [i % 7, wide(i)])]],
  "a set": [["SADD", A, ...elements(700, (i) => [wide(i)])]],
  "a list with an element above a piece": [["RPUSH", A, ...elements(400, (i) => [wide(i)]), longText(PIECE_BYTES + 9)]],
  "a stream with pending entries": [
    ...Array.from({ length: 200 }, (_, i) => ["XADD", A, `${i + 1}-0`, "f", wide(i).repeat(3)]),
    ["XGROUP", "CREATE", A, "g", 0],
    ["XREADGROUP", "GROUP", "g", "c", "COUNT", 5, "STREAMS", A, ">"],
  ],
  "a string with a hole": [
    ["SET", A, longText(600_000)],
    ["SETRANGE", A, MIB, "end"],
  ],
  "a JSON document": [["JSON.SET", A, "$", JSON.stringify(elements(700, (i) => [wide(i)]))]],
  "a Bloom filter": [["BF.INSERT", A, "CAPACITY", 400_000, "ITEMS", ...elements(300, (i) => [i])]],
};

function create(options: { isStandby?: boolean } = {}): Promise<Site> {
  return Site.create({ slots: 2, ...options });
}

/** Starts a leader with a large hash in the key `A`, and a string in the key `B`. */
async function start(): Promise<{ site: Site; dump: string }> {
  const site = await (await create()).lead(1);
  await site.exec(HASH, ["SET", B, "old"]);
  return { site, dump: await site.exec(["DUMP", A]) };
}

async function followerOf(leader: Site, term = 1): Promise<Site> {
  const follower = await create();
  follower.follow(term);
  await follower.catchUpWith(leader);
  return follower;
}

function begin(site: Site, parts: Parts | Argv): TestRun {
  const { shard } = site.replica(0);
  const { command, argv } = callOf(parts);
  const beginLong = () => shard.beginLong(command, argv, { reach: REACH });
  return new TestRun(Object.create(shard, { beginLong: { value: beginLong } }), argv);
}

/** Starts the command, and pauses it after it has logged the first pieces of the value. */
async function beginPieces(site: Site, parts: Parts | Argv = ["RENAME", A, B]): Promise<TestRun> {
  const { log } = site.replica(1).shard;
  const run = begin(site, parts);
  for (const endIndex = log.index + 2; log.index < endIndex;) expect(await run.step()).toMatch(/more|miss/);
  site.machine.plane.executors.endTurn();
  return run;
}

async function finish(site: Site, run: TestRun): Promise<string> {
  const reply = await run.finish();
  site.machine.plane.executors.endTurn();
  return reply;
}

async function sweep(site: Site): Promise<void> {
  await site.clock.advanceAsync(200);
  site.machine.plane.executors.endTurn();
}

async function expectSame(one: Site, other: Site): Promise<void> {
  for (const slot of one.slots)
    expect((await one.contents(slot)).visible).toEqual((await other.contents(slot)).visible);
}

async function expectValues(site: Site, a: string, b: string): Promise<void> {
  const read = (key: string, wanted: string) => site.exec([wanted.length < 99 ? "GET" : "DUMP", key]);
  expect([(await read(A, a)) === a, (await read(B, b)) === b]).toEqual([true, true]);
}

/** Collects garbage, and returns the size of slot 1. */
async function storedBytesOf({ machine: { plane } }: Site): Promise<number> {
  await plane.save();
  while (!(await plane.engine.garbage.runRound()));
  return present(plane.engine.slot(TABLE, 1), "slot 1").sizeBytes;
}

test.each(Object.entries(VALUES))(
  "a cross-slot COPY or RENAME transfers a large value intact, on the leader and its follower: %s",
  async (_name, lines) => {
    const site = await (await create()).lead(1);
    await site.exec(...lines, ["PEXPIREAT", A, FAR_MS], ["SADD", B, ...elements(600, (i) => [`old${i}`])]);
    const read = (key: string, database = 0) => site.exec([database, "DUMP", key], [database, "PEXPIRETIME", key]);
    const value = await read(A);
    expect(await finish(site, begin(site, ["COPY", A, B, "DB", 3]))).toBe(":1\r\n");
    expect(await finish(site, begin(site, ["RENAME", A, B]))).toBe(OK);
    expect(site.entriesAfter(0, 1).filter((body) => body.includes("SETPAGES"))).toHaveLength(2);
    expect([(await read(B, 3)) === value, (await read(B)) === value]).toEqual([true, true]);
    expect(await site.exec(["EXISTS", A])).toBe(":0\r\n");
    await expectSame(await followerOf(site), site);
    expect((await site.contents(1)).internalCount).toBe(0);
  },
);

test("a cross-slot RENAME logs a large value in pieces, and needs memory for only one piece", async () => {
  const site = await (await create()).lead(1);
  await site.exec(["SET", A, longText(5 * MIB)]);
  const tryMakeRoom = vi.spyOn(testMemory, "tryMakeRoom").mockImplementation((sizeBytes) => sizeBytes <= 4 * MIB);
  onTestFinished(() => tryMakeRoom.mockRestore());
  expect(await finish(site, begin(site, ["RENAME", A, B]))).toBe(OK);
  expect(Math.max(...site.entriesAfter(0, 1).map(({ length }) => length))).toBeLessThan(PIECE_BYTES + 8192);
  expect(await site.exec(["STRLEN", B])).toBe(`:${5 * MIB}\r\n`);
});

test("a COPY within a slot needs memory for the value's stored bytes, but not for its sparse zeros", async () => {
  const site = await (await create()).lead(1);
  await site.exec(["SETRANGE", `${A}hole`, 50 * MIB, "x"], ["SET", A, longText(5 * MIB)]);
  const tryMakeRoom = vi.spyOn(testMemory, "tryMakeRoom").mockImplementation((sizeBytes) => sizeBytes <= 4 * MIB);
  onTestFinished(() => tryMakeRoom.mockRestore());
  const copy = (key: string) => new TestRun(site.replica(0).shard, ["COPY", key, `${A}copy`, "REPLACE"]).finish();
  expect(await copy(`${A}hole`)).toBe(":1\r\n");
  await expect(copy(A)).rejects.toThrow("OOM");
});

test("the result of a STORE command is logged in pieces", async () => {
  const site = await (await create()).lead(1);
  await site.exec(...(VALUES["a sorted set"] as Line[]));
  expect(await finish(site, await beginPieces(site, ["ZUNIONSTORE", B, 1, A]))).toBe(":500\r\n");
  const read = (key: string) => site.exec(["ZRANGE", key, 0, -1, "WITHSCORES"]);
  expect((await read(B)) === (await read(A))).toBe(true);
  await expectSame(await followerOf(site), site);
});

test("a transaction that renames a large value and then edits it replays to the same state", async () => {
  const { site } = await start();
  const changes = Array.from({ length: 20 }, (_, i) => ["HDEL", B, `f${i}`]);
  await site.exec(["HSET", A, "n", 1], ["RENAME", A, B], ["HINCRBY", B, "n", 1], ...changes, ["COPY", B, A]);
  expect(site.entriesAfter(site.replica(1).last.index - 1, 1)[0]?.includes("SETPAGES")).toBe(true);
  expect(await site.exec(["HGET", A, "n"], ["HLEN", A], ["HLEN", B])).toBe("$1\r\n2\r\n:1481\r\n:1481\r\n");
  await expectSame(await followerOf(site), site);
});

describe("while a cross-slot RENAME is logging a large value in pieces", () => {
  test("clients, the quota and the slot's digest still see the old state", async () => {
    const { site, dump } = await start();
    const { data } = site.replica(1).shard;
    const [usedBytes = 0, before] = [data.usedBytes, await site.contents(1)];
    const run = await beginPieces(site);
    await sweep(site);
    await expectValues(site, dump, OLD);
    expect(data.sizeBytes).toBeGreaterThan(2 * PIECE_BYTES);
    expect(data.usedBytes).toBeLessThanOrEqual(usedBytes);
    expect(await site.contents(1)).toMatchObject({ visible: { hash: before.visible.hash }, internalCount: 1 });
    expect(await finish(site, run)).toBe(OK);
    expect(data.usedBytes).toBe(data.sizeBytes);
  });

  test.each([true, false])(
    "killing the node leaves the old values, and the pieces are deleted after the restart (flushed: %s)",
    async (isFlushed) => {
      const { site, dump } = await start();
      const sizeBytes = await storedBytesOf(site);
      await beginPieces(site);
      if (isFlushed) await site.machine.plane.save();
      await site.restart();
      await site.lead(2);
      expect(site.replica(1).shard.data.sizeBytes).toBeGreaterThan(2 * PIECE_BYTES);
      expect(site.replica(1).shard.data.usedBytes).toBeLessThanOrEqual(sizeBytes);
      await sweep(site);
      await expectValues(site, dump, OLD);
      expect(await storedBytesOf(site)).toBe(sizeBytes);
    },
  );

  test("a flush stores a state from which recovery completes the RENAME", async () => {
    const { site, dump } = await start();
    const run = await beginPieces(site);
    await site.machine.plane.save();
    await finish(site, run);
    await site.restart();
    await expectValues(await site.lead(2), "$-1\r\n", dump);
  });

  test("a failover leaves the old values, and repeating the command leaks no pieces", async () => {
    const { site, dump } = await start();
    await beginPieces(site);
    const next = await (await followerOf(site)).lead(2);
    await expectValues(next, dump, OLD);
    expect(await finish(next, begin(next, ["RENAME", A, B]))).toBe(OK);
    await expectValues(next, "$-1\r\n", dump);
    const { site: undisturbed } = await start();
    await finish(undisturbed, begin(undisturbed, ["RENAME", A, B]));
    expect(await storedBytesOf(next)).toBe(await storedBytesOf(undisturbed));
  });

  test("a new replica can take a snapshot and get the remaining pieces from the log", async () => {
    const { site } = await start();
    const run = await beginPieces(site);
    const follower = await create();
    follower.follow(1);
    await follower.copyFrom(site);
    await finish(site, run);
    await follower.catchUpWith(site);
    await expectSame(follower, site);
  });

  test("saving the slot's keys as lost writes omits the unfinished value", async () => {
    const { site } = await start();
    await beginPieces(site);
    const { plane, disk } = site.machine;
    const { generation } = present(plane.engine.slot(TABLE, 1), "slot 1");
    const pace = new Pace(plane.executors.account, "replay", TABLE);
    const source = { table: TABLE, slot: 1, generation, store: disk.store, memory: testMemory, pace };
    const entries = await Array.fromAsync(readKeyEntries(await site.replica(1).openStored(), source));
    expect(entries.map((body) => body.toString("latin1", body.length - 3))).toEqual(["old"]);
  });

  test("a standby can take a base copy and get the remaining pieces from the log", async () => {
    const { site, dump } = await start();
    const run = await beginPieces(site);
    const standby = await (await (await create({ isStandby: true })).lead(1)).fillFrom(site);
    const starts = site.slots.map((slot) => site.replica(slot).last);
    await sweep(standby);
    await finish(site, run);
    for (const [slot, after] of starts.entries()) {
      const stream = streamOf(site.entriesAfter(after.index, slot));
      for (let number = 0, at = 0; at < stream.length; number++) {
        const bytes = stream.subarray(at, at + MAX_PIECE_BYTES);
        at += bytes.length;
        const end = at === stream.length ? { cut: cutOf(2), last: site.replica(slot).last } : undefined;
        await standby.replica(slot).standby.stage({ claim: 1, after, number, bytes, end });
      }
      await standby.replica(slot).standby.apply(1, 2);
    }
    await expectValues(standby, "$-1\r\n", dump);
  });

  test("a standby that is promoted deletes the pieces once it is writable", async () => {
    const { site, dump } = await start();
    await beginPieces(site);
    const standby = await (await (await create({ isStandby: true })).lead(1)).fillFrom(site);
    const { executors } = standby.machine.plane;
    const { internalCount } = await standby.contents(1);
    executors.setReadOnly(TABLE, true);
    executors.setStandby(TABLE, undefined);
    await sweep(standby);
    expect((await standby.contents(1)).internalCount).toBe(internalCount);
    executors.setReadOnly(TABLE, false);
    await sweep(standby);
    expect((await standby.contents(1)).internalCount).toBe(internalCount - 1);
    await expectValues(standby, dump, OLD);
  });

  test("FLUSHALL aborts the command, and the pieces are deleted on every replica", async () => {
    const { site } = await start();
    const run = await beginPieces(site);
    await site.exec(["FLUSHALL"]);
    expect(await run.step()).toBe("refused");
    await sweep(site);
    for (const replica of [site, await followerOf(site)]) expect((await replica.contents(1)).internalCount).toBe(0);
    expect(await site.exec(["EXISTS", A, B])).toBe(":0\r\n");
  });

  test("a second large RENAME into the slot waits, unless it is in a transaction", async () => {
    const { site, dump } = await start();
    await site.exec(["COPY", A, `${A}2`], ["COPY", A, `${A}3`]);
    const first = await beginPieces(site);
    const second = begin(site, ["RENAME", `${A}2`, `${B}2`]);
    expect(await second.step()).toBe("miss");
    expect(await site.exec(["RENAME", `${A}3`, `${B}3`])).toBe(OK);
    expect([await finish(site, first), await finish(site, second)]).toEqual([OK, OK]);
    for (const key of [B, `${B}2`, `${B}3`]) expect((await site.exec(["DUMP", key])) === dump).toBe(true);
    await expectSame(await followerOf(site), site);
  });

  test("a change of the source restarts the command, and the third attempt runs in one step", async () => {
    const { site } = await start();
    const argv = Argv.of("RENAME", A, B);
    for (const field of ["first", "second"]) {
      const run = await beginPieces(site, argv);
      await site.exec(["HSET", A, field, 1]);
      expect(await run.step()).toBe("refused");
    }
    const run = begin(site, argv);
    expect(await finish(site, run)).toBe(OK);
    // One extra step is allowed, in which the command waits for the second attempt to release the slot's staging record.
    expect(run.parts.length).toBeLessThanOrEqual(2);
    expect(await site.exec(["HLEN", B])).toBe(":1502\r\n");
    await expectSame(await followerOf(site), site);
  });
});
