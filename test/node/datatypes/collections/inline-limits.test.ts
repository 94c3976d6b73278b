/**
 * Tests collections that cross the inline limits in both directions, at feature levels 5 and 6.
 * A node at level 5, which stores these collections as trees, serves as the model.
 */

import assert from "node:assert/strict";
import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { isRecordTree } from "../../../../node/engine/format/record-format.ts";
import { treeMayHaveBuffers } from "../../../../node/engine/trees/tree-pages.ts";
import { peekRecord } from "../../../../node/shard/slot-data.ts";
import { decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { checkCollections } from "../../../support/commands/collection-invariants.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { runWhole, TestRun } from "../../../support/storage/test-run.ts";

type Command = readonly [string, ...(string | number)[]];

interface Kind {
  readonly type: string;
  readonly add: (names: readonly string[], version?: number) => Command;
  readonly remove: (names: readonly string[]) => Command;
  readonly read: Command;
  /** Commands that create the key `copy` from the key `k`. */
  readonly copies: readonly Command[];
  readonly foldCount: number;
  readonly scan?: string;
}

const HASH: Kind = {
  type: "hash",
  add: (names, version = 0) => ["HSET", "k", ...names.flatMap((name, i) => [name, version * i])],
  remove: (names) => ["HDEL", "k", ...names],
  read: ["HGETALL", "k"],
  copies: [],
  foldCount: 224,
  scan: "HSCAN",
};
const SET: Kind = {
  type: "set",
  add: (names) => ["SADD", "k", ...names],
  remove: (names) => ["SREM", "k", ...names],
  read: ["SMEMBERS", "k"],
  copies: [["SUNIONSTORE", "copy", "k"]],
  foldCount: 224,
  scan: "SSCAN",
};
const ZSET: Kind = {
  type: "sorted set",
  add: (names, version = 0) => ["ZADD", "k", ...names.flatMap((name, i) => [(version + i) % 17, name])],
  remove: (names) => ["ZREM", "k", ...names],
  read: ["ZREVRANGE", "k", 0, -1, "WITHSCORES"],
  copies: [
    ["ZUNIONSTORE", "copy", 1, "k"],
    ["ZRANGESTORE", "copy", "k", 0, -1],
    ["GEOSEARCHSTORE", "copy", "k", "FROMLONLAT", -179.9, -85, "BYRADIUS", 500, "km"],
  ],
  foldCount: 224,
  scan: "ZSCAN",
};
const LIST: Kind = {
  type: "list",
  add: (names, version = 0) => [version % 2 === 0 ? "RPUSH" : "LPUSH", "k", ...names],
  remove: (names) => ["LMPOP", 1, "k", names.length % 2 === 0 ? "LEFT" : "RIGHT", "COUNT", names.length],
  read: ["LRANGE", "k", 0, -1],
  copies: [["SORT", "k", "ALPHA", "STORE", "copy"]],
  foldCount: 160,
};

function namesOf(from: number, to: number, size = 30): string[] {
  return Array.from({ length: to - from }, (_, i) => `n${from + i}`.padEnd(size, "-"));
}

function start(level = 6, check = checkCollections) {
  const runner = new CommandRunner(dataCommands, { check });
  runner.level = level;
  const call = (command: Command) => runner.call(...command);
  return { runner, call, hasTrees: () => runner.tx.pages.size > 0 };
}

async function startNode(level: () => number, disk = new TestDisk()) {
  const node = await new TestDataPlane(disk, { level, cacheBytes: 2 ** 22, segmentBytes: 2 ** 22 }).lead(1);
  const record = () =>
    peekRecord(node.shard(0).data, { database: 0, key: Buffer.from("k") }, { nowMs: 0 }) as Buffer | undefined;
  const isTree = () => isRecordTree(record() ?? Buffer.of(0), 0);
  const stored = () => ({ record: record()?.toString("hex"), sizeBytes: node.plane.engine.slot(TABLE, 0)?.sizeBytes });
  return { node, record, isTree, stored };
}

/** Sorts the fields in a hash's reply, because their order differs between the inline form and the tree form. */
function comparable(kind: Kind, reply: string): string {
  if (kind !== HASH) return reply;
  const words = decodeReplies(Buffer.from(reply, "latin1"))[0] as string[];
  return words
    .flatMap((word, i) => (i % 2 === 0 ? [`${word}=${words[i + 1]}`] : []))
    .sort()
    .join();
}

describe.each([HASH, SET, ZSET, LIST])("a $type", (kind) => {
  const { add, remove, foldCount } = kind;

  test("becomes a tree above 256 elements, and becomes inline again only well below that count", () => {
    const { call, hasTrees } = start();
    const steps = [
      add(namesOf(0, 256)),
      add(namesOf(256, 257)),
      remove(namesOf(foldCount + 1, 257)),
      remove(namesOf(0, 1)),
    ];
    expect(steps.map((step) => call(step) && hasTrees())).toEqual([false, true, true, false]);
  });

  test("above 2 KiB is a tree at feature level 5, and becomes inline on its first write at level 6", () => {
    const { runner, call, hasTrees } = start(5);
    call(add(namesOf(0, 100)));
    call(remove(namesOf(0, 1)));
    expect(hasTrees()).toBe(true);
    runner.level = 6;
    call(add(["new"]));
    expect(hasTrees()).toBe(false);
  });

  test("stays a tree after its only large element is removed", () => {
    const { call, hasTrees } = start();
    call(add(["small", ...namesOf(0, 1, 17_000)]));
    call(remove(namesOf(0, 1, 17_000)));
    expect(hasTrees()).toBe(true);
  });

  test("that a command such as RESTORE creates is inline or a tree according to that command's feature level", () => {
    const { runner, call, hasTrees } = start();
    call(add(namesOf(0, 200)));
    call(["COPY", "k", "copy"]);
    expect(hasTrees()).toBe(false);
    const restores = [1, 6].map((level): Command => {
      runner.level = level;
      return ["RESTORE", "copy", 0, call(["DUMP", "k"]) as string, "REPLACE"];
    });
    for (const command of [...kind.copies, ...restores]) {
      for (const level of [5, 6]) {
        runner.level = level;
        call(command);
        expect(hasTrees(), `${command[0]} at level ${level}`).toBe(level === 5);
      }
    }
  });

  test.each(seeds({ first: 1, count: 2 }))(
    "keeps its elements when it switches between inline and tree, and a binlog replay stores the same bytes (seed %i)",
    { timeout: hangLimitMs() },
    async (seed) => {
      const random = new Prng(seed);
      let level = 6;
      const [leader, model] = [await startNode(() => level), await startNode(() => 5)];
      // With short names, a collection reaches the inline limit on its count first. With long names, it reaches the size limit.
      const names = seed % 2 === 0 ? namesOf(0, 330) : [...namesOf(0, 90, 127), ...namesOf(0, 90, 128), ""];
      const draw = () =>
        Array.from({ length: 1 + random.nextBelow(40) }, () => names[random.nextBelow(names.length)] as string);
      let crossings = 0;
      for (let step = 0; crossings < 8; step++) {
        assert(step < 3000, "the collection keeps crossing the limits");
        level = random.nextBelow(20) === 0 ? 5 : 6;
        const wasTree = leader.isTree();
        const commands = Array.from({ length: 1 + random.nextBelow(2) }, () =>
          random.nextBelow(12) > 0 === wasTree ? remove(draw()) : add(draw(), step),
        );
        assert.deepEqual(leader.node.executeAll(0, ...commands), model.node.executeAll(0, ...commands));
        assert.equal(
          comparable(kind, await leader.node.run(0, ...kind.read)),
          comparable(kind, await model.node.run(0, ...kind.read)),
        );
        await Promise.all([leader.node.endTurn(), model.node.endTurn()]);
        if (leader.isTree() !== wasTree && ++crossings === 3) await leader.node.plane.save();
      }
      const stored = leader.stored();
      expect(stored.sizeBytes).toBe("k".length + (leader.record()?.length ?? -1));
      const replayed = await startNode(() => 6, await leader.node.die());
      expect(replayed.stored()).toEqual(stored);
    },
  );
});

describe.each([HASH, SET, ZSET])("a $type", ({ add, remove, scan = "" }) => {
  test("is stored identically whether a large removal runs in slices or in one go", async () => {
    const [sliced, whole] = [await startNode(() => 6), await startNode(() => 6)];
    for (const { node } of [sliced, whole]) await node.run(0, ...add(namesOf(0, 400)));
    const write = remove(namesOf(100, 2300));
    const run = new TestRun(sliced.node.shard(0), write);
    expect(await run.finish()).toBe(await runWhole(whole.node.shard(0), write));
    expect(sliced.isTree()).toBe(true);
    expect(sliced.stored()).toEqual(whole.stored());
  });

  test.each([false, true])(
    "is scanned completely if it shrinks from a tree to inline during the scan (and grows again: %s)",
    (grows) => {
      const { call, hasTrees } = start();
      call(add(namesOf(0, 300)));
      let [cursor, seen] = call([scan, "k", 0, "COUNT", 50]) as [string, string[]];
      call(remove(namesOf(150, 300)));
      expect([cursor === "0", hasTrees()]).toEqual([false, false]);
      if (grows) call(add(namesOf(300, 500)));
      while (cursor !== "0") {
        const [next, more] = call([scan, "k", cursor, "COUNT", 100]) as [string, string[]];
        cursor = next;
        seen = [...seen, ...more];
      }
      expect(seen).toEqual(expect.arrayContaining(namesOf(0, 150)));
    },
  );
});

test("a list is inline up to an encoded size of 16,384 bytes, and a tree above that", () => {
  const { call, hasTrees } = start();
  call(["RPUSH", "k", "x".repeat(16_381)]);
  expect([hasTrees(), call(["LINDEX", "k", 0])]).toEqual([false, "x".repeat(16_381)]);
  call(["LSET", "k", 0, "x".repeat(16_382)]);
  expect(hasTrees()).toBe(true);
});

test("a command at feature level 5 can change and remove field expiries in an inline hash above 2 KiB", () => {
  const { runner, call, hasTrees } = start();
  const fields = ["a", "x".repeat(5000), "b", "y".repeat(125)];
  call(["HSET", "k", ...fields]);
  call(["HEXPIRE", "k", 100, "FIELDS", 1, "a"]);
  runner.level = 5;
  call(["HEXPIRE", "k", 200, "FIELDS", 1, "a"]);
  expect(call(["HTTL", "k", "FIELDS", 2, "a", "b"])).toEqual([200, -1]);
  call(["HPERSIST", "k", "FIELDS", 1, "a"]);
  expect([call(HASH.read), hasTrees()]).toEqual([fields, false]);
});

test("a hash shrinks from a tree to inline only if it had no field expiry before the write", () => {
  const { call, hasTrees } = start(6, () => {});
  call(HASH.add(["a", "b", ...namesOf(0, 300)]));
  call(["HEXPIRE", "k", 100, "FIELDS", 1, "a"]);
  const steps: Command[] = [HASH.remove(namesOf(0, 300)), ["HPERSIST", "k", "FIELDS", 1, "a"], HASH.remove(["b"])];
  expect(steps.map((step) => call(step) && hasTrees())).toEqual([true, true, false]);
});

test.each([6000, 600])(
  "ZREMRANGEBYRANK leaves the same inline sorted set whether it runs in steps or in one go (%i members)",
  async (count) => {
    const [stepped, whole] = [await startNode(() => 6), await startNode(() => 6)];
    for (const { node } of [stepped, whole]) await runWhole(node.shard(0), ZSET.add(namesOf(0, count)));
    const write = ["ZREMRANGEBYRANK", "k", 100, -1];
    expect(await new TestRun(stepped.node.shard(0), write).finish()).toBe(await runWhole(whole.node.shard(0), write));
    expect(stepped.isTree()).toBe(false);
    expect(stepped.stored()).toEqual(whole.stored());
  },
);

test("a tree that has had write buffers leaks no pages when it becomes inline", { timeout: hangLimitMs() }, () => {
  const runner = new CommandRunner(dataCommands, { compareMisses: false });
  runner.level = 5;
  const batches = Array.from({ length: 20 }, (_, i) => namesOf(1000 * i, 1000 * (i + 1), 230));
  for (const names of [["a"], ...batches]) runner.call(...SET.add(names));
  expect(treeMayHaveBuffers(present([...runner.tx.records.values()][0], "the set"), 1)).toBe(true);
  runner.level = 6;
  for (const names of batches) runner.call(...SET.remove(names));
  expect([runner.call(...SET.read), runner.tx.pages.size]).toEqual([["a"], 0]);
});
