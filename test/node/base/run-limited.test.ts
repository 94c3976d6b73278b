import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { runLimited } from "../../../node/base/run-limited.ts";

test("runs every item, and no more than the limit at once", async () => {
  const running = new Set<number>();
  const counts: number[] = [];
  await runLimited([1, 2, 3, 4], 2, async (item) => {
    counts.push(running.add(item).size);
    await nextTurn();
    running.delete(item);
  });
  expect(counts).toEqual([1, 2, 2, 2]);
});

test("after a failure, starts no more and waits for those that run", async () => {
  const ended: number[] = [];
  const all = runLimited([1, 2, 3], 2, async (item) => {
    if (item === 1) throw new Error("refused");
    await nextTurn();
    ended.push(item);
  });
  await expect(all).rejects.toThrow("refused");
  expect(ended).toEqual([2]);
});
