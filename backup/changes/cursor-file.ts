/** Reads and writes the file of `pika changes --cursor-file`. The file contains none of the table's keys or values. */

import { fstatSync, fsyncSync, readFileSync } from "node:fs";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { replaceFile } from "../../node/base/files/whole-file.ts";
import { CURSOR_FORMAT, type Cursor, cursorSchema } from "./core/cursor.ts";

/**
 * Returns the saved cursor, or undefined if the file does not exist.
 * @throws OperatingError `CursorFile` if the file is unreadable or invalid.
 */
export function readCursorFile(path: string): Cursor | undefined {
  let content: unknown;
  try {
    content = JSON.parse(readFileSync(path, "utf8"));
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    if (!(error instanceof SyntaxError))
      throw new OperatingError("CursorFile", `the cursor file cannot be read: ${messageOf(error)}`);
  }
  const parsed = cursorSchema.safeParse(content);
  if (parsed.success) return parsed.data;
  const isNewer = content instanceof Object && "format" in content && Number(content.format) > CURSOR_FORMAT;
  const problem = isNewer
    ? "was written by a later version of pika: use that version"
    : "is not a cursor of pika changes: delete it to start over, or pass another --cursor-file";
  throw new OperatingError("CursorFile", `${path} ${problem}`);
}

/**
 * Replaces the file atomically, so a crash leaves either the old or the new cursor.
 * @param outputFd where the changes were printed. A file is synced first, or a power cut could keep the cursor and lose its lines.
 * @throws OperatingError `CursorFile`
 */
export function writeCursorFile(path: string, cursor: Cursor, outputFd?: number): void {
  try {
    if (outputFd !== undefined && fstatSync(outputFd).isFile()) fsyncSync(outputFd);
  } catch (error) {
    throw new OperatingError(
      "CursorFile",
      `the output cannot be synced, so the cursor was not saved: ${messageOf(error)}`,
    );
  }
  try {
    replaceFile(path, `${JSON.stringify(cursor)}\n`);
  } catch (error) {
    throw new OperatingError("CursorFile", `the cursor file cannot be written: ${messageOf(error)}`);
  }
}
