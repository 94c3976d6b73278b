import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ByteReader } from "../../../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../../../node/base/bytes/byte-writer.ts";
import {
  type Entry,
  readEntry,
  sizeOfEntry,
  withoutKeyPrefix,
  writeEntry,
} from "../../../../node/base/bytes/entry-view.ts";
import { budget } from "../../../support/random-budget.ts";

const anyBytes = fc.uint8Array({ maxLength: 300, size: "max" }).map((bytes) => Buffer.from(bytes));

function toView(entry: Entry): Entry {
  const out = new ByteWriter();
  writeEntry(out, entry);
  return readEntry(new ByteReader(Error, out.written()));
}

test("a view has the same key, value and size as the entry that it was created from", async () => {
  const property = fc.property(anyBytes, anyBytes, anyBytes, (prefix, key, value) => {
    const whole = { key: Buffer.concat([prefix, key]), value };
    for (const entry of [whole, toView(whole)].map((one) => withoutKeyPrefix(one, prefix.length))) {
      const copy = toView(entry);
      expect([entry.key, entry.value, copy.key, copy.value]).toEqual([key, value, key, value]);
      expect(sizeOfEntry(entry)).toBe(key.length + value.length);
    }
  });
  await fc.assert(property, { numRuns: budget(30) });
});
