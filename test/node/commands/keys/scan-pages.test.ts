import { expect, test } from "vitest";
import { bytesOf } from "../../../../node/commands/keys/key-search.ts";
import { scanRequestOf } from "../../../../node/commands/keys/scan-pages.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import { KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";

const firstKeys = ["", ...Array.from({ length: 255 }, (_, i) => `k${i}`)];

test.each([
  { name: "64 hashed slots", layout: hashLayout(64), low: "k", count: 1 },
  { name: "1,024 hashed slots", layout: hashLayout(1024), low: "k", count: 128 },
  { name: "one hash tag", layout: hashLayout(1024), low: "{a}k", count: 1 },
  { name: "256 ranges", layout: { slots: 256, ranges: new KeyRanges(firstKeys.map(bytesOf)) }, low: "k", count: 1 },
])("an ordered SCAN with COUNT 1 reads $count keys per page over $name", ({ layout, low, count }) => {
  const search = { low, high: low.replace("k", "l"), isReverse: false, pattern: undefined, type: undefined };
  expect(scanRequestOf(layout, { kind: "scan", search, count: 1, cursor: 0 }, low).request.count).toBe(count);
});
