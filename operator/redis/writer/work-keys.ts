/**
 * Chooses the names of work keys, the temporary keys in which an import or a partial restore builds large values.
 * At the end, a work key is renamed to the real key, so both must be in the same slot:
 * - Normally, a hash tag in the name ensures that.
 * - A Range table ignores hash tags. There, the name starts with the lower bound of the real key's range.
 * The names are deterministic, so that a resumed import finds its partial values.
 */

import { hash } from "node:crypto";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../../node/meta/slot.ts";
import type { KeyRange, KeyRanges } from "../../../node/meta/tables/key-ranges.ts";

export interface WorkKey {
  readonly name: Buffer;
  /**
   * Whether the work key is in the same slot as the real key, as RENAME requires.
   * False only in a Range table, if the real key's range is so narrow that no work key's name fits into it.
   */
  readonly isInSlot: boolean;
}

const PREFIX = "pika-import:{";
const WORK_KEY = /(^|\0)pika-import:\{\d+\}[\w-]{43}$/;

/**
 * The most hash tags to try when searching for a work key in the same slot as its key.
 * A search takes about 16,384 tries on average.
 */
const MAX_SEARCHED_TAG = 1_000_000;
const MAX_SEARCHED_KEY_BYTES = 1024;

let tagsBySlot: Int32Array | undefined;

/** Returns a hash tag for each Redis hash slot: a number whose decimal text hashes to that slot. */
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

/**
 * Returns the work key for `key`. `ranges` are the target's ranges, if it is a Range table.
 * A different `salt` gives a different work key.
 */
export function workKeyOf(key: Buffer, ranges: KeyRanges | undefined, salt = ""): WorkKey {
  tagsBySlot ??= findTags();
  const tag = tagsBySlot[redisSlotOf(key, 0, key.length)];
  const name = Buffer.from(`${PREFIX}${tag}}${digestOf(key, salt)}`);
  if (ranges === undefined) return { name, isInSlot: true };
  const prefix = findPrefixWithin(ranges.rangeOf(ranges.slotOf(key, 0, key.length)));
  return prefix === undefined ? { name, isInSlot: false } : { name: Buffer.concat([prefix, name]), isInSlot: true };
}

/**
 * Returns a work key whose name is `key`, a zero byte and a suffix. Sharing that prefix has two benefits:
 * - An ACL pattern such as `user:*` that allows `key` also allows the work key.
 * - In a Range table, the two keys are in the same range, unless a split key happens to lie between them.
 */
export function workKeyBeside(key: Buffer, salt: string): Buffer {
  const slot = redisSlotOf(key, 0, key.length);
  const digest = digestOf(key, salt);
  let name = Buffer.concat([key, Buffer.of(0), workKeyOf(key, undefined, salt).name]);
  // The appended hash tag normally puts the work key into the slot of `key`.
  // A stray brace in `key` can make Redis ignore that tag.
  // In that case, try numbered names until one hashes to the right slot.
  const maxTag = key.length <= MAX_SEARCHED_KEY_BYTES ? MAX_SEARCHED_TAG : 0;
  for (let tag = 0; tag < maxTag && redisSlotOf(name, 0, name.length) !== slot; tag++) {
    name = Buffer.concat([key, Buffer.from(`\0${PREFIX}${tag}}${digest}`)]);
  }
  return name;
}

function digestOf(key: Buffer, salt: string): string {
  return hash("sha256", salt === "" ? key : Buffer.concat([Buffer.from(salt), key]), "base64url");
}

/** Whether the key is a work key. `name` is the key decoded as latin1. */
export function isWorkKey(name: string): boolean {
  return WORK_KEY.test(name);
}

/**
 * Returns a prefix such that every key with that prefix lies in the range.
 * The prefix is `firstKey` plus enough zero bytes to sort before `endKey`.
 * Returns undefined if there is no such prefix. That happens if `endKey` is just `firstKey` plus zero bytes.
 */
function findPrefixWithin({ firstKey, endKey }: KeyRange): Buffer | undefined {
  const isExtended = endKey?.subarray(0, firstKey.length).equals(firstKey);
  const zeroCount = endKey && isExtended ? endKey.subarray(firstKey.length).findIndex((byte) => byte !== 0) : 0;
  return zeroCount < 0 ? undefined : Buffer.concat([firstKey, Buffer.alloc(zeroCount + 1)]);
}
