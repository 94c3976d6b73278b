/** Tests that `finish` succeeds if and only if the source's writers have stopped and the import could see all keys. */

import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { finish, follow, startTableWithoutLogs, whileWriting } from "../../../support/backup/follow-bench.ts";
import { startRedis, startTable, type TestEnd } from "../../../support/backup/import-bench.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const STILL_WRITTEN = /^the source still takes writes: .*the import keeps following$/;

async function startFollowing(source: Pick<TestEnd, "url">, target: TestEnd): Promise<string> {
  const stateFile = join(makeFolder(), "state.json");
  await follow(source, target, { stateFile }).copied();
  return stateFile;
}

describe.each([
  ["a table", startTable],
  ["Redis", startRedis],
  ["Redis without tracking or events", () => startRedis(..."--user default on nopass ~* &* +@all -client".split(" "))],
])("an import from %s", (_, start) => {
  test("cannot finish while a client pushes to and pops from an empty queue, or keeps extending a TTL", async () => {
    const [source, target] = await Promise.all([start(), startRedis()]);
    await source.send([
      ["HSET", "session", "user", "1"],
      ["EXPIRE", "session", "1000"],
    ]);
    const stateFile = await startFollowing(source, target);
    const work = [["MULTI"], ["LPUSH", "queue", "job"], ["RPOP", "queue"], ["EXEC"]];
    for (const commands of [work, [["EXPIRE", "session", "1000"]]]) {
      // Pace the writes, because the feed gives up after 1,000 writes for which it has received no event.
      const write = async () => {
        await source.send(commands);
        await source.ask("BLPOP", "nothing", "0.02");
      };
      expect((await whileWriting(write, () => finish(stateFile))).result).toMatch(STILL_WRITTEN);
    }
    expect((await finish(stateFile)).result).toBe(true);
    expect(await target.ask("PEXPIRETIME", "session")).toBe(await source.ask("PEXPIRETIME", "session"));
  });
});

test.each([
  ["a table", startTable],
  ["a table without PIKA LOGS", startTableWithoutLogs],
])("import finish counts short-lived lock keys as writes, but not keys that expire: %s", async (_, start) => {
  const [source, target] = await Promise.all([start(), startRedis()]);
  await source.send(Array.from({ length: 500 }, (_, index) => ["SET", `k${index}`, "v", "PX", `${20 * (index + 1)}`]));
  const stateFile = await startFollowing(source, target);
  let id = 0;
  const lock = () => source.send([["MULTI"], ["SET", `lock:${++id}`, "1"], ["DEL", `lock:${id}`], ["EXEC"]]);
  expect((await whileWriting(lock, () => finish(stateFile))).result).toMatch(STILL_WRITTEN);
  expect((await finish(stateFile)).result).toBe(true);
});

describe.each([
  ["a table", startTable],
  ["Redis", startRedis],
])("an import of one database from %s, whose other database has keys,", (_, start) => {
  const PAUSE = ["BLPOP", "nothing", "0.02"];
  const UNCHECKED = /^not checked: whether the writes have stopped: .* came and went, .* in which database$/;

  /**
   * Starts an import of database 1 from a source that also has a key in database 0. The test's connection stays in database 0.
   */
  async function startBeside() {
    const source = await start();
    await source.ask("SET", "outside", "1");
    return { source, stateFile: await startFollowing({ url: `${source.url}/1` }, await startRedis()) };
  }

  test("does not report success while a client takes short-lived locks", async () => {
    const { source, stateFile } = await startBeside();
    await source.ask("SELECT", "1");
    let id = 0;
    const lock = () => source.send([["MULTI"], ["SET", `lock:${++id}`, "1"], ["DEL", `lock:${id}`], ["EXEC"], PAUSE]);
    const { result, lines } = await whileWriting(lock, () => finish(stateFile));
    expect([result, lines.filter((line) => line.startsWith("not "))]).toEqual([
      false,
      [expect.stringMatching(UNCHECKED)],
    ]);
  });

  test("does not report success while clients write to the other database, which could hide such a client", async () => {
    const { source, stateFile } = await startBeside();
    let id = 0;
    const work = () => source.send([["INCR", "outside"], ["SET", `lock:${++id}`, "1"], ["DEL", `lock:${id}`], PAUSE]);
    const { result, lines } = await whileWriting(work, () => finish(stateFile));
    expect([result, lines.filter((line) => line.startsWith("not "))]).toEqual([
      false,
      [expect.stringMatching(UNCHECKED)],
    ]);
  });

  test("finishes while keys expire in the other database", async () => {
    const { source, stateFile } = await startBeside();
    await source.send(
      Array.from({ length: 500 }, (_, index) => ["SET", `k${index}`, "v", "PX", `${20 * (index + 1)}`]),
    );
    expect((await finish(stateFile)).result).toBe(true);
  });
});

test("import finish reports unchecked writes if the source's user may not look into the other database", async () => {
  const source = await startRedis(..."--user app on nopass ~* &* +@all -select +select|1".split(" "));
  await source.ask("SET", "outside", "1");
  const stateFile = await startFollowing({ url: `redis://app:any@127.0.0.1:${source.port}/1` }, await startRedis());
  await source.send([
    ["SELECT", "2"],
    ["SET", "counter", "1"],
  ]);
  const count = () =>
    source.send([
      ["INCR", "counter"],
      ["BLPOP", "nothing", "0.02"],
    ]);
  const { result, lines } = await whileWriting(count, () => finish(stateFile));
  expect([result, lines]).toEqual([
    false,
    expect.arrayContaining([expect.stringMatching(/^not checked: .* in which database$/)]),
  ]);
});

test("with keyspace events, short-lived lock keys block import finish only if they are in an imported database", async () => {
  const source = await startRedis(
    ..."--notify-keyspace-events KA --user default on nopass ~* &* +@all -client".split(" "),
  );
  await source.ask("SET", "outside", "1");
  const stateFile = await startFollowing({ url: `${source.url}/1` }, await startRedis());
  let id = 0;
  const lock = () =>
    source.send([
      ["MULTI"],
      ["SET", `lock:${++id}`, "1"],
      ["DEL", `lock:${id}`],
      ["EXEC"],
      ["BLPOP", "nothing", "0.02"],
    ]);
  await source.ask("SELECT", "1");
  expect((await whileWriting(lock, () => finish(stateFile))).result).toMatch(STILL_WRITTEN);
  await source.ask("SELECT", "0");
  // The feed has never received most classes of keyspace events, so finish cannot confirm that the writes have stopped.
  const { result, lines } = await whileWriting(lock, () => finish(stateFile));
  expect([result, lines.filter((line) => line.startsWith("not "))]).toEqual([
    false,
    [expect.stringMatching(/^not checked: whether the writes have stopped/)],
  ]);
});

test("import finish does not mistake the expiring fields of a large hash for writes", async () => {
  const [source, target] = await Promise.all([startTable(), startTable()]);
  const fieldsOf = (group: number) => Array.from({ length: 10 }, (_, index) => `field ${group} ${index}`);
  const groups = Array.from({ length: 600 }, (_, group) => group);
  await source.send(
    groups.map((group) => ["HSET", "h", ...fieldsOf(group).flatMap((field) => [field, "v".repeat(50)])]),
  );
  await source.send(
    groups.map((group) => ["HPEXPIRE", "h", `${50 * (group + 1)}`, "FIELDS", "10", ...fieldsOf(group)]),
  );
  await source.ask("HSET", "h", "lasting", "v");
  const stateFile = await startFollowing(source, { ...target, url: `${target.url}/1` });
  expect((await finish(stateFile)).result).toBe(true);
});

test("import finish reports a new key that the source's user may not read, although the feed got no event for it", async () => {
  const [cluster, target] = await Promise.all([startThreeNodes(), startRedis()]);
  cluster.setRules("app", "~app:* &* +@all");
  const owner = await cluster.owner(0, "SET app:1 v");
  const stateFile = await startFollowing({ url: `redis://orders_app:pw@127.0.0.1:${cluster.node(0).port}` }, target);
  await owner.call("SET hidden v");
  const { result, lines } = await finish(stateFile);
  expect([result, lines]).toEqual([
    false,
    expect.arrayContaining([expect.stringMatching(/^not copied: "hidden": .*NOPERM/)]),
  ]);
});
