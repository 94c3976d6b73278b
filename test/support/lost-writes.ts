/** Reads what nodes have set aside after a failover. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { reportLostWrites } from "../../node/program/lost-writes-report.ts";

/** The commands in the lost-writes files of these data directories, each with its arguments. */
export function readLostWrites(dataDirectories: readonly string[]): string[][] {
  const folders = dataDirectories.map((directory) => join(directory, "lost-writes")).filter(existsSync);
  const commands: string[][] = [];
  reportLostWrites(folders, { isJson: true, line: (text) => commands.push(...JSON.parse(text).commands) });
  return commands;
}
