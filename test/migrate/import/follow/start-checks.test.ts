/** Tests that `pika import --follow` refuses to delete target keys that clearly belong to others, and reports what it deletes. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { compare } from "../../../support/backup/compare-bench.ts";
import { finish, follow, newStateFile, whileWriting } from "../../../support/backup/follow-bench.ts";
import { importBetween, startRedis, startTable } from "../../../support/backup/import-bench.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

describe.each([
  ["a table", startTable],
  ["Redis", startRedis],
])("an import into %s", (_, start) => {
  test("refuses to resume from a trial run's state file if the target has since been flushed and put to use", async () => {
    const [source, target, stateFile] = [await startRedis(), await start(), newStateFile()];
    await source.ask("SET", "counter", "old");
    const rehearsal = follow(source, target, { stateFile });
    await rehearsal.copied();
    rehearsal.stop();
    await rehearsal.result;
    await target.send([["FLUSHALL"], ["MSET", "counter", "live", "order", "live"]]);
    expect(await follow(source, target, { stateFile }).result).toMatch(
      /is no longer the target that this import filled/,
    );
    expect(await target.ask("MGET", "counter", "order")).toEqual(["live", "live"]);

    const forced = follow(source, target, { stateFile, overwritten: target.url });
    await forced.copied();
    expect((await finish(stateFile)).lines).toContain("the import has deleted 1 key that only the target had");
    expect(await target.ask("MGET", "counter", "order")).toEqual(["old", null]);
  });

  test("refuses a target that clients write to, so that swapped URLs cannot wipe the live server", async () => {
    const [fresh, live, stateFile] = [await startRedis(), await start(), newStateFile()];
    await fresh.ask("SET", "test", "1");
    await live.send([
      ["HSET", "user", "visits", "0"],
      ["SET", "order", "1"],
    ]);
    const write = () => live.ask("HINCRBY", "user", "visits", "1");
    const run = (deletesExtra: boolean) =>
      whileWriting(write, () => follow(fresh, live, { stateFile, deletesExtra }).result);
    const [plain, forced] = [await run(false), await run(true)];
    expect(plain).toMatch(/^the target is not empty.*about 2 keys.*takes writes.*not swapped/);
    expect(plain).not.toContain("--delete-extra");
    expect(forced).toMatch(/takes writes from other clients \("user" has just changed\)/);
    expect([await live.ask("DBSIZE"), existsSync(stateFile)]).toEqual([2, false]);
  });

  test("prints its plan and changes nothing in a dry run, and does not mistake expiring keys for writes", async () => {
    const [source, target, stateFile] = [await startRedis(), await start(), newStateFile()];
    await source.ask("SET", "new", "1");
    const expiring = Array.from({ length: 100 }, (_, index) => ["SET", `k${index}`, "v", "PX", `${100 * (index + 1)}`]);
    await target.send([["SET", "extra", "1"], ...expiring]);
    const run = follow(source, target, { stateFile, deletesExtra: true, isDryRun: true });
    expect(await run.result).toBe(true);
    expect(run.lines.join("\n")).toMatch(/^plan: overwrite .*\n {2}changes: .*, no writes seen\n.*\ndry run: nothing/m);
    const plain = await importBetween(source.url, target.url, { stateFile, isReplacing: true, isDryRun: true });
    expect(plain).toEqual({ result: true, text: expect.stringContaining("plan: copy all keys, and overwrite") });
    expect([await target.ask("MGET", "extra", "new"), existsSync(stateFile)]).toEqual([["1", null], false]);
  });
});

describe("a stopped import", () => {
  async function startStopped(path = "") {
    const [source, table, stateFile] = [await startRedis(), await startTable(), newStateFile()];
    await source.send(Array.from({ length: 5000 }, (_, index) => ["SET", `k${index}`, "v"]));
    const run = (more = {}, url = source.url + path) => follow({ url }, table, { stateFile, ...more });
    const first = run();
    // Stop the import while its writes are in flight.
    await waitFor(async () => Number(await table.ask("DBSIZE")) > 10);
    first.stop();
    await first.result;
    return { source, table, stateFile, run };
  }

  test("refuses to resume if other clients have written to the table, and warns if its state file cannot show that", async () => {
    const { table, stateFile, run } = await startStopped();
    await table.ask("SET", "order", "1");
    expect(await run({ deletesExtra: true }).result).toMatch(/it has logged 1 write since the import stopped/);
    expect(await table.ask("GET", "order")).toBe("1");
    writeFileSync(stateFile, JSON.stringify({ ...JSON.parse(readFileSync(stateFile, "utf8")), targetLogs: undefined }));
    const unchecked = run({ isDryRun: true });
    expect(await unchecked.result).toBe(true);
    expect(unchecked.lines).toContain("  problem: use of the target since the import stopped was not checked");
  });

  test("resumes only from its original source database, and ignores writes to other databases of the table", async () => {
    const { source, table, run } = await startStopped("/0");
    expect(await run({}, `${source.url}/9`).result).toMatch(/an import of the source's database 0, not 9/);
    await table.send([
      ["SELECT", "1"],
      ["SET", "other", "1"],
    ]);
    expect(await run({ isDryRun: true }).result).toBe(true);
  });
});

test("import and compare refuse a source and a target that are the same table under different users", async () => {
  const cluster = await startThreeNodes();
  cluster.setRules("app", "~* +@all -cluster -pkcluster");
  const [owner, user] = ["orders", "orders_app"].map(
    (login, node) => `redis://${login}:pw@127.0.0.1:${cluster.node(node).port}`,
  );
  expect((await importBetween(`${owner}`, `${user}`)).result).toBe("the source and the target are the same");
  await expect(compare(`${owner}`, `${user}`)).rejects.toThrow("are the same");
});

test("an import refuses to copy a replica into its master, and can resume from that replica after a failover", async () => {
  const [master, table] = await Promise.all([startRedis("--repl-diskless-sync-delay", "0"), startTable()]);
  const [replica, stateFile] = [await startRedis("--replicaof", "127.0.0.1", `${master.port}`), newStateFile()];
  await master.ask("SET", "k", "1");
  await waitFor(async () => (await replica.ask("GET", "k")) === "1");
  expect((await importBetween(replica.url, master.url)).result).toBe("the source and the target are the same");

  const first = follow(master, table, { stateFile });
  await first.copied();
  first.stop();
  await first.result;
  await replica.send([
    ["REPLICAOF", "NO", "ONE"],
    ["SET", "k", "2"],
  ]);
  const second = follow(replica, table, { stateFile });
  await second.copied();
  expect([(await finish(stateFile)).result, await table.ask("GET", "k"), await table.ask("DBSIZE")]).toEqual([
    true,
    "2",
    1,
  ]);
});
