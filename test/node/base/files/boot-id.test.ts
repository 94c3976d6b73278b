import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { readBootId } from "../../../../node/base/files/boot-id.ts";

test("readBootId returns a stable id, or a new id on each call if the directory does not exist", () => {
  expect(readBootId(tmpdir())).toBe(readBootId(tmpdir()));
  expect(readBootId("/no/such/directory")).not.toBe(readBootId("/no/such/directory"));
});
