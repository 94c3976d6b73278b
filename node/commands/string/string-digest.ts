/** The digest of Redis 8.4: XXH3 of a string, 64 bits as 16 hexadecimal digits. */

import { createRequire } from "node:module";
import type { createXXHash3 } from "hash-wasm";
import type { Steps } from "../../base/steps.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitString, visitStringInSteps } from "../../datatypes/string/string.ts";
import type { Transaction } from "../../engine/transaction.ts";

export const DIGEST_LENGTH = 16;

/** The package's index would load two dozen other hashes. It makes a hasher only asynchronously, so there is one for all. */
const xxh3: { createXXHash3: typeof createXXHash3 } = createRequire(import.meta.url)(
  "hash-wasm/dist/xxhash3.umd.min.js",
);
const hasher = await xxh3.createXXHash3();

function add(buf: Buffer, start: number, end: number): void {
  hasher.update(buf.subarray(start, end));
}

/** The digest of the string that `record` has found. */
export function digestOf(tx: Transaction, record: LiveRecord): string {
  hasher.init();
  visitString(tx, { record, start: 0, end: stringSize(record) }, add);
  return hasher.digest();
}

/** As `digestOf`, with pauses in which others may use the hasher. */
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
