import { expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { RdbReader } from "../../../../node/datatypes/dump/rdb-reader.ts";
import { readRdbStream } from "../../../../node/datatypes/dump/rdb-stream-reader.ts";
import { writeRdbStream } from "../../../../node/datatypes/dump/rdb-stream-writer.ts";
import type { StreamContents } from "../../../../node/datatypes/stream/contents.ts";

const MAX_ID = 2n ** 128n - 1n;
const pair = [Buffer.from("field"), Buffer.from("value")];
const entry = (id: bigint, fields = pair) => ({ id, fields });

const STREAM: StreamContents = {
  // The last entry has more elements than a listpack's 16-bit count can hold.
  entries: [entry(1n), entry(2n ** 64n - 1n), entry(2n ** 64n), entry(MAX_ID, new Array(66_000).fill(Buffer.of()))],
  length: 4,
  lastId: MAX_ID,
  firstId: 1n,
  maxDeletedId: 2n,
  entriesAdded: 2n ** 64n - 1n,
  groups: [],
};

function writeAndRead(stream: StreamContents): StreamContents {
  const buf = finishSteps(writeRdbStream(stream)).bytes.written();
  return finishSteps(readRdbStream(new RdbReader({ buf, start: 1, end: buf.length }, () => {}), 2));
}

test("a stream with the largest ids and counters survives RDB encoding and decoding", () => {
  const outline = (stream: StreamContents) => ({
    ...stream,
    entries: Array.from(stream.entries, ({ id, fields }) => [id, fields.join()]),
  });
  expect(outline(writeAndRead(STREAM))).toEqual(outline(STREAM));
});

test.each<[string, Partial<StreamContents>]>([
  ["the id 0-0", { entries: [entry(0n)], length: 1 }],
  ["a duplicate id", { entries: [entry(5n), entry(5n)], length: 2 }],
  ["an id above the stream's last id", { entries: [entry(5n)], length: 1, lastId: 4n }],
  ["an entry without fields", { entries: [entry(5n, [])], length: 1 }],
  ["a wrong length", { entries: [entry(5n)], length: 2 }],
])("an inconsistent RDB stream is refused, although Redis would accept it: %s", (_name, change) => {
  expect(() => writeAndRead({ ...STREAM, ...change })).toThrow(/^ERR Bad data format$/);
});
