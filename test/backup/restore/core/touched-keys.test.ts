/** Tests the detection of the keys in a base copy that the archived log may touch. */

import { expect, test } from "vitest";
import { TouchedKeys } from "../../../../backup/restore/core/touched-keys.ts";
import { hash32 } from "../../../../node/base/bytes/hash.ts";
import { entryOf } from "../../../support/backup/log-entry.ts";

const HASH_KEY = { k0: 1, k1: 2 };
const KEYS = ["a", "b", "c", "d"];

function touchedBy(...lines: readonly string[]): TouchedKeys {
  const buf = entryOf(...lines);
  const touched = new TouchedKeys(HASH_KEY, buf.length);
  touched.noteEntry(buf);
  return touched;
}

/** Returns the KEYS that `touched` contains, as one string. Each key is looked up by the hash that its stored record has. */
function keysOf(touched: TouchedKeys): string {
  return KEYS.filter((key) => touched.has(hash32(HASH_KEY, Buffer.from(key), 0, key.length) >>> 0)).join("");
}

test.each([
  ["SET a b", "a"],
  ["MSET a b c d", "ac"],
  ["COPY a b DB 3", "ab"],
  ["ZUNIONSTORE a 2 b c", "abc"],
  ["XREADGROUP GROUP a b STREAMS c >", "c"],
  ["XGROUP CREATE b a 0", "b"],
  ["GEORADIUS a 0 0 1 km STORE d", "ad"],
  ["SORT a STORE b", "ab"],
  ["SORT a BY w* STORE b", "abcd"],
  ["FLUSHALL", "abcd"],
  ["FLUSHDB", "abcd"],
  ["SWAPDB 0 1", "abcd"],
  ["NOSUCH a", "abcd"],
])("the logged command '%s' marks these keys as touched: %s", (line, keys) => {
  expect(keysOf(touchedBy(line))).toBe(keys);
});

test("a log entry touches the keys of all its commands, and a no-op entry touches none", () => {
  expect(keysOf(touchedBy("INCR a", "DECR d"))).toBe("ad");
  expect(keysOf(touchedBy("FLUSHDB", "INCR a"))).toBe("abcd");
  expect(keysOf(touchedBy())).toBe("");
});
