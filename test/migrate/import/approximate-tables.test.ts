/** Imports, comparisons and their guards do not trust the counts of a table with `keyCount: Approximate`. */

import { expect, onTestFinished, test } from "vitest";
import { compareAsText } from "../../support/backup/compare-bench.ts";
import { finish, follow, newStateFile } from "../../support/backup/follow-bench.ts";
import { importBetween, openEnd, type Rewrite, startProxy, startRedis } from "../../support/backup/import-bench.ts";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { APPROXIMATE, addPhantomKeys, holdSweeps } from "../../support/nodes/phantom-keys.ts";

const refuse =
  (...words: string[]): Rewrite =>
  (command) =>
    words.includes(command[1] ?? "") ? ["NOSUCH"] : command;

/**
 * Starts an empty table whose approximate key counts are above zero in the given databases.
 * The counts stay wrong until `resume` lets the table's sweeps run.
 */
async function startInexact(...databases: number[]) {
  const node = await LiveNode.start({ ...APPROXIMATE, slots: 1 });
  onTestFinished(() => node.stop());
  const resume = holdSweeps(node);
  for (const database of databases) await addPhantomKeys(node, database);
  return { ...(await openEnd(node.port)), node, resume };
}

test.each([
  ["every command", []],
  ["no PIKA KEYSPACE", ["KEYSPACE"]],
  ["neither PIKA KEYSPACE nor INFO stats", ["KEYSPACE", "stats"]],
])("import and compare ignore a database that only the counts show, for a user with %s", async (_, words) => {
  const [table, redis] = [await startInexact(5), await startRedis("--databases", "4")];
  const url = await startProxy(table, refuse(...words));
  await table.send([
    ["SELECT", "3"],
    ["SET", "k", "v"],
  ]);
  expect(await importBetween(url, redis.url)).toMatchObject({ result: true });
  expect(await compareAsText(url, redis.url)).toMatchObject({ isEqual: true });
  await table.send([
    ["SELECT", "5"],
    ["SET", "k", "v"],
  ]);
  expect(await importBetween(url, redis.url)).toMatchObject({
    result: false,
    text: expect.stringContaining("database 5"),
  });
  expect(await compareAsText(url, redis.url)).toMatchObject({ isEqual: false });
});

test("import finish succeeds without a second full pass while the target's counts are too high", async () => {
  const [source, target, stateFile] = [await startRedis(), await startInexact(0, 5), newStateFile()];
  await source.ask("SET", "k", "v");
  const run = follow(source, target, { stateFile });
  await run.copied();
  await addPhantomKeys(target.node, 6);
  const { result, lines } = await finish(stateFile);
  expect([result, await target.ask("GET", "k")]).toEqual([true, "v"]);
  expect(lines).toContain("the target's key counts are still approximate, so each key is looked up");
  expect(run.lines.join("\n")).not.toMatch(/full pass 2|shows no count/);
});

test("import finish copies a lost key again although the target's count equals the source's", async () => {
  const [source, target, stateFile] = [await startRedis(), await startInexact(0), newStateFile()];
  // Keep the lost keys out of the sample that finish compares.
  // The sample has the newest keys and those from RANDOMKEY, which this proxy fixes to k0.
  const url = await startProxy(source, (command) => (command[0] === "RANDOMKEY" ? ["ECHO", "k0"] : command));
  const lost = Array.from({ length: Number(await target.ask("DBSIZE")) }, (_, index) => `lost${index}`);
  await source.send(lost.map((key) => ["SET", key, "v"]));
  await follow({ url }, target, { stateFile }).copied();
  await source.send(Array.from({ length: 2500 }, (_, index) => ["SET", `k${index}`, "v"]));
  await target.ask("DEL", ...lost);
  expect([(await finish(stateFile)).result, await target.ask("EXISTS", ...lost)]).toEqual([true, lost.length]);
});

test("import finish does not take a corrected count of the source for expiries that explain a short-lived key", async () => {
  const [source, target, stateFile] = [await startInexact(0), await startRedis(), newStateFile()];
  let onCounted: (() => void) | undefined;
  const url = await startProxy(source, (command) => {
    if (command[0] === "RANDOMKEY") onCounted?.();
    return refuse("LOGS")(command);
  });
  await source.ask("SET", "k", "v");
  await follow({ url }, target, { stateFile }).copied();
  // Create and delete a key at RANDOMKEY, which finish sends after its first count and before it waits for the sweep.
  onCounted = () => {
    onCounted = undefined;
    void source.send([["MULTI"], ["SET", "lock", "1"], ["DEL", "lock"], ["EXEC"]]).then(source.resume);
  };
  expect((await finish(stateFile)).result).toMatch(/^the source still takes writes: 1 key came and went or expired/);
});
