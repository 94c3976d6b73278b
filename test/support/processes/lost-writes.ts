/** Reads the lost-writes files, in which nodes save the writes that a failover has discarded. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { reportLostWrites } from "../../../node/program/lost-writes-report.ts";

/** A command's argument. The report encodes it in base64 if it is not valid UTF-8. */
type Argument = string | { readonly base64: string };

/** The commands in the lost-writes files of these data directories, each with its arguments. */
export function readLostWrites(dataDirectories: readonly string[]): string[][] {
  const folders = dataDirectories.map((directory) => join(directory, "lost-writes")).filter(existsSync);
  const commands: Argument[][] = [];
  reportLostWrites(folders, { isJson: true, line: (text) => commands.push(...JSON.parse(text).commands) });
  const decode = (one: Argument) =>
    typeof one === "string" ? one : Buffer.from(one.base64, "base64").toString("latin1");
  return commands.map((command) => command.map(decode));
}
