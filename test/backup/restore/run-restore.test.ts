/** Tests restores end to end: a real data plane is archived, restored into another one, and compared with the result. */

import { readdirSync } from "node:fs";
import { expect, onTestFinished, test, vi } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { markMoment } from "../../support/backup/archived-node.ts";
import { type BenchShapes, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import type { Command } from "../../support/clients/resp-client.ts";
import { drawValue } from "../../support/commands/random-values.ts";
import { seeds } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";

const FAR_MS = 4_000_000_000_000;
const library = (name: string) =>
  `#!lua name=${name}\nredis.register_function('${name}', function() return '\xe9' end)`;
const timeOf = (timeMs: number) => new Date(timeMs).toISOString();
const times = <Item>(count: number, make: (index: number) => Item) => Array.from({ length: count }, (_, i) => make(i));

let bench: RestoreBench;

/** Draws random writes that depend on existing data, use randomness, or span several keys, slots or databases. */
function drawChange(random: Prng, isRare: boolean): Command[] {
  const [key, other] = [`k${random.nextBelow(30)}`, `k${random.nextBelow(30)}`];
  const database = random.nextBelow(3);
  const changes: Command[][] = [
    [["DEL", key], ...drawValue(random, key, [1, 5, 140])],
    [["APPEND", key, "more"]],
    [["SPOP", key, 2]],
    [["ZINCRBY", key, 1.5, "m"]],
    [["RENAME", key, other]],
    [["COPY", key, other, "DB", database, "REPLACE"]],
    [["MOVE", key, database]],
    [["LMOVE", key, other, "LEFT", "RIGHT"]],
    [["SUNIONSTORE", key, other, key]],
    [["PEXPIREAT", key, FAR_MS + random.nextBelow(1000)]],
    [["MULTI"], ["DECR", `from${key}`], ["INCR", `to${other}`], ["EXEC"]],
    [["EVAL", "return redis.call('SET', KEYS[1], redis.call('TYPE', KEYS[2]).ok)", 2, key, other]],
    [["SELECT", database]],
  ];
  const rare: Command[][] = [[["SWAPDB", 0, database]], [["SWAPDB", 1, 2]], [["FLUSHDB"]]];
  const chosen = isRare ? rare : changes;
  return chosen[random.nextBelow(chosen.length)] as Command[];
}

/**
 * The slot layouts of the source and the target, chosen by seed.
 * A Range source refuses the random commands that span two ranges, and the test ignores those errors.
 */
const SHAPES: readonly BenchShapes[] = [
  { sourceSplitKeys: ["k2", "k5"], targetSplitKeys: ["k1", "k1\0", "k25", "tok"] },
  { sourceSlots: 4, targetSlots: 2 },
  { sourceSlots: 1, targetSplitKeys: ["k15", "k2"] },
  { sourceSplitKeys: ["k", "k3"], targetSlots: 2 },
];

test.each(seeds({ first: 1, count: 4 }))(
  "a restore reproduces each moment in a table with a different slot layout (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const shapes = SHAPES[seed % SHAPES.length];
    bench = await startBench(shapes);
    const { source } = bench;
    const change = (count: number, isRare = false) =>
      Promise.all(
        times(count, () => drawChange(random, isRare)).flatMap((all) => all.map((one) => source.client.call(one))),
      );
    for (const database of [2, 1, 0]) {
      await source.client.askAll([
        ["SELECT", database],
        ...times(30, (i) => drawValue(random, `k${i}`, [1, 5, 140])).flat(),
      ]);
    }
    await source.client.askAll([["FUNCTION", "LOAD", library("first")]]);
    await change(20);
    await change(2, true);
    await source.copy();
    const moments: [number, unknown][] = [];
    for (let round = 0; round < 4; round++) {
      await change(round === 0 ? 0 : 25);
      if (round === 2) await source.client.askAll([["FUNCTION", "LOAD", library("second")]]);
      if (round === 3) await change(2, true);
      moments.push([await markMoment(), await readTable(source.client)]);
      if (round % 2 === 1) await source.seal();
    }
    for (const [timeMs, expected] of moments) {
      await bench.client.askAll([["FLUSHALL"], ["FUNCTION", "FLUSH"]]);
      await bench.restore({ time: timeOf(timeMs) });
      expect(await readTable(bench.client)).toEqual(expected);
      expect(bench.output).toContain(`moment: ${timeOf(timeMs)}`);
      const { engine, replicas } = bench.target.plane;
      const areIndexed = [...replicas.all()].map(({ table, slot }) => engine.slot(table, slot)?.hasKeyIndex);
      expect(new Set(areIndexed)).toEqual(new Set([shapes?.targetSplitKeys !== undefined]));
    }
    expect(readdirSync(bench.scratchDir)).toEqual([]);
  },
);

function drawOverwrite(random: Prng): Command[] {
  const [key, other] = [`k${random.nextBelow(30)}`, `k${random.nextBelow(30)}`];
  const value = `\xff${random.nextBelow(1000)}`.repeat(random.nextBelow(3) ** 12);
  const changes: Command[][] = [
    [["SET", key, value]],
    [["set", key, value, "ex", 100_000]],
    [["SET", key, value, "PX", 100_000_000]],
    [["SET", key, value, "EXAT", FAR_MS / 1000]],
    [["SET", key, value, "PXAT", 1]],
    [["SETEX", key, 100_000, value]],
    [["PSETEX", key, 100_000_000, value]],
    [["MSET", key, "first", other, value, key, "second"]],
    [["DEL", key, other]],
    [["UNLINK", key]],
    [["MULTI"], ["DEL", key], ["SET", other, value], ["EXEC"]],
    [["SELECT", random.nextBelow(3)]],
  ];
  return changes[random.nextBelow(changes.length)] as Command[];
}

test.each(seeds({ first: 1, count: 2 }))(
  "a restore skips the replay if the log only overwrites keys (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    bench = await startBench(SHAPES[seed % SHAPES.length]);
    const { source } = bench;
    for (const database of [1, 0]) {
      await source.client.askAll([
        ["SELECT", database],
        ...times(30, (i) => drawValue(random, `k${i}`, [1, 140])).flat(),
      ]);
    }
    await source.copy();
    const moments: [number, unknown][] = [];
    for (let round = 0; round < 2; round++) {
      const commands = times(50, () => drawOverwrite(random)).flat();
      await Promise.all(commands.map((command) => source.client.call(command)));
      moments.push([await markMoment(), await readTable(source.client)]);
    }
    await source.seal();
    const replay = vi.spyOn(SlotReplica.prototype, "appendFromLeader");
    onTestFinished(() => replay.mockRestore());
    for (const [timeMs, expected] of moments) {
      await bench.client.askAll([["FLUSHALL"]]);
      await bench.restore({ time: timeOf(timeMs) });
      expect(await readTable(bench.client)).toEqual(expected);
      const keyspace = String(await bench.client.ask("INFO", "keyspace"));
      const keyCount = [...keyspace.matchAll(/keys=(\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0);
      expect(bench.output).toContain(`restored ${keyCount} keys as of ${timeOf(timeMs)}`);
    }
    expect(replay).not.toHaveBeenCalled();
  },
);

test("a restore to before a FLUSHALL recovers the flushed keys, and a restore to the latest moment has only later writes", async () => {
  bench = await startBench();
  const { source } = bench;
  await source.client.askAll([...times(50, (i) => ["SET", `k${i}`, i]), ["FUNCTION", "LOAD", library("kept")]]);
  await source.copy();
  await source.client.askAll([["SET", "late", 1]]);
  const [beforeMs, before] = [await markMoment(), await readTable(source.client)];
  await source.client.askAll([["FLUSHALL"], ["APPEND", "k1", "after"]]);
  await source.seal();
  await bench.restore();
  expect(await readTable(bench.client)).toEqual(await readTable(source.client));
  expect(bench.output).toContain("restored 1 key and 1 function library");
  await bench.client.askAll([["FLUSHALL"]]);
  await bench.restore({ time: timeOf(beforeMs) });
  expect(await readTable(bench.client)).toEqual(before);
});

test("a restore omits a transaction that is only partly archived", async () => {
  bench = await startBench();
  const { source } = bench;
  // The keys "a" and "b" are in slots 3 and 0.
  const transfer = [["MULTI"], ["DECRBY", "a", 5], ["INCRBY", "b", 5], ["EXEC"]];
  await source.copy();
  await source.client.askAll(transfer);
  await source.seal();
  await source.client.askAll([["SET", "{a}before", 1], ...transfer, ["SET", "{a}after", 1]]);
  await source.seal(0);
  await bench.restore();
  expect(await bench.client.ask("MGET", "a", "b", "{a}before", "{a}after")).toEqual(["-5", "5", "1", null]);
  expect(bench.output).toContain("leaving out 2 writes");
});

test("a replayed SORT with a GET pattern finds keys of the base copy that no logged command names", async () => {
  bench = await startBench({ sourceSlots: 1 });
  const { source } = bench;
  await source.client.askAll([
    ["RPUSH", "ids", 1, 2],
    ["MSET", "name1", "one", "name2", "two"],
  ]);
  await source.copy();
  await source.client.askAll([["SORT", "ids", "GET", "name*", "STORE", "names"]]);
  await source.seal();
  await bench.restore();
  expect(await bench.client.ask("LRANGE", "names", 0, -1)).toEqual(["one", "two"]);
});

test("a dry run shows the split keys of the source and of the target", async () => {
  bench = await startBench({ sourceSplitKeys: ["g", "n"], targetSplitKeys: ["k\n", "\xe9"] });
  await bench.source.copy();
  await bench.source.seal();
  await bench.restore({ dryRun: true });
  expect(bench.output).toContain(', 3 slots, distribution Range, split keys "g", "n"\n');
  expect(bench.output).toContain('\ntarget: distribution Range, split keys "k\\n", "\xe9"\n');
});

test("a restore replays each command at its logged time, and omits keys that have expired since", async () => {
  bench = await startBench();
  const { client } = bench.source;
  const endMs = Date.now() + 1500;
  bench.source.clock.limitMs = endMs - 1;
  const keys = ["saved", "counted", "copied", "gone"];
  await client.askAll(keys.map((key) => ["SET", key, 10, "PXAT", endMs]));
  await bench.source.copy();
  await client.askAll([
    ["INCR", "saved"],
    ["PEXPIREAT", "saved", FAR_MS],
    ["COPY", "copied", "copy"],
    ["PERSIST", "copy"],
  ]);
  const aliveMs = await markMoment();
  bench.source.clock.limitMs = Number.POSITIVE_INFINITY;
  await waitFor(() => Date.now() > endMs + 2);
  await client.askAll([["INCR", "counted"]]);
  await bench.source.seal();
  await bench.restore();
  expect(await readTable(bench.client)).toEqual(await readTable(client));
  expect(bench.output).not.toContain("left out");
  await bench.client.askAll([["FLUSHALL"]]);
  await bench.restore({ time: timeOf(aliveMs) });
  if (aliveMs < endMs) expect(bench.output).toContain("left out 3 keys whose expiry has passed");
  expect(await bench.client.ask("MGET", "counted", "copied", "gone")).toEqual([null, null, null]);
});

test("a restore writes values that are too large for one command, even if the target loses a piece", async () => {
  bench = await startBench({ targetSplitKeys: ["hash", "list", "list\0", "string"] });
  const { source } = bench;
  const text = (i: number) => String(i).padEnd(1000, "\xfe");
  const ids = (from: number, count: number) => times(count, (i) => `${from + i}-1`);
  const stream = (key: string): Command[] => [
    ...ids(1, 1500).map((id, i) => ["XADD", key, id, "f", text(i)]),
    ...["one", "two"].map((group) => ["XGROUP", "CREATE", key, group, 0]),
    ["XREADGROUP", "GROUP", "one", "a", "COUNT", 30, "STREAMS", key, ">"],
    ["XREADGROUP", "GROUP", "two", "b", "COUNT", 60, "STREAMS", key, ">"],
    ["XCLAIM", key, "two", "c", 0, ...ids(5, 20), "RETRYCOUNT", 7],
    ["XGROUP", "CREATECONSUMER", key, "one", "idle"],
    ["XTRIM", key, "MINID", 10],
  ];
  await source.client.askAll([
    ["SET", "string", text(1).repeat(1500)],
    ["SETBIT", "bitmap", 30_000_000, 0],
    ["SETBIT", "bitmap", 20_000_001, 1],
    ["RPUSH", "list", ...times(1500, text), "x".repeat(1_500_000)],
    ["SADD", "set", ...times(1500, text)],
    ["HSET", "hash", ...times(3000, text)],
    ["ZADD", "zset", "inf", "top", "-inf", "", ...times(1500, (i) => [String(i / 7 - 1e-9), text(i)]).flat()],
    ["PEXPIREAT", "zset", FAR_MS],
    ...stream("trimmed"),
    ...stream("deleted"),
  ]);
  await source.copy();
  await source.client.askAll([
    ["LPUSH", "list", "first"],
    ["XDEL", "deleted", ...ids(25, 10), "1500-1"],
  ]);
  await source.seal();
  const toLose = new Set(["SETRANGE", "RPUSH", "SADD", "HSET", "ZADD", "PEXPIREAT", "XCLAIM", "XDEL", "XSETID"]);
  let bitmapPieces = 0;
  bench.filter = (chunk) => {
    bitmapPieces += chunk.split("SETRANGE\r\n$6\r\nbitmap").length - 1;
    const headOf = (name: string) => `$${name.length}\r\n${name}\r\n`;
    const name = [...toLose].find((one) => chunk.includes(headOf(one)));
    return name !== undefined && toLose.delete(name) ? chunk.replace(headOf(name), headOf("EXISTS")) : chunk;
  };
  await bench.restore();
  expect(toLose.size).toBe(0);
  expect(bench.output).toContain('the target has lost a part of the key "list" of database 0');
  expect(await readTable(bench.client)).toEqual(await readTable(source.client));
  // The bitmap takes two SETRANGE commands, and each may be sent twice.
  expect(bitmapPieces).toBeLessThanOrEqual(4);
  const deliveries = async (client: typeof bench.client) => {
    const info = (await client.ask("XINFO", "STREAM", "deleted", "FULL", "COUNT", 0)) as unknown[][][];
    return info.at(-1)?.map((group) => group[group.indexOf("pending") + 1]);
  };
  expect(await deliveries(bench.client)).toEqual(await deliveries(source.client));
});
