import fc from "fast-check";
import { expect, test } from "vitest";
import { DumpReader, encodeDump } from "../../../../node/datatypes/dump/dump-format.ts";

function pack(type: number, ...parts: readonly Uint8Array[]): Buffer {
  return encodeDump(type, (writer) => {
    for (const part of parts) writer.bytes(Buffer.from(part), 0, part.length);
  });
}

test("encodeDump produces the bytes of the format documentation's example", () => {
  const dump = encodeDump(1, (writer) => writer.raw(Buffer.from("#hi#"), 1, 3));
  expect(dump.toString("hex")).toBe("016869000135d1c178");
});

test("a payload is read back unchanged from the middle of a larger buffer", () => {
  fc.assert(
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
  const dump = encodeDump(3, (writer) => writer.raw(Buffer.from([5, 1, 2, 3]), 0, 4));
  expect(DumpReader.open(dump, 0, dump.length)?.takeSized()).toBe(false);
  const other = encodeDump(3, (writer) => writer.raw(Buffer.alloc(20, 0xff), 0, 20));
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
