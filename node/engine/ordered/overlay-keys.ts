/**
 * The records of a transaction's overlay in the order of their keys. It is kept until the transaction ends, so a script that
 * scans and writes in a loop sorts each key once. An entry's number is its position in the overlay, which has its present state.
 */

import type { Overlay } from "../transactions/overlay.ts";
import { NO_TYPE } from "./index-format.ts";
import { KeyBlock } from "./key-block.ts";

/** About a millisecond. */
const STEP_ENTRIES = 2048;

export class OverlayKeys {
  readonly overlay: Overlay;
  readonly blocks: KeyBlock[] = [];
  #seenCount = 0;

  constructor(overlay: Overlay) {
    this.overlay = overlay;
  }

  /** Takes in some of the entries that the overlay has gained. Returns whether it has all of them now. */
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
