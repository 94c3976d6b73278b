/** Hashes with field expiries through `pika import` and `pika export`, whole and in pieces. */

import { join } from "node:path";
import { describe, expect, test } from "vitest";
import {
  importBetween,
  type Rewrite,
  startProxy,
  startRedis,
  startTable,
  type TestEnd,
} from "../../support/backup/import-bench.ts";
import { FAR_MS, numbered } from "../../support/backup/rdb-data.ts";
import {
  exportFile,
  importFile,
  key,
  rdbFile,
  saveFile,
  saveFrom,
  startFrom,
  text,
  time,
} from "../../support/backup/rdb-files.ts";
import { hasNewerServers, NEWER_SERVERS, programOf, startNewer } from "../../support/redis/field-servers.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const SIZES = { small: 6, large: 1500 };
/** Makes every value look too large for DUMP. */
const inPieces: Rewrite = (command) => (command[0] === "MEMORY" ? ["ECHO", "99000000"] : command);
const fieldsOf = (count: number) => numbered(2 * count).filter((_, i) => i % 2 === 0);

/** Writes the test hashes. A third of the fields have no expiry, and the others have one of seven expiry times. */
async function fill(end: TestEnd): Promise<TestEnd> {
  for (const [name, count] of Object.entries(SIZES)) {
    const timed = fieldsOf(count).filter((_, i) => i % 3 !== 0);
    await end.send([
      ["HSET", name, ...numbered(2 * count)],
      ...timed.map((field, i) => ["HPEXPIREAT", name, String(FAR_MS + (i % 7)), "FIELDS", "1", field]),
    ]);
  }
  return end;
}

function read(end: TestEnd): Promise<unknown[]> {
  return end.send([
    ["DBSIZE"],
    ...Object.entries(SIZES).flatMap(([name, count]) => [
      ["HMGET", name, ...fieldsOf(count)],
      ["HPEXPIRETIME", name, "FIELDS", String(count), ...fieldsOf(count)],
      ["PTTL", name],
    ]),
  ]);
}

describe.runIf(hasNewerServers)("hash field expiries with servers that support them", () => {
  test.each(Object.entries(NEWER_SERVERS))(
    "an import preserves them into a table and back: %s",
    async (_name, server) => {
      const [source, back, table] = await Promise.all([
        startNewer(server).then(fill),
        startNewer(server),
        startTable(),
      ]);
      const wanted = await read(source);
      for (const rewrite of [(command: readonly string[]) => command, inPieces]) {
        for (const end of [table, back]) await end.ask("FLUSHALL");
        expect((await importBetween(await startProxy(source, rewrite), table.url)).result).toBe(true);
        expect((await importBetween(await startProxy(table, rewrite), back.url)).result).toBe(true);
        expect([await read(table), await read(back)]).toEqual([wanted, wanted]);
      }
      await back.ask("FLUSHALL");
      expect((await importFile(await saveFrom(source), back.url)).result).toBe(true);
      expect(await read(back)).toEqual(wanted);
    },
  );

  test.each([false, true])(
    "Redis 7.4 and 8 load them from an exported RDB file (hash read in pieces: %s)",
    async (isInPieces) => {
      const [table, other] = await Promise.all([startTable().then(fill), startTable()]);
      const path = join(makeFolder(), "dump.rdb");
      const run = await exportFile(isInPieces ? await startProxy(table, inPieces) : table.url, path);
      expect([run.result, run.text]).toEqual([true, expect.stringContaining("needs Redis 7.4 or later")]);
      expect((await importFile(path, other.url)).text).toContain("RDB version 12");
      const loaded = await Promise.all(
        [NEWER_SERVERS.redis74, NEWER_SERVERS.redis8].map((one) => startFrom(path, programOf(one))),
      );
      for (const end of [other, ...loaded]) expect(await read(end)).toEqual(await read(table));
    },
  );

  test("an import sets them again if the target acknowledges and then loses them", async () => {
    const [source, target] = await Promise.all([startNewer(NEWER_SERVERS.redis8).then(fill), startTable()]);
    let leftCount = 7;
    const lose: Rewrite = (command) => (command[0] === "HPEXPIREAT" && leftCount-- > 0 ? ["PING"] : command);
    const run = await importBetween(await startProxy(source, inPieces), await startProxy(target, lose));
    expect([run.result, leftCount < 0, await read(target)]).toEqual([true, true, await read(source)]);
  });

  test.each([
    ["some", (field: string) => field.endsWith("2"), 2],
    ["all", () => true, 1],
  ])("an import succeeds if %s fields of a hash expire during its copy", async (_name, isSoon, keyCount) => {
    const [source, target] = await Promise.all([startNewer(NEWER_SERVERS.redis8).then(fill), startTable()]);
    const soon = fieldsOf(SIZES.large).filter(isSoon);
    await source.ask("HEXPIRE", "large", "9", "FIELDS", String(soon.length), ...soon);
    // Simulate a target whose clock is ahead: the proxy moves the near expiry times into the past.
    const early: Rewrite = (command) =>
      command[0] === "HPEXPIREAT" && Number(command[2]) < FAR_MS ? command.with(2, "1") : command;
    const run = await importBetween(await startProxy(source, inPieces), await startProxy(target, early));
    expect(run.text).not.toContain("not copied");
    expect(await target.send([["HLEN", "large"], ["DBSIZE"]])).toEqual([SIZES.large - soon.length, keyCount]);
  });
});

test("an import skips and reports a hash with field expiries if the target does not support them", async () => {
  const [table, redis] = await Promise.all([startTable().then(fill), startRedis()]);
  const run = await importBetween(table.url, redis.url);
  expect(run.text).toContain('not copied: "large": its fields have expiries, which need Redis 7.4');
  expect([run.result, await redis.ask("DBSIZE")]).toEqual([false, 0]);
});

test("an RDB import omits expired hash fields, and reads the expiry format of Redis 7.4's release candidates", async () => {
  const [table, redis] = await Promise.all([startTable(), startRedis()]);
  const field = (expiry: string, name: string) => [expiry, text(name), text("v")];
  const path = saveFile(
    rdbFile(12, [
      key("past", ["18", time(5), "02", field("01", "a"), field("00", "b")]),
      key("gone", ["18", time(5), "01", field("01", "a")]),
      key("candidate", ["16", "01", field(`81${FAR_MS.toString(16).padStart(16, "0")}`, "a")]),
    ]),
  );
  for (const end of [table, redis]) {
    await importFile(path, end.url);
    expect(
      await end.send([
        ["HKEYS", "past"],
        ["EXISTS", "gone"],
      ]),
    ).toEqual([["b"], 0]);
  }
  expect(await table.ask("HPEXPIRETIME", "candidate", "FIELDS", "1", "a")).toEqual([FAR_MS]);
});
