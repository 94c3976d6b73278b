import { expect, test } from "vitest";
import { type Segment, SlotLog } from "../../../node/binlog/log-index.ts";
import { decideRetention } from "../../../node/binlog/retention.ts";
import type { ReplicaId, TableId } from "../../../node/meta/ids.ts";

const segments: Segment[] = [1, 2, 3, 4].map((n) => ({
  firstSequence: 100 * n,
  path: `/${n}`,
  sizeBytes: 1000,
  recordCount: 100,
  indexBytes: 10,
}));
const NONE = Number.POSITIVE_INFINITY;
const wide = { followerBytes: 1e9, copyBytes: 1e9, pinnedBytes: 1e9, archiveBytes: 1e9, archiveIndexBytes: 1e9 };

/** Returns a slot's log whose entry i is in segment `places[i - 1]`. */
function slotWith(slot: number, ...places: number[]): SlotLog {
  const log = new SlotLog(1 as TableId, slot, 1 as ReplicaId);
  for (const place of places) log.advance(segments[place] as Segment, 80);
  return log;
}

test("a node without slots retains only the current segment", () => {
  expect(decideRetention(segments, [], wide)).toEqual({
    keepFrom: segments[3],
    neededFrom: segments[3],
    losesReceipts: false,
    flushFirst: [],
  });
});

test("segments with receipts are retained up to receiptBytes, and the decision says when one is lost", () => {
  const slot = { log: slotWith(0, 0, 1, 2, 3), durableIndex: 4, followersNeedFrom: NONE, copiesNeedFrom: NONE };
  const decide = (receiptsNeedFrom: number, receiptBytes: number) =>
    decideRetention(segments, [{ ...slot, receiptsNeedFrom }], { ...wide, receiptBytes });
  expect(decide(NONE, 1e9)).toMatchObject({ keepFrom: segments[3], losesReceipts: false });
  expect(decide(2, 1e9)).toMatchObject({ keepFrom: segments[1], losesReceipts: false });
  expect(decide(2, 2500)).toMatchObject({ keepFrom: segments[2], losesReceipts: true });
  expect(decide(3, 2500)).toMatchObject({ keepFrom: segments[2], losesReceipts: false });
});

test("a segment is retained until its entries are durable in the database", () => {
  const log = slotWith(0, 0, 1, 2);
  const keep = (durableIndex: number) =>
    decideRetention(segments, [{ log, durableIndex, followersNeedFrom: NONE, copiesNeedFrom: NONE }], wide).keepFrom;
  expect(keep(0)).toBe(segments[0]);
  expect(keep(1)).toBe(segments[1]);
  expect(keep(2)).toBe(segments[2]);
  expect(keep(3)).toBe(segments[3]);
});

test("followerBytes limits the segments retained for followers, but not those needed for recovery", () => {
  const log = slotWith(0, 0, 1, 2, 3);
  const decide = (durableIndex: number, followerBytes: number) =>
    decideRetention(segments, [{ log, durableIndex, followersNeedFrom: 1, copiesNeedFrom: NONE }], {
      ...wide,
      followerBytes,
    }).keepFrom;
  expect(decide(4, 1e9)).toBe(segments[0]);
  expect(decide(4, 2500)).toBe(segments[2]);
  expect(decide(4, 10)).toBe(segments[3]);
  expect(decide(1, 10)).toBe(segments[1]);
});

test("segments that a snapshot transfer needs are retained up to copyBytes", () => {
  const log = slotWith(0, 0, 1, 2, 3);
  const decide = (copiesNeedFrom: number, copyBytes: number) =>
    decideRetention(segments, [{ log, durableIndex: 4, followersNeedFrom: 1, copiesNeedFrom }], {
      ...wide,
      followerBytes: 10,
      copyBytes,
    }).keepFrom;
  expect(decide(NONE, 1e9)).toBe(segments[3]);
  expect(decide(2, 1e9)).toBe(segments[1]);
  expect(decide(2, 2500)).toBe(segments[2]);
});

test("slots that pin old segments are listed for flushing, oldest first", () => {
  const slots = [slotWith(0, 1, 3), slotWith(1, 0, 3), slotWith(2, 3)].map((log) => ({
    log,
    durableIndex: 0,
    followersNeedFrom: NONE,
    copiesNeedFrom: NONE,
  }));
  const { flushFirst } = decideRetention(segments, slots, { ...wide, pinnedBytes: 2500 });
  expect(flushFirst.map((log) => log.slot)).toEqual([1, 0]);
});

test("unarchived segments are retained up to archiveBytes and archiveIndexBytes, whatever followerBytes is", () => {
  const slot = { log: slotWith(0, 0, 1, 2, 3), durableIndex: 4, followersNeedFrom: NONE, copiesNeedFrom: NONE };
  const decide = (archiveNeedsFrom: number, limits: object) =>
    decideRetention(segments, [{ ...slot, archiveNeedsFrom }], { ...wide, ...limits }).keepFrom;
  expect(decide(2, {})).toBe(segments[1]);
  expect(decide(1, { followerBytes: 2500 })).toBe(segments[0]);
  expect(decide(1, { archiveIndexBytes: 35 })).toBe(segments[1]);
  expect(decide(1, { archiveBytes: 3000 })).toBe(segments[1]);
  expect(decide(1, { archiveBytes: 0 })).toBe(segments[3]);
});
