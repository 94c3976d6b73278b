import * as fc from "fast-check";
import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { ByteWriter } from "../../../../node/base/bytes/byte-writer.ts";
import { DumpReader } from "../../../../node/datatypes/dump/dump-format.ts";
import { encodeFirstDump } from "../../../support/commands/first-dump.ts";

function pack(type: number, ...parts: readonly Uint8Array[]): Buffer {
  const writer = new ByteWriter(Buffer.alloc(64));
  for (const part of parts) writer.bytes(Buffer.from(part), 0, part.length);
  return encodeFirstDump(type, writer.written());
}

test("the example of the format documentation is the string `hi`", () => {
  const dump = Buffer.from("016869000135d1c178", "hex");
  const reader = present(DumpReader.open(dump, 0, dump.length), "a valid payload");
  reader.take(reader.remaining);
  expect([reader.type, dump.toString("latin1", reader.start, reader.end)]).toEqual([1, "hi"]);
});

test("a payload is read back unchanged from the middle of a larger buffer", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 300 })), (parts) => {
      const within = Buffer.concat([Buffer.from("##"), pack(3, ...parts), Buffer.from("#")]);
      const reader = DumpReader.open(within, 2, within.length - 1);
      expect(reader?.type).toBe(3);
      if (reader === undefined) return;
      for (const part of parts) {
        expect(reader.takeSized()).toBe(true);
        expect(reader.buf.subarray(reader.start, reader.end)).toEqual(Buffer.from(part));
      }
      expect([reader.remaining, reader.takeSized(), reader.take(1), reader.takeCount()]).toEqual([0, false, false, -1]);
    }),
  );
});

test("lengths that go beyond the payload are refused", () => {
  const dump = encodeFirstDump(3, Buffer.from([5, 1, 2, 3]));
  expect(DumpReader.open(dump, 0, dump.length)?.takeSized()).toBe(false);
  const other = encodeFirstDump(3, Buffer.alloc(20, 0xff));
  expect(DumpReader.open(other, 0, other.length)?.takeCount()).toBe(-1);
});

test("a payload that is truncated or has any byte changed is refused", () => {
  const dump = pack(1, Buffer.from("hello"));
  for (let i = 0; i < dump.length; i++) {
    const changed = Buffer.from(dump);
    changed[i] = (changed[i] as number) ^ 0x40;
    expect(DumpReader.open(changed, 0, changed.length)).toBeUndefined();
    expect(DumpReader.open(dump, 0, i)).toBeUndefined();
  }
});
