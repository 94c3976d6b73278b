/** Tests the coverage cases that verify-table.test.ts, which compares with real restores, cannot reach. */

import { expect, test } from "vitest";
import { type CheckedBase, type CheckedLog, CoverageWalk } from "../../../../backup/archive/core/coverage.ts";

const at = (index: number, crc = index) => ({ term: 1, index, crc });
const upTo = (untilMs: number) => [{ fromMs: 0, untilMs }];

/** Builds a log object of one slot with the entries `previous + 1` to `last`. Each entry's time and CRC equal its index. */
function logOf(previous: number, last: number): CheckedLog {
  const base = { timeMs: 0, index: 0, sizeBytes: 0, storedBytes: 0 };
  const slots = [{ position: at(last), timeMs: last, sinceMs: 0, base }];
  const runs = [{ slot: 0, previous: at(previous), last: at(last), firstMs: 0, lastMs: 0, sizeBytes: 0 }];
  const crcs = [Array.from({ length: last - previous }, (_, offset) => previous + 1 + offset)];
  return { key: `log-${last}`, header: { windows: upTo(last), logBytes: 0, slots, runs }, crcs };
}

function baseAt(index: number, crc = index): CheckedBase {
  const counts = { partCount: 0, entryCount: 0, sizeBytes: 0, storedBytes: 0, keyCount: 0, expiringCount: 0 };
  const copy = { slot: 0, timeMs: index, logAfterMs: 0, nowMs: index, position: at(index, crc), ...counts };
  return { folder: `base-${index}/`, copy, isIntact: true };
}

test("CoverageWalk reports a single gap for all moments that depend on the same missing log entry", () => {
  const walk = new CoverageWalk(new Map());
  for (let last = 1000; last > 1; last--) {
    walk.start(logOf(last - 1, last), upTo(last));
    walk.visit(logOf(last - 1, last));
  }
  expect(walk.gaps).toEqual([{ slot: 0, needed: at(1), beforeKey: "log-2", moments: upTo(1000) }]);
  expect(walk.restorable).toEqual([]);
});

test.each([
  [5, upTo(10)],
  [99, upTo(4)],
])(
  "a base copy taken at an archived log entry is usable only if its CRC matches that entry's (CRC %i)",
  (crc, restorable) => {
    const walk = new CoverageWalk(new Map([[0, [baseAt(5, crc), baseAt(0)]]]));
    walk.start(logOf(0, 10), upTo(10));
    walk.visit(logOf(0, 10));
    expect(walk.restorable).toEqual(restorable);
  },
);
