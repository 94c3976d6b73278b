/** Reads the table "Waits for the disk" of limits.md, which lists the only calls that may block the command thread. */

import { readFileSync } from "node:fs";

/** Returns the blocking calls that limits.md lists in the row beginning with `situation`, or [] if there is no such row. */
export function findListedCalls(situation: string): readonly string[] {
  const limits = readFileSync(new URL("../../docs/reference/limits.md", import.meta.url), "utf8");
  const row = limits.split("\n").find((line) => line.startsWith(`| ${situation}`));
  return row?.split(" | ")[1]?.split(", ") ?? [];
}
