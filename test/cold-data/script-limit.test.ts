/** Checks that a script's waits for the disk do not count towards script-time-limit, but have a longer limit of their own. */

import { expect, test } from "vitest";
import { ColdNode } from "./cold-node.ts";
import { expand } from "./data.ts";
import { CALL_MS } from "./remote-disk.ts";

/** A script with 200 reads that each depend on the previous one, so it takes at least 200 times CALL_MS. */
const CHAIN = expand("EVAL <chain> 0");
const LIMIT_MS = 100 * CALL_MS;

async function openWithLimit(limitMs: number): Promise<ColdNode> {
  const cold = await ColdNode.open();
  await cold.ask(`CONFIG SET script-time-limit ${limitMs}`);
  return cold;
}

test("a script may wait for cold keys longer than script-time-limit", async () => {
  const cold = await openWithLimit(LIMIT_MS);
  expect(await cold.ask(CHAIN)).toBe(201);
  expect(cold.disk.takeUse().busyMs).toBeGreaterThan(1.5 * LIMIT_MS);
});

test("reads that block the thread do not count towards script-time-limit either", async () => {
  const cold = await ColdNode.openFast(1);
  await cold.ask("CONFIG SET script-time-limit 500");
  // While reads take less than 0.1 ms, the node does them synchronously on the command thread.
  cold.disk.store.faults.onReadSync = () => cold.disk.clock.stall(0.08);
  const script = "for i = 1, 4000 do redis.call('GET', 'string:' .. i) end return 1";
  const fromMs = cold.disk.clock.monotonicMs();
  expect(await cold.ask(["EVAL", script, "0"])).toBe(1);
  expect(cold.disk.clock.monotonicMs() - fromMs).toBeGreaterThan(550);
});

test("a script is rolled back once it has waited for the disk ten times as long", async () => {
  const cold = await openWithLimit(LIMIT_MS / 10);
  await expect(cold.ask(CHAIN)).rejects.toThrow("waited for the disk longer than 1000 ms");
  expect(await cold.ask("GET string:1")).toBe("1");
});

test("a script that loops after its cold reads still ends at script-time-limit", async () => {
  const cold = await openWithLimit(LIMIT_MS);
  const script = "for i = 1, 200 do redis.call('GET', 'string:' .. i) end while true do redis.call('TIME') end";
  const { clock } = cold.disk;
  const reply = cold.client.ask("EVAL", script, "0");
  await cold.disk.runUntil(() => cold.node.plane.engine.diskReadCount >= 200);
  const fromMs = clock.monotonicMs();
  // CPU work takes no virtual time, so let each reading of the clock advance it a little.
  const now = clock.monotonicMs.bind(clock);
  let workMs = 0;
  clock.monotonicMs = () => {
    workMs += 0.01;
    return now() + workMs;
  };
  await expect(cold.disk.run(reply)).rejects.toThrow("ran longer than script-time-limit");
  expect(clock.monotonicMs() - fromMs).toBeLessThan(1.2 * LIMIT_MS);
});
