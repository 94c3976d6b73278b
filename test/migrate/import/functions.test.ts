import { expect, test } from "vitest";
import { importBetween, startRedis, startTable } from "../../support/backup/import-bench.ts";

const load = (name: string, result: number) => [
  ...["FUNCTION", "LOAD"],
  `#!lua name=${name}\nredis.register_function('${name}', function() return ${result} end)`,
];

test("an import copies function libraries in both directions, and overwrites a differing library only with --replace", async () => {
  const [redis, table, back] = await Promise.all([startRedis(), startTable(), startRedis()]);
  await redis.send([load("fresh", 1), load("same", 2), load("changed", 3)]);
  await table.send([load("same", 2), load("changed", 0)]);
  const calls = ["fresh", "same", "changed"].map((name) => ["FCALL", name, "0"]);
  const { result, text } = await importBetween(redis.url, table.url);
  expect(text).toMatch(/copied 2 function libraries\nnot copied: function library "changed": .*--replace/);
  expect([result, await table.send(calls)]).toEqual([false, [1, 2, 0]]);
  expect((await importBetween(redis.url, table.url, { isReplacing: true })).result).toBe(true);
  expect([(await importBetween(table.url, back.url)).result, await back.send(calls)]).toEqual([true, [1, 2, 3]]);
});

test("an import reports function libraries that it cannot list or load, unless it was asked to skip functions", async () => {
  const [redis, old, table] = await Promise.all([
    startRedis(..."--user reader on >pw ~* +@all -function".split(" ")),
    startRedis("--rename-command", "FUNCTION", ""),
    startTable(),
  ]);
  await redis.send([load("lib", 1)]);
  const reader = redis.url.replace("//", "//reader:pw@");
  expect([await importBetween(redis.url, old.url), await importBetween(reader, table.url)]).toEqual([
    {
      result: false,
      text: expect.stringMatching(/not copied: function library "lib": .*unknown command 'FUNCTION'\n$/),
    },
    { result: false, text: expect.stringMatching(/not copied: function libraries, if there are any: .*NOPERM/) },
  ]);
  expect((await importBetween(reader, table.url, { skipsFunctions: true })).result).toBe(true);
  expect((await importBetween(old.url, table.url)).result).toBe(true);
});
