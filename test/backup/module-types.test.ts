/** JSON documents and Bloom filters in restores, imports, RDB files and comparisons. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { compare } from "../support/backup/compare-bench.ts";
import { importBetween, type Rewrite, startProxy, startRedis, startTable } from "../support/backup/import-bench.ts";
import { bytesOf, exportFile, importFile, key, rdbFile, saveFile, text, time } from "../support/backup/rdb-files.ts";
import { startBench } from "../support/backup/restore-bench.ts";
import type { LiveNodeOptions } from "../support/nodes/live-node.ts";
import { makeFolder } from "../support/temporary-folder.ts";

const FAR_MS = 4_000_000_000_000;
const SMALL = '{"b":1.0,"2":[9007199254740993],"a":null}';
const LARGE = `{"text":"${"x".repeat(1_100_000)}"}`;
/** Enough Bloom filter items to touch more pages of the large filter than fit in one chunk. */
const ITEMS = Array.from({ length: 100 }, (_, i) => `item ${i}`);
/** The large Bloom filter exceeds the 4 MiB limit of a single DUMP, and most of its pages are empty. */
const DATA = [
  ["JSON.SET", "document", "$", SMALL],
  ["JSON.SET", "large document", "$", LARGE],
  ["BF.MADD", "filter", ...ITEMS],
  ["BF.RESERVE", "large filter", "0.001", "3000000"],
  ["BF.MADD", "large filter", ...ITEMS],
  ...["document", "large document", "large filter"].map((name) => ["PEXPIREAT", name, String(FAR_MS)]),
];
const READS = [
  ...["document", "large document"].map((name) => ["JSON.GET", name]),
  ...["filter", "large filter"].flatMap((name) => [
    ["BF.MEXISTS", name, "absent", ...ITEMS],
    ["BF.INFO", name],
  ]),
  ["DBSIZE"],
];
const NAMES = ["document", "large document", "filter", "large filter"];
const JSON_3 = "07 81 45e25238df912c03";
const notCopied = (output: string) => output.match(/(?<=^not (copied|written): ).*/gm)?.sort();

async function startFilled() {
  const table = await startTable();
  await table.send(DATA);
  return table;
}

/**
 * Starts a second node and selects database 1.
 * All nodes in this process share one id, so an import between them must use different databases.
 */
async function startOther(options: LiveNodeOptions = {}) {
  const table = await startTable(options);
  await table.ask("SELECT", "1");
  return { ...table, url: `${table.url}/1` };
}

test("full and partial restores recover JSON documents and Bloom filters, from both base copies and the log", async () => {
  const bench = await startBench();
  const { source, client } = bench;
  await source.client.askAll(DATA);
  await source.copy();
  await source.client.askAll([
    ["JSON.SET", "document", "$.a", "true"],
    ["BF.ADD", "large filter", "logged"],
  ]);
  await source.seal();
  const reads = [...READS, ["BF.EXISTS", "large filter", "logged"], ...NAMES.map((name) => ["PEXPIRETIME", name])];
  for (const selection of [{}, { match: ["*"] }]) {
    await client.askAll([["FLUSHALL"]]);
    await bench.restore(selection);
    for (const read of reads) expect(await client.call(read), read.join(" ")).toEqual(await source.client.call(read));
  }
});

const withoutDump: Rewrite = (command) => (command[0] === "DUMP" ? ["NOSUCH"] : command);

test.each([
  ["by DUMP", ((command) => command) as Rewrite],
  ["without DUMP", withoutDump],
])("an import copies JSON documents and Bloom filters between tables %s", async (_, rewrite) => {
  const [source, target] = await Promise.all([startFilled(), startOther()]);
  const { result, text } = await importBetween(await startProxy(source, rewrite), target.url);
  expect(result, text).toBe(true);
  expect(await target.send(READS)).toEqual(await source.send(READS));
  expect(await target.ask("PTTL", "filter")).toBe(-1);
  expect((await compare(source.url, target.url)).databases).toMatchObject([{ keys: { equal: 4 } }]);
});

test("an import copies a Bloom filter again if the target drops a chunk, and compare detects a missing chunk", async () => {
  const [source, target] = await Promise.all([startFilled(), startOther()]);
  let count = 0;
  const dropping = await startProxy(target, (command) =>
    command[0] === "BF.LOADCHUNK" && ++count === 2 ? ["PING"] : command,
  );
  expect((await importBetween(source.url, `${dropping}/1`)).result).toBe(true);
  expect(count).toBe(2 * 3);
  expect(await target.send(READS)).toEqual(await source.send(READS));

  let scanCount = 0;
  const skipping = await startProxy(target, (command) =>
    command[0] === "BF.SCANDUMP" && command[1] === "large filter" && command[2] !== "0" && ++scanCount > 1
      ? ["EVAL", "return {0, ''}", "0"]
      : command,
  );
  await target.ask("BF.ADD", "filter", "one more");
  const { findings } = await compare(source.url, `${skipping}/1`);
  expect(findings.map(({ key, text }) => `${key}: ${text}`).sort()).toEqual([
    "filter: the settings or item counts of the Bloom filter differ",
    "large filter: the bits of the Bloom filter differ",
  ]);
});

test.each([
  ["its last chunk just before the work key is renamed", "PEXPIREAT", 2],
  ["its first chunk", "BF.LOADCHUNK", 0],
])("an import copies a Bloom filter again if a failover of the target drops %s", async (_, lastName, keptCount) => {
  const [source, target] = await Promise.all([startFilled(), startOther()]);
  const chunks: (readonly string[])[] = [];
  let isDropped = false;
  const failing = await startProxy(target, (command) => {
    if (command[0] === "BF.LOADCHUNK") chunks.push(command);
    const into = chunks[0]?.[1];
    if (isDropped || command[0] !== lastName || into === undefined || command[1] !== into) return command;
    isDropped = true;
    const kept = chunks.slice(0, keptCount).flatMap((chunk) => chunk.slice(2));
    const reload = "for i = 1, #ARGV, 2 do redis.call('BF.LOADCHUNK', KEYS[1], ARGV[i], ARGV[i + 1]) end";
    return ["EVAL", `${reload} return redis.call('PEXPIRE', KEYS[1], 1000000)`, "1", into, ...kept];
  });
  const { result, text } = await importBetween(source.url, `${failing}/1`);
  expect([result, isDropped], text).toEqual([true, true]);
  expect(await target.send(READS)).toEqual(await source.send(READS));
});

test("an import reports JSON and Bloom keys as not copied if the target is a plain Redis", async () => {
  const [source, redis] = await Promise.all([startFilled(), startRedis()]);
  const types = new Set<number | undefined>();
  const watched = await startProxy(redis, (command) => {
    if (command[0] === "RESTORE") types.add(command[3]?.charCodeAt(0));
    return command;
  });
  const run = await importBetween(source.url, watched);
  expect(notCopied(run.text)).toEqual([
    `"document": it is a JSON document, and the target has no JSON.SET`,
    `"filter": a table's Bloom filter has a layout that only another table reads`,
    `"large document": it is a JSON document, and the target has no JSON.SET`,
    `"large filter": a table's Bloom filter has a layout that only another table reads`,
  ]);
  expect([run.result, types.has(7), await redis.ask("DBSIZE")]).toEqual([false, false, 0]);
});

test("an RDB export writes JSON documents in encoding version 3, and reports Bloom filters as not copied", async () => {
  const [source, target] = await Promise.all([startFilled(), startTable()]);
  for (const url of [source.url, await startProxy(source, withoutDump)]) {
    const path = join(makeFolder(), "dump.rdb");
    const run = await exportFile(url, path);
    expect(notCopied(run.text)).toEqual(
      ["filter", "large filter"].map((name) => `"${name}": Redis cannot load a table's Bloom filter`),
    );
    expect(run.text).toContain("a server without the JSON module refuses all of it");
    const record = bytesOf(["fc", time(FAR_MS), key("document", [JSON_3, "05", text(SMALL), "00"])]);
    expect([run.result, readFileSync(path).includes(record)]).toEqual([false, true]);
    await target.ask("FLUSHALL");
    expect((await importFile(path, target.url)).result).toBe(true);
    expect(await target.send(READS.slice(0, 2))).toEqual([SMALL, LARGE]);
  }
});

test("an RDB import loads JSON documents of encoding version 3, and reports other module values as not copied", async () => {
  const table = await startTable();
  const document = (name: string, value: string) => key(name, [JSON_3, "05", text(value), "00"]);
  const huge = `"${"x".repeat(4_200_000)}"`;
  const records = [
    ["fc", time(FAR_MS), document("spaced", '{ "a": [1, 2] }')],
    document("huge", huge),
    document("deep", `${"[".repeat(200)}${"]".repeat(200)}`),
    // Compressed, with a stated size of 32 MiB.
    key("too large", [JSON_3, "05 c3 02 8002000000 0031 00"]),
    key("binary", ["07 81 45e25238df912c04 05", text("\x01\x02"), "00"]),
    key("filter", ["07 81 3016e5a289bef804 02 01 05", text("bits"), "00"]),
  ];
  const run = await importFile(saveFile(rdbFile(12, records)), table.url);
  expect(notCopied(run.text)).toEqual([
    expect.stringMatching(/^"binary": the JSON document has encoding version 4, .* from a running server$/),
    expect.stringMatching(/^"deep": the target answers: .*128/),
    `"filter": a Bloom filter has a layout that only the server that saved it reads`,
    `"too large": the JSON document is larger than 16 MiB`,
  ]);
  expect([run.result, (await table.ask("JSON.GET", "huge")) === huge]).toEqual([false, true]);
  const reads = [["JSON.GET", "spaced"], ["PEXPIRETIME", "spaced"], ["DBSIZE"]];
  expect(await table.send(reads)).toEqual(['{"a":[1,2]}', FAR_MS, 2]);
});
