/** Tests that streams with unusual states are copied unchanged by each of the three readers, into each kind of target. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import {
  importBetween,
  type Rewrite,
  readAll,
  startProgram,
  startProxy,
  startRedis,
  startTable,
  type TestEnd,
} from "../../../support/backup/import-bench.ts";
import { exportFile, importFile, saveFrom, startFrom } from "../../../support/backup/rdb-files.ts";
import { startBench } from "../../../support/backup/restore-bench.ts";
import { readTable } from "../../../support/clients/common-calls.ts";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../../../support/conda.ts";
import { canRun } from "../../../support/not-run.ts";
import { hasNewerServers, NEWER_SERVERS, startNewer } from "../../../support/redis/field-servers.ts";
import { asPika } from "../../../support/redis/pika-stand-in.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const KVROCKS = { name: "kvrocks", version: "2.14.0" };
const kvrocksProgram = condaProgramPath(KVROCKS, "kvrocks");
const hasKvrocks = canRun("streams in Kvrocks", existsSync(kvrocksProgram) || hasMicromamba() ? "" : MICROMAMBA_ADVICE);

const SIX = [1, 2, 3, 4, 5, 6].map((ms) => `XADD @ ${ms}-1 f v`);
const READ = [
  ...SIX,
  ...["XGROUP CREATE @ one 0", "XREADGROUP GROUP one ann COUNT 4 STREAMS @ >", "XGROUP CREATECONSUMER @ one idle"],
  ...["XGROUP CREATE @ two 0", "XREADGROUP GROUP two bob STREAMS @ >", "XCLAIM @ two eve 0 2-1 RETRYCOUNT 7"],
];
const STREAMS: Readonly<Record<string, readonly string[]>> = {
  read: READ,
  trimmed: [...READ, "XTRIM @ MINID 3"],
  deleted: [...READ, "XDEL @ 1-1 3-1 6-1"],
  drained: [...READ, "XTRIM @ MAXLEN 0"],
  counted: [...SIX, "XSETID @ 9-9 ENTRIESADDED 50 MAXDELETEDID 8-0", "XGROUP CREATE @ late 5-1 ENTRIESREAD 49"],
  empty: ["XADD @ MAXLEN 0 5-5 f v"],
  unused: ["XGROUP CREATE @ pika-import $ MKSTREAM"],
};
const COMMANDS = Object.entries(STREAMS).flatMap(([key, lines]) =>
  lines.map((line) => line.replace("@", key).split(" ")),
);

/** Starts a Redis without DUMP, so that an import has to rebuild every stream with commands. */
async function startSource(commands = COMMANDS): Promise<TestEnd> {
  const source = await startRedis("--rename-command", "DUMP", "");
  await source.send(commands);
  return source;
}

/** Makes a Redis 7.0 report version 5.0, and refuse what that version lacks. */
const asRedis5: Rewrite = (command) => {
  if (command.join() === "INFO,server") return ["ECHO", "redis_version:5.0.14\r\n"];
  return command.some((part) => /^(ENTRIESADDED|ENTRIESREAD|CREATECONSUMER|MINID)$/.test(part)) ? ["TOO-NEW"] : command;
};

/** Reads the stream state that all servers report alike: the entries, and each group's consumers and pending entries. */
async function readContents({ ask }: TestEnd): Promise<unknown[]> {
  const contents: unknown[] = [];
  for (const key of Object.keys(STREAMS)) {
    contents.push(key, await ask("XRANGE", key, "-", "+"));
    for (const [, group = ""] of (await ask("XINFO", "GROUPS", key)) as string[][]) {
      const consumers = (await ask("XINFO", "CONSUMERS", key, group)) as string[][];
      const pending = (await ask("XPENDING", key, group, "-", "+", "100")) as unknown[][];
      contents.push(
        group,
        consumers.map(([, name]) => name).sort(),
        pending.map((row) => row.toSpliced(2, 1)),
      );
    }
  }
  return contents;
}

test("streams are imported from a server and from an RDB file, including deleted entries that are still pending in a group", async () => {
  const [source, table, redis] = await Promise.all([startSource(), startTable(), startRedis()]);
  const runs = [await importBetween(source.url, table.url), await importFile(await saveFrom(source), redis.url)];
  expect(runs.map(({ result }) => result)).toEqual([true, true]);
  const expected = await readAll(source);
  expect([await readAll(table), await readAll(redis)]).toEqual([expected, expected]);
});

test("a restore rebuilds a stream with ordinary commands if the stream is too large for one RESTORE command", async () => {
  const bench = await startBench();
  // Consumers with long names make a stream too large for one RESTORE, also if it has no entries.
  const padding = ["trimmed", "deleted", "drained", "counted"].flatMap((key) => [
    ["XGROUP", "CREATE", key, "wide", "$"],
    ...Array.from({ length: 40 }, (_, i) => ["XGROUP", "CREATECONSUMER", key, "wide", String(i).padEnd(30_000, "x")]),
  ]);
  await bench.source.client.askAll([...COMMANDS, ...padding]);
  await bench.source.copy();
  await bench.source.seal();
  const rebuilt = new Set<string | undefined>();
  bench.filter = (text) => {
    for (const [, key] of text.matchAll(/XSETID\r\n\$\d+\r\n(\w+)\r\n/g)) rebuilt.add(key);
    return text;
  };
  await bench.restore();
  expect([...rebuilt].sort()).toEqual(["counted", "deleted", "drained", "trimmed"]);
  expect(await readTable(bench.client)).toEqual(await readTable(bench.source.client));
});

test("streams are imported into a Redis 5, which has no stream counters", async () => {
  const [source, old] = await Promise.all([startSource(), startRedis()]);
  expect((await importBetween(source.url, await startProxy(old, asRedis5))).result).toBe(true);
  expect(await readContents(old)).toEqual(await readContents(source));
});

test.runIf(hasNewerServers)("streams and their consumer group counters are imported into Redis 8", async () => {
  const [source, newer] = await Promise.all([startSource(), startNewer(NEWER_SERVERS.redis8)]);
  expect((await importBetween(source.url, newer.url)).result).toBe(true);
  expect(await readContents(newer)).toEqual(await readContents(source));
  expect(await newer.ask("XINFO", "GROUPS", "counted")).toEqual(await source.ask("XINFO", "GROUPS", "counted"));
});

describe.runIf(hasKvrocks)("Kvrocks", () => {
  test("works as the target of a stream import, and as the source of an import and an export", {
    timeout: 600_000,
  }, async () => {
    installCondaProgram(KVROCKS, "kvrocks");
    const started = [startSource(), startProgram(kvrocksProgram, ["--workers", "1"]), startTable()] as const;
    const [source, kvrocks, table] = await Promise.all(started);
    const runs = [await importBetween(source.url, kvrocks.url), await importBetween(kvrocks.url, table.url)];
    expect(runs.flatMap(({ text }) => text.match(/^not copied.*/gm) ?? [])).toEqual([]);
    const path = join(makeFolder(), "dump.rdb");
    expect((await exportFile(kvrocks.url, path)).result).toBe(true);
    const expected = await readContents(source);
    expect([await readContents(table), await readContents(await startFrom(path))]).toEqual([expected, expected]);
  });
});

test("a stream from an RDB file is imported into Pika 3.5, which has no XSETID", async () => {
  const [source, pika] = await Promise.all([startSource([["XADD", "plain", "1-1", "f", "v"]]), startRedis()]);
  expect((await importFile(await saveFrom(source), await startProxy(pika, asPika("3.5.5")))).result).toBe(true);
  expect(await readAll(pika)).toEqual(await readAll(source));
});

test.each(["XADD", "XSETID", "XCLAIM", "XTRIM", "XDEL"])(
  "a stream is imported correctly from an RDB file even if a command to the target is lost: %s",
  async (name) => {
    const lines = [...READ, "XACK @ two 5-1", "XDEL @ 1-1 3-1 5-1"];
    const [source, redis] = await Promise.all([startSource(lines.map((line) => line.split(" "))), startRedis()]);
    // Drop the command twice, because a stream with placeholder entries gets a second XSETID that would hide a single loss.
    let leftCount = 2;
    const url = await startProxy(redis, (command) => (command[0] === name && leftCount-- > 0 ? ["PING"] : command));
    expect((await importFile(await saveFrom(source), url)).result).toBe(true);
    expect([leftCount < 0, await readAll(redis)]).toEqual([true, await readAll(source)]);
  },
);

test("an import copies a stream that gets a new pending entry meanwhile, and reports that write", async () => {
  const [source, table] = await Promise.all([startSource(READ.map((line) => line.split(" "))), startTable()]);
  const deliver = `redis.call('XADD', '@', '*', 'f', 'v')
    redis.call('XREADGROUP', 'GROUP', 'two', 'bob', 'STREAMS', '@', '>')
    return redis.call(unpack(ARGV))`;
  const busy = await startProxy(source, (command) =>
    command[0] === "XRANGE" ? ["EVAL", deliver, "0", ...command] : command,
  );
  const { result, text } = await importBetween(busy, table.url);
  expect([result, text.match(/^not .{19}/gm)]).toEqual([false, ["not copied: the changes"]]);
  expect([await source.ask("XLEN", "@"), await table.ask("XLEN", "@")]).toEqual([7, 6]);
});
