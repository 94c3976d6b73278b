/** Tests that a plain import, an export and a comparison succeed only for what they have checked. */

import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { compareAsText } from "../../support/backup/compare-bench.ts";
import { finish, follow, newStateFile } from "../../support/backup/follow-bench.ts";
import { importBetween, startProxy, startRedis, startTable, type TestEnd } from "../../support/backup/import-bench.ts";
import { exportFile, importFile, saveFrom } from "../../support/backup/rdb-files.ts";
import { drawValue } from "../../support/commands/random-values.ts";
import { asPika } from "../../support/redis/pika-stand-in.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const WRITTEN = /\nnot copied: the changes that clients have made to the source meanwhile; .*--follow/;
const UNCHECKED = /\nnot checked: whether the source was written meanwhile: .*--follow/;
const DENIED = ["EVAL", "return redis.error_reply('NOPERM denied')", "0"];

const parse = (lines: readonly string[]) => lines.map((line) => line.split(" "));
const failing = (text: RegExp) => ({ result: false, text: expect.stringMatching(text) });

/** Returns the URL of a proxy for `target` that runs `work` after the import has copied its keys, and before it ends. */
function afterCopy(target: TestEnd, work: () => Promise<unknown>): Promise<string> {
  let working: Promise<unknown> | undefined;
  return startProxy(target, (command) => {
    if (command[0] !== "EXISTS" || working !== undefined) return command;
    working = work().then(() => target.ask("LPUSH", "done", "1"));
    return ["BLPOP", "done", "0"];
  });
}

describe("keys that the target already has", () => {
  const COMMON = [
    ...["SET string new", "SET lasting v", "SET expiring v EX 1000", "SET type v", "RPUSH list a b", "SADD set a"],
    ...["HSET hash f v", "HSET fields f v", "ZADD zset 1 a", "XADD entries 1 f v", "XADD pending 1 f v"],
    ...["XGROUP CREATE pending g 0", "XREADGROUP GROUP g c STREAMS pending >", "SETRANGE large 20000 v"],
  ];
  const CHANGES = [
    ...["SET string old", "EXPIRE lasting 1000", "EXPIRE expiring 500", "DEL type", "SADD type v", "LSET list 1 c"],
    ...["SADD set b", "HSET hash f old", "HSET fields more v", "ZADD zset 2 a", "XADD entries 2 f v"],
    ...["XACK pending g 1", "SETRANGE large 19000 x"],
  ];

  test.each(["server", "file"])("are compared with those of a %s, and named if they differ", async (kind) => {
    const [source, table] = await Promise.all([startRedis(), startTable()]);
    const random = new Prng(1);
    const drawn = Array.from({ length: 20 }, (_, index) => drawValue(random, `key ${index}`, [1, 5, 140]));
    await source.send([...parse(COMMON), ["SET", "empty", ""], ...drawn.flat()]);
    const path = await saveFrom(source);
    const run = () => (kind === "file" ? importFile(path, table.url) : importBetween(source.url, table.url));
    expect([await run(), await run()]).toMatchObject([{ result: true }, { result: true }]);
    await table.send(parse(CHANGES));
    const { result, text } = await run();
    const named = [...text.matchAll(/^not copied: "(\w+)": the target's key differs/gm)].map(([, key]) => key);
    const changed = new Set(parse(CHANGES).map(([, key]) => key));
    expect([result, new Set(named), await table.ask("GET", "string")]).toEqual([false, changed, "old"]);
  });

  test("are compared if the reply to their RESTORE was lost", async () => {
    const [source, target] = await Promise.all([startRedis(), startRedis()]);
    await Promise.all([source.ask("SET", "k", "new"), target.ask("SET", "k", "old")]);
    let count = 0;
    const url = await startProxy(target, (command) => (command[1] === "k" && ++count === 1 ? "cut" : command));
    expect(await importBetween(source.url, url)).toEqual(failing(/"k": the target's key differs/));
  });
});

test.each([
  ["the target", /"k": the target's key differs/],
  ["the source", WRITTEN],
])("a resumed import notices a write to %s since the interruption", async (side, line) => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await source.ask("SET", "k", "v");
  const [stop, stateFile] = [new AbortController(), newStateFile()];
  const url = await startProxy(target, (command) => {
    if (command[0] === "EXISTS") stop.abort(new Error("stopped"));
    return command;
  });
  expect((await importBetween(source.url, url, { stateFile, signal: stop.signal })).result).toBe("stopped");
  await (side === "the source" ? source.ask("DEL", "k") : target.ask("SET", "k", "other"));
  expect(await importBetween(source.url, url, { stateFile })).toEqual(failing(line));
});

describe("a source that is written during a plain import", () => {
  test.each([
    ["Redis", startRedis, undefined],
    ["a table", startTable, undefined],
    ["Pika", startRedis, asPika("3.5.5")],
  ])("is reported for %s, but keys that expire are not", async (_, start, rewrite) => {
    const [source, target] = await Promise.all([start(), startRedis()]);
    await source.send([
      ["SET", "k", "v"],
      ...Array.from({ length: 200 }, (_, ms) => ["PSETEX", `${ms}`, `${ms + 1}`, "v"]),
    ]);
    const quiet = await startProxy(source, rewrite ?? ((command) => command));
    expect(await importBetween(quiet, target.url)).toMatchObject({ result: true });
    const watched = await afterCopy(target, () => source.ask("SET", "k", "newer"));
    expect(await importBetween(quiet, watched, { isReplacing: true })).toEqual(failing(WRITTEN));
  });

  test("is reported although a save has reset the count of changes, which alone is no write", async () => {
    const [source, target] = await Promise.all([startRedis(), startRedis()]);
    await source.ask("SET", "k", "v");
    const saving = await afterCopy(target, () => source.ask("SAVE"));
    expect(await importBetween(source.url, saving)).toMatchObject({ result: true });
    const writing = await afterCopy(target, () => source.send(parse(["DEL k", "SAVE"])));
    expect(await importBetween(source.url, writing)).toEqual(failing(WRITTEN));
  });

  test.each([
    ["Redis", startRedis, ["persistence", "commandstats"]],
    ["a table", startTable, ["LOGS"]],
  ])("is not ruled out if %s hides its counters", async (_, start, hidden) => {
    const [source, target] = await Promise.all([start(), startRedis()]);
    const url = await startProxy(source, (command) => (hidden.includes(command[1] ?? "") ? DENIED : command));
    expect(await importBetween(url, target.url)).toEqual(failing(UNCHECKED));
  });

  test("is told from the import's own writes to another database of the same server", async () => {
    const redis = await startRedis();
    await redis.ask("MSET", "k", "v", "other", "v");
    expect(await importBetween(`${redis.url}/0`, `${redis.url}/1`)).toMatchObject({ result: true });
    // The import lists the function libraries after its last key.
    const write = ["EVAL", "redis.call('SET', 'k', 'newer') return {}", "0"];
    const url = await startProxy(redis, (command) => (command[0] === "FUNCTION" ? write : command));
    expect(await importBetween(`${url}/0`, `${redis.url}/2`)).toEqual(failing(UNCHECKED));
  });
});

test("databases that the user may neither count nor select are not checked, and never empty", async () => {
  const [table, redis, stateFile] = [await startTable(), await startRedis(), newStateFile()];
  // INFO keyspace shows no keys if a leader is slow.
  const url = await startProxy(table, (command) => {
    if (command[0] === "SELECT" || command[1] === "KEYSPACE") return DENIED;
    return command[1] === "keyspace" ? ["ECHO", "# Keyspace\r\n"] : command;
  });
  const line = /not checked: whether the source has keys in database 1, 2, .* and 10 more/;
  await follow({ url }, redis, { stateFile }).copied();
  expect(await finish(stateFile)).toEqual({
    result: false,
    lines: expect.arrayContaining([expect.stringMatching(line)]),
  });
  await table.send(parse(["SELECT 3", "SET k v"]));
  expect(await importBetween(url, redis.url)).toEqual(failing(line));
  expect(await exportFile(url, join(makeFolder(), "dump.rdb"))).toEqual(failing(line));
  expect(await compareAsText(url, redis.url)).toEqual({ isEqual: false, text: expect.stringMatching(line) });
  expect(await importBetween(`${url}/0`, redis.url)).toMatchObject({ result: true });
});

test.each([
  ["KeyDB", "executable:/usr/bin/keydb-server"],
  ["Dragonfly", "dragonfly_version:df-v1.34.0"],
])("the expiries of elements in a running %s are not checked", async (name, field) => {
  const [source, table] = await Promise.all([startRedis(), startTable()]);
  await source.ask("SADD", "set", "a");
  const info = ["EVAL", "return redis.call('INFO', 'server') .. ARGV[1]", "0", `${field}\r\n`];
  const url = await startProxy(source, (command) => (command.join(" ") === "INFO server" ? info : command));
  const line = new RegExp(`not checked: whether elements of collections have expiries in ${name}; import its RDB file`);
  expect(await importBetween(url, table.url)).toEqual(failing(line));
});
