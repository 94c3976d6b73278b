import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  hashCursorOf,
  MAX_RESTARTS,
  mayHaveIssued,
  PLACE_BYTES,
  ROOM_BYTES,
  ScanCursors,
  type ScanStart,
  startOfScan,
} from "../../../../node/commands/keys/scan-cursors.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { budget } from "../../../support/random-budget.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const SCOPE = { table: 1, database: 2, prefix: "user:" };
const at = (position: string): ScanStart => ({ position, restartCount: 0 });
/** A key so long that a few hundred saved cursor positions fill the memory for open cursors. */
const LONG = `user:${"k".repeat(60_000)}`;
const LONG_PLACES = Math.floor(ROOM_BYTES.open / (PLACE_BYTES + LONG.length));

test("an ordered SCAN's cursor has 14 digits, and identifies its node, its saved position and its restart count", async () => {
  const node = fc.stringMatching(/^[0-9a-f]{32}$/) as fc.Arbitrary<NodeId>;
  await fc.assert(
    fc.property(node, fc.maxSafeNat(), fc.nat(MAX_RESTARTS), (self, random, restartCount) => {
      const cursors = new ScanCursors(self, random);
      const start = { position: "user:\xff\0", restartCount };
      const cursor = cursors.issue(SCOPE, start);
      assert.ok(cursor > 2 ** 46 && /^\d{14}$/.test(String(cursor)));
      assert.ok(mayHaveIssued(self, cursor));
      assert.equal(hashCursorOf(cursor), 0);
      assert.deepEqual(startOfScan(cursor, SCOPE, cursors.resume(SCOPE, cursor)), start);
    }),
    { numRuns: budget(100) },
  );
});

test("a cursor below 2^46 continues a SCAN in hash order", () => {
  for (const cursor of [1, 2 ** 32, 2 ** 46 - 1]) {
    expect([hashCursorOf(cursor), startOfScan(cursor, SCOPE, undefined)]).toEqual([cursor, undefined]);
  }
});

test("a cursor can be resumed repeatedly, but only by the process that issued it and for the same table, database and prefix", () => {
  const cursors = new ScanCursors(nodeIdOf(1), 5);
  const cursor = cursors.issue(SCOPE, at("user:7"));
  const others = [{ table: 2 }, { database: 0 }, { prefix: "user" }, { prefix: "user:7" }, { prefix: "item:" }];
  for (const other of others) expect(cursors.resume({ ...SCOPE, ...other }, cursor)).toBeUndefined();
  expect([1, 2].map(() => cursors.resume(SCOPE, cursor))).toEqual(["user:7", "user:7"]);
  const restarted = new ScanCursors(nodeIdOf(1), 1_000_000);
  restarted.issue(SCOPE, at("user:9"));
  expect(restarted.resume(SCOPE, cursor)).toBeUndefined();
  expect(mayHaveIssued(nodeIdOf(2), cursor)).toBe(false);
});

test("a SCAN that keeps losing its saved position restarts a limited number of times, and then falls back to hash order", () => {
  const cursors = new ScanCursors(nodeIdOf(1), 5);
  const positions: string[] = [];
  for (let start = startOfScan(0, SCOPE, undefined); start !== undefined;) {
    positions.push(start.position);
    start = startOfScan(cursors.issue(SCOPE, { ...start, position: "user:7" }), SCOPE, undefined);
  }
  expect(positions).toEqual(Array(1 + MAX_RESTARTS).fill("user:"));
});

test("a long SCAN evicts its own used cursors rather than the cursor of another SCAN", () => {
  const cursors = new ScanCursors(nodeIdOf(1), 5);
  const waiting = cursors.issue(SCOPE, at("user:1"));
  const walked = Array.from({ length: 2 * LONG_PLACES }, () => {
    const cursor = cursors.issue(SCOPE, at(LONG));
    assert.equal(cursors.resume(SCOPE, cursor), LONG);
    return cursor;
  });
  expect(cursors.resume(SCOPE, waiting)).toBe("user:1");
  expect([walked[0], walked.at(-2)].map((cursor) => cursors.resume(SCOPE, cursor as number)?.length)).toEqual([
    undefined,
    LONG.length,
  ]);
});

test("abandoned SCANs evict only the oldest cursors of their own table", () => {
  const cursors = new ScanCursors(nodeIdOf(1), 5);
  const quiet = { ...SCOPE, table: 2 };
  const waiting = cursors.issue(quiet, at(LONG));
  const abandoned = Array.from({ length: 2 * LONG_PLACES }, () => cursors.issue(SCOPE, at(LONG)));
  const kept = abandoned.filter((cursor) => cursors.resume(SCOPE, cursor) !== undefined);
  expect(kept).toEqual(abandoned.slice(-kept.length));
  expect(kept.length).toBeGreaterThan(0.9 * LONG_PLACES);
  expect(kept.length).toBeLessThan(LONG_PLACES);
  expect(cursors.resume(quiet, waiting)?.length).toBe(LONG.length);
});
