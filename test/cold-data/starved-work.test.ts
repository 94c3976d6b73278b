/** Checks that background work goes on while 16 clients saturate a slow disk with other keys. */

import { expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { delay } from "../../node/base/clock.ts";
import type { Command } from "../support/clients/resp-client.ts";
import { TABLE } from "../support/storage/test-log.ts";
import { ColdNode } from "./cold-node.ts";
import { expand, expandEach, TTL_SECONDS } from "./data.ts";

const CLIENTS = 16;
/** Half of the fields are in one hash, and the others in a hundred. */
const FIELD_COUNT = 20_000;
const BATCH_MS = 1000;
const VALUE = "v".repeat(4000);
/** The work counts as starved if it needs more virtual time than this. */
const STARVED_MS = 30_000;

function fillFields(): Command[] {
  const fillHash = (key: string, count: number) => [
    `HSET ${key} kept 1`,
    expand(`HSETEX ${key} EX ${TTL_SECONDS} FIELDS ${count} [ f# # ]`, count),
  ];
  return [
    ...fillHash("large", FIELD_COUNT / 2),
    ...expand("100[ small:# ]").flatMap((key) => fillHash(key, FIELD_COUNT / 200)),
    ...expandEach("SET spare:# 1", 8),
    "SELECT 1",
    expand("MSET 3000[ flushed:# # ]"),
    "SELECT 0",
  ];
}

/** Starts a node whose flusher is behind. `finish` keeps it so until `isDone`, and returns whether that came in time. */
async function openSaturated() {
  const cold = await ColdNode.open({ slots: 1, cacheBytes: 1024 * 1024, poolThreads: 32, fill: fillFields });
  const { disk, node } = cold;
  const { engine } = node.plane;
  disk.store.faults.beforeWrite = () => delay(disk.clock, BATCH_MS);
  let isWriting = true;
  const writers = Array.from({ length: CLIENTS }, async (_, id) => {
    const client = node.client();
    for (let i = 0; isWriting; i++) await client.ask("SET", `other:${id}:${i % 100}`, VALUE);
  });
  await disk.run(delay(disk.clock, 3 * BATCH_MS));
  const finish = async (isDone: () => boolean): Promise<boolean> => {
    const endMs = disk.clock.monotonicMs() + STARVED_MS;
    const delaysMs: number[] = [];
    await disk.runUntil(() => {
      delaysMs.push(engine.flusher.writeDelayMs());
      return isDone() || disk.clock.monotonicMs() > endMs;
    });
    const isInTime = isDone();
    const delayedShare = delaysMs.filter((ms) => ms > 0).length / delaysMs.length;
    expect.soft(delayedShare, "the share of the time in which writes were delayed").toBeGreaterThan(0.5);
    isWriting = false;
    await disk.run(Promise.all(writers));
    return isInTime;
  };
  return { cold, engine, finish };
}

test("expired fields are removed", async () => {
  const { cold, engine, finish } = await openSaturated();
  cold.disk.clock.jumpWall(2000 * TTL_SECONDS);
  expect(await finish(() => engine.expirer.expiredFieldCount === FIELD_COUNT)).toBe(true);
  expect(await cold.ask("HGETALL large")).toEqual(["kept", "1"]);
});

test("the keys of a flushed database are deleted", async () => {
  const { cold, engine, finish } = await openSaturated();
  const space = present(engine.slot(TABLE, 0), "the slot");
  // The collector reads each record again right after its scan, which a real disk answers from the page cache.
  cold.disk.store.faults.onReadSync = () => {};
  await cold.ask("SELECT 1", "FLUSHDB");
  const countBefore = space.abandonedCount;
  expect([countBefore > 0, await finish(() => space.abandonedCount === 0)]).toEqual([true, true]);
});
