/**
 * Finds a short split key that separates two keys. Pure.
 * Keys may be any bytes, but a split key is UTF-8 text of limited length, so some pairs of keys cannot be separated.
 * All strings here hold one byte per character, so `<` compares them in key order.
 */

import { findFirst } from "../../../../node/base/find-first.ts";
import { MAX_SPLIT_KEY_BYTES } from "../../../../node/meta/tables/split-keys.ts";

/** Matches one well-formed multi-byte UTF-8 character. */
const WIDE_CHARACTER =
  /[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2}/y;
const SURROGATES = { first: 0xd800, count: 0x800 };
const CHARACTER_COUNT = 0x110000 - SURROGATES.count;

/** A split key with `lower < key <= upper` and as few characters as possible. Undefined if there is none. */
export function findKeyBetween(lower: string, upper: string): string | undefined {
  let shared = 0;
  while (shared < lower.length && lower.charCodeAt(shared) === upper.charCodeAt(shared)) shared++;
  let at = 0;
  while (at < shared && lower.charCodeAt(at) < 0x80) at++;
  while (at < MAX_SPLIT_KEY_BYTES) {
    const kept = characterAt(lower, at);
    if (kept === undefined || at + kept.length > shared) {
      const head = lower.slice(0, at);
      const fits = (last: string | undefined): last is string =>
        last !== undefined && at + last.length <= MAX_SPLIT_KEY_BYTES && head + last > lower && head + last <= upper;
      // Try a prefix of `upper` first, because a prefix of a real key is the most readable split key.
      const own = characterAt(upper, at);
      if (fits(own)) return head + own;
      const next = findCharacterAbove(lower.slice(at, at + 4));
      if (fits(next)) return head + next;
    }
    if (kept === undefined) break;
    at += kept.length;
  }
  return undefined;
}

function characterAt(key: string, at: number): string | undefined {
  if (key.charCodeAt(at) < 0x80) return key[at];
  WIDE_CHARACTER.lastIndex = at;
  return WIDE_CHARACTER.exec(key)?.[0];
}

/** The smallest UTF-8 character that sorts above `bytes`. A binary search works, because UTF-8 preserves the order of code points. */
function findCharacterAbove(bytes: string): string | undefined {
  const first = findFirst(0, CHARACTER_COUNT, (index) => encode(index) > bytes);
  return first < CHARACTER_COUNT ? encode(first) : undefined;
}

/**
 * Encodes a code point as UTF-8.
 * @param rank the code point's index, not counting surrogates.
 */
function encode(rank: number): string {
  const code = rank < SURROGATES.first ? rank : rank + SURROGATES.count;
  if (code < 0x80) return String.fromCharCode(code);
  const tail = (shift: number): number => 0x80 | ((code >> shift) & 0x3f);
  if (code < 0x800) return String.fromCharCode(0xc0 | (code >> 6), tail(0));
  if (code < 0x10000) return String.fromCharCode(0xe0 | (code >> 12), tail(6), tail(0));
  return String.fromCharCode(0xf0 | (code >> 18), tail(12), tail(6), tail(0));
}
