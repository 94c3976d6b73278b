/** `finish` reports success for a target that has changed by itself, or through others, only after it has made it equal again. */

import { expect, onTestFinished, test } from "vitest";
import { workKeyOf } from "../../../../operator/redis/writer/work-keys.ts";
import { finish, follow, newStateFile } from "../../../support/backup/follow-bench.ts";
import { openEnd, startProxy, startRedis, type TestEnd } from "../../../support/backup/import-bench.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";

/** More than `finish` compares. */
const KEYS = Array.from({ length: 5000 }, (_, index) => `k${index}`);
const HALF = KEYS.slice(0, KEYS.length / 2);

async function startFollowing(target: Pick<TestEnd, "url">, keys = KEYS, expiry: readonly string[] = []) {
  const [source, stateFile] = [await startRedis(), newStateFile()];
  await source.send(keys.map((key) => ["SET", key, "v", ...expiry]));
  await follow(source, target, { stateFile }).copied();
  return { source, stateFile };
}

test.each([
  ["deleted", ["DEL", ...HALF]],
  ["overwritten", ["MSET", ...HALF.flatMap((key) => [key, "other"])]],
])("keys that were %s in the target are all copied again", async (_, command) => {
  const target = await startRedis();
  const { stateFile } = await startFollowing(target);
  await target.ask(...command);
  expect((await finish(stateFile)).result).toBe(true);
  expect(new Set((await target.ask("MGET", ...KEYS)) as string[])).toEqual(new Set(["v"]));
});

test("the counts reveal an extra key, and a work key that an earlier import has left is no difference", async () => {
  const target = await startRedis();
  const { stateFile } = await startFollowing(target, ["k"]);
  await target.ask("MSET", "extra", "1", String(workKeyOf(Buffer.from("large"), undefined).name), "unfinished");
  expect([(await finish(stateFile)).result, await target.ask("EXISTS", "extra")]).toEqual([true, 0]);
});

test("keys that a new leader lacks are copied again", async () => {
  const cluster = await startThreeNodes();
  onTestFinished(() => cluster.stop());
  const target = await openEnd(cluster.node(0).port);
  const { stateFile } = await startFollowing(target, ["c"]);
  cluster.move(1, 2);
  expect(await target.ask("GET", "c")).toBe(null);
  expect([(await finish(stateFile)).result, await target.ask("GET", "c")]).toEqual([true, "v"]);
});

test.each([
  [true, undefined],
  [false, "lost"],
])("finish gives %s for a target that hides its evictions, if the missing key is %s", async (isComplete, lost) => {
  const url = await startProxy(await startRedis(), (command) =>
    command[0] === "INFO" && ["memory", "stats"].includes(command[1] ?? "") ? ["NOSUCHCOMMAND"] : command,
  );
  const { source, stateFile } = await startFollowing({ url }, ["k"], ["EX", "1000"]);
  const target = await openEnd(Number(new URL(url).port));
  // The counts leave out a key that expires, and the sample leaves out a large one.
  await source.ask("SET", "lost", "v".repeat(300_000), "EX", "1000");
  await expect.poll(() => target.ask("EXISTS", "lost"), { timeout: 20_000 }).toBe(1);
  if (lost !== undefined) await target.ask("DEL", lost);
  const { result, lines } = await finish(stateFile);
  expect([result, lines.some((line) => line.startsWith('not copied: "lost"'))]).toEqual([isComplete, !isComplete]);
});
