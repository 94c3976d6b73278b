/**
 * Tests targets that lose or change keys during an import, by themselves or through other clients.
 * `finish` may report success only after it has made the target equal to the source again.
 */

import { describe, expect, test } from "vitest";
import { workKeyOf } from "../../../../operator/redis/writer/work-keys.ts";
import { reported, startSteps } from "../../../support/backup/final-steps-bench.ts";
import { finish, follow, newStateFile } from "../../../support/backup/follow-bench.ts";
import { openEnd, startProxy, startRedis, startTable, type TestEnd } from "../../../support/backup/import-bench.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** More keys than `finish` compares in its sample. */
const KEYS = Array.from({ length: 5000 }, (_, index) => `k${index}`);
const HALF = KEYS.slice(0, KEYS.length / 2);

async function startFollowing(target: Pick<TestEnd, "url">, keys = KEYS) {
  const [source, stateFile] = [await startRedis(), newStateFile()];
  await source.send(keys.map((key) => ["SET", key, "v"]));
  await follow(source, target, { stateFile }).copied();
  return { stateFile };
}

test.each([
  ["deleted", ["DEL", ...HALF]],
  ["overwritten", ["MSET", ...HALF.flatMap((key) => [key, "other"])]],
])("import finish copies keys again that were %s in the target", async (_, command) => {
  const target = await startRedis();
  const { stateFile } = await startFollowing(target);
  await target.ask(...command);
  expect((await finish(stateFile)).result).toBe(true);
  expect(new Set((await target.ask("MGET", ...KEYS)) as string[])).toEqual(new Set(["v"]));
});

describe.each([
  ["Redis", startRedis],
  ["a table", startTable],
])("import finish into %s", (_, start) => {
  test("repairs one overwritten value that its sample does not show", async () => {
    const [source, target, stateFile] = [await startRedis(), await start(), newStateFile()];
    // The sample has the newest keys and those from RANDOMKEY, which this proxy fixes to k0.
    const url = await startProxy(source, (command) => (command[0] === "RANDOMKEY" ? ["ECHO", "k0"] : command));
    await source.ask("SET", "old", "v");
    await follow({ url }, target, { stateFile }).copied();
    await source.ask("MSET", ...HALF.flatMap((key) => [key, "v"]));
    await target.ask("SET", "old", "other");
    expect([(await finish(stateFile)).result, await target.ask("GET", "old")]).toEqual([true, "v"]);
  });

  test("compares no further values if only the import has written", async () => {
    const [source, target, stateFile] = [
      await startRedis("--rename-command", "DUMP", ""),
      await start(),
      newStateFile(),
    ];
    const many = KEYS.slice(0, 1100);
    const lines = [
      "SET gone v",
      "XADD s 1 f v",
      "XADD s 2 f v",
      "XGROUP CREATE s g 0",
      "XREADGROUP GROUP g c COUNT 1 STREAMS s >",
    ];
    await source.send([
      ...lines.map((line) => line.split(" ")),
      ["RPUSH", "list", ...many],
      ["SADD", "set", ...many],
      ["HSET", "hash", ...many.flatMap((key) => [key, "v"])],
      ["ZADD", "zset", ...many.flatMap((key) => ["1", key])],
      ["EXPIRE", "zset", "1000"],
    ]);
    const run = follow(source, target, { stateFile });
    await run.copied();
    const changes = [
      "DEL gone",
      "SET brief v",
      "DEL brief",
      "SADD set more",
      "XACK s g 1",
      "XREADGROUP GROUP g d STREAMS s >",
    ];
    await source.send(changes.map((line) => line.split(" ")));
    expect((await finish(stateFile)).result).toBe(true);
    expect(run.lines.join("\n")).not.toMatch(/each value|every key|full pass 2/);
  });
});

test("import finish finds and deletes an extra key in the target, and ignores an earlier import's work key", async () => {
  const target = await startRedis();
  const { stateFile } = await startFollowing(target, ["k"]);
  await target.ask("MSET", "extra", "1", String(workKeyOf(Buffer.from("large"), undefined).name), "unfinished");
  expect([(await finish(stateFile)).result, await target.ask("EXISTS", "extra")]).toEqual([true, 0]);
});

test("import finish copies keys again that the target lost in a leader change", async () => {
  const cluster = await startThreeNodes();
  const target = await openEnd(cluster.node(0).port);
  const { stateFile } = await startFollowing(target, ["c"]);
  cluster.move(1, 2);
  expect(await target.ask("GET", "c")).toBe(null);
  expect([(await finish(stateFile)).result, await target.ask("GET", "c")]).toEqual([true, "v"]);
});

test.each([
  [true, undefined],
  [false, "lost"],
])(
  "if the target hides its eviction count, import finish looks for missing keys (success: %s, missing key: %s)",
  async (isComplete, lost) => {
    const url = await startProxy(await startRedis(), (command) => {
      // Let the key expire at once. Like an eviction, that is no write.
      if (command[0] === "RESTORE" && command[1] === lost) return command.slice(0, 5).with(2, "1");
      return command[0] === "INFO" && ["memory", "stats"].includes(command[1] ?? "") ? ["NOSUCHCOMMAND"] : command;
    });
    const [source, stateFile] = [await startRedis(), newStateFile()];
    // Hide the key "lost" from the other checks. The key counts leave it out, because it has a TTL.
    // The sample has only the newest keys and those from RANDOMKEY, which this proxy fixes to k0.
    const sourceUrl = await startProxy(source, (command) => (command[0] === "RANDOMKEY" ? ["ECHO", "k0"] : command));
    await source.ask("SET", "lost", "v", "EX", "1000");
    await follow({ url: sourceUrl }, { url }, { stateFile }).copied();
    await source.send(HALF.map((key) => ["SET", key, "v"]));
    const { result, lines } = await finish(stateFile);
    expect([result, lines.some((line) => line.startsWith('not copied: "lost"'))]).toEqual([isComplete, !isComplete]);
  },
);

test.each([
  ["no full pass if the keys agree", ["PING"], false],
  ["a full pass for an extra key", ["SET", "extra", "1"], true],
])("if the target shows no key count, import finish looks up every key: %s", async (_, change, hasPass) => {
  const [source, target, stateFile] = [await startRedis(), await startRedis(), newStateFile()];
  const url = await startProxy(target, (command) => (command[1] === "keyspace" ? ["INFO", "cpu"] : command));
  await source.ask("SET", "k", "v");
  const { lines } = follow(source, { url }, { stateFile });
  await waitFor(() => lines.includes("finish will look up every key: the target shows no count of its keys"));
  await target.ask(...change);
  expect([(await finish(stateFile)).result, await target.ask("KEYS", "*")]).toEqual([true, ["k"]]);
  expect(lines.some((line) => line.startsWith("full pass 2"))).toBe(hasPass);
});

test("the sample check of import finish compares the existence, type, length and expiry of large keys", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const differing = ["expiry", "length", "missing", "type"];
  const keys = [...differing, "equal"];
  for (const end of [source, target]) await end.send(keys.map((key) => ["SETRANGE", key, "300000", "v"]));
  await target.send(
    ["EXPIRE expiry 1000", "APPEND length v", "DEL missing type", "SADD type v"].map((line) => line.split(" ")),
  );
  const steps = await startSteps(source.url, target.url);
  for (const key of keys) steps.noteWritten(Buffer.from(key), 0);
  expect((await reported(steps.run())).differing).toEqual(differing);
});
