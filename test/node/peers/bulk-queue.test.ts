import { randomBytes } from "node:crypto";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { BulkQueue } from "../../../node/peers/bulk-queue.ts";
import { FrameWriter } from "../../../node/wire/frame.ts";
import { budget } from "../../support/random-budget.ts";
import { messagesIn } from "../../support/replication/link-ends.ts";

const PART = 16 * 1024;
const MIB = 1024 * 1024;

/** Creates a `BulkQueue`. Each pushed message gets its table's number as its id. */
function open() {
  const queue = new BulkQueue();
  const written: Buffer[] = [];
  const push = (table: number, payload: Buffer, { weight = 4, smallBytesBefore = 0 } = {}) =>
    queue.push({ table, weight }, { type: 0x21, id: table, pieces: [payload], smallBytesBefore });
  const write = (partCount = Number.POSITIVE_INFINITY, smallBytes = 0) => {
    for (let i = 0; i < partCount && queue.isReady(smallBytes); i++) {
      const out = new FrameWriter();
      queue.takeFrames(out, smallBytes, PART);
      if (out.length === 0) throw new Error("a ready queue has written nothing");
      written.push(Buffer.from(out.written()));
    }
  };
  const arrived = () => messagesIn(Buffer.concat(written));
  return { queue, push, write, arrived, order: () => arrived().map(({ id }) => id) };
}

it("a quiet table's message passes a busy table's huge entry within two parts", () => {
  const { push, write, order } = open();
  push(1, Buffer.alloc(5 * MIB));
  write(10);
  push(2, Buffer.alloc(100), { weight: 1 });
  write(2);
  expect(order()).toEqual([2]);
});

it("busy tables get bytes in proportion to their weights, whatever the sizes of their messages", () => {
  const { queue, push, write } = open();
  push(1, Buffer.alloc(4 * MIB), { weight: 1 });
  for (let i = 0; i < 4096; i++) push(4, Buffer.alloc(1008), { weight: 4 });
  for (let i = 0; i < 40; i++) push(16, Buffer.alloc(100_000), { weight: 16 });
  const before = [1, 4, 16].map((table) => queue.sizeBytesOf(table));
  write(210);
  const [low, normal, high] = [1, 4, 16].map((table, i) => (before[i] as number) - queue.sizeBytesOf(table));
  expect([Math.round(Number(normal) / Number(low)), Math.round(Number(high) / Number(normal))]).toEqual([4, 4]);
});

it("a table gains nothing by queueing each message only when the previous one is written", () => {
  const { queue, push, write, order } = open();
  push(1, Buffer.alloc(4 * MIB), { weight: 16 });
  for (let i = 0; i < 170; i++) {
    if (queue.sizeBytesOf(2) === 0) push(2, Buffer.alloc(PART), { weight: 1 });
    write(1);
  }
  expect(order().length).toBeLessThanOrEqual(12);
});

it("huge messages are written one at a time, and their tables take turns", () => {
  const { queue, push, write, order } = open();
  const huge = Buffer.alloc(4 * MIB + 1);
  for (const table of [1, 1, 2]) push(table, huge, { weight: 16 });
  write(100);
  expect(queue.sizeBytesOf(2)).toBeGreaterThan(huge.length);
  write();
  expect(order()).toEqual([1, 2, 1]);
});

it("a receiver accepts the split messages of more tables than it can hold at once", () => {
  const { push, write, order } = open();
  for (let table = 0; table < 100; table++) push(table, Buffer.alloc(3 * PART));
  write();
  expect(order()).toHaveLength(100);
});

it("a message that waits for earlier small messages holds up no other table", () => {
  const { push, write, order } = open();
  push(1, Buffer.alloc(1), { smallBytesBefore: 10 });
  push(2, Buffer.alloc(1));
  write();
  expect(order()).toEqual([2]);
  write(1, 10);
  expect(order()).toEqual([2, 1]);
});

it("each table's messages arrive intact and in order", async () => {
  const step = fc.record({
    table: fc.integer({ min: 1, max: 4 }),
    sizeBytes: fc.constantFrom(0, 100, PART, PART + 1, 5 * PART),
    partCount: fc.nat(3),
  });
  const property = fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
    const { queue, push, write, arrived } = open();
    const sent = steps.map(({ table, sizeBytes, partCount }) => {
      const payload = randomBytes(sizeBytes);
      push(table, payload, { weight: table * table });
      write(partCount);
      return { id: table, payload };
    });
    write();
    const byTable = (messages: typeof sent) =>
      messages.toSorted((a, b) => a.id - b.id).map(({ id, payload }) => `${id} ${payload.toString("latin1")}`);
    expect(byTable(arrived() as typeof sent).join() === byTable(sent).join()).toBe(true);
    expect(queue.sizeBytes).toBe(0);
  });
  await fc.assert(property, { numRuns: budget(40) });
});
