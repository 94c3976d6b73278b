/** Imports from and into the real Apache Kvrocks. */

import { existsSync } from "node:fs";
import { beforeAll, describe, expect, test } from "vitest";
import { compare } from "../../support/backup/compare-bench.ts";
import {
  importBetween,
  readAll,
  startProgram,
  startProxy,
  startTable,
  type TestEnd,
} from "../../support/backup/import-bench.ts";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../../support/conda.ts";
import { canRun } from "../../support/not-run.ts";

const KVROCKS = { name: "kvrocks", version: "2.14.0" };
const INSTALL_LIMIT_MS = 600_000;
const program = condaProgramPath(KVROCKS, "kvrocks");
const hasKvrocks = canRun("imports from Kvrocks", existsSync(program) || hasMicromamba() ? "" : MICROMAMBA_ADVICE);

const LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
const numbered = (count: number, prefix = "") => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const startKvrocks = (...options: string[]) => startProgram(program, ["--workers", "1", ...options]);

/**
 * The element names of the key "awkward".
 * Its first scan page ends with the name `0`, and its second page with a name that begins with `_`.
 */
const AWKWARD = [...numbered(127, "!"), "0", ...numbered(1000, "_")];
const KEYS = numbered(1100, "\xff");
const DATA = [
  ["MSET", "", "empty name", "empty", "", "\xff\r\n\0", "\0\xfe", ...KEYS.flatMap((key) => [key, "v"])],
  ["SET", "long string", "x".repeat(2_500_000), "EX", "1000"],
  ["SETBIT", "bitmap", "100", "1"],
  ["SETBIT", "long bitmap", "9000000", "1"],
  ["RPUSH", "list", "a", "", "a"],
  ["RPUSH", "long list", ...numbered(1100)],
  ["HSET", "hash", "a", "1", "", "2", "line\nbreak", "3"],
  ["HSET", "awkward hash", ...AWKWARD.flatMap((name) => [name, "v"])],
  ["SADD", "set", "a", "1"],
  ["SADD", "awkward set", ...AWKWARD],
  ["ZADD", "zset", "-inf", "a", "0.1", "b", "1e300", "c"],
  ["ZADD", "awkward zset", ...AWKWARD.flatMap((name, i) => [`${i}.1`, name])],
  ["EXPIRE", "awkward zset", "1000"],
  ["XGROUP", "CREATE", "empty stream", "g", "$", "MKSTREAM"],
  ...numbered(300).map((i) => ["XADD", "stream", `${i}-1`, "f", i]),
  ["XGROUP", "CREATE", "stream", "g", "0"],
  ["XREADGROUP", "GROUP", "g", "ann", "COUNT", "150", "STREAMS", "stream", ">"],
  ["XREADGROUP", "GROUP", "g", "bob", "COUNT", "50", "STREAMS", "stream", ">"],
  ["XACK", "stream", "g", "3-1"],
  ["FUNCTION", "LOAD", LIBRARY],
];

/** Starts a reference table, and writes DATA to it directly. */
async function startModel(): Promise<TestEnd> {
  const model = await startTable();
  await model.send(DATA);
  return model;
}

async function expectSame(table: TestEnd, model: TestEnd): Promise<void> {
  const [values, expected] = await Promise.all(
    [table, model].map(async (end) => {
      const plain = await end.send([
        ["MGET", ...KEYS],
        ["XINFO", "GROUPS", "stream"],
        ["FCALL", "one", "0"],
      ]);
      await end.ask("DEL", ...KEYS);
      return [plain, await readAll(end)];
    }),
  );
  expect(values).toEqual(expected);
}

describe.runIf(hasKvrocks)("Kvrocks", () => {
  beforeAll(() => void installCondaProgram(KVROCKS, "kvrocks"), INSTALL_LIMIT_MS);

  test.each(["yes", "no"])(
    "an import from Kvrocks copies all Redis data types (redis-cursor-compatible %s)",
    async (isCompatible) => {
      const kvrocks = await startKvrocks("--redis-cursor-compatible", isCompatible);
      const [table, model] = await Promise.all([startTable(), startModel(), kvrocks.send(DATA)]);
      const { result, text } = await importBetween(kvrocks.url, table.url);
      expect(text).toMatch(/^source: \S+, Kvrocks 2.14.0, keys not counted\n/);
      expect(text).toContain("the source has 1,116 keys; the target has 1,116 of them");
      expect(result).toBe(true);
      if (isCompatible === "no") expect((await compare(kvrocks.url, table.url)).findings).toEqual([]);
      await expectSame(table, model);
    },
  );

  test("database 0 round-trips through Kvrocks, and other databases are reported as not copied", async () => {
    const [kvrocks, table, model] = await Promise.all([startKvrocks(), startTable(), startModel()]);
    await model.send([
      ["SELECT", "1"],
      ["SET", "elsewhere", "v"],
      ["SELECT", "0"],
    ]);
    const { result, text } = await importBetween(model.url, kvrocks.url);
    expect(text.match(/^not copied: .{40}/gm)).toEqual(
      Array(2).fill("not copied: the source's database 1 (1 key), which t"),
    );
    expect([result, (await importBetween(kvrocks.url, table.url)).result]).toEqual([false, true]);
    await expectSame(table, model);
    expect((await importBetween(`${kvrocks.url}/1`, table.url)).result).toMatch(/^the source has no database 1/);
  });

  test("an import notices a write to Kvrocks", async () => {
    const [kvrocks, table] = await Promise.all([startKvrocks(), startTable()]);
    await kvrocks.ask("SET", "k", "v");
    const url = await startProxy(kvrocks, (command) => (command[0] === "GET" ? ["GETSET", "k", "newer"] : command));
    expect(await importBetween(url, table.url)).toEqual({
      result: false,
      text: expect.stringMatching(/not checked: .* it has taken writes.*--follow/),
    });
  });

  test("an import reports Kvrocks-only types and other namespaces as not copied", async () => {
    const [kvrocks, table] = await Promise.all([
      startKvrocks("--requirepass", "secret", "--repl-namespace-enabled", "yes"),
      startTable(),
    ]);
    const lines = ["AUTH secret", "NAMESPACE ADD team token", "PFADD hll a", "BF.ADD filter a", "SIADD ints 1"];
    await kvrocks.send([...lines, "SET k v", "AUTH token", "SET own v"].map((line) => line.split(" ")));
    const urlWith = (password: string) => kvrocks.url.replace("//", `//:${password}@`);
    const { result, text } = await importBetween(urlWith("secret"), table.url);
    const names = [/"hll": .*HyperLogLog/, /"filter": a Bloom filter of Kvrocks/, /"ints": the type 'sortedint'/];
    for (const name of [...names, /not copied: the source's namespace "team"; copy each with its token as/])
      expect(text).toMatch(name);
    expect([result, (await importBetween(urlWith("token"), table.url)).result]).toEqual([false, true]);
    expect(await table.ask("MGET", "k", "own")).toEqual(["v", "v"]);
  });

  test("JSON documents are imported in both directions with their expiries, and compare as equal", async () => {
    const [kvrocks, table] = await Promise.all([startKvrocks(), startTable()]);
    const large = `["${"x".repeat(300_000)}"]`;
    await kvrocks.send([
      ["JSON.SET", "small", "$", '{"a":[1,"x"]}'],
      ["JSON.SET", "large", "$", large],
      ["EXPIRE", "small", "1000"],
    ]);
    expect((await importBetween(kvrocks.url, table.url)).result).toBe(true);
    expect([await table.ask("JSON.GET", "small"), await table.ask("JSON.GET", "large")]).toEqual([
      '{"a":[1,"x"]}',
      large,
    ]);
    await table.send([
      ["JSON.SET", "back", "$", '{"z":1e2,"y":[0.10,"\\u00e9\\/",9007199254740993]}'],
      ["EXPIRE", "back", "2000"],
    ]);
    expect((await importBetween(table.url, kvrocks.url)).result).toBe(true);
    expect((await compare(kvrocks.url, table.url)).databases).toMatchObject([{ keys: { equal: 3 } }]);
    await kvrocks.ask("JSON.SET", "back", "$.z", "101");
    for (const end of [kvrocks, table]) await end.ask("BF.ADD", "filter", "a");
    const { findings } = await compare(kvrocks.url, table.url);
    expect(findings.map(({ key, status, element }) => [key, status, element]).sort()).toEqual([
      ["back", "different", "$.z"],
      ["filter", "unreadable", undefined],
    ]);
  });

  test("an import reads both masters of a cluster, and copies nothing twice if a master forgets its SCAN cursor", async () => {
    const start = () => startKvrocks("--cluster-enabled", "yes");
    const [one, other, table] = await Promise.all([start(), start(), startTable()]);
    const [first, second] = ["1".repeat(40), "2".repeat(40)];
    const nodes = `${first} 127.0.0.1 ${one.port} master - 0-999\n${second} 127.0.0.1 ${other.port} master - 1000-16383`;
    const keys = numbered(2300, "key");
    for (const [end, id] of [
      [one, first],
      [other, second],
    ] as const) {
      const layout = [
        ["CLUSTERX", "SETNODEID", id],
        ["CLUSTERX", "SETNODES", nodes, "1"],
      ];
      await end.send([...layout, ...keys.map((key) => ["SET", key, "v"])]);
    }
    let continuedCount = 0;
    const forgetting = await startProxy(other, (command) =>
      command[0] === "SCAN" && command[1] !== "0" && ++continuedCount === 2 ? command.with(1, "1") : command,
    );
    const { result, text } = await importBetween(forgetting, table.url, { isReplacing: true });
    expect(text).toContain("copied 2,300 keys\nthe source has 2,300 keys; the target has 2,300 of them");
    expect([result, continuedCount > 2]).toEqual([true, true]);
  });
});
