/** The command line of `pika changes`. */

import type { Command } from "commander";
import type { TypedTime } from "../../../node/base/text/typed-time.ts";
import { parseTimeOption } from "../time-option.ts";
import { addVerb } from "../verb-groups.ts";
import {
  type ArchiveDeps,
  type ArchiveFlags,
  type ArchiveLocation,
  addArchiveOptions,
  findArchive,
} from "./archive-flags.ts";

export interface ChangesQuery {
  readonly location: ArchiveLocation;
  readonly clusterId: string | undefined;
  readonly table: string;
  readonly since: TypedTime | undefined;
  readonly cursorFile: string | undefined;
  readonly hasArguments: boolean;
  readonly isFollowing: boolean;
}

export interface ChangesVerbDeps extends ArchiveDeps {
  /**
   * Prints a table's changes from the archive.
   * Returns false if changes may be missing, because the archive has a gap, is damaged or ends early.
   */
  readonly printChanges: (query: ChangesQuery) => Promise<boolean>;
  readonly setExitCode: (code: number) => void;
}

export interface ChangesFlags {
  readonly clusterId?: string;
  readonly table: string;
  readonly since?: TypedTime;
  readonly cursorFile?: string;
  readonly arguments: boolean;
  readonly follow: boolean;
}

const INCOMPLETE = 3;

const HELP = `
Each change is printed at least once, and in order within its slot. It has no result, so read the key for its value.
Exit codes: 0 all changes were printed, 3 some may be missing (a gap, damage, or an archive that ends early), 1 it failed.`;

/** Adds the `changes` verb and its options, except those that locate the archive. */
export function addChangesCommand(program: Command): Command {
  return addVerb(program, "changes", "data")
    .description("print the changes of a table from its archive, as JSON lines")
    .requiredOption("--table <name>", "name of the table in the archive")
    .option(
      "--since <time>",
      'where to begin without a cursor, such as 2026-12-27T09:30Z or "2h ago" (default: the first restorable moment)',
      parseTimeOption,
    )
    .option("--cursor-file <file>", "continue from this file if it exists, and save the progress in it")
    .option("--arguments", "also print each command's arguments, which include the values", false)
    .option("--follow", "keep printing new changes until interrupted", false)
    .addHelpText("after", HELP);
}

export function addChanges(program: Command, deps: ChangesVerbDeps): void {
  addArchiveOptions(addChangesCommand(program)).action(async (flags: ChangesFlags & ArchiveFlags) => {
    const { clusterId, table, since, cursorFile } = flags;
    const isComplete = await deps.printChanges({
      location: await findArchive(flags, deps),
      clusterId,
      table,
      since,
      cursorFile,
      hasArguments: flags.arguments,
      isFollowing: flags.follow,
    });
    if (!isComplete) deps.setExitCode(INCOMPLETE);
  });
}
