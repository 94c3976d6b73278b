/**
 * Tests that a command has the same effect whether it runs in steps or all at once.
 * That must hold on the leader and in a replay, whatever runs between the steps.
 */

import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { lookups } from "../../../../node/datatypes/record.ts";
import { parseEventClasses } from "../../../../node/meta/event-classes.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import type { LongRun, SlotExecutor } from "../../../../node/shard/executor.ts";
import { SteppedReplay } from "../../../../node/shard/replay/stepped-replay.ts";
import type { Leadership } from "../../../../node/shard/replica/leaderships.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import {
  callOf,
  elements,
  longText,
  outcomeOf,
  type Parts,
  retryMisses,
  TestRun,
} from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const COUNT = 4500;
const SLOTS = [0, 1];
const REACH = { ...hashLayout(2), hasOrderedKeys: false, isTogether: true };
const slotOfKey = (key: string) => slotOf(Buffer.from(key), 0, key.length, REACH);
/** `A:` and `B:` in a command stand for hash tags of the slots 0 and 1. */
const TAGS = SLOTS.map((slot) => [..."abcdefgh"].map((tag) => `{${tag}}`).find((tag) => slotOfKey(tag) === slot));
/** `MANY` in a command stands for these 2,500 items. */
const MANY = Array.from({ length: 2500 }, (_, i) => `m${i}`).join(" ");
/** `DOCUMENT` stands for this JSON text of more than 1 MiB, which has white space and a duplicate name. */
const DOCUMENT = `{"n":0,"long":[${Array(1200).fill(`"${"x".repeat(1000)}"`)}],\t"n":1}`;
const parse = (line: string) =>
  line
    .replaceAll("A:", `${TAGS[0]}`)
    .replaceAll("B:", `${TAGS[1]}`)
    .replace("MANY", MANY)
    .replace("DOCUMENT", DOCUMENT)
    .split(" ");

const FILL: Record<string, () => Parts[]> = {
  zset: () => [["ZADD", ...elements(COUNT, (i) => [(i * 7919) % 1000, `m${i}`])]],
  tall: () => [["ZADD", ...elements(6 * COUNT, (i) => [(i * 7919) % 1000, `m${i}`])]],
  broad: () => [["ZADD", ...elements(COUNT, (i) => [(i * 7919) % 1000, `m${i}`.padEnd(520, "x")])]],
  wide: () => [["RPUSH", ...elements(COUNT, (i) => [`${i}`.padEnd(300, "x")])]],
  set: () => [["SADD", ...elements(COUNT, (i) => [`m${2 * i}`])]],
  hash: () => [["HSET", ...elements(COUNT, (i) => [`f${i}`, i]), "wide", longText(20_000)]],
  list: () => [["RPUSH", ...elements(5 * COUNT, (i) => [i % 5])]],
  stream: () => [...Array.from({ length: COUNT }, (_, i) => ["XADD", `${i + 1}-0`, "f", i])],
  text: () => [["SET", longText(3 * MIB), "PX", 100_000]],
  bloom: () => [["BF.INSERT", "CAPACITY", 1_000_000, "ITEMS", ...elements(700, (i) => [`m${2 * i}`])]],
  document: () => [["JSON.SET", "$", DOCUMENT]],
  old: () => [["SADD", ...elements(600, (i) => [`old${i}`])]],
};

async function start(cacheBytes = 32 * MIB): Promise<TestDataPlane> {
  return await new TestDataPlane(new TestDisk(), { cacheBytes, segmentBytes: 8 * MIB }).lead(2);
}

/** Creates those keys from `FILL` that occur in the command line. */
async function fill(node: TestDataPlane, line: string): Promise<void> {
  for (const [, tag, name = ""] of new Map(
    [...line.matchAll(/([AB]):(\w+)/g)].map((match) => [match[0], match]),
  ).values()) {
    const [key = ""] = parse(`${tag}:${name}`);
    for (const [command = "", ...rest] of FILL[name]?.() ?? []) await node.run(slotOfKey(key), command, key, ...rest);
  }
  await node.endTurn();
}

/** Runs the command inside an EXEC, where nothing runs in steps, and returns its reply. */
async function runWhole(node: TestDataPlane, parts: Parts | Argv): Promise<string> {
  const { shard } = node.replica(0);
  const reply = new ReplyWriter(testMemory);
  await retryMisses(() => shard.executeAll({ steps: [callOf(parts)], table: REACH }, reply));
  return reply.buf.toString("latin1", 0, reply.length);
}

/** Starts the command as a node does, and checks that it runs in steps. */
async function beginLong(node: TestDataPlane, parts: Parts | Argv): Promise<TestRun> {
  const { shard } = node.replica(0);
  const call = callOf(parts);
  const reach =
    !(parts instanceof Argv) && parts.some((part) => `${part}`.startsWith(`${TAGS[1]}`)) ? REACH : undefined;
  for (;;) {
    const reply = new ReplyWriter(testMemory);
    const outcome = reach ? shard.executeAcross({ ...call, table: reach }, reply) : shard.execute(call, reply);
    if (typeof outcome === "string") {
      expect(outcome).toBe("long");
      const beginLong = () => shard.beginLong(call.command, call.argv, { reach });
      return new TestRun(
        {
          beginLong,
          get refusal() {
            return shard.refusal;
          },
        },
        call.argv,
      );
    }
    await outcome.loaded;
  }
}

async function stateOf(node: TestDataPlane) {
  const { engine } = node.plane;
  await node.endTurn();
  const digests = await Promise.all(SLOTS.map((slot) => node.replica(slot).digest()));
  while (!(await engine.garbage.runRound()));
  const slots = SLOTS.map((slot) => {
    const { nextTreeId, keyCount, expiringCount, sizeBytes } = engine.slot(TABLE, slot) ?? {};
    return { digest: digests[slot], nextTreeId, keyCount, expiringCount, sizeBytes };
  });
  return {
    slots,
    openValues: engine.stats.openValues,
    isLocked: node.plane.executors.changes.locks.isAny,
    fatals: node.fatals,
  };
}

/**
 * Commands to run between the steps of a long command. They use the same command families on other keys, so they would corrupt
 * any collection object that the paused command shares with them.
 */
const BETWEEN = [
  "ZADD A:z 1 a 2 b 3 c",
  "SADD A:s a b c",
  "RPUSH A:l 3 1 2",
  "HSET A:h a 1",
  "ZUNIONSTORE A:z2 2 A:z A:s",
  "SUNIONSTORE A:s2 A:s",
  "SORT A:l STORE A:l2",
  "ZRANGESTORE A:z2 A:z 0 1",
  "GEOSEARCHSTORE A:z2 A:z FROMLONLAT 0 0 BYRADIUS 1 km",
  "DUMP A:z",
  "HMGET A:h a",
  "COPY A:l A:l2 REPLACE",
  "LREM A:l 1 3",
  "ZPOPMIN A:z",
  "SETRANGE A:t 20000 x",
  "BITOP NOT A:t2 A:t",
  'JSON.SET A:j $ {"a":1,"a":[2]}',
  "JSON.GET A:j INDENT x $..a",
  'JSON.MERGE A:j $ {"a":[3],"b":{}}',
  "JSON.ARRPOP A:j $.a",
  "BF.MADD A:b a b",
  "BF.INSERT A:b ITEMS c",
  "BF.MEXISTS A:b a d",
].map(parse);

describe.each([
  "RENAME A:zset B:old",
  "RENAMENX A:set B:new",
  "RENAME A:hash B:new",
  "RENAME A:stream B:new",
  "RENAME A:text B:new",
  "COPY A:list B:old DB 3 REPLACE",
  "COPY A:text A:old REPLACE",
  "ZUNIONSTORE A:zset 2 A:zset A:set WEIGHTS 2 3",
  "ZINTERSTORE B:new 2 A:zset B:set",
  "ZDIFF 2 A:zset B:set WITHSCORES",
  "ZRANGESTORE A:old A:zset 0 -1 REV",
  "ZREMRANGEBYSCORE A:tall 1 990",
  "ZPOPMAX A:zset 5000",
  "ZPOPMIN A:broad 2600",
  "SUNIONSTORE A:new A:set A:old",
  "SDIFF A:set A:old",
  "SINTERCARD 2 A:set B:set",
  "SORT A:list DESC LIMIT 5 9000 STORE A:list",
  "SORT A:set BY A:w* GET A:w* GET #",
  "GEOSEARCHSTORE A:new A:zset FROMLONLAT -180 -85 BYRADIUS 500 km STOREDIST",
  "LREM A:list -4400 3",
  "LINSERT A:wide BEFORE none x",
  "LPOS A:list 4 COUNT 0 RANK -2",
  "BITOP XOR A:text A:text A:text A:text",
  "BITOP NOT B:new A:text",
  "MGET A:text A:none A:text",
  `HMGET A:hash f1${" wide".repeat(66)}`,
  "DUMP A:text",
  "BF.MADD A:bloom MANY",
  "BF.INSERT A:new CAPACITY 300 ITEMS MANY",
  "BF.MEXISTS A:bloom MANY",
  "RENAME A:bloom B:old",
  "JSON.SET A:document $.n DOCUMENT",
  "JSON.MSET A:document $.long[-1] 2 B:new $ 1",
  "JSON.GET A:document NEWLINE x $.long n",
  "JSON.RESP A:document",
  'JSON.MERGE A:document $ {"m":{},"n":null}',
  "JSON.ARRPOP A:document $.long 1",
])("%s", (line) => {
  test("has the same reply and effect in steps as when it runs at once", async () => {
    const [stepped, whole] = [await start(line.length % 2 === 0 ? MIB / 4 : 32 * MIB), await start()];
    for (const node of [stepped, whole]) await fill(node, line);
    await stepped.plane.save();
    const run = await beginLong(stepped, parse(line));
    for (let i = 0; (await run.step()) !== "done" && !run.isOver; i++) {
      for (const other of i < 2 ? BETWEEN : [])
        expect(await runWhole(stepped, other)).toBe(await runWhole(whole, other));
      if (i === 1) await stepped.endTurn();
    }
    expect((await run.finish()) === (await runWhole(whole, parse(line)))).toBe(true);
    const state = await stateOf(whole);
    expect(await stateOf(stepped)).toEqual(state);
    expect(state).toMatchObject({ openValues: 0, isLocked: false, fatals: [] });
  });
});

test.each([
  ["RENAME A:set B:new", ["rename_from A:set", "new B:new", "rename_to B:new"]],
  ["SUNIONSTORE A:old A:set A:none", ["keymiss A:none", "sunionstore A:old"]],
  ["JSON.MSET A:new $ DOCUMENT B:new $ 1", ["new A:new", "json.mset A:new", "new B:new", "json.mset B:new"]],
  ["JSON.SET A:new $ DOCUMENT", ["new A:new", "json.set A:new"]],
])("a long command publishes its keyspace events only when it commits: %s", async (line, wanted) => {
  const node = await start();
  await fill(node, line);
  const events: string[] = [];
  node.plane.executors.useAnnouncer({
    hasEventClasses: true,
    heardClassesOf: () => parseEventClasses("KAnm") ?? 0,
    announce: (_table, what) => events.push("event" in what ? `${what.event} ${what.key}` : ""),
    countListeners: () => 0,
  });
  const run = await beginLong(node, parse(line));
  while ((await run.step()) !== "done" && !run.isOver) expect(events).toEqual([]);
  expect(events.toSorted()).toEqual(wanted.map((one) => parse(one).join(" ")).sort());
});

describe("the replay of a long command", () => {
  /** Parses the line. A RESTORE names a key in place of its payload, and gets the DUMP of that key. */
  async function commandOf(node: TestDataPlane, line: string): Promise<Argv> {
    const parts = parse(line);
    if (parts[0] !== "RESTORE") return Argv.of(...parts);
    const dumped = await runWhole(node, ["DUMP", parts[3] as string]);
    const payload = Buffer.from(dumped.slice(dumped.indexOf("\n") + 1, -2), "latin1");
    return Argv.of(...parts.slice(0, 3), payload, ...parts.slice(4));
  }

  test.each([
    "RESTORE A:old 0 A:zset REPLACE",
    "RESTORE A:new 0 A:text",
    "SORT A:set ALPHA STORE A:old",
    "ZREMRANGEBYRANK A:tall 1 -2",
    "ZREMRANGEBYRANK A:broad 7 2600",
    "BITOP NOT A:new A:text",
    "SPOP A:set 4000",
    "SPOP A:set 9000",
    "BF.MADD A:bloom MANY",
    "JSON.SET A:new $ DOCUMENT",
  ])("runs in steps and reaches the leader's state: %s", async (line) => {
    const leader = await start(256 * MIB);
    await fill(leader, line);
    await leader.plane.save();
    const before = leader.replica(0).shard.state.index;
    await (await beginLong(leader, await commandOf(leader, line))).finish();
    await leader.endTurn();
    const { shard } = leader.replica(0);
    expect(await shard.rewind(before)).toBe(true);
    const step = vi.spyOn(SteppedReplay.prototype, "step");
    onTestFinished(() => step.mockRestore());
    await shard.replayRest();
    expect(step.mock.calls.length).toBeGreaterThan(1);
    const replayed = await stateOf(leader);
    const again = await start(32 * MIB);
    await fill(again, line);
    await (await beginLong(again, await commandOf(again, line))).finish();
    expect(replayed).toEqual(await stateOf(again));
  });
});

describe("between the steps of a long command", () => {
  let payload: Buffer;
  beforeAll(async () => {
    const node = await start();
    await fill(node, "A:set");
    const dumped = await node.run(0, ...parse("DUMP A:set"));
    payload = Buffer.from(dumped.slice(dumped.indexOf("\n") + 1, -2), "latin1");
  });

  test("elapsed time does not shorten the TTL of a RESTORE", async () => {
    const node = await start();
    const run = await beginLong(node, Argv.of("RESTORE", "k", 60_000, payload));
    await run.step();
    node.clock.stall(5000);
    await node.endTurn();
    expect(await run.finish()).toBe("+OK\r\n");
    expect(await node.run(0, "PTTL", "k")).toBe(":60000\r\n");
  });

  test.each([
    ["a source changes", "SADD A:set more", `:${COUNT + 1}\r\n`],
    ["the destination changes", "SET A:new x", `:${COUNT}\r\n`],
    ["the database is flushed", "FLUSHDB", ":0\r\n"],
    ["a source expires", undefined, ":0\r\n"],
  ])("a conflict aborts the attempt without any effect: %s", async (_name, other, reply) => {
    const node = await start();
    await fill(node, "A:set");
    await node.run(0, ...parse("PEXPIRE A:set 1000"));
    const line = parse("SUNIONSTORE A:new A:set");
    const run = await beginLong(node, line);
    await run.step();
    if (other === undefined) node.clock.stall(1000);
    else await node.run(0, ...parse(other));
    await node.endTurn();
    expect(await run.step()).toBe("refused");
    expect(await stateOf(node)).toMatchObject({ openValues: 0, isLocked: false });
    expect(await node.run(0, ...line)).toBe(reply);
  });

  test("a waiting script that declares no keys is not overtaken by the next long command", async () => {
    const node = await start();
    await fill(node, "A:set A:zset");
    const { locks } = node.plane.executors.changes;
    const script = [callOf(["EVAL", "return 1", 0])];
    const first = await beginLong(node, parse("SUNIONSTORE A:new A:set"));
    await first.step();
    expect(locks.findBlocking(TABLE, script)?.wait(script)).toBeDefined();
    const second = await beginLong(node, parse("ZRANGESTORE A:new2 A:zset 0 -1"));
    expect(await second.step()).toBe("miss");
    await first.finish();
    expect(locks.findBlocking(TABLE, script)).toBeUndefined();
    expect(await second.finish()).toBe(`:${COUNT}\r\n`);
  });

  test("a script's write to an undeclared key aborts the attempt, and the retry blocks all scripts", async () => {
    const node = await start();
    await fill(node, "A:set");
    const { locks } = node.plane.executors.changes;
    const script = [callOf(["EVAL", "return 1", 1, "other"])];
    const call = callOf(parse("SUNIONSTORE A:new A:set"));
    const executor = node.plane.executors.find(TABLE, 0) as SlotExecutor;
    const step = (run: LongRun) => run.step(new ReplyWriter(testMemory));
    const first = executor.beginLong(call.command, call.argv);
    step(first);
    expect(locks.findBlocking(TABLE, script)).toBeUndefined();
    await node.run(0, ...parse("SADD A:set undeclared"));
    expect(step(first)).toBe("refused");
    const second = executor.beginLong(call.command, call.argv);
    step(second);
    expect(locks.findBlocking(TABLE, script)).toBeDefined();
    second.cancel();
  });

  test("repeated conflicts make the third attempt run in one step", async () => {
    const node = await start();
    await fill(node, "A:set");
    const { shard } = node.replica(0);
    const { argv } = callOf(parse("SUNIONSTORE A:new A:set"));
    const outcomes: string[] = [];
    for (let i = 0; i < 3; i++) {
      const run = new TestRun(shard, argv);
      await run.step();
      await node.run(0, ...parse(`SADD A:set ${i}`));
      outcomes.push(run.isOver ? run.parts.join("") : await run.step());
    }
    expect(outcomes).toEqual(["refused", "refused", `:${COUNT + 2}\r\n`]);
  });

  test("an expiry that another command observed stays recorded, so a consistent table can log it", async () => {
    const node = await start();
    await fill(node, "A:set A:zset");
    const run = await beginLong(node, parse("ZUNIONSTORE A:new 2 A:set A:zset"));
    expect(await run.step()).toBe("more");
    const logTime = vi.fn(() => true);
    const other = { table: 2 as TableId, leadership: { isOpen: true } as Leadership, isUsed: false };
    const { leaderships } = node.plane.executors;
    leaderships.noteUse({ ...other, lacksTime: () => true, logTime });
    lookups.expiredMs = 1234;
    await run.step();
    leaderships.logExpiries();
    expect(logTime.mock.calls).toEqual([[1234]]);
    await run.finish();
  });

  test("a leader change in the destination slot aborts the command without any effect", async () => {
    const node = await start();
    await fill(node, "A:set");
    const run = await beginLong(node, parse("RENAME A:set B:new"));
    await run.step();
    node.replica(1).shard.setRole("follower");
    expect(await run.step()).toBe("refused");
    expect(outcomeOf(node.replica(0).shard, parse("SCARD A:set"))).toBe("done");
    expect(await node.run(0, ...parse("SCARD A:set"))).toBe(`:${COUNT}\r\n`);
  });
});
