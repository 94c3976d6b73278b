import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type HashedKey, KeyBlock } from "../../../../node/engine/ordered/key-block.ts";
import { budget } from "../../../support/random-budget.ts";

function hashed(keyspace: number, text: string, hash: number): HashedKey {
  return { hash, keyspace, keyBuf: Buffer.from(`[${text}]`, "latin1"), keyStart: 1, keyEnd: 1 + text.length };
}

const nameOf = (keyspace: number, text: string) => `${keyspace.toString(16).padStart(8, "0")}${text}`;

function runsOf(block: KeyBlock): string[][] {
  const order = [...block.sorted()];
  const name = (at: number) =>
    nameOf(block.keyspaceOf(at), block.buf.toString("latin1", block.keyStart(at), block.keyEnd(at)));
  const runs: string[][] = [];
  for (let from = 0; from < block.count; from = block.runEnd(from))
    runs.push(order.slice(from, block.runEnd(from)).map(name));
  return runs;
}

test("a KeyBlock finds and sorts its keys correctly despite hash collisions, zero bytes and long prefixes", async () => {
  const tail = fc.string({ unit: fc.constantFrom("\0", "a", "\xff"), maxLength: 6 });
  const text = fc.tuple(fc.constantFrom(0, 125, 128), tail).map(([length, end]) => "k".repeat(length) + end);
  const keys = fc.array(fc.tuple(fc.constantFrom(0, 1, 2 ** 32 - 1), text), { maxLength: 300, size: "max" });
  const property = fc.property(keys, (list) => {
    const block = new KeyBlock();
    const model = new Map<string, number>();
    for (const [i, [keyspace, each]] of list.entries()) {
      const key = hashed(keyspace, each, 2 ** 32 - 1 - each.length);
      const at = block.find(key);
      expect(at < 0 ? undefined : block.numberOf(at)).toBe(model.get(nameOf(keyspace, each)));
      block.set(at < 0 ? block.add(key) : at, 1, i);
      model.set(nameOf(keyspace, each), i);
    }
    const runs = runsOf(block);
    expect(runs).toEqual(runs.map((run) => run.toSorted()));
    expect(runs.flat().sort()).toEqual([...model.keys()].sort());
  });
  await fc.assert(property, { numRuns: budget(20) });
});

test("a full KeyBlock consists of four sorted runs of 16,384 keys", () => {
  const block = new KeyBlock();
  for (let i = 0; !block.isFull; i++) block.add(hashed(0, `${Math.imul(i, 0x9e3779b1) >>> 0}`, i));
  const runs = runsOf(block);
  expect(runs.map((run) => run.length)).toEqual([16_384, 16_384, 16_384, 16_384]);
  expect(runs.every((run) => run.every((name, i) => i === 0 || (run[i - 1] as string) < name))).toBe(true);
});
