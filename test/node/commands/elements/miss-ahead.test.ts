/** Tests how often commands on uncached collections wait for the disk, and that their results match those with a warm cache. */

import { expect, onTestFinished, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { render } from "../../../../node/calls/replies/replies.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

type Command = readonly [name: string, ...rest: (string | number)[]];

const range = (count: number, step = 1): number[] => Array.from({ length: count }, (_, i) => i * step);
const member = (i: number): string => `member ${String(i).padStart(14, "0")}`;
const hset = (numbers: number[], value: string): Command => [
  "hset",
  "k",
  ...numbers.flatMap((i) => [member(i), value]),
];
const zadd = (numbers: number[]): Command => ["zadd", "k", ...numbers.flatMap((i) => [i, member(i)])];
const naming = (name: string, numbers: number[]): Command => [name, "k", ...numbers.map(member)];

function run(harness: EngineHarness, command: Command): Promise<string> {
  const argv = Argv.of(...command);
  return harness.run((tx) =>
    render(testMemory, 2, (reply) => commandNamed(command[0]).execute({ argv, reply, tx })).toString(),
  );
}

/**
 * Runs `command` and then `check`, once with a warm cache and once with a cold one, and compares the replies.
 * Returns the costs of the cold run.
 */
async function runCold(fill: readonly Command[], command: Command, check: Command) {
  const [warm, stored] = [await EngineHarness.open(), await EngineHarness.open()];
  for (const harness of [warm, stored]) for (const one of fill) await run(harness, one);
  const cold = await stored.restartOnRemoteDisk();
  onTestFinished(() => Promise.all([warm.close(), cold.close()]).then(() => undefined));
  const before = { waits: cold.missCount, entries: cold.engine.stats.cacheEntries };
  expect(await run(cold, command)).toBe(await run(warm, command));
  const costs = { waits: cold.missCount - before.waits, entries: cold.engine.stats.cacheEntries - before.entries };
  expect(await run(cold, check)).toBe(await run(warm, check));
  return costs;
}

const ZRANGE: Command = ["zrange", "k", 0, -1, "withscores"];
const LARGE = {
  hash: { fill: hset(range(4000), "v".repeat(100)), check: ["hgetall", "k"] },
  set: { fill: naming("sadd", range(10_000)), check: ["smembers", "k"] },
  zset: { fill: zadd(range(10_000, 2)), check: ZRANGE },
} as const;

test.each([
  ["hash", hset(range(100, 41), "w".repeat(900))],
  ["hash", naming("hmget", range(100, 41))],
  ["hash", naming("hdel", range(100, 41))],
  ["set", naming("sadd", range(100, 141))],
  ["set", naming("srem", range(100, 141))],
  ["set", naming("smismember", range(100, 141))],
  ["zset", zadd(range(100, 202).map((i) => i + 1))],
  ["zset", ["zadd", "k", ...range(100, 202).flatMap((i) => [i + 5001, member(i)])] as Command],
  ["zset", naming("zrem", range(100, 202))],
  ["zset", naming("zmscore", range(100, 141))],
] as const)(
  "a command on 100 elements of a large %s loads their pages from disk in a few batches (%#)",
  async (type, command) => {
    const { fill, check } = LARGE[type];
    const { waits } = await runCold([fill], command, check);
    // The limit allows for the key's record, three levels in each of two trees, and sibling pages that are merged.
    expect(waits).toBeLessThanOrEqual(10);
  },
);

test("all pages of a sorted set of a few pages are loaded in one batch, even if some of its pages were deleted", async () => {
  const fill: Command[] = [zadd(range(346)), ["zremrangebyrank", "k", 0, 120]];
  expect(await runCold(fill.slice(0, 1), zadd([1000]), ZRANGE)).toMatchObject({ waits: 2 });
  expect(await runCold(fill, zadd(range(300, 3)), ZRANGE)).toMatchObject({ waits: 2 });
});

test("a sorted set of 200 members is loaded with one disk read", async () => {
  expect(await runCold([zadd(range(200))], zadd([1000]), ZRANGE)).toEqual({ waits: 1, entries: 1 });
});

test("ZCOUNT -inf +inf and ZSCORE load no unneeded pages of a large sorted set", async () => {
  const { fill } = LARGE.zset;
  expect(await runCold([fill], ["zcount", "k", "-inf", "+inf"], ["zcard", "k"])).toEqual({ waits: 1, entries: 1 });
  expect(await runCold([fill], ["zscore", "k", member(2)], ["zcard", "k"])).toEqual({ waits: 4, entries: 4 });
});
