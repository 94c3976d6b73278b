/** `pika import --follow` and `pika import finish` between real servers. */

import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { FeedListener } from "../../../../migrate/import/follow/ports.ts";
import { runFollow } from "../../../../migrate/import/follow/run-follow.ts";
import { ServerKeyspace } from "../../../../migrate/import/follow/server-keyspace.ts";
import { preflight } from "../../../../migrate/import/preflight.ts";
import { ScanPace } from "../../../../migrate/import/scan-pace.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import { readAddress } from "../../../../operator/redis/address.ts";
import { Server } from "../../../../operator/redis/server.ts";
import { createDeps, finish, follow, whileWriting } from "../../../support/backup/follow-bench.ts";
import { readAll, startProxy, startRedis, startTable } from "../../../support/backup/import-bench.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

test("import --follow copies a table's JSON and Bloom filter writes without a second full pass", async () => {
  const [source, target] = await Promise.all([startTable(), startTable()]);
  const stateFile = join(makeFolder(), "state.json");
  await source.send(["changed", "deleted"].map((name) => ["JSON.SET", name, "$", '{"n":1}']));
  // All nodes in this process share one id, so the target must be a different database.
  await target.ask("SELECT", "1");
  const run = follow(source, { ...target, url: `${target.url}/1` }, { stateFile });
  await run.copied();
  await source.send([
    ["JSON.NUMINCRBY", "changed", "$.n", "1"],
    ["JSON.DEL", "deleted"],
    ["BF.ADD", "filter", "a"],
  ]);
  expect([(await finish(stateFile)).result, await run.result]).toEqual([true, true]);
  expect(run.lines.join("\n")).not.toContain("full pass 2");
  const reads = [["JSON.GET", "changed"], ["BF.EXISTS", "filter", "a"], ["DBSIZE"]];
  expect(await target.send(reads)).toEqual(['{"n":2}', 1, 2]);
});

test("import --follow copies changes of every kind, and import finish succeeds only once the writes have stopped", async () => {
  const [redis, table] = await Promise.all([startRedis(), startTable()]);
  const stateFile = join(makeFolder(), "state.json");
  const names = ["deleted", "retyped", "extended", "persisted"];
  await redis.send(names.map((name) => ["SET", name, "old", "EX", "100"]));
  await redis.ask("XADD", "stream", "1-1", "f", "v");
  expect((await finish(stateFile)).result).toMatch(/^no import is running/);
  const run = follow(redis, table, { stateFile });
  await run.copied();
  expect(await follow(redis, table, { stateFile }).result).toMatch(/^another import is running/);
  await redis.send([
    ["DEL", "deleted", "retyped"],
    ["RPUSH", "retyped", "a"],
    ["EXPIRE", "extended", "5000"],
    ["PERSIST", "persisted"],
    ["XGROUP", "CREATE", "stream", "group", "0"],
  ]);

  const early = await whileWriting(
    () => redis.ask("INCR", "counter"),
    () => finish(stateFile),
  );
  expect(early.result).toBe('the source still takes writes: "counter"; the import keeps following');

  await redis.send([
    ["SELECT", "3"],
    ["SET", "late", "1"],
    ["SELECT", "0"],
  ]);
  const last = await finish(stateFile);
  expect([last.result, await run.result]).toEqual([true, true]);
  expect(last.lines.at(-1)).toBe("finished: the target has all data of the source");
  expect(await readAll(table)).toEqual(await readAll(redis));
  expect(await table.ask("TTL", "extended")).toBeGreaterThan(4000);
  expect(
    await table.send([
      ["SELECT", "3"],
      ["GET", "late"],
    ]),
  ).toContain("1");
  // A restarted Kubernetes Job must not overwrite the target, which applications are using by now.
  expect(await follow(redis, table, { stateFile, deletesExtra: true }).result).toMatch(/^this import has finished/);
});

test("import finish succeeds while keys expire, even if another database has keys with the same names", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const stateFile = join(makeFolder(), "s".repeat(110));
  const names = Array.from({ length: 500 }, (_, index) => `k${index}`);
  await source.send([...names.map((name) => ["SET", name, "lasting"]), ["SELECT", "1"]]);
  await source.send(names.map((name, index) => ["SET", name, "expiring", "PX", `${20 * (index + 1)}`]));
  const run = follow(source, target, { stateFile });
  await run.copied();
  expect([(await finish(stateFile)).result, await run.result]).toEqual([true, true]);
});

test("import finish leaves no marker key in a target that answers slowly", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await source.send([
    ["SET", "first", "1"],
    ["SELECT", "1"],
    ["SET", "second", "1"],
  ]);
  // The proxy delays each read of a marker key. One delay is shorter than the import's maintenance interval, and one is longer.
  const delays = new Map<string, string>();
  const url = await startProxy(target, (command) => {
    const [name, key = "", value = ""] = command;
    if (name === "SET" && /^\d+$/.test(value) && !delays.has(key)) delays.set(key, delays.size === 0 ? "0.2" : "1.1");
    const seconds = name === "GET" ? delays.get(key) : undefined;
    return seconds === undefined ? command : ["BLPOP", "absent", seconds];
  });
  const stateFile = join(makeFolder(), "state.json");
  const following = follow(source, { url }, { stateFile });
  await following.copied();
  expect([(await finish(stateFile)).result, await following.result, delays.size]).toEqual([true, true, 2]);
  const keys = await target.send([
    ["KEYS", "*"],
    ["SELECT", "1"],
    ["KEYS", "*"],
  ]);
  expect(keys).toEqual([["first"], "OK", ["second"]]);
});

test("an import deletes the target's extra keys only with --delete-extra, which a restart remembers for the same source", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const stateFile = join(makeFolder(), "state.json");
  await target.ask("SET", "extra", "1");
  expect(await follow(source, target, { stateFile, deletesExtra: true }).result).toMatch(/^the source is empty/);
  await source.ask("MSET", "kept", "1", "deleted", "1");
  expect(await follow(source, target, { stateFile }).result).toMatch(/^the target is not empty.*about 1 key/);
  const first = follow(source, target, { stateFile, deletesExtra: true });
  await first.copied();
  first.stop();
  expect(await first.result).toBe("stopped");
  expect((await finish(stateFile)).result).toMatch(/it has stopped/);

  await source.ask("RENAME", "deleted", "renamed");
  await source.ask("RENAME", "kept", "moved");
  const saved = readFileSync(stateFile, "utf8");
  writeFileSync(
    stateFile,
    JSON.stringify({ ...JSON.parse(saved), sourceHistory: undefined, sourceIdentity: "another process" }),
  );
  expect(await follow(source, target, { stateFile }).result).toMatch(/would now delete: 2 keys/);
  // A state file of 0.8.0 has no history, but its identity proves that the source has not restarted.
  writeFileSync(stateFile, JSON.stringify({ ...JSON.parse(saved), sourceHistory: undefined }));
  const second = follow(source, target, { stateFile });
  await second.copied();
  expect([(await finish(stateFile)).result, await second.result]).toEqual([true, true]);
  expect(await readAll(target)).toEqual(await readAll(source));
});

test("both import --follow and import finish fail if the target refuses a key, and the key is reported", async () => {
  const [redis, table] = await Promise.all([startRedis(), startTable()]);
  const stateFile = join(makeFolder(), "state.json");
  await redis.ask("SET", "k".repeat(70_000), "1");
  const run = follow(redis, table, { stateFile });
  await run.copied();
  const { result, lines } = await finish(stateFile);
  expect([result, await run.result]).toEqual([false, false]);
  expect(lines.at(-2)).toMatch(/^not copied: "k+"…: a table takes names of up to/);
});

test("the keys-per-second limit slows the initial copy, but neither changed keys nor import finish", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const stateFile = join(makeFolder(), "state.json");
  await source.send(Array.from({ length: 1000 }, (_, index) => ["SET", `key ${index}`, "v"]));
  const run = follow(source, target, { stateFile, maxKeysPerSecond: 1 });
  await waitFor(() => run.lines.includes("full pass 1: the first copy"));
  await source.send(Array.from({ length: 200 }, (_, index) => ["SET", `new ${index}`, "v"]));
  await waitFor(async () => ((await target.ask("KEYS", "new *")) as string[]).length === 200);
  expect(await target.ask("DBSIZE")).toBeLessThan(600);
  expect([(await finish(stateFile)).result, await run.result, await target.ask("DBSIZE")]).toEqual([true, true, 1200]);
});

test("import --follow refuses to restart after its feed has seen a loss of data", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const stateFile = join(makeFolder(), "state.json");
  const listeners: FeedListener[] = [];
  const feed = { description: "a test", isIntact: true, barrier: async () => {}, stop: () => {} };
  const createFeed = () => ({ ...feed, start: async (listener: FeedListener) => void listeners.push(listener) });
  await source.ask("SET", "k", "v");
  const { lines, deps } = createDeps();
  const options = { source, target, stateFile, deletesExtra: false, patienceSeconds: 20 };
  const result = runFollow(options, { ...deps, createFeed }).catch(messageOf);
  await waitFor(() => lines.some((line) => line.startsWith("full pass 1 done")));
  await source.ask("DEL", "k");
  listeners[0]?.onFailure(new OperatingError("SourceLost", "lost"));
  const refusal = /seems to have lost data.*would now delete: 1 key/;
  expect(await result).toMatch(refusal);
  expect(await follow(source, target, { stateFile }).result).toMatch(refusal);
});

async function openKeyspace() {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const clock = new SystemClock();
  const ends = {
    source: new Server(readAddress("source", source), clock),
    target: new Server(readAddress("target", target), clock),
  };
  onTestFinished(() => {
    for (const server of Object.values(ends)) server.close(new Error("the test has ended"));
  });
  const pace = new ScanPace(undefined, createDeps().deps);
  const keyspace = new ServerKeyspace(ends, await preflight(ends), {
    clock,
    pace,
    onStream: () => {},
    isAmbiguous: () => false,
  });
  const copy = (key: string) => keyspace.copy({ key: Buffer.from(key), isReplacing: true, mayBeWritten: false });
  return { source, target, copy };
}

test("copying a large key returns its remaining TTL, which bounds how long its next copy may be delayed", async () => {
  const { source, copy } = await openKeyspace();
  await source.ask("SET", "large", randomBytes(300_000).toString("latin1"), "EX", "1000");
  expect((await copy("large")).lifeMs).toBeGreaterThan(900_000);
});

test("a stall of the target does not extend a copied key's expiry", async () => {
  const { source, target, copy } = await openKeyspace();
  await source.ask("SET", "session", "1", "EX", "1000");
  await target.ask("CLIENT", "PAUSE", "2000", "WRITE");
  await copy("session");
  const [original, copied] = await Promise.all([source, target].map(({ ask }) => ask("PEXPIRETIME", "session")));
  expect(Math.abs(Number(copied) - Number(original))).toBeLessThan(1500);
});
