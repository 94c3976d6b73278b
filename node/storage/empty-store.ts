/** A Store without keys that refuses all writes. While it is closed, it refuses reads too. */

import { OperatingError } from "../base/errors.ts";
import { sliceOf } from "../engine/store/range-slice.ts";
import type { RangeRead, RangeSlice, Store, StoreIterator, StorePin, StoreSnapshot } from "../engine/store/store.ts";

export class EmptyStore implements Store {
  #isOpen: boolean;

  constructor({ isOpen }: { readonly isOpen: boolean }) {
    this.#isOpen = isOpen;
  }

  async open(): Promise<void> {
    this.#isOpen = true;
  }

  async close(): Promise<void> {
    this.#isOpen = false;
  }

  getSync(): undefined {
    this.#checkOpen();
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly undefined[]> {
    this.#checkOpen();
    return keys.map(() => undefined);
  }

  newBatch(): never {
    this.#checkOpen();
    throw new OperatingError("StoreFailed", "the empty store takes no writes");
  }

  async write(): Promise<void> {
    this.newBatch();
  }

  snapshot(): StoreSnapshot {
    this.#checkOpen();
    return { close: async () => {} };
  }

  pin(): StorePin {
    return { ...this.snapshot(), getMany: (keys) => this.getMany(keys) };
  }

  iterate(): StoreIterator {
    const next = async () => {
      this.#checkOpen();
      return [];
    };
    return { ...this.snapshot(), next };
  }

  async readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]> {
    this.#checkOpen();
    return reads.map((read) => sliceOf([], read));
  }

  async compact(): Promise<void> {
    this.#checkOpen();
  }

  #checkOpen(): void {
    if (!this.#isOpen) throw new OperatingError("StoreFailed", "the memory store is not open");
  }
}
