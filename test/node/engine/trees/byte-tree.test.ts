import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { ByteTree } from "../../../../node/engine/trees/byte-tree.ts";
import { DESCRIPTOR_BYTES } from "../../../../node/engine/trees/tree-pages.ts";
import { budget } from "../../../support/random-budget.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";
import { StoredTree } from "../../../support/storage/stored-tree.ts";
import { checkTree } from "../../../support/storage/tree-invariants.ts";
import { waitFor } from "../../../support/wait-for.ts";

type Step =
  | { readonly kind: "append"; readonly bytes: Buffer }
  | { readonly kind: "overwrite"; readonly offset: number; readonly bytes: Buffer }
  | { readonly kind: "extend" | "truncate"; readonly length: number }
  | { readonly kind: "read"; readonly from: number; readonly to: number };

const bytes = fc
  .tuple(fc.oneof(fc.nat(50), fc.nat(5000), fc.nat(60_000)), fc.integer({ min: 1, max: 255 }))
  .map(([size, first]) => Buffer.from(Array.from({ length: size }, (_, i) => (first + i * 7) & 255)));
const length = fc.oneof(fc.nat(5000), fc.nat(100_000));
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constant("append" as const), bytes }),
  fc.record({ kind: fc.constant("overwrite" as const), offset: length, bytes }),
  fc.record({ kind: fc.constantFrom("extend" as const, "truncate" as const), length }),
  fc.record({ kind: fc.constant("read" as const), from: length, to: length }),
);

function readAll(tree: ByteTree, from: number, to: number): Buffer {
  const out = Buffer.alloc(to - from);
  let next = 0;
  tree.visit(from, to, (buf, start, end) => {
    next += buf.copy(out, next, start, end);
  });
  return out;
}

/** Applies the step to the tree and to the model, and returns the new model. */
function runStep(stored: StoredTree<ByteTree>, model: Buffer, next: Step): Buffer {
  switch (next.kind) {
    case "append":
      stored.run((tree) => tree.append(next.bytes, 0, next.bytes.length));
      return Buffer.concat([model, next.bytes]);
    case "overwrite": {
      const offset = Math.min(next.offset, model.length);
      stored.run((tree) => tree.overwrite(offset, next.bytes, 0, next.bytes.length));
      return Buffer.concat([model.subarray(0, offset), next.bytes, model.subarray(offset + next.bytes.length)]);
    }
    case "extend":
      stored.run((tree) => tree.extend(next.length));
      return Buffer.concat([model, Buffer.alloc(Math.max(0, next.length - model.length))]);
    case "truncate":
      stored.run((tree) => tree.truncate(next.length));
      return model.subarray(0, next.length);
    case "read": {
      const from = Math.min(next.from, next.to, model.length);
      const to = Math.min(Math.max(next.from, next.to), model.length);
      expect(stored.run((tree) => readAll(tree, from, to)).equals(model.subarray(from, to))).toBe(true);
      return model;
    }
  }
}

describe.each([
  { name: "cached", missEverything: false, numRuns: budget(100) },
  { name: "uncached", missEverything: true, numRuns: budget(30) },
])("a ByteTree ($name)", ({ missEverything, numRuns }) => {
  test("behaves like a byte string and keeps its invariants", async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 25 }), (steps) => {
        const stored = new StoredTree(new ByteTree(), missEverything);
        let model: Buffer = Buffer.alloc(0);
        for (const next of steps) {
          model = runStep(stored, model, next);
          checkTree(stored.tx, stored.tree);
          expect(stored.tree.count).toBe(model.length);
        }
        expect(stored.run((tree) => readAll(tree, 0, tree.count)).equals(model)).toBe(true);
      }),
      { numRuns },
    );
  });
});

test("overwriting four bytes of a 10 MB string changes only one page", () => {
  const stored = new StoredTree(new ByteTree(), false);
  stored.run((tree) => tree.append(Buffer.alloc(10_000_000), 0, 10_000_000));
  checkTree(stored.tx, stored.tree);
  const reads = stored.run((tree) => {
    tree.overwrite(5_000_000, Buffer.from("part"), 0, 4);
    return stored.tx.readCount;
  });
  expect(reads).toBe(stored.tree.height + 1);
  expect(stored.tx.lastChanges.size).toBe(1);
});

test("the unwritten zeros of a sparse string occupy no pages", () => {
  const stored = new StoredTree(new ByteTree(), false);
  const length = 50_000_000;
  stored.run((tree) => tree.extend(length));
  expect(stored.tx.pages.size).toBeLessThanOrEqual(2);
  for (const offset of [length - 1, length / 2, 10]) {
    stored.run((tree) => tree.overwrite(offset, Buffer.from("x"), 0, 1));
    checkTree(stored.tx, stored.tree);
    expect(stored.run((tree) => readAll(tree, Math.max(0, offset - 5000), offset + 1)).indexOf("x")).toBe(
      Math.min(offset, 5000),
    );
  }
  expect(stored.tx.pages.size).toBeLessThanOrEqual(4);
  const copy = new ByteTree();
  stored.run((tree) => {
    finishSteps(tree.copyTo(copy));
    expect(readAll(copy, length - 3, length)).toEqual(Buffer.from("\0\0x"));
  });
  checkTree(stored.tx, copy);
});

test("an uncached 3 MB string is read with one cache miss per tree level", async () => {
  const before = await EngineHarness.open();
  const descriptor = Buffer.alloc(DESCRIPTOR_BYTES);
  const length = 3_000_000;
  await before.run((tx) => {
    const tree = new ByteTree();
    tree.create(tx);
    tree.append(Buffer.alloc(length, "x"), 0, length);
    tree.writeDescriptor(descriptor, 0);
  });
  const harness = await before.restartOnRemoteDisk();
  const { misses } = harness.engine.stats;
  const bytes = await harness.run((tx) => {
    const tree = new ByteTree();
    tree.open(tx, descriptor, 0);
    return readAll(tree, 0, length);
  });
  expect(bytes.equals(Buffer.alloc(length, "x"))).toBe(true);
  // One miss each for the root, the inner pages and the chunks.
  expect(harness.engine.stats.misses - misses).toBe(3);
  await harness.close();
});

test("a ByteTree does not retain the buffer that was passed to append()", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const stored = new StoredTree(new ByteTree(), false);
  const append = () => {
    const input = Buffer.alloc(100_000, "x");
    stored.run((tree) => tree.append(input, 0, input.length));
    return new WeakRef(input);
  };
  const input = append();
  await waitFor(() => {
    collect();
    return input.deref() === undefined;
  });
});
