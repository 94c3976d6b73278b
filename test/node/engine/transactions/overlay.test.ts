import { expect, test } from "vitest";
import { Overlay } from "../../../../node/engine/transactions/overlay.ts";
import {
  OVERLAY_VOID,
  OVERLAY_WRITTEN,
  type OverlayEntry,
} from "../../../../node/engine/transactions/overlay-entry.ts";

/** An overlay that counts how often an entry is accessed by its index. */
class CountingOverlay extends Overlay {
  visitCount = 0;

  override at(index: number): OverlayEntry {
    this.visitCount++;
    return super.at(index);
  }
}

const TREES = 1000;

test.each(["without pages", "with one page per tree"])(
  "discarding many trees visits each overlay entry at most once: %s",
  (what) => {
    const overlay = new CountingOverlay();
    const key = Buffer.from("key");
    for (let tree = 1; tree <= TREES; tree++) {
      overlay.addRecord(tree, key, 0, key.length);
      if (what !== "without pages") overlay.addPage(tree, 1);
    }
    overlay.visitCount = 0;
    for (let tree = 1; tree <= TREES; tree++) overlay.discardTree(tree);
    expect(overlay.visitCount).toBeLessThanOrEqual(overlay.count);
  },
);

test("discarding a tree invalidates all of its pages in the overlay, and no others", () => {
  const overlay = new Overlay();
  const add = (tree: number, page: number) => {
    overlay.addPage(tree, page).state = OVERLAY_WRITTEN;
  };
  const voids = () =>
    Array.from({ length: overlay.count }, (_, i) => overlay.at(i)).flatMap(({ state, tree, page }) =>
      state === OVERLAY_VOID ? [[tree, page]] : [],
    );
  for (let round = 0; round < 2; round++) {
    add(1, 1);
    add(2, 1);
    overlay.discardTree(2);
    add(1, 2);
    add(3, 1);
    overlay.discardTree(1);
    expect(voids()).toEqual([
      [1, 1],
      [2, 1],
      [1, 2],
    ]);
    overlay.clear();
  }
});
