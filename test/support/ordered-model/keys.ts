/**
 * Generates edge-case keys, split keys and patterns.
 * A key is a latin1 string with one character per byte, so comparing the strings compares the bytes.
 */

import type { World } from "./testbed.ts";

/** Candidate split keys, sorted by their UTF-8 bytes. In UTF-16, the last two would sort the other way round. */
const SPLIT_KEYS = ["*", "a", "a\0", "ab", "b", "user:", "user:1", "user:15", "{t}5", "é", "\uffff", "😀"];
const STEMS = ["\0", "a", "a*", "a?", "a[", "a\\", "a\xff", "ab", "user:", "user:1", "{u", "\x7f", "\xff", "\xff\xff"];
const TAILS = ["", "", "\0", "a", "b", "*", "\x80", "\xff", "\xff\xff", "1", "15", "5", "\r\n", "x".repeat(300)];
/** A hash tag. In a table that is partitioned by hash, all keys that begin with it are in one slot. */
export const TAG = "{t}";
/** The suffix of the keys that a second client writes while the first one reads. The model does not track these keys. */
export const NOISE = "\x01noise";

/** The wildcards that may follow a pattern's literal prefix. Each is a pair of a glob and the equivalent regular expression. */
const WILDCARDS = [
  ...Array.from({ length: 6 }, () => ["*", ".*"]),
  ["", ""],
  ["?", "."],
  ["?*", ".+"],
  ["*5", ".*5"],
  ["[1-5]*", "[1-5].*"],
  ["[^a]*", "[^a].*"],
] as const;

export interface Pattern {
  readonly glob: string;
  readonly prefix: string;
  matches(key: string): boolean;
}

export function chooseSplitKeys({ random }: World): string[] {
  const chosen = SPLIT_KEYS.filter(() => random.nextBelow(3) === 0).slice(-7);
  return chosen.length > 0 ? chosen : ["user:1"];
}

export function bytesOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/**
 * Returns the key prefixes of a run: "", the hash tag, each split key, a key just below each split key, and a few random ones.
 */
export function chooseStems(world: World, splitKeys: readonly string[]): string[] {
  const around = splitKeys.map(bytesOf).flatMap((key) => {
    const [head, last] = [key.slice(0, -1), key.charCodeAt(key.length - 1)];
    return [key, last === 0 ? head : `${head}${String.fromCharCode(last - 1)}\xff`];
  });
  return ["", TAG, ...around, ...Array.from({ length: 5 }, () => world.pick(STEMS))];
}

export function chooseTail(world: World): string {
  return world.random.nextBelow(3) === 0 ? String(world.random.nextBelow(60)) : world.pick(TAILS);
}

export function choosePattern(world: World, prefix: string): Pattern {
  const [wildcard, expression] = world.pick<readonly string[]>(WILDCARDS);
  const rest = new RegExp(`^${expression}$`, "s");
  // Escape the glob's special characters. Sometimes escape ordinary characters too, which a glob also allows.
  const literal = prefix.replace(world.random.nextBelow(8) === 0 ? /[^{t}]/gs : /[*?[\\]/g, "\\$&");
  return {
    glob: literal + wildcard,
    prefix,
    matches: (key) => key.startsWith(prefix) && rest.test(key.slice(prefix.length)),
  };
}

export function show(value: unknown, maxLength = 600): string {
  const text = JSON.stringify(value)?.replace(/x{300}/g, "x…") ?? "nothing";
  return text.length > maxLength ? `${text.slice(0, maxLength)}…` : text;
}
