import { describe, expect, onTestFinished, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { budget, hangLimitMs, seedOr } from "../../../support/random-budget.ts";
import { sortFamily } from "../../../support/random-commands/sort.ts";
import { expectSameAsRedis, hasRedis } from "../../../support/redis/side-by-side.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { elements } from "../../../support/storage/test-run.ts";

const NOT_DOUBLE = { error: "ERR One or more scores can't be converted into double" };

function start(...lines: string[]) {
  const runner = new CommandRunner(dataCommands);
  const call = (line: string) => runner.call(...(line.split(" ") as [string]));
  for (const line of lines) call(line);
  return { runner, call };
}

test("SORT's BY and GET read strings and hash fields, and treat other keys as missing", () => {
  const { call } = start("RPUSH k a b c d", "MSET w_a 3 w_b -1", "HSET h_a f 1", "HSET w_c f 9", "SET w_d 7 PX 1");
  expect(call("SORT k BY w_* GET # GET h_*->f")).toEqual(["b", null, "c", null, "a", "1", "d", null]);
  expect(call("SORT_RO k BY w_*->f DESC LIMIT 0 2 GET w_* GET fixed")).toEqual([null, null, "7", null]);
  expect(call("SORT_RO k STORE to")).toEqual({ error: "ERR syntax error" });
  expect(call("SORT w_a")).toEqual({ error: expect.stringMatching(/^WRONGTYPE/) });
});

test("SORT treats a pattern that expands beyond the maximum key length as a missing key", () => {
  const { runner, call } = start();
  runner.call("RPUSH", "k", "e".repeat(65_535));
  expect(call("SORT k BY w_* GET w_*")).toEqual([null]);
});

test("SORT BY with ALPHA breaks ties by position in a list, and by member in a set or a sorted set", () => {
  const { call } = start("RPUSH list c a d b", "SADD set c a d b", "ZADD zset 1 c 2 a 3 d 4 b", "MSET wa x wb x wc x");
  expect(call("SORT list BY w* ALPHA")).toEqual(["d", "c", "a", "b"]);
  expect(call("SORT list BY w* ALPHA DESC LIMIT 1 2")).toEqual(["a", "b"]);
  for (const key of ["set", "zset"]) expect(call(`SORT ${key} BY w* ALPHA`)).toEqual(["d", "a", "b", "c"]);
});

test("SORT BY nosort keeps the order of a list or a sorted set, and returns a set in byte order", () => {
  const { call } = start("RPUSH list 9 10 8", "SADD set 9 10 8", "ZADD zset 1 9 2 10 3 8", "SET w9 -1");
  for (const key of ["list", "zset"]) expect(call(`SORT ${key} BY nosort DESC LIMIT 1 5`)).toEqual(["10", "9"]);
  expect(call("SORT set BY nosort BY w*")).toEqual(["10", "8", "9"]);
});

test.each(["1e400", "1e-320", "nan", "1 ", " ", "x"])(
  "a numeric SORT fails on an invalid number, even if LIMIT excludes it: '%s'",
  (text) => {
    const { runner, call } = start("SET to kept");
    runner.call("RPUSH", "k", "1", text);
    expect(call("SORT k LIMIT 0 0 STORE to")).toEqual(NOT_DOUBLE);
    expect(call("GET to")).toBe("kept");
  },
);

test("SORT STORE can overwrite its own large source list, or a key that its GET pattern reads", () => {
  const numbers = elements(700, (i) => [(i * 37) % 700]);
  const { call } = start(`RPUSH k ${numbers.join(" ")}`, "SET w1 one EX 99");
  expect(call("SORT k DESC STORE k")).toBe(700);
  expect(call("LRANGE k 0 1")).toEqual(["699", "698"]);
  expect(call("SORT k LIMIT 0 2 GET w* GET w* STORE w1")).toBe(4);
  expect([call("LRANGE w1 0 -1"), call("TTL w1")]).toEqual([["", "", "one", "one"], -1]);
});

test("the reply size limit also bounds SORT's working data and stored result, except in a binlog replay", async () => {
  const before = testMemory.maxReplyBytes;
  onTestFinished(() => {
    testMemory.maxReplyBytes = before;
  });
  const open = (disk: TestDisk) => new TestDataPlane(disk, { segmentBytes: 1 << 20 }).lead(1);
  const node = await open(new TestDisk());
  await node.run(0, "RPUSH", "k", ...elements(40, () => [1]));
  await node.run(0, "SET", "w1", "v".repeat(20_000));
  await node.run(0, "SORT", "k", "GET", "w*", "STORE", "first");
  testMemory.maxReplyBytes = 200_000;
  await expect(node.run(0, "SORT", "k", "GET", "w*", "STORE", "second")).rejects.toThrow("too large");
  await expect(node.run(0, "SORT", "k", "BY", "w*", "ALPHA")).rejects.toThrow("too large");
  await node.endTurn();
  const next = await open(await node.die());
  expect([await next.run(0, "LLEN", "first"), await next.run(0, "EXISTS", "second")]).toEqual([":40\r\n", ":0\r\n"]);
  await next.plane.stop();
});

describe.runIf(hasRedis)("compared with redis-server", () => {
  test.each([seedOr(1), seedOr(1) + 1])(
    "random SORT commands give the same replies, seed %i",
    { timeout: hangLimitMs() },
    async (seed) => {
      await expectSameAsRedis(sortFamily, { seed, count: budget(600) });
    },
  );
});
