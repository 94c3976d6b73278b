import { expect, test } from "vitest";
import { ScratchBuffer } from "../../../../node/base/bytes/scratch-buffer.ts";

test.each([0, 3, 511, 512, 1000])("its first %i bytes show what it holds now", (length) => {
  const scratch = new ScratchBuffer(1000);
  for (const byte of [1, 2]) {
    scratch.whole.fill(byte);
    expect(scratch.first(length)).toEqual(Buffer.alloc(length, byte));
  }
});

test("more bytes than it has are not cut off", () => {
  expect(new ScratchBuffer(10).first(11)).toHaveLength(11);
});
