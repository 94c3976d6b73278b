import { expect, test } from "vitest";
import { ScratchBuffer } from "../../../../node/base/bytes/scratch-buffer.ts";

test.each([0, 3, 511, 512, 1000])("first(%i) returns the current contents of the scratch buffer", (length) => {
  const scratch = new ScratchBuffer(1000);
  for (const byte of [1, 2]) {
    scratch.whole.fill(byte);
    expect(scratch.first(length)).toEqual(Buffer.alloc(length, byte));
  }
});

test("first() returns the requested length even if it exceeds the scratch buffer's size", () => {
  expect(new ScratchBuffer(10).first(11)).toHaveLength(11);
});
