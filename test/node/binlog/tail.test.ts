import { expect, test } from "vitest";
import type { Segment } from "../../../node/binlog/log-index.ts";
import { type Chunk, LogTail } from "../../../node/binlog/tail.ts";

const KIB = 1024;
const segment: Segment = { firstSequence: 1, path: "", sizeBytes: 0, recordCount: 0 };
const next: Segment = { firstSequence: 9, path: "", sizeBytes: 0, recordCount: 0 };

function fill(chunk: Chunk, sizeBytes: number): Chunk {
  chunk.length = sizeBytes;
  chunk.writtenBytes = sizeBytes;
  return chunk;
}

test("the in-memory log tail finds a chunk by segment and offset", () => {
  const tail = new LogTail(1024 * KIB);
  const first = fill(tail.open(segment, 80, 10), 1000);
  const second = fill(tail.open(segment, 1080, 10), 500);
  const other = fill(tail.open(next, 80, 10), 500);
  expect(tail.find(segment, 80)).toBe(first);
  expect(tail.find(segment, 1079)).toBe(first);
  expect(tail.find(segment, 1080)).toBe(second);
  expect(tail.find(segment, 1580)).toBeUndefined();
  expect(tail.find(next, 100)).toBe(other);
  expect(tail.find(segment, 79)).toBeUndefined();
});

test("a full log tail evicts its oldest chunk and reuses the buffer", () => {
  const tail = new LogTail(600 * KIB);
  const first = fill(tail.open(segment, 0, 10), 1000);
  const memory = first.buf;
  fill(tail.open(segment, 1000, 10), 1000);
  const third = fill(tail.open(segment, 2000, 10), 1000);
  expect(third.buf).toBe(memory);
  expect(tail.find(segment, 0)).toBeUndefined();
  expect(tail.find(segment, 1000)).toBeDefined();
  expect(tail.sizeBytes).toBe(512 * KIB);
});

test("the log tail never evicts a chunk that has not been written to disk", () => {
  const tail = new LogTail(0);
  const chunk = tail.open(segment, 0, 10);
  chunk.length = 100;
  tail.open(segment, 100, 10).length = 100;
  expect(tail.chunks.length).toBe(2);
  expect(tail.find(segment, 50)).toBe(chunk);
});

test("a large record gets its own chunk, which is not reused for small records", () => {
  const tail = new LogTail(600 * KIB);
  const large = fill(tail.open(segment, 0, 5000 * KIB), 5000 * KIB);
  expect(large.buf.length).toBe(5000 * KIB);
  const small = tail.open(segment, 5000 * KIB, 10);
  expect(small.buf.length).toBeLessThan(1024 * KIB);
  expect(tail.sizeBytes).toBe(small.buf.length);
});

test("dropUnwritten discards the bytes that were not written to disk", () => {
  const tail = new LogTail(1024 * KIB);
  const chunk = fill(tail.open(segment, 0, 10), 100);
  chunk.length = 300;
  tail.open(segment, 300, 10).length = 50;
  tail.dropUnwritten();
  expect(tail.chunks).toEqual([chunk]);
  expect(chunk.length).toBe(100);
});

test("unwritten() lists a partly written chunk and all chunks opened after it", () => {
  const tail = new LogTail(1024 * KIB);
  const offsets = () => tail.unwritten().map(({ baseOffset }) => baseOffset);
  tail.open(segment, 0, 10).length = 100;
  const begun = tail.open(segment, 100, 10);
  begun.length = 50;
  tail.noteWritten();
  expect(offsets()).toEqual([]);
  begun.length = 100;
  for (const offset of [200, 300, 400]) tail.open(segment, offset, 10).length = 100;
  expect(offsets()).toEqual([100, 200, 300, 400]);
  tail.dropUnwritten();
  begun.length = 60;
  expect(offsets()).toEqual([100]);
  tail.noteWritten();
  expect([offsets(), begun.writtenBytes]).toEqual([[], 60]);
});
