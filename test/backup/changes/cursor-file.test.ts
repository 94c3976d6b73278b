/** The file of `pika changes --cursor-file`. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CURSOR_FORMAT, cursorSchema } from "../../../backup/changes/core/cursor.ts";
import { readCursorFile, writeCursorFile } from "../../../backup/changes/cursor-file.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";

const directory = makeSuiteFolder();
const cursor = cursorSchema.parse({
  format: CURSOR_FORMAT,
  clusterId: "c".repeat(32),
  table: "orders",
  folder: "orders/",
  sinceMs: 1,
  isSinceKept: true,
  floorMs: 2,
  archivers: {},
  slots: [null],
});

test("readCursorFile returns the saved cursor, or undefined if the file does not exist", () => {
  const path = join(directory, "saved");
  expect(readCursorFile(path)).toBeUndefined();
  writeCursorFile(path, cursor);
  expect(readCursorFile(path)).toEqual(cursor);
});

test.each([
  ["", "is not a cursor"],
  ["null", "is not a cursor"],
  [JSON.stringify({ ...cursor, slots: [] }), "is not a cursor"],
  [JSON.stringify({ ...cursor, format: CURSOR_FORMAT + 1 }), "a later version"],
])("readCursorFile refuses a file that is malformed or has a newer format (case %#)", (content, message) => {
  const path = join(directory, "refused");
  writeFileSync(path, content);
  expect(() => readCursorFile(path)).toThrow(message);
});

test("a cursor file that cannot be read or written causes an error that says which of the two failed", () => {
  expect(() => readCursorFile(directory)).toThrow("cannot be read");
  expect(() => writeCursorFile(join(directory, "missing", "cursor"), cursor)).toThrow("cannot be written");
});
