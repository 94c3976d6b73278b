/**
 * The temporary keys under which an import builds large values. RENAME needs both keys in one slot. So a work key has a hash
 * tag of its key's slot, and in a Range table, where hash tags mean nothing, it begins with the first key of its key's range.
 * A key has the same work key in every run, so that a resumed import finds what it left.
 */

import { hash } from "node:crypto";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../node/meta/slot.ts";
import type { KeyRange, KeyRanges } from "../../node/meta/tables/key-ranges.ts";

export interface WorkKey {
  readonly name: Buffer;
  /** False where the key's range has no room for another key. */
  readonly isInSlot: boolean;
}

const PREFIX = "pika-import:{";
const WORK_KEY = /(^|\0)pika-import:\{\d+\}[\w-]{43}$/;

let tagsBySlot: Int32Array | undefined;

/** For each slot, a number whose digits hash to it. */
function findTags(): Int32Array {
  const tags = new Int32Array(REDIS_SLOT_COUNT);
  for (let tag = 1, left = REDIS_SLOT_COUNT; left > 0; tag++) {
    const text = Buffer.from(String(tag));
    const slot = redisSlotOf(text, 0, text.length);
    if (tags[slot] === 0) left--;
    tags[slot] ||= tag;
  }
  return tags;
}

/** @param ranges those of the target, if it is a Range table. */
export function workKeyOf(key: Buffer, ranges: KeyRanges | undefined): WorkKey {
  tagsBySlot ??= findTags();
  const tag = tagsBySlot[redisSlotOf(key, 0, key.length)];
  const name = Buffer.from(`${PREFIX}${tag}}${hash("sha256", key, "base64url")}`);
  if (ranges === undefined) return { name, isInSlot: true };
  const prefix = findPrefixWithin(ranges.rangeOf(ranges.slotOf(key, 0, key.length)));
  return prefix === undefined ? { name, isInSlot: false } : { name: Buffer.concat([prefix, name]), isInSlot: true };
}

/** @param name a key as latin1. */
export function isWorkKey(name: string): boolean {
  return WORK_KEY.test(name);
}

/**
 * A prefix all of whose keys lie in the range: its first key, and as many zero bytes as it takes to stay below its end.
 * There is none if the end is the first key with only zero bytes added. Such a range holds one key for each of those bytes.
 */
function findPrefixWithin({ firstKey, endKey }: KeyRange): Buffer | undefined {
  const isExtended = endKey?.subarray(0, firstKey.length).equals(firstKey);
  const zeroCount = endKey && isExtended ? endKey.subarray(firstKey.length).findIndex((byte) => byte !== 0) : 0;
  return zeroCount < 0 ? undefined : Buffer.concat([firstKey, Buffer.alloc(zeroCount + 1)]);
}
