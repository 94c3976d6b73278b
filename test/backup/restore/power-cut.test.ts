/** Tests that a successful restore is durable, and that a restore notices the loss of keys that expire. */

import { expect, onTestFinished, test, vi } from "vitest";
import { JOURNAL_KEY } from "../../../backup/restore/journal.ts";
import { ReplicaWaits } from "../../../node/calls/multi-slot/replica-waits.ts";
import { SlotTime } from "../../../node/shard/time/slot-time.ts";
import { failureOf, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const HOUR_MS = 3_600_000;
const KEYS = Array.from({ length: 200 }, (_, i) => `key-${i}`);

async function startFilled(expiry: readonly (string | number)[] = [], shapes = {}): Promise<RestoreBench> {
  const bench = await startBench(shapes);
  await bench.source.client.askAll(KEYS.map((key) => ["SET", key, key, ...expiry]));
  await bench.source.copy();
  await bench.source.seal();
  return bench;
}

/** Runs `act` once, when the restore has written all slots and is about to sync the target. */
function beforeFinalCount(bench: RestoreBench, act: () => unknown): void {
  let isDue = true;
  bench.filter = async (text) => {
    if (isDue && /CLUSTER\r\n\$4\r\nINFO|keyspace/.test(text) && (await bench.client.ask("EXISTS", ...KEYS)) !== 0) {
      isDue = false;
      await act();
    }
    return text;
  };
}

test.each([
  ["a whole restore", {}],
  ["a partial restore", { match: ["*"] }],
])("after %s, a power cut takes nothing from the leader or its follower", async (_, options) => {
  const bench = await startFilled();
  const nodes = await new LinkedNodes().start();
  onTestFinished(() => nodes.stop());
  await bench.restore({ ...options, targetUrl: `redis://127.0.0.1:${nodes.node(2).port}` });
  const whole = { keyCount: KEYS.length, entryCount: nodes.node(0).entryCount };
  expect(await Promise.all([0, 1].map((index) => nodes.node(index).countAfterPowerCut()))).toEqual([whole, whole]);
});

test("a partial restore is incomplete if its target may have failed over after writes that no follower confirmed", async () => {
  const bench = await startFilled();
  const nodes = await new LinkedNodes().start();
  onTestFinished(() => nodes.stop());
  const { wait } = ReplicaWaits.prototype;
  const spy = vi.spyOn(ReplicaWaits.prototype, "wait").mockImplementation(async function (
    this: ReplicaWaits,
    table,
    asked,
  ) {
    if (asked.sync !== undefined || asked.count === 0) return await wait.call(this, table, asked);
    // The WAIT times out, and the epoch changes meanwhile.
    await wait.call(this, table, { ...asked, count: 9 });
    nodes.publish({});
    return { leaders: 0, followers: 0 };
  });
  onTestFinished(() => spy.mockRestore());
  const restoring = bench.restore({ match: ["key-7"], targetUrl: `redis://127.0.0.1:${nodes.node(0).port}` });
  expect(await failureOf(restoring)).toMatch(/KeysNotRestored: .*no follower had confirmed them/);
});

test("a restore opens the table only when its keys and the removal of its journal are on disk", async () => {
  const bench = await startFilled();
  let keptCount: number | undefined;
  let state: "none" | "restoring" | "restored" = "none";
  bench.target.server.restoreGate.useManagers(async ({ action }) => {
    if (action === "end") keptCount = (await bench.target.countAfterPowerCut()).keyCount;
    if (action === "begin" || action === "end") state = action === "begin" ? "restoring" : "restored";
    return { state, isApplied: true };
  });
  await bench.restore();
  expect(keptCount).toBe(KEYS.length);
});

test("a restore fails, and keeps its journal, while the target does not confirm the sync of the whole table", async () => {
  const bench = await startFilled();
  const unsynced = "*3\r\n$4\r\nEVAL\r\n$12\r\nreturn {0,0}\r\n$1\r\n0\r\n";
  let isCopying = false;
  bench.filter = (text) => {
    isCopying ||= text.includes("key-7\r\n");
    return isCopying && text.includes("WAITAOF") ? unsynced : text;
  };
  expect(await failureOf(bench.restore({ patience: 1 }))).toMatch(/^1 GaveUp: .*has not synced/);
  expect(await bench.client.ask("EXISTS", JOURNAL_KEY)).toBe(1);
});

test.each(["keep", "shift"] as const)(
  "a restore with --expiries %s writes all slots again if the target loses one key that expires",
  async (expiries) => {
    const bench = await startFilled(["PX", HOUR_MS]);
    beforeFinalCount(bench, () => bench.client.ask("DEL", "key-7"));
    await bench.restore({ expiries });
    expect(bench.output).toContain("the target has lost 1 key that it had acknowledged; writing all slots again");
    expect(await bench.client.ask("DBSIZE")).toBe(KEYS.length);
  },
);

test.each([{}, { targetSplitKeys: ["key-1", "key-5"] }])(
  "keys that expire because one slot's time is far ahead do not count as lost (%j)",
  async (shapes) => {
    const bench = await startFilled(["PX", HOUR_MS], shapes);
    beforeFinalCount(bench, async () => {
      const { replicas, executors } = bench.target.plane;
      // The last slot logs a later time, as under a leader with a wrong clock.
      const spy = vi.spyOn(SlotTime.prototype, "nowMs").mockReturnValue(Date.now() + 2 * HOUR_MS);
      [...replicas.all()].at(-1)?.shard.advanceTime();
      spy.mockRestore();
      executors.endTurn();
      await waitFor(async () => Number(await bench.client.ask("DBSIZE")) < KEYS.length - 10);
    });
    await bench.restore();
    expect(bench.output).not.toContain("has lost");
    expect(await bench.client.ask("KEYS", "*pika*")).toEqual([]);
  },
);
