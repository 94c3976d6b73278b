import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bufferOf, forEachEntry, PackedBatch } from "../../../../node/engine/store/packed-batch.ts";

const bytes = fc
  .tuple(fc.nat(255), fc.oneof(fc.nat(20), fc.nat(70_000)))
  .map(([fill, length]) => Buffer.alloc(length, fill));

test("a packed batch unpacks to the same puts and deletes in order, after its buffers are transferred", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(bytes, fc.option(bytes, { nil: undefined }))), (operations) => {
      const batch = new PackedBatch();
      for (const [key, value] of operations) value === undefined ? batch.delete(key) : batch.put(key, value);
      const chunks = batch.take();
      const found: string[] = [];
      const show = (key: Buffer, value?: Buffer) => `${key.toString("latin1")}=${value?.toString("latin1")}`;
      for (const chunk of structuredClone(chunks, { transfer: chunks.map(({ buffer }) => buffer) }).map(bufferOf)) {
        forEachEntry(chunk, (keyStart, keyEnd, valueEnd) => {
          const value = valueEnd === undefined ? undefined : chunk.subarray(keyEnd, valueEnd);
          found.push(show(chunk.subarray(keyStart, keyEnd), value));
        });
      }
      expect(found).toEqual(operations.map(([key, value]) => show(key, value)));
    }),
  );
});

test("a packed batch is encoded as in the documented example", () => {
  const batch = new PackedBatch();
  batch.put(Buffer.from("k"), Buffer.from("vv"));
  expect(Buffer.concat(batch.take()).toString("hex")).toBe("01000000020000006b7676");
});
