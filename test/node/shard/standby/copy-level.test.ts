import { expect, test } from "vitest";
import { EntryView } from "../../../../node/base/bytes/entry-view.ts";
import { levelOfChunk } from "../../../../node/replication/snapshots/chunk-level.ts";
import { levelOfEntry } from "../../../../node/shard/standby/copy-level.ts";

test.each([
  ["the longest inline list that level 5 allows", { kind: 1, first: 0x02, sizeBytes: 1 + 2048 }, 0],
  ["an inline list above the limit of level 5", { kind: 1, first: 0x02, sizeBytes: 1 + 2049 }, 6],
  ["the longest inline hash with TTLs that level 5 allows", { kind: 1, first: 0x53, sizeBytes: 21 + 2048 }, 0],
  ["an inline hash above the limit of level 5, outside database 0", { kind: 5, first: 0x53, sizeBytes: 21 + 2049 }, 6],
  ["a long string", { kind: 1, first: 0x01, sizeBytes: 8000 }, 0],
  ["a long JSON document", { kind: 1, first: 0x07, sizeBytes: 8000 }, 0],
  ["a leaf page", { kind: 2, first: 0x02, sizeBytes: 4000 }, 0],
  ["a write buffer", { kind: 2, first: 0x31, sizeBytes: 100 }, 5],
  ["a block of an index", { kind: 6, first: 0x02, sizeBytes: 4000 }, 0],
  ["the marker of a future level", { kind: 0xfe, first: 9, sizeBytes: 1 }, 9],
])("levelOfEntry returns the feature level that is needed to store %s", (_, { kind, first, sizeBytes }, level) => {
  const [key, value] = [Buffer.of(kind), Buffer.alloc(sizeBytes, first)];
  const view = new EntryView(Buffer.concat([Buffer.of(0), key, value, Buffer.of(0)]), 1, 2, 2, 2 + sizeBytes);
  expect([levelOfEntry({ key, value }), levelOfEntry(view)]).toEqual([level, level]);
  expect(levelOfChunk({ entries: [view, { key, value: Buffer.alloc(0) }] })).toBe(level);
});
