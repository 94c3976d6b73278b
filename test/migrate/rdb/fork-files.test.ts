/** Imports of the files of KeyDB and Dragonfly. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import {
  aux,
  DRAGONFLY_FAR_MS,
  DRAGONFLY_LOSSES,
  DRAGONFLY_RECORDS,
  dragonflyFile,
  dragonflyHead,
  KEYDB_LOSSES,
  KEYDB_RECORDS,
  keyDbExpiry,
} from "../../support/backup/fork-records.ts";
import { startTable } from "../../support/backup/import-bench.ts";
import { FAR_MS, numbered } from "../../support/backup/rdb-data.ts";
import { importFile, key, length, rdbFile, saveFile, text } from "../../support/backup/rdb-files.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const LAST = key("last", ["00", text("v")]);
const notCopied = (output: string) => output.match(/(?<=^not copied: ).*/gm)?.sort();
const askExpiries = (name: string) => ["HPEXPIRETIME", name, "FIELDS", "3", "lasting", "far", "past"];

test("KeyDB's expiries of keys and hash fields are kept, and expired members are left out", async () => {
  const table = await startTable();
  const fields = numbered(2500, "field ");
  const large = [
    key("large", ["04", length(fields.length), fields.map((name) => [text(name), "c001"])]),
    [keyDbExpiry("field 2499", FAR_MS), keyDbExpiry("field 0", FAR_MS + 1)],
  ];
  const run = await importFile(saveFile(rdbFile(9, ["fe00", KEYDB_RECORDS, large])), table.url);
  expect([run.result, run.text]).toEqual([true, expect.not.stringContaining("ignored")]);
  expect(
    await table.send([
      ["PEXPIRETIME", "first"],
      askExpiries("hash"),
      ["HPEXPIRETIME", "packed", "FIELDS", "1", "a"],
      ["EXISTS", "expired"],
      ["SMEMBERS", "pruned"],
      ["HPEXPIRETIME", "large", "FIELDS", "3", "field 0", "field 1", "field 2499"],
    ]),
  ).toEqual([FAR_MS, [-1, FAR_MS, -2], [FAR_MS], 0, ["1"], [FAR_MS + 1, -1, FAR_MS]]);
});

test("the parts of a KeyDB file that a table cannot hold are named, and the rest is copied", async () => {
  const table = await startTable();
  const run = await importFile(saveFile(rdbFile(9, [aux("new\n", "x"), KEYDB_LOSSES, LAST])), table.url);
  expect(notCopied(run.text)).toEqual([
    `"job": KeyDB's cron jobs are not supported`,
    expect.stringMatching(/^KeyDB's expiry of a member at offset \d+: it is incomplete/),
    `part of "binary": KeyDB's expiries of names with a zero byte`,
    `part of "set": the expiries that KeyDB gave its members`,
    `part of "zset": the expiries that KeyDB gave its members`,
  ]);
  expect(run.text).toContain('ignored: the unknown auxiliary field "new\\x0a"\n');
  expect([run.result, await table.ask("DBSIZE"), await table.ask("SCARD", "set")]).toEqual([false, 5, 2]);
});

test.each([true, false])("an RDB file of Dragonfly is copied completely (df-ver: %s)", async (hasVersion) => {
  const table = await startTable();
  const oldJson = key("old json", [hasVersion ? "1e" : "14", text("[true]")]);
  const path = saveFile(dragonflyFile([dragonflyHead({ hasVersion }), DRAGONFLY_RECORDS, oldJson]));
  const run = await importFile(path, table.url);
  const origin = hasVersion ? "Dragonfly 1.30.0" : "Redis 6.2.11";
  expect([run.result, run.text]).toEqual([true, expect.stringContaining(`RDB version 9 of ${origin},`)]);
  const expiries = [-1, DRAGONFLY_FAR_MS, -2];
  expect(
    await table.send([
      askExpiries("seconds"),
      askExpiries("milliseconds"),
      ["HMGET", "seconds", "lasting", "far"],
      ["SMEMBERS", "pruned"],
      ["JSON.GET", "json"],
      ["JSON.GET", "old json"],
      ["PEXPIRETIME", "sticky"],
    ]),
  ).toEqual([expiries, expiries, ["1", "2"], ["lasting"], '{"a":[1]}', "[true]", FAR_MS]);
});

test("the parts of a Dragonfly file that a table cannot hold are named, and the rest is copied", async () => {
  const table = await startTable();
  const run = await importFile(saveFile(dragonflyFile([dragonflyHead(), DRAGONFLY_LOSSES, LAST])), table.url);
  expect(notCopied(run.text)).toEqual([
    `"bloom": Dragonfly's Bloom filters are not supported`,
    `"chunked bloom": Dragonfly's Bloom filters are not supported`,
    `"cuckoo": Dragonfly's cuckoo filters are not supported`,
    `"sketch": Dragonfly's count-min sketches are not supported`,
    `"top": Dragonfly's top-k lists are not supported`,
    `part of "memcached": its Memcached flags from Dragonfly`,
    `part of "set": the expiries that Dragonfly gave its members`,
  ]);
  expect([run.result, await table.ask("EXISTS", "set", "memcached", "last")]).toEqual([false, 3]);
});

test("every other file of Dragonfly is refused with its name and a remedy, before anything is written", async () => {
  const table = await startTable();
  const folder = makeFolder();
  const named = ["dump-summary.dfs", "dump-0000.dfs"].map((name) => join(folder, name));
  for (const path of named) writeFileSync(path, dragonflyFile([dragonflyHead({ hasVersion: false }), LAST]));
  const renamed = dragonflyFile([aux("snapshot-id", "0f".repeat(16)), dragonflyHead(), LAST]);
  const packed = ["c9", "ca", "de", "df", "e0"].map((opcode) => dragonflyFile([dragonflyHead(), LAST, opcode]));
  const logs = ["dfaof-manifest 1\n", "DFAOF1\0\0"].map((head) => Buffer.from(head));
  for (const path of [folder, ...named, ...[renamed, gzipSync(renamed), ...packed, ...logs].map(saveFile)]) {
    expect((await importFile(path, table.url)).result).toMatch(/of Dragonfly.*run SAVE RDB on Dragonfly/);
  }
  expect((await importFile(saveFile(renamed), table.url, { isSalvaging: true })).result).toMatch(/SAVE RDB/);
  expect((await importFile(saveFile(dragonflyFile([dragonflyHead(), LAST, "26"])), table.url)).result).toMatch(
    /\(saved by Dragonfly\) has the unknown type 38 at offset \d+ \(import from its running server/,
  );
  expect(await table.ask("DBSIZE")).toBe(0);
});
