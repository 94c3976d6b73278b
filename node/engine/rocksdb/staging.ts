/**
 * Puts the entries of a packed batch into a RocksDB transaction.
 * For speed, short keys and values are first copied into DataViews that have no prototype.
 * The addon looks for the properties `start` and `end` on every argument, which takes a sixth of the time per key.
 * That lookup is fastest on an object that has neither those properties nor a prototype.
 */

import { copyRange } from "../../base/bytes/bytes.ts";
import { bufferOf, forEachEntry } from "../store/packed-batch.ts";
import type { BufferPart, NativeTransaction } from "./binding.ts";

const SHORT_BYTES = 1024;

class Argument {
  readonly #bytes = Buffer.allocUnsafeSlow(SHORT_BYTES);
  /** Views of `#bytes` without a prototype, indexed by their length. */
  readonly #bare = new Array<DataView | undefined>(SHORT_BYTES).fill(undefined);

  /** Returns `chunk[start, end)` as an argument for the addon. It is valid until the next call. */
  of(chunk: BufferPart, start: number, end: number): DataView | BufferPart {
    const length = end - start;
    if (length === 0 || length >= SHORT_BYTES) {
      chunk.start = start;
      chunk.end = end;
      return chunk;
    }
    copyRange(chunk, start, end, this.#bytes, 0);
    this.#bare[length] ??= Object.setPrototypeOf(new DataView(this.#bytes.buffer, 0, length), null) as DataView;
    return this.#bare[length];
  }
}

const KEY = new Argument();
const VALUE = new Argument();

export function stage(chunk: Uint8Array, transaction: NativeTransaction): void {
  const keys: BufferPart = Object.assign(bufferOf(chunk), { start: 0, end: 0 });
  const values: BufferPart = Object.assign(bufferOf(chunk), { start: 0, end: 0 });
  forEachEntry(keys, (keyStart, keyEnd, valueEnd) => {
    const key = KEY.of(keys, keyStart, keyEnd);
    if (valueEnd === undefined) transaction.removeSync(key);
    else transaction.putSync(key, VALUE.of(values, keyEnd, valueEnd));
  });
}
