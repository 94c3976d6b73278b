import * as fc from "fast-check";
import { expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { LiveRecord } from "../../../../node/datatypes/record.ts";
import { BitCombination } from "../../../../node/datatypes/string/bit-combination.ts";
import { copyFromString, overwriteString, stringSize } from "../../../../node/datatypes/string/string.ts";
import { ByteTree } from "../../../../node/engine/trees/byte-tree.ts";
import { budget } from "../../../support/random-budget.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";
import { checkTree } from "../../../support/storage/tree-invariants.ts";

const OPERATORS = {
  and: (a: number, b: number) => a & b,
  or: (a: number, b: number) => a | b,
  xor: (a: number, b: number) => a ^ b,
};

function find(tx: MapTransaction, key: number): LiveRecord {
  const record = new LiveRecord();
  record.find(tx, Buffer.from([key]), 0, 1);
  return record;
}

function read(tx: MapTransaction, key: number, sizeBytes: number): Buffer {
  const bytes = Buffer.alloc(sizeBytes);
  tx.runToEnd(() => copyFromString(tx, { record: find(tx, key), offset: 0 }, bytes));
  return bytes;
}

test("BITOP on sparse strings with unaligned chunks gives the bytewise result, in a valid tree", async () => {
  const patch = fc.tuple(fc.nat(60_000), fc.integer({ min: 1, max: 9000 }), fc.nat(255));
  const strings = fc.array(fc.array(patch, { minLength: 1, maxLength: 4 }), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(fc.constantFrom("and", "or", "xor", "not"), strings, (operator, drawn) => {
      const tx = new MapTransaction({ missEverything: true });
      const sources = operator === "not" ? drawn.slice(0, 1) : drawn;
      for (const [key, patches] of sources.entries()) {
        for (const [offset, end, fill] of patches) {
          tx.runToEnd(() =>
            overwriteString(tx, find(tx, key), { offset, buf: Buffer.alloc(end, fill), start: 0, end }),
          );
        }
      }
      const size = Math.max(...sources.flat().map(([offset, end]) => offset + end));
      const operands: Uint8Array[] = sources.map((_, key) => read(tx, key, size));
      const wanted = operands.reduce((a, b) => a.map((byte, i) => OPERATORS[operator as "or"](byte, b[i] as number)));
      const tree = new ByteTree();
      const isTree = tx.runToEnd(() => {
        const combination = new BitCombination(tx, operator);
        for (const key of sources.keys()) finishSteps(combination.add(find(tx, key)));
        combination.plan();
        const target = find(tx, 0);
        finishSteps(combination.store(target));
        expect(stringSize(target)).toBe(size);
        if (target.isTree) tree.open(tx, target.buf, target.payloadStart);
        return target.isTree;
      });
      if (isTree) checkTree(tx, tree);
      expect(read(tx, 0, size).equals(operator === "not" ? wanted.map((byte) => ~byte) : wanted)).toBe(true);
    }),
    { numRuns: budget(60) },
  );
});
