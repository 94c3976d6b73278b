/** Tests that an import considers its target idle only if expiries explain all changes to it. */

import { expect, test } from "vitest";
import { follow, newStateFile, startTableWithoutLogs, whileWriting } from "../../../support/backup/follow-bench.ts";
import { startProxy, startRedis, startTable, type TestEnd } from "../../../support/backup/import-bench.ts";

const KEYS = Array.from({ length: 2000 }, (_, index) => `k${index}`);
const startSilentRedis = () => startRedis(..."--user default on nopass ~* &* +@all -client".split(" "));

async function plan(url: string): Promise<string> {
  const source = await startRedis();
  await source.ask("SET", "new", "1");
  const run = follow(source, { url }, { stateFile: newStateFile(), deletesExtra: true, isDryRun: true });
  return [await run.result, ...run.lines].join("\n");
}

/**
 * Plans an import while a client runs `line` on one key after another in the target.
 * No key is written twice while the import watches the target.
 */
async function planUnderWrites(target: TestEnd, line: string, path = ""): Promise<string> {
  const commandOf = (index: number) => line.replace("KEY", `${KEYS[index % KEYS.length]}`).split(" ");
  await target.send(KEYS.map((_, index) => commandOf(index)));
  let count = 0;
  return await whileWriting(
    () => target.send([commandOf(count++), ["BLPOP", "nothing", "0.01"]]),
    () => plan(target.url + path),
  );
}

test.each([
  ["a table", startTable, /takes writes from other clients/],
  ["a table without PIKA LOGS", startTableWithoutLogs, /may take writes from other clients/],
])(
  "an import refuses a target in which a client runs HINCRBY on one key after another: %s",
  async (_, start, refusal) => {
    expect(await planUnderWrites(await start(), "HINCRBY KEY f 1")).toMatch(refusal);
  },
);

test.each([
  ["all databases", "", /takes writes from other clients/],
  ["one database", "/0", /may take writes from other clients/],
])(
  "an import detects INCRs in a target that also has a key in a second database (importing %s)",
  async (_, path, refusal) => {
    const table = await startTable();
    await table.send([
      ["SELECT", "1"],
      ["SET", "other", "1"],
      ["SELECT", "0"],
    ]);
    expect(await planUnderWrites(table, "INCR KEY", path)).toMatch(refusal);
  },
);

test("an import into one of several databases refuses a target in which locks come and go, but not one with writes to another", async () => {
  const table = await startTable();
  await table.send([
    ["SELECT", "1"],
    ["SET", "kept", "1"],
    ["SELECT", "0"],
  ]);
  expect(await planUnderWrites(table, "INCR KEY", "/1")).toMatch(/^true.*no writes seen/s);
  const lock = () =>
    table.send([
      ["SET", "lock", "1"],
      ["DEL", "lock"],
      ["BLPOP", "nothing", "0.01"],
    ]);
  expect(await whileWriting(lock, () => plan(`${table.url}/0`))).toMatch(/may take writes from other clients/);
  expect(await whileWriting(lock, () => plan(`${table.url}/2`))).toMatch(/^true/);
});

test("an import detects writes by the change counter of a target Redis that sends no notifications", async () => {
  const redis = await startSilentRedis();
  const write = () => redis.send(KEYS.map(() => ["INCR", "counter"]));
  expect(await whileWriting(write, () => plan(redis.url))).toMatch(/it has just counted/);
});

test("an import into one database ignores writes to another database of the target, even to a key of the same name", async () => {
  const table = await startTable();
  await table.send([
    ["SELECT", "1"],
    ["SET", "counter", "1"],
    ["SELECT", "0"],
  ]);
  expect(await planUnderWrites(table, "INCR counter", "/1")).toMatch(/^true.*no writes seen/s);
});

test("an import does not mistake expiring keys for writes in a target table without PIKA LOGS", async () => {
  const table = await startTableWithoutLogs();
  await table.send(KEYS.map((key, index) => ["SET", key, "v", "PX", `${10 * (index + 1)}`]));
  expect(await plan(table.url)).toMatch(/^true.*no writes seen/s);
});

test("an import refuses a target whose hashes changed during its first check, although they have fields that expire tomorrow", async () => {
  const table = await startTable();
  await table.send(
    KEYS.flatMap((key) => [
      ["HSET", key, "token", "1"],
      ["HEXPIRE", key, "86400", "FIELDS", "1", "token"],
    ]),
  );
  let [readingCount, count] = [0, 0];
  let isWatching = false;
  const url = await startProxy(table, (command) => {
    isWatching ||= command[1] === "TRACKING";
    if (command[1] !== "LOGS") return command;
    if (isWatching) readingCount++;
    return ["PIKA", "UNKNOWN"];
  });
  // Write only during the import's first check of the target, which ends with the second PIKA LOGS after it has begun to watch.
  const write = async () => {
    if (readingCount < 2) await table.ask("HINCRBY", `k${count++}`, "f", "1");
    await table.ask("BLPOP", "nothing", "0.05");
  };
  expect(await whileWriting(write, () => plan(url))).toMatch(/may take writes from other clients/);
});

test("without PIKA LOGS, an import resumes with a warning if expiring fields can explain the changes of the target's hashes", async () => {
  const [source, table, stateFile] = [await startRedis(), await startTableWithoutLogs(), newStateFile()];
  const keys = KEYS.slice(0, 200);
  await source.send(keys.map((key) => ["HSET", key, "name", "1", "token", "1"]));
  const first = follow(source, table, { stateFile });
  await first.copied();
  first.stop();
  await first.result;
  await table.send(keys.map((key, index) => ["HPEXPIRE", key, `${100 * (index + 1)}`, "FIELDS", "1", "token"]));
  const second = follow(source, table, { stateFile, isDryRun: true });
  expect([await second.result, ...second.lines].join("\n")).toMatch(/^true.*problem: .*the expiry of a field/s);
});

test("without PIKA LOGS, an import refuses to resume if hashes that have no expiring fields change in the target", async () => {
  const [source, table, stateFile] = [await startRedis(), await startTableWithoutLogs(), newStateFile()];
  await source.send(KEYS.map((key) => ["HSET", key, "f", "1"]));
  const first = follow(source, table, { stateFile });
  await first.copied();
  first.stop();
  await first.result;
  let count = 0;
  const write = () =>
    table.send([
      ["HINCRBY", `k${count++}`, "f", "1"],
      ["BLPOP", "nothing", "0.05"],
    ]);
  const result = await whileWriting(write, () => follow(source, table, { stateFile, isDryRun: true }).result);
  expect(result).toMatch(/may take writes from other clients/);
});
