/**
 * The records of a transaction's overlay, sorted by key. The order is kept until the transaction ends, so a script that scans and
 * writes in a loop sorts each key once.
 * Each KeyBlock entry stores only the record's position in the overlay. The record's current state is read from there.
 */

import type { Overlay } from "../transactions/overlay.ts";
import { NO_TYPE } from "./index-format.ts";
import { KeyBlock } from "./key-block.ts";

/** How many overlay entries one `catchUp` handles, which takes about a millisecond. */
const STEP_ENTRIES = 2048;

export class OverlayKeys {
  readonly overlay: Overlay;
  readonly blocks: KeyBlock[] = [];
  #seenCount = 0;

  constructor(overlay: Overlay) {
    this.overlay = overlay;
  }

  /** Adds up to STEP_ENTRIES of the overlay's new entries. Returns true if none are left to add. */
  catchUp(): boolean {
    const { overlay, blocks } = this;
    for (
      const end = Math.min(overlay.count, this.#seenCount + STEP_ENTRIES);
      this.#seenCount < end;
      this.#seenCount++
    ) {
      const entry = overlay.at(this.#seenCount);
      if (entry.pageFlag !== 0) continue;
      if (blocks.at(-1)?.isFull !== false) blocks.push(new KeyBlock());
      const block = blocks.at(-1) as KeyBlock;
      block.set(block.add(entry), NO_TYPE, this.#seenCount);
    }
    return this.#seenCount === overlay.count;
  }
}
