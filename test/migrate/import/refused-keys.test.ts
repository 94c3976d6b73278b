/**
 * Tests that a key that the source or target refuses is reported, and that the other keys are still copied.
 * Covers an import from a server, an export, and an import of the exported file.
 */

import { join } from "node:path";
import { expect, test } from "vitest";
import { runExport } from "../../../migrate/rdb/run-export.ts";
import { runFileImport } from "../../../migrate/rdb/run-file-import.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { ImportDeps } from "../../../operator/redis/patience.ts";
import { importBetween, startProxy, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const MIB = 1024 * 1024;
const asUser = (url: string) => url.replace("//", "//app:pw@");
const startWithUser = (rules: string) => startRedis(...`--user app on >pw ${rules}`.split(" "));

async function run(work: (deps: ImportDeps) => Promise<boolean>) {
  let text = "";
  const line = (more: string) => {
    text += `${more}\n`;
  };
  const deps = { clock: new SystemClock(), output: { line, status() {} }, random: () => 0 };
  const result = await work({ ...deps, signal: new AbortController().signal }).catch((error: Error) => error.message);
  return { result, text };
}

function exportTo(path: string, url: string) {
  return run((deps) => runExport({ source: { url }, path, patienceSeconds: 5, skipsFunctions: true }, deps));
}

test.each(["server", "file"])(
  "an import from a %s reports the keys that the target's user may not write, and copies the rest",
  async (kind) => {
    const [source, target] = await Promise.all([startRedis(), startWithUser("+@all ~app:*")]);
    await source.ask("MSET", "app:1", "1", "other", "2", "app:2", "3");
    await target.ask("SET", "app:2", "live");
    const [path, stateFile] = [join(makeFolder(), "dump.rdb"), join(makeFolder(), "state.json")];
    await exportTo(path, source.url);
    const options = { path, stateFile, isReplacing: false, isSalvaging: false, patienceSeconds: 5 };
    const outcome = await (kind === "server"
      ? importBetween(source.url, asUser(target.url))
      : run((deps) => runFileImport({ ...options, database: undefined, target: { url: asUser(target.url) } }, deps)));
    expect([outcome.result, outcome.text.match(/^not .*/gm)?.sort()]).toEqual([
      false,
      [
        expect.stringMatching(/^not copied: "app:2": .*differs/),
        expect.stringMatching(/^not copied: "other": .*NOPERM/),
      ],
    ]);
    expect(await target.ask("MGET", "app:1", "other", "app:2")).toEqual(["1", null, "live"]);
  },
);

test("an import reports a key whose name is too long, and treats user keys with the prefix pika-import: as normal keys", async () => {
  const [source, target] = await Promise.all([startRedis(), startTable()]);
  await source.ask("MSET", "k".repeat(70_000), "1", "pika-import:{1}mine", "2", "pika-import:probe", "3");
  await target.ask("SET", "pika-import:probe", "live");
  const { result, text } = await importBetween(source.url, target.url);
  expect([result, text.match(/^not .*/gm)?.sort()]).toEqual([
    false,
    [
      expect.stringMatching(/^not copied: "k{100}"…: .*65,535 bytes$/),
      expect.stringMatching(/"pika-import:probe": .*differs/),
    ],
  ]);
  expect(await target.ask("MGET", "pika-import:{1}mine", "pika-import:probe")).toEqual(["2", "live"]);
});

test("an import reports a key whose oversized element makes the target close the connection, and copies the rest", async () => {
  const [source, target] = await Promise.all([
    startRedis("--rdbcompression", "no"),
    startRedis("--proto-max-bulk-len", "2mb"),
  ]);
  await source.send([
    ["RPUSH", "huge", "a", "x".repeat(3 * MIB)],
    ["RPUSH", "large", "x".repeat(1.5 * MIB), "y".repeat(1.5 * MIB)],
    ["SET", "small", "1"],
  ]);
  expect(await importBetween(source.url, target.url, { patienceSeconds: 5 })).toEqual({
    result: false,
    text: expect.stringMatching(/has 2 of them, and 2 in all\nnot copied: "huge": .* a piece of 3 MiB[^\n]*\n$/),
  });
  expect(await target.ask("LLEN", "large")).toBe(2);
});

test("an import reports an oversized key if the target's protocol error always arrives before the connection closes", async () => {
  const [source, target] = await Promise.all([startRedis("--rdbcompression", "no"), startRedis()]);
  await source.send([
    ["RPUSH", "huge", "a", "x".repeat(3 * MIB)],
    ["RPUSH", "large", "x".repeat(1.5 * MIB), "y".repeat(1.5 * MIB)],
  ]);
  const closing = new WeakSet<object>();
  const url = await startProxy(target, (command, connection) => {
    // Redis executes nothing that follows a protocol error.
    if (closing.has(connection)) return "drop";
    if (command.every((part) => part.length < 2 * MIB)) return command;
    closing.add(connection);
    return ["EVAL", "return redis.error_reply('ERR Protocol error: invalid bulk length')", "0"];
  });
  expect(await importBetween(source.url, url)).toEqual({
    result: false,
    text: expect.stringMatching(/\nnot copied: "huge": .* a piece of 3 MiB[^\n]*\n$/),
  });
  expect([await target.ask("KEYS", "*"), await target.ask("LLEN", "large")]).toEqual([["large"], 2]);
});

test("an export skips and reports the keys and databases that its user may not read", async () => {
  const source = await startWithUser("+@all -select +select|0 +select|2 ~app:*");
  for (const database of ["0", "1", "2"])
    await source.send([
      ["SELECT", database],
      ["MSET", "app:1", "1", "other", "2"],
    ]);
  const { result, text } = await exportTo(join(makeFolder(), "dump.rdb"), asUser(source.url));
  expect(result).toBe(false);
  expect(text).toMatch(/wrote 2 keys .*; 4 could not be written\n/);
  expect(text).toMatch(/not written: database 1: .*\nnot written: "other": .*NOPERM/);
});
