/** The digest of Redis 8.4: XXH3 of a string, 64 bits as 16 hexadecimal digits. */

import { createRequire } from "node:module";
import type { createXXHash3 } from "hash-wasm";
import type { Steps } from "../../base/steps.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitString, visitStringInSteps } from "../../datatypes/string/string.ts";
import type { Transaction } from "../../engine/transaction.ts";

export const DIGEST_LENGTH = 16;

/**
 * The XXH3 module of hash-wasm. It is loaded directly, because the package's main module would load two dozen other hashes.
 * All commands share one hasher, because creating one is asynchronous and commands cannot await.
 */
const xxh3: { createXXHash3: typeof createXXHash3 } = createRequire(import.meta.url)(
  "hash-wasm/dist/xxhash3.umd.min.js",
);
const hasher = await xxh3.createXXHash3();

function add(buf: Buffer, start: number, end: number): void {
  hasher.update(buf.subarray(start, end));
}

/** Returns the digest of the string in `record`. */
export function digestOf(tx: Transaction, record: LiveRecord): string {
  hasher.init();
  visitString(tx, { record, start: 0, end: stringSize(record) }, add);
  return hasher.digest();
}

/**
 * Like `digestOf`, but in steps. It saves the shared hasher's state across each pause,
 * in which other commands may use the hasher.
 */
export function* digestInSteps(tx: Transaction, record: LiveRecord): Steps<string> {
  if (!record.isTree) return digestOf(tx, record);
  hasher.init();
  for (const _ of visitStringInSteps(tx, record, add)) {
    const state = hasher.save();
    yield;
    hasher.load(state);
  }
  return hasher.digest();
}
