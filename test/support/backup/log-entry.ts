/** Builds binlog entries for tests of the code that reads them during a restore. */

import { Argv } from "../../../node/base/argv.ts";
import {
  commandSizeBytes,
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_COMMANDS,
  KIND_NOOP,
  viewOf,
  writeCommand,
  writeHeader,
} from "../../../node/binlog/entry.ts";

/** Returns one entry with a command for each line. Without lines, returns a no-op entry. */
export function entryOf(...lines: readonly string[]): Buffer {
  const commands = lines.map((line) => Argv.of(...line.split(" ")));
  const buf = Buffer.alloc(commands.reduce((sum, argv) => sum + commandSizeBytes(argv), ENTRY_HEADER_BYTES));
  const out = { buf, view: viewOf(buf) };
  const kind = lines.length === 0 ? KIND_NOOP : KIND_COMMANDS;
  let at = writeHeader(out.view, 0, { ...new EntryHeader(), kind, count: lines.length });
  for (const argv of commands) at = writeCommand(out, at, argv);
  return buf;
}
