import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { NodeReply, TableReply } from "../../../../../node/meta/api/manager-api.ts";
import {
  diskBytesOf,
  settleUsage,
  sizeText,
  tableUsageOf,
  type Usage,
} from "../../../../../operator/controllers/status/core/usage.ts";
import { NOW_MS } from "../../../../support/operator/cluster-observations.ts";

/** Returns a key count as the status first reports it, rounded to two significant digits. */
const roundUsage = (keys: number) => settleUsage(undefined, { keys }, NOW_MS)?.values.keys ?? Number.NaN;

test.each([
  [0, 0],
  [7, 7],
  [99, 99],
  [100, 100],
  [104, 100],
  [105, 110],
  [994, 990],
  [995, 1000],
  [123_456_789, 120_000_000],
  [1_950_000_000_000, 2_000_000_000_000],
])("a usage of %d is rounded to %d", (exact, reported) => {
  expect(roundUsage(exact)).toBe(reported);
});

test("rounded usage is within a twentieth of the exact value, and rounding is idempotent", async () => {
  await fc.assert(
    fc.property(fc.maxSafeNat(), (exact) => {
      const reported = roundUsage(exact);
      expect(Math.abs(reported - exact)).toBeLessThanOrEqual(exact / 20);
      expect(roundUsage(reported)).toBe(reported);
    }),
  );
});

const MINUTE = 60_000;
const at = (keys: number, minutesAgo: number): Usage<{ keys: number }> => ({
  values: { keys },
  time: `${new Date(NOW_MS - minutesAgo * MINUTE).toISOString().slice(0, 19)}Z`,
});

test.each<[string, ReturnType<typeof at> | undefined, number | undefined, number | undefined]>([
  ["the first count is reported at once", undefined, 123, 120],
  ["an unknown count is not reported", undefined, undefined, undefined],
  ["a change within 20 seconds is held back", at(120, 0.3), 999, 120],
  ["a change after 20 seconds is reported", at(120, 0.34), 999, 1000],
  ["a count near a rounding boundary is ignored", at(120, 60), 114.5, 120],
  ["a count well past the rounding boundary is reported", at(120, 60), 114, 110],
  ["a rise from zero is reported at once", at(0, 0.1), 999, 1000],
  ["a drop to zero within 20 seconds is held back", at(999, 0.1), 0, 999],
  ["a count that rounds to the same value is ignored", at(120, 60), 123, 120],
  ["the last count stays while the current one is unknown", at(120, 60), undefined, 120],
  ["a timestamp in the future does not delay an update", at(120, -60), 999, 1000],
])("settleUsage limits how often the key count in the status changes: %s", (_, before, keys, reported) => {
  const next = settleUsage(before, keys === undefined ? undefined : { keys }, NOW_MS);
  expect(next?.values.keys).toBe(reported);
  if (before && reported === before.values.keys) expect(next).toBe(before);
  else expect(next?.time).toBe(reported === undefined ? undefined : "2026-01-02T03:05:00Z");
});

test("the byte count in the status changes at most every 20 seconds, like the key count", () => {
  const reported = (minutesAgo: number, keys: number) => {
    const before = { ...at(120, minutesAgo), values: { keys: 120, bytes: 5000 } };
    return settleUsage(before, { keys, bytes: 9000 }, NOW_MS)?.values;
  };
  expect(reported(0.3, 120)).toEqual({ keys: 120, bytes: 5000 });
  expect(reported(0.34, 120)).toEqual({ keys: 120, bytes: 9000 });
  expect(reported(0.5, 200)).toEqual({ keys: 200, bytes: 9000 });
});

test("under any load, reported usage changes at most every 20 seconds, except when it rises from zero", async () => {
  const load = fc.array(fc.tuple(fc.nat(MINUTE / 10), fc.oneof(fc.constant(0), fc.nat(1_000_000))), {
    minLength: 50,
    maxLength: 200,
  });
  await fc.assert(
    fc.property(load, (steps) => {
      let nowMs = NOW_MS;
      let known: Usage<{ keys: number }> | undefined;
      // The status stores times in whole seconds, so the check below allows one second less.
      let changedMs = Number.NEGATIVE_INFINITY;
      for (const [passedMs, keys] of steps) {
        nowMs += passedMs;
        const next = settleUsage(known, { keys }, nowMs);
        if (next !== known) {
          if (known?.values.keys !== 0) expect(nowMs - changedMs).toBeGreaterThanOrEqual(MINUTE / 3 - 1000);
          changedMs = nowMs;
        }
        known = next;
      }
    }),
  );
});

const node = (over: object) => ({ state: "active", leads: 1, load: { diskBytes: 5 }, ...over }) as unknown as NodeReply;

test("the cluster's disk usage is known only once every node has reported its own", () => {
  expect(diskBytesOf([node({}), node({ load: { diskBytes: 7 } })])).toBe(12);
  expect(diskBytesOf([node({}), node({ state: "retired", load: null })])).toBe(5);
  expect(diskBytesOf([node({}), node({ load: null })])).toBeUndefined();
  expect(diskBytesOf([node({}), node({ load: { diskBytes: 0 } })])).toBeUndefined();
  expect(diskBytesOf([])).toBeUndefined();
});

test("a table's usage is known only once every leader has reported", () => {
  const table = (withLeader: number) =>
    ({ keys: 3, bytes: 4, slots: { withLeader, total: 8 } }) as unknown as TableReply;
  expect(tableUsageOf(table(8), [node({})])).toEqual({ keys: 3, bytes: 4 });
  expect(tableUsageOf({ ...table(8), isCountPartial: true }, [node({})])).toBeUndefined();
  expect(tableUsageOf(table(7), [node({})])).toBeUndefined();
  expect(tableUsageOf(table(8), [node({ load: null })])).toBeUndefined();
  expect(tableUsageOf(table(8), [node({ load: null, leads: 0 })])).toEqual({ keys: 3, bytes: 4 });
  expect(tableUsageOf(undefined, [node({})])).toBeUndefined();
});

test("sizeText formats a size compactly, without a space", () => {
  expect([0, 940, 12_000, 1_200_000_000, 3e12].map(sizeText)).toEqual(["0B", "940B", "11.7KiB", "1.1GiB", "2.7TiB"]);
});
