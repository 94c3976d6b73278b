/**
 * Tests the code paths for large collections, which sort, build whole trees or search leaf by leaf. Arrays serve as the model.
 */

import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { hash32 } from "../../../node/base/bytes/hash.ts";
import { RDB_TYPE, RdbWriter } from "../../../node/base/bytes/rdb-payload.ts";
import { Prng } from "../../../node/base/prng.ts";
import { hashCommands } from "../../../node/commands/hash/hashes.ts";
import { dumpCommands } from "../../../node/commands/keys/dump.ts";
import { sortCommands } from "../../../node/commands/keys/sort.ts";
import { listCommands } from "../../../node/commands/list/lists.ts";
import { setCommands } from "../../../node/commands/set/sets.ts";
import { sortedSetCommands } from "../../../node/commands/zset/sorted-sets.ts";
import { checkCollections } from "../../support/commands/collection-invariants.ts";
import { CommandRunner } from "../../support/commands/run-command.ts";
import { budget } from "../../support/random-budget.ts";

type Scored = readonly [name: string, score: number];

const SCORES = [[0], [1, 2, 3], [-Infinity, -2.5, -0, 0, 0.5, 2 ** 40 + 0.5, 2 ** 40 + 1.5, Infinity]];

function makeRunner({ level = 5, compareMisses = false } = {}): CommandRunner {
  const commands = [...sortedSetCommands, ...setCommands, ...hashCommands, ...listCommands, ...dumpCommands];
  return Object.assign(new CommandRunner([...commands, ...sortCommands], { compareMisses }), { level });
}

/** Every fifth name is a number, because a DUMP payload encodes numbers differently. */
const nameOf = (i: number) => (i % 5 === 0 ? `${i}` : `member:${i}`);
const textOf = (score: number) => `${score}`.replace("Infinity", "inf");
const byName = (one: string, other: string) => (one < other ? -1 : Number(one > other));
const byScore = (one: Scored, other: Scored) => (one[1] === other[1] ? byName(one[0], other[0]) : one[1] - other[1]);

function drawMembers(maxCount: number): fc.Arbitrary<Scored[]> {
  const count = fc.integer({ min: 1, max: maxCount });
  return fc
    .tuple(
      fc.nat(),
      fc.oneof(
        count,
        count.map((n) => maxCount + 1 - n),
      ),
      fc.nat(300),
      fc.nat(3),
    )
    .map(([seed, length, first, kind]) => {
      const random = new Prng(seed);
      const scores = SCORES[kind];
      const draw = () => scores?.[random.nextUint32() % scores.length] ?? (random.nextUint32() % 4001) - 2000;
      return Array.from({ length }, (_, i) => [nameOf(first + i), draw()]);
    });
}

function addMembers(runner: CommandRunner, key: string, members: readonly Scored[]): void {
  runner.call("ZADD", key, ...members.flatMap(([name, score]) => [textOf(score), name]));
}

function expectMembers(runner: CommandRunner, key: string, members: readonly Scored[]): void {
  const expected = members.toSorted(byScore).flatMap(([name, score]) => [name, textOf(score)]);
  expect(runner.call("ZRANGE", key, 0, -1, "WITHSCORES")).toEqual(expected);
}

function payloadOf(type: number, members: readonly Scored[]): Buffer {
  const writer = new RdbWriter(type);
  writer.length(members.length);
  for (const [name, score] of members) {
    writer.string(Buffer.from(name));
    if (type === RDB_TYPE.zset) writer.double(score);
    if (type === RDB_TYPE.hash) writer.string(Buffer.from(textOf(score)));
  }
  return writer.finish(9);
}

test("stored unions, intersections and differences of large collections agree with a reference model", async () => {
  await fc.assert(
    fc.property(drawMembers(700), drawMembers(700), (one, other) => {
      const runner = makeRunner();
      const [first, second] = [new Map(one), new Map(other)];
      const all = [...new Set([...first.keys(), ...second.keys()])];
      const highest = (name: string): Scored => [
        name,
        Math.max(first.get(name) ?? -Infinity, second.get(name) ?? -Infinity),
      ];
      addMembers(runner, "a", one);
      addMembers(runner, "b", other);
      runner.call("SADD", "s", ...first.keys());
      runner.call("SADD", "t", ...second.keys());
      const results = {
        UNION: all.map(highest),
        INTER: all.filter((name) => first.has(name) && second.has(name)).map(highest),
        DIFF: one.filter(([name]) => !second.has(name)),
      };
      for (const [name, members] of Object.entries(results)) {
        runner.call(`Z${name}STORE`, name, 2, "a", "b", ...(name === "DIFF" ? [] : ["AGGREGATE", "MAX"]));
        expectMembers(runner, name, members);
        expect(runner.call(`S${name}STORE`, `set:${name}`, "s", "t")).toBe(members.length);
        runner.call("SORT", `set:${name}`, "ALPHA", "DESC", "STORE", "list");
        expect(runner.call("LRANGE", "list", 0, -1)).toEqual(
          members
            .map(([member]) => member)
            .sort(byName)
            .reverse(),
        );
      }
      checkCollections(runner.tx);
    }),
    { numRuns: budget(10) },
  );
});

test("SINTER of three large sets is correct when two of them barely overlap", () => {
  const runner = makeRunner();
  const names = (from: number, count: number) => Array.from({ length: count }, (_, i) => nameOf(from + i));
  runner.call("SADD", "a", ...names(0, 1000));
  runner.call("SADD", "b", ...names(995, 1001));
  runner.call("SADD", "c", ...names(0, 3000));
  expect((runner.call("SINTER", "a", "b", "c") as string[]).toSorted()).toEqual(names(995, 5).toSorted());
});

test("ZUNION of many small collections does not allocate a buffer for each of them", () => {
  const runner = makeRunner();
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
  for (const [i, key] of keys.entries()) {
    if (i % 2 === 0) runner.call("SADD", key, i % 7);
    else runner.call("ZADD", key, 2, i % 7);
  }
  // Each collection handle allocates its own key buffer, so the number of allocations shows how many handles are created.
  const allocate = vi.spyOn(Buffer, "allocUnsafeSlow");
  onTestFinished(() => allocate.mockRestore());
  expect(runner.call("ZUNION", keys.length, ...keys)).toHaveLength(7);
  expect(allocate.mock.calls.length).toBeLessThan(keys.length / 10);
});

test("RESTORE gives the same value at feature levels 4 and 5, but uses fewer pages at level 5", async () => {
  const types = fc.constantFrom(RDB_TYPE.set, RDB_TYPE.hash, RDB_TYPE.zset, RDB_TYPE.list);
  await fc.assert(
    fc.property(drawMembers(2200), types, (members, type) => {
      const runners = [makeRunner({ level: 4 }), makeRunner()];
      const [earlier, later] = runners.map((runner) => {
        expect(runner.call("RESTORE", "k", 0, payloadOf(type, members))).toBe("OK");
        checkCollections(runner.tx);
        return { dump: runner.call("DUMP", "k"), isInline: runner.tx.pages.size === 0 };
      });
      expect(later).toEqual(earlier);
    }),
    { numRuns: budget(10) },
  );
  const members = Array.from({ length: 3000 }, (_, i): Scored => [nameOf(i), i]);
  const [restored, inserted, built] = [makeRunner({ level: 4 }), makeRunner({ level: 4 }), makeRunner()];
  for (const runner of [restored, built]) runner.call("RESTORE", "k", 0, payloadOf(RDB_TYPE.zset, members));
  addMembers(inserted, "k", members);
  expect(restored.tx.pages).toEqual(inserted.tx.pages);
  expect(built.tx.pages.size).toBeLessThan(restored.tx.pages.size);
});

test("RESTORE of a large collection orders members with equal hashes by their bytes", () => {
  const runner = makeRunner();
  const seen = new Map<number, string>();
  const members = Array.from({ length: 1100 }, (_, i): Scored => [`other:${i}`, i]);
  for (let i = 0; members.length < 1102; i++) {
    const name = Buffer.from(nameOf(i));
    const hash = hash32(runner.tx.hashKey, name, 0, name.length);
    const earlier = seen.get(hash);
    if (earlier !== undefined) members.push([nameOf(i), 1], [earlier, 2]);
    seen.set(hash, nameOf(i));
  }
  for (const type of [RDB_TYPE.set, RDB_TYPE.hash, RDB_TYPE.zset]) {
    for (const order of [members, members.toReversed()]) {
      expect(runner.call("RESTORE", "k", 0, payloadOf(type, order), "REPLACE")).toBe("OK");
      checkCollections(runner.tx);
    }
  }
  expectMembers(runner, "k", members);
});

test.each([1, 20])(
  "RESTORE refuses a large payload with a duplicate member, and keeps the old value (%i duplicates)",
  (count) => {
    const runner = makeRunner();
    const members = Array.from({ length: 1100 }, (_, i): Scored => [nameOf(i), i]);
    runner.call("SADD", "k", "old");
    for (const type of [RDB_TYPE.set, RDB_TYPE.hash, RDB_TYPE.zset]) {
      for (const name of [nameOf(0), nameOf(701)]) {
        const payload = payloadOf(type, [...members, ...Array.from({ length: count }, (): Scored => [name, -1])]);
        expect(runner.call("RESTORE", "k", 0, payload, "REPLACE")).toEqual({ error: "ERR Bad data format" });
      }
    }
    expect([runner.call("SMEMBERS", "k"), runner.tx.pages.size]).toEqual([["old"], 0]);
  },
);

test("a large ZREMRANGEBYRANK gives the same result at feature levels 4 and 5, but rebuilds the tree only at level 5", async () => {
  const range = fc.tuple(fc.nat(400), fc.nat(900)).map(([from, count]) => [from, from + count] as const);
  await fc.assert(
    fc.property(drawMembers(1200), range, (members, [from, last]) => {
      for (const level of [4, 5]) {
        const runner = makeRunner({ level });
        addMembers(runner, "k", members);
        const kept = members.toSorted(byScore);
        expect(runner.call("ZREMRANGEBYRANK", "k", from, last)).toBe(kept.splice(from, last + 1 - from).length);
        expectMembers(runner, "k", kept);
        checkCollections(runner.tx);
      }
    }),
    { numRuns: budget(12) },
  );
  const members = Array.from({ length: 600 }, (_, i): Scored => [nameOf(i), i % 3]);
  const treeCounts = [4, 5].map((level) => {
    const runner = makeRunner({ level, compareMisses: true });
    runner.call("RESTORE", "k", 0, payloadOf(RDB_TYPE.zset, members));
    const treesOf = () => [...runner.tx.pages.keys()].map((name) => name.split(":")[0]);
    const before = treesOf();
    runner.call("ZPOPMAX", "k", 300);
    expectMembers(runner, "k", members.toSorted(byScore).slice(0, 300));
    return new Set([...before, ...treesOf()]).size;
  });
  expect(treeCounts).toEqual([2, 3]);
});

test("removing a few percent of a sorted set gives the same members at feature levels 7 and 8, with fewer page reads at level 8", () => {
  const members = Array.from({ length: 9000 }, (_, i): Scored => [nameOf(i), (i * 7919) % 1000]);
  const [earlier = 0, later = 0] = [7, 8].map((level) => {
    const runner = makeRunner({ level });
    runner.call("RESTORE", "k", 0, payloadOf(RDB_TYPE.zset, members));
    const kept = members.toSorted(byScore);
    const readPage = vi.spyOn(runner.tx, "readPage");
    expect(runner.call("ZREMRANGEBYRANK", "k", 5, 404)).toBe(kept.splice(5, 400).length);
    const readCount = readPage.mock.calls.length;
    readPage.mockRestore();
    const popped = kept.splice(-300).reverse();
    expect(runner.call("ZPOPMAX", "k", 300)).toEqual(popped.flatMap(([name, score]) => [name, textOf(score)]));
    expectMembers(runner, "k", kept);
    checkCollections(runner.tx);
    return readCount;
  });
  expect(later).toBeLessThan(earlier / 4);
});

test("LPOS, LINSERT and LREM on a list of many pages agree with a reference model", async () => {
  const texts = [
    "",
    "\0",
    "a",
    "b",
    "ab",
    "bb",
    "x".repeat(127),
    "x".repeat(128),
    "x".repeat(256),
    `y${"x".repeat(127)}`,
  ];
  const search = fc.record({
    seed: fc.nat(),
    wanted: fc.constantFrom(...texts),
    rank: fc.constantFrom(1, 2, 30, -1, -2, -30),
    maxLength: fc.constantFrom(0, 1, 57, 400, 5000),
  });
  await fc.assert(
    fc.property(search, ({ seed, wanted, rank, maxLength }) => {
      const random = new Prng(seed);
      const runner = makeRunner();
      const list = Array.from({ length: 600 }, () => texts[random.nextUint32() % texts.length] as string);
      runner.call("RPUSH", "k", ...list);
      const compared = (rank > 0 ? [...list.keys()] : [...list.keys()].reverse()).slice(0, maxLength || undefined);
      const found = compared.filter((position) => list[position] === wanted).slice(Math.abs(rank) - 1);
      expect(runner.call("LPOS", "k", wanted, "RANK", rank, "COUNT", 0, "MAXLEN", maxLength)).toEqual(found);
      runner.call("LINSERT", "k", "AFTER", wanted, "new");
      list.splice(list.indexOf(wanted) + 1, 0, "new");
      runner.call("LREM", "k", rank, wanted);
      for (let left = Math.abs(rank); left > 0 && list.includes(wanted); left--) {
        list.splice(rank > 0 ? list.indexOf(wanted) : list.lastIndexOf(wanted), 1);
      }
      expect(runner.call("LRANGE", "k", 0, -1)).toEqual(list);
    }),
    { numRuns: budget(40) },
  );
});
