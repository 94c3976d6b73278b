import * as fc from "fast-check";
import { expect, test } from "vitest";
import { codeOf } from "../../../../node/base/errors.ts";
import { RunCursor, RunWriter } from "../../../../node/engine/ordered/run-format.ts";
import { View } from "../../../../node/engine/transaction.ts";
import { budget } from "../../../support/random-budget.ts";

interface Entry {
  readonly name: string;
  readonly type: number;
  readonly endMs: number;
}

function write(entries: readonly Entry[]): Buffer[] {
  const blocks: Buffer[] = [];
  const writer = new RunWriter({ put: (_, value) => void blocks.push(Buffer.from(value)) }, { generation: 1, run: 1 });
  for (const { name, type, endMs } of entries) {
    const key = Object.assign(new View(), { buf: Buffer.from(`-${name}`, "latin1"), start: 1, end: 1 + name.length });
    writer.add({ key, type, endMs });
  }
  writer.endBlock();
  return blocks;
}

function read(blocks: Buffer[]): Entry[] {
  const entries: Entry[] = [];
  for (const cursor = new RunCursor(blocks); cursor.advance();) {
    entries.push({
      name: cursor.key.buf.toString("latin1", 0, cursor.key.end),
      type: cursor.type,
      endMs: cursor.endMs,
    });
  }
  return entries;
}

const name = fc
  .tuple(fc.constantFrom(0, 0, 0, 127, 128, 20_000, 65_530), fc.uint8Array({ maxLength: 5 }))
  .map(([length, tail]) => "p".repeat(4 + length) + Buffer.from(tail).toString("latin1"));
const entry = fc.record({
  name,
  type: fc.integer({ min: 0, max: 6 }),
  endMs: fc.oneof(fc.constant(0), fc.maxSafeNat()),
});
const run = fc
  .uniqueArray(entry, { selector: ({ name }) => name, maxLength: 30, size: "max" })
  .map((entries) => entries.map((one) => ({ ...one })).sort((a, b) => (a.name < b.name ? -1 : 1)));

test("a sorted run of index entries round-trips through encoding", async () => {
  await fc.assert(fc.property(run, (entries) => void expect(read(write(entries))).toEqual(entries)));
});

test("index blocks of short keys stay below RocksDB's blob threshold of 2 KiB", () => {
  const entries = Array.from({ length: 1000 }, (_, i) => ({ name: `${1e4 + i}`.padEnd(60, "x"), type: 1, endMs: i }));
  expect(Math.max(...write(entries).map(({ length }) => length))).toBeLessThan(2048);
});

test("decoding random bytes as an index block throws no error other than StoreCorrupt", async () => {
  const bytes = fc.array(fc.oneof(fc.nat(3), fc.nat(255)), { maxLength: 40 });
  const property = fc.property(bytes, (block) => {
    try {
      return read([Buffer.from(block)]).length <= block.length / 3;
    } catch (error) {
      return codeOf(error) === "StoreCorrupt";
    }
  });
  await fc.assert(property, { numRuns: budget(2000) });
});

test("both the reader and the writer of index blocks reject keys in descending order", () => {
  const [high, low] = ["pppp2", "pppp1"].map((name) => ({ name, type: 1, endMs: 0 })) as [Entry, Entry];
  expect(() => read([...write([high]), ...write([low])])).toThrow("a block of an ordered index is damaged");
  expect(() => write([high, low])).toThrow("the keys of a run ascend");
});
