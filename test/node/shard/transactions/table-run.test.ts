import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { CommandRegistry, dataCommands } from "../../../../node/commands/registry.ts";
import { type DataCommand, UNFINISHED } from "../../../../node/commands/table/command.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { budget, hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { retryMisses } from "../../../support/storage/test-run.ts";

type Parts = (string | number)[];

const registry = new CommandRegistry<never>(dataCommands);
const SLOTS = 8;
const WALL_MS = 1_700_000_000_000;
const slotOfName = (name: string) => slotOf(Buffer.from(name), 0, name.length, hashLayout(SLOTS));

function lead(slots: number, disk = new TestDisk(), wallMs = WALL_MS) {
  const options = { segmentBytes: 1_000_000 };
  return new TestDataPlane(disk, options, wallMs).lead(slots);
}

function batchOf(commands: Parts[]) {
  return commands
    .map((parts) => Argv.of(...parts))
    .map((argv) => ({ argv, command: registry.resolve(argv) as DataCommand }));
}

/** Like `exec`, but in a transaction that stays open between commands. `between` runs before each one and before the commit. */
async function execLasting(node: TestDataPlane, commands: Parts[], { slots = SLOTS, between = async () => {} }) {
  const batch = batchOf(commands);
  const { shard } = node.replica(0);
  const reach = { ...hashLayout(slots), hasOrderedKeys: false, isTogether: true };
  const held = node.plane.executors.scriptRuns.hold(shard, reach);
  const replies = new ReplyWriter(testMemory);
  for (let index = 0; index < batch.length;) {
    await between();
    try {
      held.run.executeStep(batch, index, replies);
      index++;
    } catch (thrown) {
      if (thrown !== UNFINISHED) throw thrown;
      await held.run.loaded();
    }
  }
  await between();
  const reply = new ReplyWriter(testMemory);
  const outcome = held.commitIn(replies.buf.subarray(0, replies.length), () =>
    shard.executeAll({ steps: batch, table: reach }, reply),
  );
  expect(outcome).toBe("done");
  held.release();
  await node.endTurn();
  return reply.buf.toString("latin1", 0, reply.length);
}

/** Runs the commands as an EXEC in a table of `slots` slots, and ends the turn. */
async function exec(node: TestDataPlane, slots: number, commands: Parts[]): Promise<string> {
  const batch = batchOf(commands);
  const { shard } = node.replica(0);
  const reply = new ReplyWriter(testMemory);
  const table = { ...hashLayout(slots), hasOrderedKeys: false, isTogether: true };
  const outcome = await retryMisses(() => shard.executeAll({ steps: batch, table }, reply));
  if (outcome === "long") return execLasting(node, commands, { slots });
  expect([outcome, shard.refusal]).toEqual(["done", undefined]);
  await node.endTurn();
  return reply.buf.toString("latin1", 0, reply.length);
}

const KEYS = [..."lszxt"].flatMap((type) => [0, 1, 2, 3].map((number) => `${type}${number}`));

/** Returns a random command. Its keys mostly have the right type, and its values may be inline or trees. */
function randomCommand(random: Prng): Parts {
  const pick = <T>(...among: T[]) => among[random.nextBelow(among.length)] as T;
  const key = (type: string) => (random.nextBelow(12) === 0 ? pick(...KEYS) : `${type}${random.nextBelow(4)}`);
  const member = () => `m${random.nextBelow(400)}`.padEnd(120, ".");
  const many = (make: () => Parts) => Array.from({ length: pick(1, 3, 200) }, make).flat();
  const text = () => member().repeat(pick(1, 1, 175));
  const [side, end, any] = [pick("LEFT", "right"), pick("MIN", "MAX"), pick(..."lszxt")];
  return pick<() => Parts>(
    () => ["RPUSH", key("l"), ...many(() => [member()])],
    () => ["SADD", key("s"), ...many(() => [member()])],
    () => ["ZADD", key("z"), ...many(() => [random.nextBelow(50), member()])],
    () => ["XADD", key("x"), "*", "field", text()],
    () => ["XGROUP", "CREATE", key("x"), "g", 0, "MKSTREAM"],
    () => ["PEXPIRE", key(any), 1_000_000],
    () => [pick("MSET", "MSETNX"), key("t"), text(), key("t"), text()],
    () => [pick("MGET", "EXISTS", "DEL"), key(any), key(any)],
    () => [pick("RENAME", "RENAMENX", "COPY"), key(any), key(any)],
    () => ["COPY", key(any), key(any), "REPLACE"],
    () => ["LMOVE", key("l"), key("l"), side, pick("left", "RIGHT")],
    () => ["BLMOVE", key("l"), key("l"), side, "LEFT", 0],
    () => ["BRPOPLPUSH", key("l"), key("l"), 0],
    () => [pick("BLPOP", "BRPOP"), key("l"), key("l"), 0],
    () => ["LMPOP", 2, key("l"), key("l"), side, "COUNT", pick(1, 150)],
    () => ["BZMPOP", 0, 2, key("z"), key("z"), end, "COUNT", pick(1, 150)],
    () => ["ZMPOP", 2, key("z"), key("z"), end],
    () => ["BZPOPMIN", key("z"), key("z"), 0],
    () => ["SMOVE", key("s"), key("s"), member()],
    () => [pick("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE", "SUNION"), key("s"), key("s"), key("s")],
    () => [pick("ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE"), key("z"), 2, key("z"), key(pick("z", "s"))],
    () => ["ZRANGESTORE", key("z"), key("z"), 1, -2],
    () => ["SORT", key("s"), "ALPHA", "GET", "#", "GET", "t*", "STORE", key("l")],
    () => ["BITOP", "XOR", key("t"), key("t"), key("t")],
    () => ["XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", key("x"), key("x"), ">", pick(">", "0")],
  )();
}

test.each(seeds({ first: 1, count: 1 }))(
  "transactions over eight slots on one leader behave like those on a single slot, even after recovery: seed %i",
  async (seed) => {
    const random = new Prng(seed);
    const one = await lead(1);
    let many = await lead(SLOTS);
    const readAll = KEYS.flatMap((key) => [
      ["DUMP", key],
      ["PEXPIRETIME", key],
    ]);
    for (let step = 1; step <= 400; step++) {
      const commands = Array.from({ length: 1 + random.nextBelow(3) }, () => randomCommand(random));
      const names = commands.map((parts) => parts.slice(0, 3).join(" ").slice(0, 40)).join(", ");
      expect(await exec(many, SLOTS, commands), `step ${step}: ${names}`).toBe(await exec(one, 1, commands));
      if (step % 50 !== 0) continue;
      if (step % 100 === 0) await many.plane.engine.flusher.flushAll();
      many = await lead(SLOTS, await many.die(seed + step));
      expect(await exec(many, SLOTS, readAll), `after step ${step}`).toBe(await exec(one, 1, readAll));
    }
    expect(many.fatals).toEqual([]);
  },
  hangLimitMs(),
);

test.each(seeds({ first: 1, count: 2 }))(
  "a transaction that runs over many ticks has the same result as one that runs at once: seed %i",
  async (seed) => {
    const random = new Prng(seed);
    const options = { segmentBytes: 1_000_000, cacheBytes: 24 * 1024 };
    const start = (disk: TestDisk) => new TestDataPlane(disk, options, WALL_MS).lead(SLOTS);
    const short = await lead(SLOTS);
    let node = await start(new TestDisk());
    const readAll = KEYS.flatMap((key) => [
      ["DUMP", key],
      ["PEXPIRETIME", key],
    ]);
    const overTable: Parts[] = [["KEYS", "*"], ["SCAN", 0, "COUNT", 3], ["DBSIZE"], ["SWAPDB", 0, 1], ["FLUSHDB"]];
    const pick = () => overTable[random.nextBelow(40)] ?? randomCommand(random);
    let evictions = 0;
    for (let round = 1; round <= 24; round++) {
      const commands = Array.from({ length: 1 + random.nextBelow(16) }, pick);
      const before = await Promise.all(KEYS.map((key) => short.run(slotOfName(key), "DUMP", key)));
      const disturb = async () => {
        if (random.nextBelow(4) === 0) await node.plane.engine.flusher.flushAll();
        const at = random.nextBelow(KEYS.length);
        const key = KEYS[at] as string;
        expect(await node.run(slotOfName(key), "DUMP", key), "nobody sees it before the commit").toBe(before[at]);
      };
      expect(await execLasting(node, commands, { between: disturb }), `round ${round}`).toBe(
        await exec(short, SLOTS, commands),
      );
      if (round % 8 !== 0) continue;
      evictions += node.plane.engine.stats.evictions;
      const wanted = await exec(short, SLOTS, [...readAll, ["DBSIZE"]]);
      expect(await exec(node, SLOTS, [...readAll, ["DBSIZE"]]), `after round ${round}`).toBe(wanted);
      node = await start(await node.die(seed + round));
      expect(await exec(node, SLOTS, [...readAll, ["DBSIZE"]]), `replayed after round ${round}`).toBe(wanted);
    }
    expect(evictions).toBeGreaterThan(0);
    expect(node.fatals).toEqual([]);
  },
  hangLimitMs(),
);

test("the expirer does not remove an expired key that an open transaction has rewritten", async () => {
  const node = await lead(1);
  await exec(node, 1, [
    ["SET", "rewritten", 1, "PX", 1],
    ["SET", "left", 1, "PX", 1],
  ]);
  node.clock.advance(10);
  await exec(node, 1, [["SET", "later", 1]]);
  const { expirer } = node.plane.engine;
  let commandCount = 0;
  const between = async () => {
    if (commandCount++ > 0) await expirer.runRound();
  };
  await execLasting(node, [["SET", "rewritten", 2]], { slots: 1, between });
  await expirer.runRound();
  expect(await exec(node, 1, [["DBSIZE"], ["GET", "rewritten"]])).toBe(":2\r\n$1\r\n2\r\n");
});

test("if the log ends in the middle of a multi-slot transaction, recovery discards the whole transaction", async () => {
  const keys = ["a", "b", "c"];
  expect(new Set(keys.map(slotOfName)).size).toBe(3);
  const seen = new Set<string>();
  for (let lostBytes = 0; lostBytes < 330; lostBytes += budget(1) > 1 ? 1 : 7) {
    const node = await lead(SLOTS);
    await exec(node, SLOTS, [["MSET", ...keys.flatMap((key) => [key, "old"])]]);
    await exec(node, SLOTS, [["MSET", ...keys.flatMap((key) => [key, "new"])]]);
    const disk = await node.die();
    const file = disk.files.open(`/data/binlog/${disk.files.list("/data/binlog").at(-1)}`, "write");
    file.truncate(file.sizeBytes() - lostBytes);
    file.close();
    seen.add((await exec(await lead(SLOTS, disk), SLOTS, [["MGET", ...keys]])).match(/old|new/g)?.join() ?? "");
  }
  expect([...seen]).toEqual(["new,new,new", "old,old,old"]);
});

test("KEYS in a transaction loads the uncached slots even if the last slot is cached", async () => {
  const writer = await lead(SLOTS);
  await exec(writer, SLOTS, [["MSET", "a", 1, "b", 2]]);
  expect([slotOfName("b"), slotOfName("c")].every((slot) => slot < SLOTS - 1)).toBe(true);
  await exec(writer, SLOTS, [["RENAME", "a", "c"]]);
  await writer.plane.engine.flusher.flushAll();
  const node = await lead(SLOTS, await writer.die());
  await node.run(SLOTS - 1, "KEYS", "*");
  expect(await exec(node, SLOTS, [["KEYS", "*"]])).toBe("*2\r\n$1\r\nb\r\n$1\r\nc\r\n");
});

test("a transaction uses one timestamp, which is not earlier than the time of any of its slots", async () => {
  const ahead = await lead(SLOTS, new TestDisk(), WALL_MS + 60_000);
  await ahead.run(slotOfName("b"), "SET", "b", 1);
  await ahead.endTurn();
  const node = await lead(SLOTS, await ahead.die());
  const commands = ["a", "b"].flatMap((key) => [
    ["SET", key, 1, "PX", 5],
    ["PEXPIRETIME", key],
  ]);
  expect(await exec(node, SLOTS, commands)).toBe(`+OK\r\n:${WALL_MS + 60_005}\r\n`.repeat(2));
});

test("a multi-slot MSET or DEL is logged as one command per slot, not one per key", async () => {
  const node = await lead(SLOTS);
  const keys = Array.from({ length: 400 }, (_, i) => `k${1000 + i}`);
  const logged = async (command: Parts) => {
    const logs = Array.from({ length: SLOTS }, (_, slot) => node.replica(slot).shard.log);
    const sum = () => logs.reduce((total, log) => total + log.appendedBytes, 0);
    const before = sum();
    const reply = await exec(node, SLOTS, [command]);
    const sizeBytes = sum() - before;
    return { reply, bytesPerKey: Math.floor(sizeBytes / keys.length) };
  };
  // Each argument takes its own bytes plus 4. The overhead of the eight log entries adds about 1 byte per key.
  expect(await logged(["MSET", ...keys.flatMap((key) => [key, "v"])])).toEqual({ reply: "+OK\r\n", bytesPerKey: 15 });
  expect(await logged(["DEL", ...keys, "k1000"])).toEqual({ reply: ":400\r\n", bytesPerKey: 10 });
});
