import * as fc from "fast-check";
import { expect, test } from "vitest";
import { recordKey } from "../../../../node/engine/format/key-codec.ts";
import { recordPayloadStart, SCANNED_VALUE_BYTES } from "../../../../node/engine/format/record-format.ts";
import { RecordPack } from "../../../../node/engine/reads/record-pack.ts";
import { View } from "../../../../node/engine/transaction.ts";

const bytes = fc.uint8Array({ maxLength: 80 }).map((array) => Buffer.from(array));

test("a RecordPack returns each record's key and value prefix, and finds records by hash", async () => {
  const record = fc.record({ hash: fc.nat(50), key: bytes, value: bytes });
  await fc.assert(
    fc.property(fc.array(record, { maxLength: 200 }), fc.nat(51), (records, from) => {
      records.sort((a, b) => a.hash - b.hash);
      const pack = new RecordPack();
      for (const { hash, key, value } of records) {
        pack.add({
          key: recordKey({ generation: 1, keyspace: 0 }, hash, { buf: key, start: 0, end: key.length }),
          value,
        });
      }
      const view = new View();
      const shown = records.map((_, index) => {
        pack.viewKey(index, view);
        const key = Buffer.from(view.buf.subarray(view.start, view.end));
        pack.viewValue(index, view);
        return { hash: pack.hashAt(index), key, value: Buffer.from(view.buf.subarray(view.start, view.end)) };
      });
      expect(pack.count).toBe(records.length);
      const beginningOf = (value: Buffer) =>
        value.subarray(0, Math.max(SCANNED_VALUE_BYTES, recordPayloadStart(value, 0)));
      expect(shown).toEqual(records.map((each) => ({ ...each, value: beginningOf(each.value) })));
      expect(pack.firstFrom(from)).toBe(records.filter(({ hash }) => hash < from).length);
    }),
  );
});
