import { expect, test } from "vitest";
import { countSetBits, findBit } from "../../../../node/datatypes/string/bit-search.ts";

test.each([0x00, 0xff])(
  "countSetBits and findBit are correct for any bit range of a buffer that is mostly the byte %i",
  (fill) => {
    // The buffer begins at an odd address, and its runs of equal bytes are long enough to be read a word at a time.
    const buf = Buffer.alloc(49, fill).subarray(1);
    buf.set([0x5a], 1);
    buf.set([0x81, 0x10], 43);
    const digits = [...buf].map((byte) => byte.toString(2).padStart(8, "0")).join("");
    const wrong: string[] = [];
    for (let from = 0; from < 50; from++) {
      for (let to = from + 1; to <= digits.length; to++) {
        const part = digits.slice(from, to);
        const find = (digit: string) => (part.includes(digit) ? from + part.indexOf(digit) : -1);
        const found = [countSetBits(buf, from, to), findBit(0, buf, from, to), findBit(1, buf, from, to)];
        if (String(found) !== String([part.replaceAll("0", "").length, find("0"), find("1")]))
          wrong.push(`${from} ${to}`);
      }
    }
    expect(wrong).toEqual([]);
  },
);
