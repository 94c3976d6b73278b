/**
 * Adds records to database batches. It stores each long record as a head and a body.
 * Invariant: a body precedes its head in a batch. So a partly written batch can leave a body without its head, but never the reverse.
 */

import { bodyKey } from "../format/key-codec.ts";
import type { StoreBatch } from "../store/store.ts";
import { encodeHead, LONG_RECORD_BYTES } from "./head.ts";

export type BatchOutput = Pick<StoreBatch, "put" | "delete">;

/**
 * Adds a record to `out`, and returns whether it got a body.
 * If it did not, the caller must delete any body of the key's previous value.
 */
export function putRecord(out: BatchOutput, key: Buffer, record: Buffer): boolean {
  if (record.length < LONG_RECORD_BYTES) {
    out.put(key, record);
    return false;
  }
  out.put(bodyKey(key), record);
  out.put(key, encodeHead(record));
  return true;
}
