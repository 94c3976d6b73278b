/**
 * The keys that divide a table with `distribution: Range` into slots: their limits, their check, and their form in the topology.
 * Pure. People write split keys as text, and keys compare as the unsigned bytes of their UTF-8 form.
 */

import { countOf } from "../../base/text/count-of.ts";

export const MAX_SPLIT_KEYS = 1023;
export const MAX_SPLIT_KEY_BYTES = 256;

export const SORT_REMEDY = "sort the keys by their UTF-8 bytes, as LC_ALL=C sort does";

export interface SplitKeyFault {
  /** The index of the invalid key. Absent if the error concerns the whole list. */
  readonly index?: number;
  /** The error text. It is printed after the field's path, as in `splitKeys.2: may not be empty…`. */
  readonly message: string;
}

/** Matches an unpaired UTF-16 surrogate. A valid pair does not match, because the flag `u` treats it as one code point. */
const LONE_SURROGATE = /\p{Surrogate}/u;

/** Validates a table's split keys. Returns the first error, or undefined if they are valid. */
export function findSplitKeyFault(keys: readonly string[]): SplitKeyFault | undefined {
  if (keys.length === 0) return { message: "needs at least one key: n keys make n + 1 ranges" };
  if (keys.length > MAX_SPLIT_KEYS) return { message: `has ${keys.length} keys, and the limit is ${MAX_SPLIT_KEYS}` };
  for (const [index, key] of keys.entries()) {
    const message = findKeyFault(key) ?? findOrderFault(keys[index - 1] ?? "", key);
    if (message !== undefined) return { index, message };
  }
  return undefined;
}

function findKeyFault(key: string): string | undefined {
  if (key === "") return "may not be empty: the first range starts at the empty key by itself, so leave it out";
  if (LONE_SURROGATE.test(key)) return "has half of a surrogate pair (\\uD800 to \\uDFFF), which UTF-8 cannot encode";
  const sizeBytes = Buffer.byteLength(key);
  if (sizeBytes <= MAX_SPLIT_KEY_BYTES) return undefined;
  return `has ${sizeBytes} bytes, and the limit is ${MAX_SPLIT_KEY_BYTES}: use a prefix of the key`;
}

function findOrderFault(previous: string, key: string): string | undefined {
  const order = Buffer.compare(Buffer.from(previous), Buffer.from(key));
  if (order < 0) return undefined;
  if (order === 0) return "repeats the key before it: list each key once";
  return `must come before ${JSON.stringify(previous)}: ${SORT_REMEDY}`;
}

/**
 * Converts split keys to `TopologyTable.firstKeys`: the empty key, followed by each split key in base64.
 * For example, `["g", "n"]` gives `["", "Zw==", "bg=="]`.
 */
export function firstKeysOf(splitKeys: readonly string[]): string[] {
  return ["", ...splitKeys.map((key) => Buffer.from(key).toString("base64"))];
}

/** The bytes of each slot's first key, by slot number. */
export function decodeFirstKeys(firstKeys: readonly string[]): Buffer[] {
  return firstKeys.map((key) => Buffer.from(key, "base64"));
}

/** The split keys that give a new table the same ranges. */
export function splitKeysOf(firstKeys: readonly string[]): string[] {
  return decodeFirstKeys(firstKeys).sort(Buffer.compare).slice(1).map(String);
}

/** Checks that `firstKeys`, in any order, map every key to exactly one of `slots` slots. Returns the error, or undefined. */
export function findFirstKeysFault(firstKeys: readonly string[], slots: number): string | undefined {
  if (firstKeys.length !== slots)
    return `has ${countOf(firstKeys.length, "key")}, and the table has ${countOf(slots, "slot")}`;
  const distinct = new Set(decodeFirstKeys(firstKeys).map((key) => key.toString("latin1")));
  if (distinct.size < slots) return "has a key twice";
  return distinct.has("") ? undefined : "lacks the empty key, at which the first range starts";
}
