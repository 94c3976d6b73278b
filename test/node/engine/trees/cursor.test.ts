import { expect, test } from "vitest";
import { TreeCursor } from "../../../../node/engine/trees/cursor.ts";
import { ListTree } from "../../../../node/engine/trees/list-tree.ts";
import { DESCRIPTOR_BYTES } from "../../../../node/engine/trees/tree-pages.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

test.each([
  // This list has more than 250 pages.
  { direction: "forwards", count: 1000, maxMisses: 20 },
  { direction: "backwards", count: 1000, maxMisses: 20 },
  // This list has about 10,000 pages, so the read-ahead must continue across parent pages.
  { direction: "forwards", count: 40_000, maxMisses: 40 },
])("a cursor reads ahead when it walks $direction through $count uncached elements", async (walk) => {
  const { direction, count, maxMisses } = walk;
  const before = await EngineHarness.open();
  const descriptor = Buffer.alloc(DESCRIPTOR_BYTES);
  const element = Buffer.alloc(1000, "x");
  await before.run((tx) => {
    const tree = new ListTree();
    tree.create(tx);
    for (let i = 0; i < count; i++) tree.insert(i, element, 0, element.length);
    tree.writeDescriptor(descriptor, 0);
  });
  const harness = await before.restartOnRemoteDisk();
  const { misses } = harness.engine.stats;
  const walked = await harness.run((tx) => {
    const tree = new ListTree();
    tree.open(tx, descriptor, 0);
    const cursor = new TreeCursor();
    const isForwards = direction === "forwards";
    let length = 0;
    let isThere = cursor.seekRank(tree, isForwards ? 0 : count - 1);
    for (; isThere; isThere = isForwards ? cursor.next() : cursor.previous()) length++;
    return length;
  });
  expect(walked).toBe(count);
  expect(harness.engine.stats.misses - misses).toBeLessThan(maxMisses);
  await harness.close();
});
