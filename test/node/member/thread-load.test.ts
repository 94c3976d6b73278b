import { expect, test } from "vitest";
import { ThreadLoad } from "../../../node/member/thread-load.ts";
import { tableId } from "../../../node/meta/ids.ts";

/** Returns a sample at `seconds`. `totalsMs` has the thread time that the tables 1, 2, … have used since the start. */
const sampleAt = (seconds: number, ...totalsMs: number[]) => ({
  nowMs: 1000 * seconds,
  busyMs: 0,
  tableMs: new Map(totalsMs.map((ms, i) => [tableId(i + 1), ms])),
});

test("busyPercent is smoothed, so a short burst raises it little and minutes of work raise it fully", () => {
  const load = new ThreadLoad();
  const after = (seconds: number, busySeconds: number) =>
    load.report({ ...sampleAt(seconds), busyMs: 1000 * busySeconds }).busyPercent;
  expect([after(100, 90), after(105, 95), after(400, 390), after(700, 540)]).toEqual([0, 8, 99, 50]);
});

test("the report lists each active table's share of the thread over the last 5 to 10 seconds, highest first", () => {
  const load = new ThreadLoad();
  expect(load.report(sampleAt(0, 9000, 0, 0)).tables).toBeUndefined();
  const shares = Array.from({ length: 20 }, (_, i) => {
    const seconds = i + 1;
    // Table 1 is busy for the first ten seconds, and table 2 is busy all the time.
    const { tables } = load.report(sampleAt(seconds, 9000 + 125 * Math.min(10, seconds), 600 * seconds, 0.1 * seconds));
    return tables?.join(" ");
  });
  expect(new Set(shares.slice(0, 10))).toEqual(new Set(["2,60 1,12.5"]));
  expect(new Set(shares.slice(14))).toEqual(new Set(["2,60"]));
});

test("a table is reported as mainTable only if it takes more than half of all tables' time", () => {
  const mainOf = (...totalsMs: number[]) => {
    const load = new ThreadLoad();
    load.report(sampleAt(0));
    return load.report(sampleAt(1, ...totalsMs)).mainTable;
  };
  expect([mainOf(100, 210, 100), mainOf(100, 200, 100), mainOf(0)]).toEqual([2, undefined, undefined]);
});
