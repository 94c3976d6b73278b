import * as fc from "fast-check";
import { expect, test } from "vitest";
import * as names from "../../../backup/archive/names.ts";

const anyStamp = fc.record({ timeMs: fc.nat({ max: 10 ** 14 - 1 }), run: fc.stringMatching(/^[0-9a-f]{16}$/) });

test("object keys follow the archive format", () => {
  const table = names.tableFolder("c", { id: 7, hashSeed: "ab" });
  const stamp = { timeMs: 1234, run: "0123456789abcdef" };
  const base = names.baseFolder(table, 3, stamp);
  expect(names.namedBackupKey("c", "nightly")).toBe("c/backups/nightly.json");
  expect(names.tableKey(table)).toBe("c/7-ab/table.json");
  expect(names.logKey(table, stamp)).toBe("c/7-ab/log/00000000001234-0123456789abcdef");
  expect(names.basePartKey(base, 12)).toBe("c/7-ab/base/00003/00000000001234-0123456789abcdef/000012");
  expect(names.baseDoneKey(base)).toBe("c/7-ab/base/00003/00000000001234-0123456789abcdef/done.json");
});

test("log object keys sort by time, and parseStamp recovers their time and run id", async () => {
  await fc.assert(
    fc.property(anyStamp, anyStamp, (a, b) => {
      expect(names.parseStamp(names.logKey("t/", a))).toEqual(a);
      expect(names.logKey("t/", a) > names.logKeyBefore("t/", b.timeMs)).toBe(a.timeMs >= b.timeMs);
      expect(names.logKey("t/", a) > names.logKeyBefore("t/", a.timeMs)).toBe(true);
    }),
  );
});

test.each(["", "t/log/", "t/log/1234-0123456789abcdef", "t/log/00000000001234-0123456789abcdef.tmp"])(
  "parseStamp returns undefined for a malformed key: %j",
  (key) => expect(names.parseStamp(key)).toBeUndefined(),
);
