import { expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { BytePieces } from "../../../../node/engine/trees/byte-pieces.ts";
import { ByteTree } from "../../../../node/engine/trees/byte-tree.ts";
import { DESCRIPTOR_BYTES } from "../../../../node/engine/trees/tree-pages.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

test("BytePieces lists the parts of a large string without reading their data, and then loads the correct bytes", () => {
  const tx = new MapTransaction();
  const model = Buffer.alloc(100 * 20_000);
  const descriptor = Buffer.alloc(DESCRIPTOR_BYTES);
  tx.runToEnd(() => {
    const tree = new ByteTree();
    tree.create(tx);
    for (let end = 20_000; end <= model.length; end += 20_000) {
      model.fill(`${end}`, end - 100, end);
      tree.extend(end - 100);
      tree.append(model, end - 100, end);
    }
    expect(tree.height).toBe(2);
    tree.writeDescriptor(descriptor, 0);
  });
  tx.runToEnd(() => {
    const tree = new BytePieces();
    tree.open(tx, descriptor, 0);
    const range = { from: 19_950, to: model.length - 7, maxCount: Number.POSITIVE_INFINITY };
    const pieces = tree.list(range);
    expect(tx.readCount).toBeLessThan(5);
    expect(tree.list({ ...range, maxCount: 150 })).toEqual(pieces.slice(0, 150));
    expect(pieces.filter(({ isHole }) => isHole)).toHaveLength(99);
    finishSteps(tree.load(pieces));
    const bytes = pieces.map(
      ({ from, to, buf, start }) => buf?.subarray(start, start + to - from) ?? Buffer.alloc(to - from),
    );
    expect(Buffer.concat(bytes).equals(model.subarray(range.from, range.to))).toBe(true);
  });
});
