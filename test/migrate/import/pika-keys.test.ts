/** Tests the special cases of imports from and into Pika: how its keys are listed, and which values it cannot store. */

import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Journal, type Position, START } from "../../../migrate/import/journal.ts";
import { KeyPages } from "../../../migrate/import/key-pages.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import { importBetween, readAll, startProxy, startRedis } from "../../support/backup/import-bench.ts";
import { asPika } from "../../support/redis/pika-stand-in.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

test.each(["one run", "a new run for each page"])(
  "KeyPages lists each key of a Pika server exactly once, in %s",
  async (runs) => {
    const pika = await startRedis();
    const names = Array.from({ length: 1001 }, (_, i) => `\xff${i}`);
    await pika.send([
      ["MSET", ...names.flatMap((name) => [`s${name}`, "v"])],
      ...names.map((name) => ["XADD", `x${name}`, "*", "f", "v"]),
      ["SADD", "_internal:slotkey:4migrate:7", "of Codis"],
    ]);
    const url = await startProxy(pika, asPika("3.5.5"));
    const source = new Server(readAddress("source", { url }), new SystemClock());
    onTestFinished(() => source.close(new Error("done")));
    const facts = await identify(source);
    const journal = new Journal("job", join(makeFolder(), "state.json"));
    const pages = new KeyPages(source, facts);
    const listed: string[] = [];
    for (let position: Position = START; ; position = journal.read() as Position) {
      const page = await (runs === "one run" ? pages : new KeyPages(source, facts)).read(position);
      if (page === undefined) break;
      expect(page.keys.length).toBeLessThanOrEqual(1000);
      listed.push(...page.keys.map((key) => key.toString("latin1")));
      journal.write({ ...position, ...page.next });
    }
    expect(listed.sort()).toEqual(names.flatMap((name) => [`s${name}`, `x${name}`]).sort());
  },
);

test("an import fails if Pika refuses KEYS, which alone lists streams, unless that version has no streams", async () => {
  const [pika, target] = await Promise.all([startRedis(), startRedis()]);
  await pika.ask("SET", "k", "v");
  const refusing = async (version: string, error: string) => {
    const rewrite = asPika(version);
    const refusal = ["EVAL", "return {err = ARGV[1]}", "0", error];
    const url = await startProxy(pika, (command) => (command[0] === "KEYS" ? refusal : rewrite(command)));
    return [(await importBetween(`${url}/0`, target.url)).result, await target.ask("DEL", "k")];
  };
  expect(await refusing("3.5.5", "NOPERM no")).toEqual([expect.stringMatching(/^only KEYS lists .*NOPERM/), 0]);
  expect(await refusing("3.5.2", "ERR syntax error")).toEqual([true, 1]);
  expect(await refusing("3.3.6", "NOPERM no")).toEqual([true, 1]);
});

test("an import skips a Pika 3 key that has two types at once, and reports it once", async () => {
  const [pika, target] = await Promise.all([startRedis(), startRedis()]);
  await pika.send([
    ["MSET", "empty", "", "plain", "v"],
    ["HSET", "empty#2", "f", "v"],
    ["HSET", "hash", "f", "v"],
    ["XADD", "hash#2", "*", "f", "v"],
  ]);
  const { result, text } = await importBetween(await startProxy(pika, asPika("3.5.5")), target.url);
  expect(text.split("\n").slice(-4, -1)).toEqual([
    "the source has 3 keys; the target has 1 of them, and 1 in all",
    'not copied: "empty": it has several types at once: string, hash',
    'not copied: "hash": it has several types at once: hash, stream',
  ]);
  expect([result, await target.ask("KEYS", "*")]).toEqual([false, ["plain"]]);
});

test.each(["3.5.5", "4.0.0"])("an import copies streams and -inf scores from Pika %s", async (version) => {
  const [pika, target] = await Promise.all([startRedis(), startRedis()]);
  await pika.ask("XADD", "stream", "1-1", "f", "v");
  await pika.ask("ZADD", "zset", "-inf", "lowest", "1", "other");
  expect((await importBetween(await startProxy(pika, asPika(version)), target.url)).result).toBe(true);
  expect(await readAll(target)).toEqual(await readAll(pika));
});

test("an import into Pika 3 reports values that Pika cannot store, and keeps an existing stream", async () => {
  const [source, pika] = await Promise.all([startRedis(), startRedis()]);
  await source.send([
    ["SET", "far", "v", "EXAT", String(2 ** 32)],
    ...["expiring", "grouped", "own"].map((key) => ["XADD", key, "1-1", "f", "new"]),
    ["EXPIRE", "expiring", "1000"],
    ["XGROUP", "CREATE", "grouped", "group", "0"],
    ["XADD", "empty", "MAXLEN", "0", "*", "f", "v"],
  ]);
  await pika.ask("XADD", "own", "1-1", "f", "old");
  const before = await readAll(pika);
  const { result, text } = await importBetween(source.url, await startProxy(pika, asPika("3.5.5")));
  expect(text.match(/(?<=not copied: ).*/g)?.sort()).toEqual([
    '"empty": a stream of Pika cannot be empty',
    '"expiring": a stream of Pika cannot expire',
    '"far": this Pika keeps no expiry that ends after January 2038',
    '"grouped": a stream of Pika cannot have consumer groups',
    expect.stringMatching(/^"own": the target's key differs/),
  ]);
  expect([result, await readAll(pika)]).toEqual([false, before]);
});

test("an import to or from Pika 4.0 reports a key whose name Pika truncates at a zero byte", async () => {
  const [source, pika, target] = await Promise.all([startRedis(), startRedis(), startRedis()]);
  const url = await startProxy(pika, asPika("4.0.0"));
  await source.send([
    ["SET", "cut\0off", "v"],
    ["SET", "whole\0", "v", "EX", "1000"],
  ]);
  expect(await importBetween(source.url, url)).toEqual({
    result: false,
    text: expect.stringContaining('not copied: "cut\\x00off": this Pika would lose'),
  });
  await pika.ask("SET", "cut\0off", "v");
  expect(await importBetween(url, target.url)).toEqual({
    result: false,
    text: expect.stringContaining('not copied: "cut\\x00": this Pika lists'),
  });
  expect(await readAll(target)).toEqual({ "whole\0": ["string", expect.any(String), true] });
});
