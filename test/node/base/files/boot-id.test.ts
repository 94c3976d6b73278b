import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { readBootId } from "../../../../node/base/files/boot-id.ts";

test("the boot id stays the same while the machine runs, and never repeats where it cannot be read", () => {
  expect(readBootId(tmpdir())).toBe(readBootId(tmpdir()));
  expect(readBootId("/no/such/directory")).not.toBe(readBootId("/no/such/directory"));
});
