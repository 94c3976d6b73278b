/** Tests that a real redis-server can load exported files, even if the source returns keys twice, changes or fails. */

import { execFile } from "node:child_process";
import { readdirSync, readFileSync, readlinkSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { hasDisputedEntry } from "../../../migrate/import/disputed-entries.ts";
import { type Rewrite, readAll, startProxy, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { FAR_MS, fillLarge, fillSmall, numbered, readEverything } from "../../support/backup/rdb-data.ts";
import { exportFile, importFile, startFrom } from "../../support/backup/rdb-files.ts";
import { seedOr } from "../../support/random-budget.ts";
import { asPika } from "../../support/redis/pika-stand-in.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const WRITTEN_MEANWHILE = /\nnot written: the changes that clients have made[^\n]*\n$/;
const SEED = seedOr(1);
const newPath = () => join(makeFolder(), "dump.rdb");

/** Makes every value look too large for DUMP, and for a read in one command. */
const inPieces: Rewrite = (command) => (command[0] === "MEMORY" ? ["ECHO", "99000000"] : command);

/** Returns a proxy rule that applies `act` to the `nth` command called `name`, and `inPieces` to all other commands. */
function at(name: string, nth: number, act: Rewrite): Rewrite {
  let count = 0;
  return (command) => (command[0] === name && ++count === nth ? act(command) : inPieces(command));
}

test(`both redis-server and pika import can load a table's RDB export (seed ${SEED})`, async () => {
  const [table, other] = await Promise.all([startTable(), startTable()]);
  await fillSmall(table, SEED);
  const path = newPath();
  const run = await exportFile(table.url, path);
  expect(run.text).toMatch(
    /^source: \S+, Pika cluster.*, 38 keys\n.*\/3, .*\nwrote 40 keys and 1 function library to \S+, .*B\n$/s,
  );
  expect([run.result, readdirSync(dirname(path)), statSync(path).mode & 0o777]).toEqual([true, ["dump.rdb"], 0o600]);
  expect((await importFile(path, other.url)).text).toMatch(/RDB version 10 of Pika cluster/);
  const expected = await readEverything(table);
  expect([await readEverything(await startFrom(path)), await readEverything(other)]).toEqual([expected, expected]);
});

test(`an export that reads values in pieces preserves all data (seed ${SEED})`, async () => {
  const table = await startTable();
  await fillSmall(table, SEED);
  const path = newPath();
  expect((await exportFile(await startProxy(table, inPieces), path)).result).toBe(true);
  expect(await readEverything(await startFrom(path))).toEqual(await readEverything(table));
});

test("an export never reads a large value with one command, and keeps a stream's deleted pending entries", async () => {
  const table = await startTable();
  await fillLarge(table);
  await table.ask("XDEL", "large stream", "7-1");
  const names = new Set<string | undefined>();
  const path = newPath();
  const url = await startProxy(table, (command) => {
    names.add(command[0]);
    return command;
  });
  expect((await exportFile(url, path)).result).toBe(true);
  expect(["DUMP", "GET", "HGETALL", "SMEMBERS"].filter((name) => names.has(name))).toEqual([]);
  const loaded = await startFrom(path);
  expect(await readAll(loaded)).toEqual(await readAll(table));
  expect(await loaded.ask("PEXPIRETIME", "large string")).toBe(FAR_MS);
});

test("an export writes only the database that its URL names, and can skip the functions", async () => {
  const table = await startTable();
  await fillSmall(table, SEED);
  const path = newPath();
  expect((await exportFile(`${table.url}/3`, path, { skipsFunctions: true })).result).toBe(true);
  const replies = await (await startFrom(path)).send([["DBSIZE"], ["FUNCTION", "LIST"], ["SELECT", "3"], ["GET", "k"]]);
  expect(replies).toEqual([0, [], "OK", "3"]);
});

test.each([
  ["SCAN", numbered(2500).map((name) => ["SET", name, "v"]), ["DBSIZE"]],
  ["HSCAN", [["HSET", "k", ...numbered(5000)]], ["HLEN", "k"]],
  ["SSCAN", [["SADD", "k", ...numbered(2500)]], ["SCARD", "k"]],
  ["ZSCAN", [["ZADD", "k", ...numbered(5000)]], ["ZCARD", "k"]],
])("an export writes no duplicates if a %s restarts from cursor 0", async (name, commands, count) => {
  const table = await startTable();
  await table.send(commands);
  let calls = 0;
  const url = await startProxy(table, (command) => {
    if (command[0] === name && ++calls === 3) return command.with(-3, "0");
    return name === "SCAN" ? command : inPieces(command);
  });
  const path = newPath();
  expect([(await exportFile(url, path)).result, calls > 3]).toEqual([true, true]);
  expect(await (await startFrom(path)).ask(...count)).toBe(2500);
});

test("an export rereads a value after a broken connection, and omits a value that is deleted while it is read", async () => {
  const table = await startTable();
  await table.send([
    ["HSET", "hash", ...numbered(3000)],
    ["SET", "other", "v"],
  ]);
  const [cutPath, deletedPath] = [newPath(), newPath()];
  const cut = await exportFile(
    await startProxy(
      table,
      at("HSCAN", 3, () => "cut"),
    ),
    cutPath,
  );
  expect([cut.result, cut.text]).toEqual([true, expect.stringContaining("trying again")]);
  expect(await readAll(await startFrom(cutPath))).toEqual(await readAll(table));
  const script = ["EVAL", "redis.call('DEL', KEYS[1]) return {'0', {}}", "1", "hash"];
  const deleted = await exportFile(
    await startProxy(
      table,
      at("HSCAN", 3, () => script),
    ),
    deletedPath,
  );
  expect(deleted.text).toMatch(/wrote 1 key .*; 1 expired or were deleted meanwhile/);
  expect(await readAll(await startFrom(deletedPath))).toEqual(await readAll(table));
});

test("an export reads a list that keeps changing with one command, or reports the list if it is too large for that", async () => {
  const table = await startTable();
  await table.send([
    ["RPUSH", "queue", ...numbered(2000)],
    ["SET", "other", "v"],
  ]);
  const growingWith = (estimate: string) =>
    startProxy(table, (command) => {
      if (command[0] === "MEMORY" && command[2] === "queue") return ["ECHO", estimate];
      return command[0] === "LLEN" ? ["RPUSH", "queue", "more"] : command;
    });
  const path = newPath();
  const whole = await exportFile(await growingWith("9000000"), path);
  expect([whole.result, whole.text]).toEqual([false, expect.stringMatching(WRITTEN_MEANWHILE)]);
  expect(await readAll(await startFrom(path))).toEqual(await readAll(table));
  const run = await exportFile(await growingWith("99000000"), path);
  expect(run.text).toMatch(/; 1 could not be written\nnot written: "queue": the list changes faster/);
  expect([run.result, await (await startFrom(path)).ask("KEYS", "*")]).toEqual([false, ["other"]]);
});

test("an exported stream can be loaded even if consumers read and acknowledged it during the export", async () => {
  const table = await startTable();
  await table.send([
    ...numbered(700).map((name) => ["XADD", "s", `1-${name}`, "f", name]),
    ["XGROUP", "CREATE", "s", "g", "0"],
    ["XREADGROUP", "GROUP", "g", "early", "COUNT", "600", "STREAMS", "s", ">"],
  ]);
  const script = `
    redis.call('XADD', KEYS[1], '2-0', 'f', 'v')
    redis.call('XACK', KEYS[1], 'g', '1-0', '1-500')
    redis.call('XCLAIM', KEYS[1], 'g', 'late', 0, '1-1', '1-501')
    redis.call('XREADGROUP', 'GROUP', 'g', 'late', 'STREAMS', KEYS[1], '>')
    return redis.call('XPENDING', KEYS[1], unpack(ARGV))`;
  const url = await startProxy(
    table,
    at("XPENDING", 2, (command) => ["EVAL", script, "1", ...command.slice(1)]),
  );
  const path = newPath();
  expect(await exportFile(url, path)).toEqual({ result: false, text: expect.stringMatching(WRITTEN_MEANWHILE) });
  const owners = [
    ["early", "598"],
    ["late", "101"],
  ];
  expect(await (await startFrom(path)).ask("XPENDING", "s", "g")).toEqual([699, "1-0", "1-699", owners]);
});

test("an export writes a stream that Redis 8.8 and Valkey 9.1 would misread, and warns about it", async () => {
  const table = await startTable();
  await table.ask("XADD", "s", "1-1", "f", "x".repeat(16_378));
  for (const url of [table.url, await startProxy(table, inPieces)]) {
    const path = newPath();
    const run = await exportFile(url, path);
    expect([run.result, run.text]).toEqual([
      false,
      expect.stringContaining(`warning: "s": Redis 8.8 and Valkey 9.1 misread`),
    ]);
    expect(await readAll(await startFrom(path))).toEqual(await readAll(table));
  }
});

test("an export avoids listpacks for a list that newer servers would otherwise misread", async () => {
  const redis = await startRedis("--rdbcompression", "no");
  await redis.ask("CONFIG", "SET", "list-max-listpack-size", "-5");
  await redis.ask("RPUSH", "l", "a", "x".repeat(16_378));
  const path = newPath();
  expect((await exportFile(redis.url, path)).result).toBe(true);
  expect(hasDisputedEntry(readFileSync(path))).toBe(false);
  expect(await readEverything(await startFrom(path))).toEqual(await readEverything(redis));
});

test("an export uses type-specific commands if the source has no DUMP", async () => {
  const redis = await startRedis("--rename-command", "DUMP", "");
  await fillSmall(redis, SEED);
  const path = newPath();
  expect((await exportFile(redis.url, path)).result).toBe(true);
  expect(await readEverything(await startFrom(path))).toEqual(await readEverything(redis));
});

test("a stopped or failed export keeps the existing file, and leaves no temporary file", async () => {
  const table = await startTable();
  await table.ask("SET", "k", "v");
  const path = newPath();
  writeFileSync(path, "old");
  const stop = new AbortController();
  const stopping = at("GETRANGE", 1, (command) => {
    stop.abort(new Error("stopped"));
    return command;
  });
  expect((await exportFile(await startProxy(table, stopping), path, { signal: stop.signal })).result).toBe("stopped");
  const broken = await startProxy(table, (command) => (command[0] === "SCAN" ? "cut" : command));
  expect((await exportFile(broken, path, { patienceSeconds: 0 })).result).toMatch(/^gave up after 0 s/);
  expect([readdirSync(dirname(path)), readFileSync(path, "utf8")]).toEqual([["dump.rdb"], "old"]);
});

test("an export announces that it replaces an existing file, and keeps that file if no key can be read", async () => {
  const redis = await startRedis();
  await redis.ask("SET", "k", "v");
  await redis.ask("ACL", "SETUSER", "other", "on", ">secret", "~other:*", "+@all");
  const path = newPath();
  writeFileSync(path, "old");
  const refused = await exportFile(redis.url.replace("//", "//other:secret@"), path);
  expect(refused.result).toMatch(/^no key could be exported, so \S+ is unchanged/);
  expect([refused.text, readFileSync(path, "utf8")]).toEqual([expect.stringContaining("NOPERM"), "old"]);
  const replaced = await exportFile(redis.url, path);
  expect([replaced.result, replaced.text]).toEqual([true, expect.stringContaining(`replacing ${path}, 3 B, of 20`)]);
});

test("an export writes through a link, and keeps the link", async () => {
  const table = await startTable();
  const [link, file] = [join(makeFolder(), "latest.rdb"), join(makeFolder(), "my dump.rdb")];
  symlinkSync(file, link);
  expect((await exportFile(table.url, link)).result).toBe(true);
  expect([readlinkSync(link), readFileSync(file, "latin1").slice(0, 5)]).toEqual([file, "REDIS"]);
});

test("an export refuses a directory, '-', a path in a missing directory, and swapped arguments", async () => {
  const table = await startTable();
  const folder = makeFolder();
  for (const path of [folder, "-"]) expect((await exportFile(table.url, path)).result).toMatch(/is not a regular file/);
  expect((await exportFile(table.url, join(folder, "no/dump.rdb"))).result).toMatch(
    /no\/dump.rdb cannot be written: ENOENT/,
  );
  expect((await exportFile("dump.rdb", table.url)).result).toBe(
    "the second argument is a URL: write pika export URL FILE",
  );
});

test("redis-cli --rdb and PSYNC get an error that suggests pika export", async () => {
  const table = await startTable();
  const run = promisify(execFile)("redis-cli", ["-h", "127.0.0.1", "-p", String(table.port), "--rdb", newPath()]);
  await expect(run).rejects.toThrow(/SYNC with master failed: -ERR .*'pika export URL dump.rdb'/);
  expect(await table.ask("PSYNC", "?", "-1")).toEqual({ error: expect.stringContaining("pika export") });
});

test.each(["3.5.5", "4.0.0"])("streams of Pika %s are exported, unless they are deleted meanwhile", async (version) => {
  const pika = await startRedis();
  await pika.send([...["kept", "deleted"].map((key) => ["XADD", key, "1-1", "f", "v"]), ["SET", "string", "v"]]);
  const rewrite = asPika(version);
  const deletion = ["EVAL", "redis.call('DEL', 'deleted') return {}", "0"];
  const url = await startProxy(pika, (command) =>
    command[0] === "XRANGE" && command[1] === "deleted" ? deletion : rewrite(command),
  );
  const path = newPath();
  const { result, text } = await exportFile(url, path);
  expect([result, text]).toEqual([false, expect.stringMatching(/wrote 2 keys .*; 1 expired or were deleted/)]);
  expect(text).toMatch(WRITTEN_MEANWHILE);
  const loaded = await startFrom(path);
  expect(await readAll(loaded)).toEqual(await readAll(pika));
  expect(await loaded.ask("PTTL", "kept")).toBe(-1);
});
