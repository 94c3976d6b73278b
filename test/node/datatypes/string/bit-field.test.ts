import { expect, test } from "vitest";
import { LiveRecord } from "../../../../node/datatypes/record.ts";
import { fieldEndBytes, readField, writeField } from "../../../../node/datatypes/string/bit-field.ts";
import { StringEditor } from "../../../../node/datatypes/string/editor.ts";
import { copyFromString, writeString } from "../../../../node/datatypes/string/string.ts";
import { CHUNK_MAX_BYTES } from "../../../../node/engine/trees/page.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

const KEY = Buffer.from("k");
const BEFORE = "10100101";

test.each([
  { where: "in an inline string", size: 20, at: 3 },
  { where: "over the end of an inline string", size: 5, at: 3 },
  { where: "over the end of the longest inline string", size: 16_384, at: 16_382 },
  { where: "across two chunks", size: 17_000, at: CHUNK_MAX_BYTES - 2 },
])("writing a bit field of any width changes only its own bits: $where", ({ size, at }) => {
  const tx = new MapTransaction();
  const record = new LiveRecord();
  for (let width = 1; width <= 64; width++) {
    const shift = (5 * width) % 8;
    const field = { isSigned: true, width, offset: 8 * at + shift };
    const digits = "".padEnd(width, "110");
    const value = BigInt.asIntN(width, BigInt(`0b${digits}`));
    const after = Buffer.alloc(10);
    tx.runToEnd(() => {
      record.find(tx, KEY, 0, 1);
      writeString(tx, record, Buffer.alloc(size, Number.parseInt(BEFORE, 2)), 0, size);
      const string = new StringEditor(tx, record);
      string.extend(fieldEndBytes(field));
      writeField(string, field, value);
      expect(readField(string, field)).toBe(value);
      string.finish();
      copyFromString(tx, { record, offset: at }, after);
    });
    const old = BEFORE.repeat(Math.min(10, size - at)).padEnd(80, "0");
    expect([...after].map((byte) => byte.toString(2).padStart(8, "0")).join("")).toBe(
      old.slice(0, shift) + digits + old.slice(shift + width),
    );
  }
});
