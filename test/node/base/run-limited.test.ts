import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { runLimited } from "../../../node/base/run-limited.ts";

test("runLimited processes every item without exceeding the concurrency limit", async () => {
  const running = new Set<number>();
  const counts: number[] = [];
  await runLimited([1, 2, 3, 4], 2, async (item) => {
    counts.push(running.add(item).size);
    await nextTurn();
    running.delete(item);
  });
  expect(counts).toEqual([1, 2, 2, 2]);
});

test("after a failure, runLimited starts no more items and waits for the running ones", async () => {
  const ended: number[] = [];
  const all = runLimited([1, 2, 3], 2, async (item) => {
    if (item === 1) throw new Error("refused");
    await nextTurn();
    ended.push(item);
  });
  await expect(all).rejects.toThrow("refused");
  expect(ended).toEqual([2]);
});
