/** Tests that two runs of `pika import --follow` can never write to the same database of a target. */

import { expect, onTestFinished, test } from "vitest";
import { findRival, TargetClaim } from "../../../../migrate/import/follow/target-claim.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { readAddress } from "../../../../operator/redis/address.ts";
import { Server } from "../../../../operator/redis/server.ts";
import { createDeps, finish, follow, newStateFile } from "../../../support/backup/follow-bench.ts";
import { importBetween, startRedis, startTable } from "../../../support/backup/import-bench.ts";
import { waitFor } from "../../../support/wait-for.ts";

test("a second import --follow into the same database is refused, unless --overwrite is given, which stops the first", async () => {
  const [one, other, table] = await Promise.all([startRedis(), startRedis(), startTable()]);
  await Promise.all([one.ask("SET", "first", "1"), other.ask("SET", "second", "1")]);
  const stateFile = newStateFile();
  const first = follow(one, table, { stateFile });
  await first.copied();
  const [target, second] = [{ url: `${table.url}/0` }, { stateFile: newStateFile(), deletesExtra: true }];
  expect(await follow(other, table, second).result).toMatch(/another pika import --follow is running into database 0/);
  await follow(other, { url: `${table.url}/1` }, { stateFile: newStateFile() }).copied();
  expect((await importBetween(other.url, table.url)).result).toBe(true);
  expect(await table.ask("MGET", "first", "second")).toEqual(["1", "1"]);

  const forced = follow(other, target, { ...second, overwritten: target.url });
  expect(await first.result).toMatch(/has taken over database 0/);
  await forced.copied();
  expect([(await finish(second.stateFile)).result, await table.ask("GET", "first")]).toEqual([true, null]);
  expect(await follow(one, table, { stateFile }).result).toMatch(/^another import has taken over the target/);
});

test("import --follow skips and reports a newly used source database if that database is in use in the target", async () => {
  const [source, empty, target] = await Promise.all([startRedis(), startRedis(), startRedis()]);
  const stateFile = newStateFile();
  const first = follow(source, target, { stateFile });
  await first.copied();
  const second = follow(empty, { url: `${target.url}/3` }, { stateFile: newStateFile() });
  await second.copied();
  await target.send([
    ["SELECT", "4"],
    ["SET", "theirs", "1"],
  ]);
  await source.send(
    ["3", "4"].flatMap((database) => [
      ["SELECT", database],
      ["SET", "late", "1"],
    ]),
  );
  await waitFor(() => first.lines.some((line) => line.startsWith("not copied: the source's database 3, because")));
  second.stop();
  expect(await second.result).toBe("stopped");
  expect([(await finish(stateFile)).result, await target.ask("KEYS", "*")]).toEqual([false, ["theirs"]]);
  await target.ask("SELECT", "3");
  expect(await target.ask("KEYS", "late")).toEqual(["late"]);
});

test("import finish reports a database that has keys only in the target, and keeps those keys", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const stateFile = newStateFile();
  await follow(source, target, { stateFile }).copied();
  await target.ask("SELECT", "3");
  await target.ask("SET", "theirs", "1");
  const { result, lines } = await finish(stateFile);
  expect([result, await target.ask("KEYS", "*")]).toEqual([false, ["theirs"]]);
  expect(lines).toContainEqual(expect.stringContaining("database 3 of the target"));
});

test("the claim key that a killed import leaves in the target does not block a new import", async () => {
  class HastyClock extends SystemClock {
    override after(_delayMs: number, run: () => void) {
      return super.after(0, run);
    }
  }
  const redis = await startRedis();
  const server = new Server(readAddress("target", redis), new SystemClock());
  onTestFinished(() => server.close(new Error("the test has ended")));
  const [killed, keyspaces] = [createDeps(), { targets: [server] }];
  await new TargetClaim("killed", { ...killed.deps, keyspaces }).start(() => {});
  killed.stop();
  const rival = await findRival(undefined, { ...createDeps().deps, clock: new HastyClock(), keyspaces });
  expect([rival, await redis.ask("DBSIZE")]).toEqual([undefined, 1]);
});
