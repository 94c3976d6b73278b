/**
 * Tests that a table is closed to clients during a restore, with two real nodes and a manager. The test sends PKRESTORE itself.
 */

import { expect, onTestFinished, test } from "vitest";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const PROGRESS = { doneSlots: 4, totalSlots: 4, doneBytes: 9, totalBytes: 9, keyCount: 2, bytesPerSecond: 3 };
const LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

test("a table that is being restored serves only the restore's connection, even while no manager is running", async () => {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  await cluster.startManager();
  for (let i = 0; i < 2; i++) await cluster.startNode();
  await cluster.create({ slots: 4 });
  await cluster.putTable("clone", { slots: 4, restore: true });
  await cluster.whenReady(2);
  const connect = (node: number) => cluster.client(`node-${node}`);
  const [restore, user, waiter] = [connect(0), connect(1), connect(1)];
  // Retry after TRYAGAIN, because a busy machine can delay the heartbeats that PKRESTORE waits for.
  const step = (...words: string[]) =>
    waitFor(async () => {
      const reply = String(await restore.call("PKRESTORE", ...words).catch((error: Error) => error.message));
      return reply.startsWith("TRYAGAIN") ? undefined : reply;
    });

  await user.set("k", "v");
  await waitFor(async () => (await cluster.ask((client) => client.table("default"))).keys === 1);
  expect(await step("BEGIN")).toMatch(/^ERR table default has keys.* \[reason=TargetNotEmpty\]$/);
  await user.flushall();
  await waitFor(async () => (await cluster.ask((client) => client.table("default"))).keys === 0);
  const blocked = waiter.blpop("a", "b", "c", 0).catch((error: Error) => error.message);
  await waitFor(async () => (await user.info("clients")).includes("blocked_clients:1"));
  expect(await step("STATE")).toBe("none");
  expect(await step("BEGIN")).toBe("OK");
  await expect(user.get("k")).rejects.toThrow(/^LOADING/);
  // INFO must still say `loading:0`, because client libraries wait for that before they send any command.
  expect(await user.info()).toContain("\r\nloading:0\r\n");
  expect(await blocked).toMatch(/^LOADING/);
  for (const key of ["a", "b", "c", "d"]) await restore.multi().rpush(key, "x").rpush(key, "y").exec();
  expect(await restore.call("FUNCTION", "LOAD", LIBRARY)).toBe("lib");
  expect(await restore.eval("return redis.call('llen', KEYS[1])", 1, "b")).toBe(2);
  await expect(user.call("FCALL", "one", 0)).rejects.toThrow(/^LOADING/);
  expect(await step("END", JSON.stringify(PROGRESS))).toBe("OK");
  expect(await user.lrange("a", 0, -1)).toEqual(["x", "y"]);
  expect(await user.dbsize()).toBe(4);
  const { restore: shown } = await cluster.ask((client) => client.table("default"));
  expect(shown).toMatchObject({ state: "restored", progress: PROGRESS });

  cluster.manager.process.signal("SIGKILL");
  await cluster.manager.process.ended();
  for (const redis of [user, restore]) await redis.call("SELECT", "clone");
  await expect(user.flushall()).rejects.toThrow(/^LOADING/);
  expect(await restore.call("PKRESTORE", "BEGIN")).toBe("OK");
  expect(await restore.mset({ a: 1, b: 2, c: 3 })).toBe("OK");
  await expect(restore.call("PKRESTORE", "END", JSON.stringify(PROGRESS))).rejects.toThrow(/^TRYAGAIN no manager/);
  await expect(user.get("a")).rejects.toThrow(/^LOADING/);
});
