import { expect, test } from "vitest";
import { DirtyList, SORTED_TOGETHER } from "../../../../node/engine/cache/dirty-list.ts";

test("a DirtyList orders its items by sort key, then by insertion order", () => {
  const list = new DirtyList();
  const keys = [7, 2 ** 33 - 1, 0, 7, ...Array.from({ length: 40 }, (_, i) => 100 - i)];
  expect(keys.map((key, i) => list.add(i + 1, key))).toEqual(keys.map((_, i) => i));
  const order = [...list.order(0)];
  expect(order.slice(0, 3)).toEqual([2, 0, 3]);
  expect(order.at(-1)).toBe(1);
  expect(order.map((position) => keys[position])).toEqual([...keys].sort((a, b) => a - b));
});

test("a long DirtyList is sorted in separate batches of SORTED_TOGETHER items", () => {
  const list = new DirtyList();
  const count = SORTED_TOGETHER + 3;
  for (let i = 0; i < count; i++) list.add(i + 1, count - i);
  expect([...list.order(0).subarray(0, 2)]).toEqual([SORTED_TOGETHER - 1, SORTED_TOGETHER - 2]);
  expect([...list.order(SORTED_TOGETHER)]).toEqual([count - 1, count - 2, count - 3]);
});
