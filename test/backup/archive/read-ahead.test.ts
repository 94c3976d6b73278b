import { expect, test } from "vitest";
import { readAhead } from "../../../backup/archive/read-ahead.ts";
import { nextTurn } from "../../../node/base/clock.ts";

test("readAhead yields results and errors in input order, limits concurrency, and leaves no call running after an error", async () => {
  const running = { now: 0, most: 0 };
  const work = async (item: number) => {
    running.most = Math.max(running.most, ++running.now);
    for (let turn = 0; turn < (item * 7) % 5; turn++) await nextTurn();
    running.now--;
    if (item === 10) throw new Error("tenth");
    return item;
  };
  const seen: number[] = [];
  const consume = async () => {
    for await (const item of readAhead(Array(100).keys(), 4, work)) seen.push(item);
  };
  await expect(consume()).rejects.toThrow("tenth");
  expect(seen).toEqual([...Array(10).keys()]);
  expect(running.now).toBe(0);
  expect([2, 3, 4]).toContain(running.most);
});
