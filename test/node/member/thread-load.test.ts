import { expect, test } from "vitest";
import { ThreadLoad } from "../../../node/member/thread-load.ts";
import { tableId } from "../../../node/meta/ids.ts";

test("a burst counts little, and minutes of work count fully", () => {
  const load = new ThreadLoad();
  const after = (seconds: number, busySeconds: number) =>
    load.report({ nowMs: 1000 * seconds, busyMs: 1000 * busySeconds }, new Map())?.busyPercent;
  expect([after(100, 90), after(105, 95), after(400, 390), after(700, 540)]).toEqual([0, 8, 99, 50]);
});

test("the main table has more than half of the commands", () => {
  const mainOf = (...rates: number[]) =>
    new ThreadLoad().report({ nowMs: 0, busyMs: 0 }, new Map(rates.map((rate, i) => [tableId(i + 1), rate])))
      ?.mainTable;
  expect([mainOf(10, 21, 10), mainOf(10, 20, 10), mainOf(0)]).toEqual([2, undefined, undefined]);
});
