import { equal } from "node:assert/strict";
import { expect, test } from "vitest";
import { KeyCounts } from "../../../../backup/restore/core/key-counts.ts";
import { hash32 } from "../../../../node/base/bytes/hash.ts";

const HASH_KEY = { k0: 1, k1: 2 };
const rangeOf = (text: string) => ({ buf: Buffer.from(`(${text})`), start: 1, end: text.length + 1 });

test("KeyCounts keeps separate counts for keys whose hashes collide, and for the same key in different databases", () => {
  const keys = Array.from({ length: 100_000 }, (_, i) => rangeOf(`${i || ""}`));
  const hashes = new Set(keys.map(({ buf, start, end }) => hash32(HASH_KEY, buf, start, end) >>> 2));
  expect(hashes.size).toBeLessThan(keys.length);
  const counts = new KeyCounts(HASH_KEY);
  for (const database of [0, 3])
    for (const [i, key] of keys.entries()) equal(counts.add(database, key, i + database), 0);
  for (const [i, key] of keys.entries()) {
    equal(counts.add(0, key, -1), i);
    equal(counts.add(0, key, 0), Math.max(0, i - 1));
    equal(counts.add(3, key, 0), i + 3);
    equal(counts.has(3, key) && !counts.has(1, key), true);
  }
});
