import { expect, test } from "vitest";
import { LogIndex, MARK_EVERY_BYTES, type Segment, SlotLog } from "../../../node/binlog/log-index.ts";
import type { ReplicaId, TableId } from "../../../node/meta/ids.ts";

const table = 3 as TableId;
const replica = 1 as ReplicaId;
const segment = (firstSequence: number): Segment => ({ firstSequence, path: "", sizeBytes: 0, recordCount: 0 });

test("the log index stores a seek offset about every MARK_EVERY_BYTES", () => {
  const log = new SlotLog(table, 0, replica);
  const first = segment(1);
  for (let i = 0; i < 100; i++) log.advance(first, 80 + i * 10_000);
  const range = log.ranges[0];
  expect(range).toMatchObject({ firstIndex: 1, lastIndex: 100 });
  const gaps = range?.markOffsets.slice(1).map((offset, i) => offset - (range.markOffsets[i] as number));
  expect(gaps?.every((gap) => gap >= MARK_EVERY_BYTES && gap < MARK_EVERY_BYTES + 10_000)).toBe(true);
});

test("restore() undoes all changes to a slot's log index since save()", () => {
  const log = new SlotLog(table, 0, replica);
  log.advance(segment(1), 80);
  log.crc = 5;
  const before = structuredClone(log.ranges);
  log.save(2);
  for (let i = 0; i < 20; i++) log.advance(log.ranges[0]?.segment as Segment, 80 + i * 70_000);
  log.advance(segment(2), 80);
  log.cutBehind({ term: 1, index: 3, crc: 9 });
  log.advance(segment(2), 160);
  log.restore();
  expect(log.ranges).toEqual(before);
  expect(log).toMatchObject({ index: 1, crc: 5 });
});

test("dropping old segments from the log index advances a slot's first available entry", () => {
  const index = new LogIndex();
  const log = new SlotLog(table, 16_383, replica);
  index.add(log);
  const segments = [segment(1), segment(10), segment(20)];
  index.segments.push(...segments);
  for (const at of segments) log.advance(at, 80);
  expect(index.find(table, 16_383)).toBe(log);
  expect(index.find(4, 0)).toBeUndefined();
  expect(index.dropBefore(segments[2] as Segment)).toEqual(segments.slice(0, 2));
  expect(log.firstIndex()).toBe(3);
  expect([...index.slots()]).toEqual([log]);
  index.remove(log);
  expect([...index.slots()]).toEqual([]);
});

test("the log index thins out the seek offsets of older segments, but keeps the first offset of each", () => {
  const index = new LogIndex();
  const log = new SlotLog(1 as never, 0, 1 as never);
  index.add(log);
  const marks: number[] = [];
  for (let number = 0; number < 6; number++) {
    const segment: Segment = { firstSequence: number, path: `${number}`, sizeBytes: 0, recordCount: 0 };
    index.addSegment(segment);
    for (let i = 0; i < 100; i++) log.advance(segment, 1000 + i * 5000);
    marks.push(log.ranges.at(-1)?.markIndexes.length ?? 0);
  }
  expect(marks).toEqual(Array(6).fill(100));
  expect(log.ranges.map(({ markIndexes }) => markIndexes.length)).toEqual([8, 8, 100, 100, 100, 100]);
  for (const { firstIndex, markIndexes, markOffsets } of log.ranges) {
    expect(markIndexes[0]).toBe(firstIndex);
    expect(markIndexes.map((at) => 1000 + (at - firstIndex) * 5000)).toEqual(markOffsets);
  }
});

test("far back in the log, a busy slot keeps few seek offsets, and a quiet slot keeps all", () => {
  const index = new LogIndex();
  const [busy, quiet] = [0, 1].map((slot) => new SlotLog(table, slot, replica)) as [SlotLog, SlotLog];
  for (const log of [busy, quiet]) index.add(log);
  const sizeBytes = 64 * 1024 * 1024;
  for (let number = 0; number < 40; number++) {
    const added = segment(number);
    index.addSegment(added);
    for (let offset = 0; offset < sizeBytes; offset += 65_536) busy.advance(added, offset);
    for (let offset = 0; offset < sizeBytes; offset += sizeBytes / 32) quiet.advance(added, offset);
    added.sizeBytes = sizeBytes;
  }
  const farCount = index.segments.filter(({ indexBytes }) => indexBytes !== undefined).length;
  expect(farCount).toBe(7);
  expect(busy.ranges.map(({ markOffsets }) => markOffsets.length)).toEqual([
    ...Array(7).fill(16),
    ...Array(33).fill(1024),
  ]);
  expect(new Set(quiet.ranges.map(({ markOffsets }) => markOffsets.length))).toEqual(new Set([32]));
});
