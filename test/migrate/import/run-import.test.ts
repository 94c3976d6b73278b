/** Tests that an import copies values and expiries by each copy method, both into and out of a table. */

import { expect, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import {
  importBetween,
  type Rewrite,
  readAll,
  startProxy,
  startRedis,
  startTable,
  type TestEnd,
} from "../../support/backup/import-bench.ts";
import { drawValue } from "../../support/commands/random-values.ts";
import { freePort } from "../../support/free-port.ts";
import { seedOr } from "../../support/random-budget.ts";
import { asPika } from "../../support/redis/pika-stand-in.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const SEED = seedOr(1);
const numbered = (count: number, prefix = "") => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function fill(end: TestEnd): Promise<void> {
  const random = new Prng(SEED);
  for (const [index, key] of ["", "\xff\r\n{}", ...numbered(30, "key ")].entries()) {
    await end.send([...drawValue(random, key, [1, 5, 140]), ...(index % 3 === 0 ? [["EXPIRE", key, "1000"]] : [])]);
  }
  const many = numbered(1100);
  await end.send([
    ["RPUSH", "long list", ...many],
    ["SADD", "long set", ...many],
    ["HSET", "long hash", ...many.flatMap((name) => [name, "v"])],
    ["ZADD", "long zset", ...many.flatMap((name) => [`${name}.1`, name])],
    ["EXPIRE", "long zset", "1000"],
    ...numbered(300).map((name) => ["XADD", "long stream", "*", "f", name]),
    ["XGROUP", "CREATE", "long stream", "group", "0"],
    ["XREADGROUP", "GROUP", "group", "consumer", "COUNT", "200", "STREAMS", "long stream", ">"],
    ["XADD", "empty stream", "MAXLEN", "0", "*", "f", "v"],
  ]);
}

test(`an import from Redis into a table and back preserves all keys (seed ${SEED})`, async () => {
  const [redis, table, back] = await Promise.all([startRedis(), startTable(), startRedis()]);
  await fill(redis);
  const run = await importBetween(redis.url, table.url);
  expect(run.text).toMatch(/^source: \S+, Redis \S+, 38 keys\ntarget: \S+, Pika cluster.*, 0 keys\n(?!copying by)/);
  expect(run.text).toContain("copied 38 keys\nthe source has 38 keys; the target has 38 of them, and 38 in all\n");
  expect([run.result, (await importBetween(table.url, back.url)).result]).toEqual([true, true]);
  const expected = await readAll(redis);
  expect([await readAll(table), await readAll(back)]).toEqual([expected, expected]);
  expect(await back.ask("TTL", "long zset")).toBeCloseTo(1000, -3);
});

test(`an import from Pika into a table and back uses type-specific commands, since Pika has no DUMP (seed ${SEED})`, async () => {
  const [pika, table, back] = await Promise.all([startRedis(), startTable(), startRedis()]);
  await fill(pika);
  // Pika's streams have no groups, and no counters that could be set.
  const [, streams] = (await pika.ask("SCAN", "0", "COUNT", "1000", "TYPE", "stream")) as [string, string[]];
  await pika.send([
    ["DEL", ...streams],
    ["XADD", "stream", "1-1", "f", "v"],
  ]);
  await pika.send([
    ["SELECT", "3"],
    ["SET", "elsewhere", "1"],
    ["SELECT", "0"],
  ]);
  const there = await importBetween(`${await startProxy(pika, asPika("3.5.5"))}/0`, table.url);
  expect(there.text).toMatch(/Pika 3.5.5, keys not counted\n.*\ncopying by type: the source refuses DUMP\n/);
  expect(there.text).toContain("not copied: the source's database 3\n");
  const home = await importBetween(table.url, await startProxy(back, asPika("3.5.5")));
  expect(home.text).toContain("copying by type: the target has no RESTORE\n");
  expect([there.result, home.result]).toEqual([true, true]);
  const expected = await readAll(pika);
  expect([await readAll(table), await readAll(back)]).toEqual([expected, expected]);
  expect(await back.ask("TTL", "long zset")).toBeCloseTo(1000, -3);
});

test("an import copies large values in pieces, even if MEMORY USAGE underestimates their size", async () => {
  const [redis, target] = await Promise.all([startRedis("--rdbcompression", "no"), startRedis()]);
  await redis.send([
    ["SETRANGE", "string", "4500000", "end"],
    ["RPUSH", "list", ...numbered(70, "x".repeat(32_000))],
    ["EXPIRE", "list", "1000"],
  ]);
  const underestimating: Rewrite = (command) =>
    command.join().startsWith("MEMORY,USAGE,list") ? ["EXISTS", "list"] : command;
  const sent: string[] = [];
  const watched = await startProxy(target, (command) => {
    if (command.join("").length > 30_000) sent.push(command[0] ?? "");
    expect(command.join("").length).toBeLessThan(2_100_000);
    return command;
  });
  expect((await importBetween(await startProxy(redis, underestimating), watched)).result).toBe(true);
  expect(new Set(sent)).toEqual(new Set(["APPEND", "RPUSH"]));
  expect(await readAll(target)).toEqual(await readAll(redis));
});

test("an import into Redis uses XADD for a stream whose DUMP payload some Redis versions would misread", async () => {
  const [table, redis] = await Promise.all([startTable(), startRedis()]);
  await table.ask("XADD", "stream", "1-1", "f", "x".repeat(16_378));
  expect((await importBetween(table.url, redis.url)).result).toBe(true);
  expect(await redis.ask("INFO", "commandstats")).toContain("cmdstat_xadd:calls=1,");
});

test("an import keeps the target's existing keys unless --replace is given", async () => {
  const [redis, table] = await Promise.all([startRedis("--rename-command", "DUMP", ""), startTable()]);
  await redis.send([
    ["SET", "small", "new"],
    ["RPUSH", "long", ...numbered(1001)],
    ["SET", "other", "new"],
  ]);
  await table.send([
    ["SET", "small", "old"],
    ["SET", "long", "old", "EX", "1000"],
    ["SET", "own", "old"],
  ]);
  const { result, text } = await importBetween(redis.url, table.url);
  expect(text).toContain("copied 1 key; left 2 as the target had them (--replace overwrites)\n");
  expect(text).toContain("the source has 3 keys; the target has 3 of them, and 4 in all\n");
  expect([result, await table.ask("MGET", "small", "long", "other")]).toEqual([false, ["old", "old", "new"]]);
  expect(text).toContain(
    `not copied: "small": the target's key differs (--replace overwrites): its value is "new" in the source, "old" in the target\n`,
  );
  expect((await importBetween(redis.url, table.url, { isReplacing: true })).result).toBe(true);
  expect(await table.ask("DEL", "own")).toBe(1);
  expect(await readAll(table)).toEqual(await readAll(redis));
});

test("an import copies each database to the same number, unless a URL names a database or the target lacks it", async () => {
  const [redis, table] = await Promise.all([startRedis("--databases", "32"), startTable()]);
  const keysOf = async (database: number) =>
    (
      (
        await table.send([
          ["SELECT", `${database}`],
          ["KEYS", "*"],
        ])
      )[1] as string[]
    ).sort();
  await redis.send([
    ["SET", "zero", "v"],
    ["SELECT", "5"],
    ["MSET", "five", "v", "more", "v"],
  ]);
  expect((await importBetween(redis.url, table.url)).result).toBe(true);
  expect([await keysOf(0), await keysOf(5)]).toEqual([["zero"], ["five", "more"]]);
  expect(await importBetween(redis.url, `${table.url}/1`)).toEqual({
    result: false,
    text: expect.stringMatching(/not copied: the source's database 5 \(2 keys\); end .*\n$/),
  });
  expect((await importBetween(`${redis.url}/5`, `${table.url}/2`)).result).toBe(true);
  expect([await keysOf(1), await keysOf(2)]).toEqual([["zero"], ["five", "more"]]);
  await redis.send([["MOVE", "more", "20"]]);
  expect(await importBetween(redis.url, table.url)).toEqual({
    result: false,
    text: expect.stringContaining("not copied: the source's database 20 (1 key), which the target does not have;"),
  });
});

test("a stopped import of several databases resumes in the interrupted one, and rechecks the earlier ones", async () => {
  const [redis, table] = await Promise.all([startRedis(), startTable()]);
  await redis.send(
    [0, 3, 7].flatMap((database) => [
      ["SELECT", `${database}`],
      ["SET", `key ${database}`, "v"],
    ]),
  );
  const stop = new AbortController();
  const target = await startProxy(table, (command) => {
    if (command[0] === "RESTORE" && command[1] === "key 3") stop.abort(new Error("stopped"));
    return command;
  });
  const stateFile = `${makeFolder()}/state.json`;
  expect((await importBetween(redis.url, target, { stateFile, signal: stop.signal })).result).toBe("stopped");
  // Empty the target, as if the table had been deleted and recreated.
  await table.ask("FLUSHALL");
  const { result, text } = await importBetween(redis.url, target, { stateFile });
  expect([result, text.match(/^source: \S+\d\/\d|^source|^resuming/gm)]).toEqual([
    true,
    ["source", `source: ${redis.url}/3`, "resuming", `source: ${redis.url}/7`],
  ]);
  expect(await table.ask("INFO", "keyspace")).toMatch(/db0:keys=1,.*\r\ndb3:keys=1,.*\r\ndb7:keys=1,/);
});

test("an import writes into a Redis Cluster, and reads from all of its masters", async () => {
  const busPorts = [String(await freePort()), String(await freePort())] as const;
  const start = (bus: string) => startRedis("--cluster-enabled", "yes", "--cluster-port", bus);
  const [redis, one, other, table] = await Promise.all([
    startRedis(),
    start(busPorts[0]),
    start(busPorts[1]),
    startTable(),
  ]);
  await one.ask("CLUSTER", "ADDSLOTSRANGE", "0", "8000");
  expect((await importBetween(redis.url, one.url)).result).toMatch(/^the target is not ready: some of its slots/);
  await other.ask("CLUSTER", "ADDSLOTSRANGE", "8001", "16383");
  await one.ask("CLUSTER", "MEET", "127.0.0.1", String(other.port), busPorts[1]);
  await fill(redis);
  for (const { ask } of [one, other])
    await waitFor(async () => String(await ask("CLUSTER", "INFO")).includes("state:ok"));
  const withoutDump = await startProxy(redis, ([name = "", ...rest]) => [name.replace("DUMP", "NO"), ...rest]);
  expect((await importBetween(withoutDump, one.url)).result).toBe(true);
  const { result, text } = await importBetween(other.url, table.url);
  expect([result, text]).toEqual([true, expect.stringMatching(/Redis Cluster \S+, 38 keys/)]);
  const expected = await readAll(redis);
  expect([await readAll(one, other), await readAll(table)]).toEqual([expected, expected]);
});

test("an import reports a stream's pending entry that it could not rebuild, even after a stop and a resume", async () => {
  const [redis, table] = await Promise.all([startRedis("--rename-command", "DUMP", ""), startTable()]);
  const lines = ["XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XDEL s 1"];
  await redis.send(lines.map((line) => line.split(" ")));
  // Make the first XPENDING miss the deleted entry, as if that entry had been delivered and deleted during the copy.
  let listingCount = 0;
  const source = await startProxy(redis, (command) =>
    command[0] === "XPENDING" && command[3] === "-" && ++listingCount === 1 ? command.with(3, "2") : command,
  );
  const stop = new AbortController();
  const target = await startProxy(table, (command) => {
    if (command[0] === "RENAMENX" && command[2] === "s") stop.abort(new Error("stopped"));
    return command;
  });
  const stateFile = `${makeFolder()}/state.json`;
  expect((await importBetween(source, target, { stateFile, signal: stop.signal })).result).toBe("stopped");
  await waitFor(async () => (await table.ask("EXISTS", "s")) === 1);
  expect(await importBetween(source, target, { stateFile })).toEqual({
    result: false,
    text: expect.stringContaining(
      'not copied: part of "s": 1 of the 2 pending entries of group "g", which were deleted',
    ),
  });
});
