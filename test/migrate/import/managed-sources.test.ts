/** Tests imports from managed Redis services. A proxy in front of a real Redis imitates their differences. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import { compare } from "../../support/backup/compare-bench.ts";
import { startFeed } from "../../support/backup/feed-bench.ts";
import { finish, follow } from "../../support/backup/follow-bench.ts";
import { importBetween, startProxy, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { freePort } from "../../support/free-port.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

test("an import rereads its password file at each login, and retries until the file has the rotated password", async () => {
  const [redis, target, folder] = [await startRedis("--requirepass", "first"), await startRedis(), makeFolder()];
  const [passwordFile, stateFile] = [join(folder, "token"), join(folder, "state.json")];
  writeFileSync(passwordFile, "first\n");
  await redis.ask("AUTH", "first");
  const run = follow({ url: redis.url, passwordFile }, target, { stateFile });
  await run.copied();
  await redis.send([
    ["CONFIG", "SET", "requirepass", "second"],
    ["CLIENT", "KILL", "USER", "default"],
    ["SET", "k", "v"],
  ]);
  await waitFor(() => run.lines.some((line) => line.includes("WRONGPASS")));
  writeFileSync(passwordFile, "second\n");
  expect([(await finish(stateFile)).result, await target.ask("GET", "k")]).toEqual([true, "v"]);
});

test("the change feed uses RESP3 if the source refuses CLIENT TRACKING with REDIRECT", async () => {
  const redis = await startRedis();
  const url = await startProxy(redis, (command) => (command.includes("REDIRECT") ? ["NOSUCHCOMMAND"] : command));
  const { feed, take } = await startFeed(url);
  await redis.ask("MSET", "a", "1", "b", "2");
  expect([await take(), feed.description]).toEqual([{ keys: ["a", "b"], resets: [] }, "CLIENT TRACKING"]);
  await redis.ask("FLUSHALL");
  expect((await take()).resets).not.toEqual([]);
});

test("a server with cluster_enabled:1 is treated as a cluster, even if it reports redis_mode:standalone", async () => {
  const redis = await startRedis("--cluster-enabled", "yes", "--cluster-port", `${await freePort()}`);
  const url = await startProxy(redis, (command) =>
    command[1] === "server" ? ["ECHO", "redis_mode:standalone"] : command,
  );
  const server = new Server(readAddress("source", { url }), new SystemClock());
  expect((await identify(server).finally(() => server.close(new Error("done")))).isSharded).toBe(true);
});

test("compare and import fail if the source has function libraries but its FUNCTION command is renamed", async () => {
  const [redis, target] = await Promise.all([startRedis("--rename-command", "FUNCTION", "HIDDEN"), startRedis()]);
  expect((await compare(redis.url, target.url)).isEqual).toBe(true);
  await redis.ask("HIDDEN", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 1 end)");
  expect((await compare(redis.url, target.url)).findings).toMatchObject([
    { status: "unreadable", subject: "function" },
  ]);
  const stateFile = join(makeFolder(), "state.json");
  await follow(redis, target, { stateFile }).copied();
  expect((await finish(stateFile)).result).toBe(false);
});

test("an import preserves expiry times exactly, and compare accepts a key with the maximum expiry time", async () => {
  const [redis, table] = await Promise.all([startRedis(), startTable()]);
  await redis.send([
    ["SET", "small", "v", "EX", "1000"],
    ["SETRANGE", "large", "4500000", "v"],
    ["EXPIRE", "large", "1000"],
    ["SET", "last", "v", "PXAT", "9223372036854775807"],
  ]);
  expect((await importBetween(redis.url, table.url)).result).toBe(true);
  const reads = ["small", "large"].map((key) => ["PEXPIRETIME", key]);
  expect(await table.send(reads)).toEqual(await redis.send(reads));
  expect((await compare(redis.url, table.url)).findings).toEqual([]);
});

test("an imported key keeps its TTL if the target's clock is an hour ahead", async () => {
  const [redis, target] = await Promise.all([startRedis(), startRedis()]);
  await redis.ask("SET", "k", "v", "EX", "1000");
  const ahead = () => ["ECHO", `redis_version:7.0.0\r\nserver_time_usec:${1000 * (Date.now() + 3_600_000)}`];
  const url = await startProxy(target, (command) => (command[1] === "server" ? ahead() : command));
  expect((await importBetween(redis.url, url)).result).toBe(true);
  const [original, copied] = await Promise.all([redis, target].map(({ ask }) => ask("PEXPIRETIME", "k")));
  expect(Math.round((Number(copied) - Number(original)) / 60_000)).toBe(60);
});
