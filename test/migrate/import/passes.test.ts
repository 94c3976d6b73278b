/** Tests that an import survives broken connections, lost writes and its own restart. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { importBetween, type Rewrite, readAll, startProxy, startRedis } from "../../support/backup/import-bench.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const numbered = (count: number) => Array.from({ length: count }, (_, i) => String(i));
const asString = (name: string) => [name, "new"];

/** Returns a proxy rule that applies `act` to the `nth` command called `name`, and passes all other commands on. */
function at(name: string, nth: number, act: Rewrite): Rewrite {
  let count = 0;
  return (command) => (command[0] === name && ++count === nth ? act(command) : command);
}

async function startPair(keyCount: number) {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await source.ask("MSET", ...numbered(keyCount).flatMap(asString));
  return { source, target };
}

async function startListPair(...targetOptions: readonly string[]) {
  const [source, target] = await Promise.all([
    startRedis("--rename-command", "DUMP", ""),
    startRedis(...targetOptions),
  ]);
  await source.ask("RPUSH", "list", ...numbered(1500));
  return { source, target };
}

test("an import retries after broken connections to the source and the target, and counts each key once", async () => {
  const { source, target } = await startPair(300);
  const from = await startProxy(
    source,
    at("DUMP", 100, () => "cut"),
  );
  const { result, text } = await importBetween(
    from,
    await startProxy(
      target,
      at("RESTORE", 150, () => "cut"),
    ),
  );
  expect(text).toMatch(/trying again for up to 20 s\n(.*\n)*copied 300 keys\n/);
  expect([result, await target.ask("DBSIZE")]).toEqual([true, 300]);
});

test("an import's final check copies a key again that the target acknowledged and then lost", async () => {
  const { source, target } = await startPair(20);
  const { result, text } = await importBetween(
    source.url,
    await startProxy(
      target,
      at("RESTORE", 10, () => ["PING"]),
    ),
  );
  expect(text).toContain("1 of them found missing by the check\n");
  expect([result, await readAll(target)]).toEqual([true, await readAll(source)]);
});

test("with --replace, an import repeats the writes from just before a broken connection, since they may be lost", async () => {
  const { source, target } = await startPair(1100);
  await target.ask("MSET", ...numbered(1100).flatMap((name) => [name, "old"]));
  const [lose, cut] = [at("RESTORE", 10, () => ["PING"]), at("RESTORE", 1090, () => "cut")];
  const failing = await startProxy(target, (command) => cut(lose(command) as string[]));
  expect((await importBetween(source.url, failing, { isReplacing: true })).text).toContain("copied 1,100 keys\n");
  expect(await target.ask("MGET", ...numbered(1100))).not.toContain("old");
});

test.each<[string, Rewrite]>([
  ["the reply to a piece is lost", () => "cut"],
  ["a failover drops a piece", () => ["EXISTS", "nothing"]],
])("a list that is imported in pieces has no duplicates or gaps if %s", async (_name, act) => {
  const { source, target } = await startListPair();
  expect((await importBetween(source.url, await startProxy(target, at("RPUSH", 2, act)))).result).toBe(true);
  expect(await readAll(target)).toEqual(await readAll(source));
});

test("an import copies a large list again if the target loses pieces just before the copy completes", async () => {
  const { source, target } = await startListPair();
  const trim = at("PERSIST", 1, ([, key = ""]) => ["LTRIM", key, "0", "9"]);
  expect((await importBetween(source.url, await startProxy(target, trim))).result).toBe(true);
  expect(await readAll(target)).toEqual(await readAll(source));
});

test("an import repeats its final check if that check is interrupted", async () => {
  const { source, target } = await startPair(20);
  // Turn the first EXISTS into a DEL. The reply is still 1, so the check sees the key just as the target loses it.
  const lose = at("EXISTS", 1, ([, key = ""]) => ["DEL", key]);
  const fail = at("EXISTS", 10, () => ["EVAL", "return redis.error_reply('TRYAGAIN later')", "0"]);
  const url = await startProxy(target, (command) => fail(lose(command) as string[]));
  expect([(await importBetween(source.url, url)).result, await target.ask("DBSIZE")]).toEqual([true, 20]);
});

test("an import reports a large list that changes faster than it can be copied, and leaves no partial copy", async () => {
  const { source, target } = await startListPair();
  const busy = await startProxy(source, (command) => (command[0] === "LLEN" ? ["RPUSH", "list", "more"] : command));
  const { result, text } = await importBetween(busy, target.url);
  expect(text).toContain('not copied: "list": the list changes faster than it can be copied in pieces\n');
  expect([result, await target.ask("DBSIZE")]).toEqual([false, 0]);
});

test("a stopped import resumes after its last completed page of keys", async () => {
  const { source, target } = await startPair(1500);
  const stateFile = join(makeFolder(), "state.json");
  const stopping = new AbortController();
  let restoreCount = 0;
  const url = await startProxy(target, (command) => {
    if (command[0] === "RESTORE" && ++restoreCount === 1200) stopping.abort(new Error("stopped"));
    return command;
  });
  const first = await importBetween(source.url, url, { stateFile, signal: stopping.signal });
  expect(first).toEqual({
    result: "stopped",
    text: expect.stringContaining("not finished: run the same command again"),
  });
  const state = readFileSync(stateFile, "utf8");
  expect((await importBetween(source.url, target.url, { stateFile })).result).toContain("belongs to another import");

  restoreCount = 10_000;
  const second = await importBetween(source.url, url, { stateFile });
  expect([second.result, await target.ask("DBSIZE"), existsSync(stateFile)]).toEqual([true, 1500, false]);
  expect(restoreCount - 10_000).toBeLessThan(600);

  // Pretend that the source has restarted. The saved SCAN cursor is then invalid, so the import must start over.
  writeFileSync(stateFile, state.replace(/"master":"/, '"master":"before'));
  restoreCount = 10_000;
  expect((await importBetween(source.url, url, { stateFile })).result).toBe(true);
  expect(restoreCount - 10_000).toBeGreaterThanOrEqual(1500);

  writeFileSync(stateFile, state.slice(0, 50));
  expect((await importBetween(source.url, url, { stateFile })).result).toContain("is not the state of an import");
});

test.each([
  ["under a work key that expires", []],
  ["under its own name, because the target has no RENAMENX", ["--rename-command", "RENAMENX", ""]],
])("the next run of an import completes a value that was half copied %s", async (_name, options) => {
  const { source, target } = await startListPair(...options);
  const url = await startProxy(
    target,
    at("RPUSH", 2, () => "cut"),
  );
  expect((await importBetween(source.url, url, { patienceSeconds: 0 })).result).toMatch(
    /^gave up after 0 s: the target at/,
  );
  const [workKey = ""] = (await target.ask("KEYS", "pika-import:*")) as string[];
  const isInPlace = options.length > 0;
  expect([await target.ask("EXISTS", "list"), await target.ask("TTL", workKey)]).toEqual(
    isInPlace ? [1, -1] : [0, expect.closeTo(86_400, -3)],
  );
  expect((await importBetween(source.url, url)).result).toBe(true);
  expect(await readAll(target)).toEqual(await readAll(source));
});
