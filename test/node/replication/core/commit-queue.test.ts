import { expect, it } from "vitest";
import { CommitQueue } from "../../../../node/replication/core/commit-queue.ts";

function queueOf(...turns: [slot: number, index: number][][]) {
  const queue = new CommitQueue();
  const settled: [turn: number, isKept: boolean][] = [];
  for (const [turn, entries] of turns.entries()) {
    for (const [slot, index] of entries) queue.add({ slot, index }, 10, () => turn);
    queue.seal();
    queue.wait((verdict) => settled.push([turn, verdict === "kept"]));
  }
  return { queue, settled };
}

it("ticks are committed in order, each once a majority has its entries in all slots", () => {
  const { queue, settled } = queueOf(
    [
      [0, 1],
      [1, 1],
    ],
    [[0, 2]],
  );
  expect(queue.takeCommitted((slot) => slot === 0)).toBeUndefined();
  expect(queue.takeCommitted(() => true)).toEqual(
    new Map([
      [0, 1],
      [1, 1],
    ]),
  );
  queue.releaseReady();
  expect(settled).toEqual([[0, true]]);
  expect(queue).toMatchObject({ entryCount: 1, sizeBytes: 10, sinceMs: 1 });
});

it("the entries of a tick are not committed before the tick ends", () => {
  const queue = new CommitQueue();
  queue.add({ slot: 0, index: 1 }, 10, () => 0);
  expect(queue.takeCommitted(() => true)).toBeUndefined();
});

it("a read waits for earlier uncommitted writes, and fails exactly once if they fail", () => {
  const { queue, settled } = queueOf([[0, 1]], []);
  queue.releaseReady();
  expect(settled).toEqual([]);
  queue.settleAll("lost");
  queue.takeCommitted(() => true);
  queue.releaseReady();
  expect(settled).toEqual([
    [0, false],
    [1, false],
  ]);
  expect(queue.isEmpty).toBe(true);
});
