/**
 * The temporary keys under which an import or a partial restore builds large values. RENAME needs both keys in one slot. So a work key has a hash
 * tag of its key's slot, and in a Range table, where hash tags mean nothing, it begins with the first key of its key's range.
 * A key has the same work key in every run, so that a resumed import finds what it left.
 */

import { hash } from "node:crypto";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../../node/meta/slot.ts";
import type { KeyRange, KeyRanges } from "../../../node/meta/tables/key-ranges.ts";

export interface WorkKey {
  readonly name: Buffer;
  /** False where the key's range has no room for another key. */
  readonly isInSlot: boolean;
}

const PREFIX = "pika-import:{";
const WORK_KEY = /(^|\0)pika-import:\{\d+\}[\w-]{43}$/;

/** A search takes about 16,384 tries. */
const MAX_SEARCHED_TAG = 1_000_000;
const MAX_SEARCHED_KEY_BYTES = 1024;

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

/** @param ranges those of the target, if it is a Range table. @param salt gives the key another work key. */
export function workKeyOf(key: Buffer, ranges: KeyRanges | undefined, salt = ""): WorkKey {
  tagsBySlot ??= findTags();
  const tag = tagsBySlot[redisSlotOf(key, 0, key.length)];
  const name = Buffer.from(`${PREFIX}${tag}}${digestOf(key, salt)}`);
  if (ranges === undefined) return { name, isInSlot: true };
  const prefix = findPrefixWithin(ranges.rangeOf(ranges.slotOf(key, 0, key.length)));
  return prefix === undefined ? { name, isInSlot: false } : { name: Buffer.concat([prefix, name]), isInSlot: true };
}

/**
 * A work key that begins with the key itself. A pattern such as `user:*` allows it if it allows the key, and it lies in the key's
 * range unless a bound extends the key by a zero byte.
 */
export function workKeyBeside(key: Buffer, salt: string): Buffer {
  const slot = redisSlotOf(key, 0, key.length);
  const digest = digestOf(key, salt);
  let name = Buffer.concat([key, Buffer.of(0), workKeyOf(key, undefined, salt).name]);
  // After a brace that starts no hash tag, the work key's own tag does not count. Another number then gives the right slot.
  const maxTag = key.length <= MAX_SEARCHED_KEY_BYTES ? MAX_SEARCHED_TAG : 0;
  for (let tag = 0; tag < maxTag && redisSlotOf(name, 0, name.length) !== slot; tag++) {
    name = Buffer.concat([key, Buffer.from(`\0${PREFIX}${tag}}${digest}`)]);
  }
  return name;
}

function digestOf(key: Buffer, salt: string): string {
  return hash("sha256", salt === "" ? key : Buffer.concat([Buffer.from(salt), key]), "base64url");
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
