import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { KeyedTree } from "../../../../node/engine/trees/keyed-tree.ts";
import { ListTree } from "../../../../node/engine/trees/list-tree.ts";
import { TreeAppender } from "../../../../node/engine/trees/tree-appender.ts";
import { budget } from "../../../support/random-budget.ts";
import { StoredTree } from "../../../support/storage/stored-tree.ts";
import { checkTree } from "../../../support/storage/tree-invariants.ts";

type Entry = readonly [key: Buffer, value: Buffer];
type Tree = KeyedTree | ListTree;

/** Keys with a long common prefix make long separators, and so trees of several levels. Some values fill a leaf or more. */
const entries: fc.Arbitrary<Entry[]> = fc
  .record({
    seed: fc.nat(),
    count: fc.oneof(fc.nat(3), fc.nat(900)),
    prefixBytes: fc.constantFrom(0, 20, 300, 1500, 4100),
    sizes: fc.constantFrom([0], [0, 5, 30], [100, 1500], [1, 4070, 4078, 4080, 4081, 9000]),
  })
  .map(({ seed, count, prefixBytes, sizes }) => {
    const random = new Prng(seed);
    return Array.from({ length: count }, (_, i) => [
      Buffer.from(`${"p".repeat(prefixBytes)}${String(i).padStart(4, "0")}`),
      Buffer.alloc(sizes[random.nextUint32() % sizes.length] as number, i),
    ]);
  });

function append(tree: Tree, all: readonly Entry[]): void {
  const appender = new TreeAppender(tree);
  for (const [key, value] of all) {
    if (tree instanceof KeyedTree) appender.element.setKey(key, 0, key.length);
    appender.element.setValue(value, 0, value.length);
    appender.add();
  }
  appender.finish();
}

function insert(tree: Tree, all: readonly Entry[]): void {
  for (const [key, value] of all) {
    if (tree instanceof KeyedTree) tree.put(key, 0, key.length, value, 0, value.length);
    else tree.insert(tree.count, value, 0, value.length);
  }
}

test.each([
  ["keyed tree", () => new KeyedTree()],
  ["list", () => new ListTree()],
])("bulk appending produces the same pages as single inserts at the end: %s", async (_, makeTree: () => Tree) => {
  let greatestHeight = 0;
  await fc.assert(
    fc.property(entries, (all) => {
      const [appended, inserted] = [new StoredTree(makeTree(), false), new StoredTree(makeTree(), false)];
      appended.run((tree) => append(tree, all));
      inserted.run((tree) => insert(tree, all));
      checkTree(appended.tx, appended.tree);
      const totalsOf = ({ count, sizeBytes, height, root }: Tree) => ({ count, sizeBytes, height, root });
      expect(totalsOf(appended.tree)).toEqual(totalsOf(inserted.tree));
      const differing = [...inserted.tx.pages].filter(([name, page]) => !appended.tx.pages.get(name)?.equals(page));
      expect(differing.map(([name]) => name)).toEqual([]);
      greatestHeight = Math.max(greatestHeight, appended.tree.height);
    }),
    {
      numRuns: budget(40),
      examples: [[Array.from({ length: 300 }, (_, i): Entry => [Buffer.of(i >> 8, i), Buffer.alloc(3000)])]],
    },
  );
  expect(greatestHeight).toBeGreaterThan(1);
});

test.each([0, 5000])("appending a key out of order throws: values of %i bytes", (sizeBytes) => {
  const value = Buffer.alloc(sizeBytes);
  for (const second of ["a", "b"]) {
    const all = ["b", second].map((key): Entry => [Buffer.from(key), value]);
    expect(() => new StoredTree(new KeyedTree(), false).run((tree) => append(tree, all))).toThrow(/ascend/);
  }
});
