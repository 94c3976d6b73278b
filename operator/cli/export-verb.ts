/** The command line of `pika export`. The work is done in migrate/rdb, which is loaded only when the verb runs. */

import type { Command } from "commander";
import type { Address, GivenEnd } from "../redis/address.ts";
import type { ImportDeps } from "../redis/patience.ts";
import {
  addEndOptions,
  type CopyVerbDeps,
  createPatienceOption,
  type EndFlags,
  INCOMPLETE,
  readEnd,
  type TableEnd,
  URL_HELP,
} from "./import-verb.ts";
import { addVerb } from "./verb-groups.ts";

export interface ExportOptions {
  readonly source: GivenEnd | Address;
  readonly path: string;
  readonly skipsFunctions?: boolean;
  /** How long to retry while the source is down. */
  readonly patienceSeconds: number;
}

export interface ExportVerbDeps extends CopyVerbDeps {
  /** Writes the RDB file, and returns whether all of the source's data was exported. */
  readonly exportFile: (options: ExportOptions, deps: ImportDeps) => Promise<boolean>;
}

interface ExportFlags extends EndFlags {
  readonly functions: boolean;
  readonly patience: number;
}

const MORE_HELP = `
Keys are read one after another, so under writes the file is not a snapshot of one moment, and the exit code is 3.
Exit codes: 0 everything was written, 3 the file was written with the problems that the output names, 1 the export failed.`;

export function addExport(program: Command, deps: ExportVerbDeps, table?: TableEnd): void {
  const command = addVerb(program, "export", "data")
    .description("write a table's keys and functions to an RDB file that redis-server 7.0 and later loads")
    .argument(table ? "<table>" : "<source>", table?.help ?? "redis[s]://[user[:password]@]host[:port][/database]")
    .argument("<file>", "the RDB file; an existing one is replaced when the new one is complete")
    .option("--no-functions", "do not write function libraries")
    .addOption(createPatienceOption("the source"))
    .addHelpText("after", table ? MORE_HELP : URL_HELP + MORE_HELP);
  if (table) table.addOptions(command);
  else addEndOptions(command, ["source"]);
  command.action(async (given: string, path: string, flags: ExportFlags) => {
    const source = table ? await table.open("source", given, command) : readEnd("source", given, { flags, deps });
    const options = { source, path, skipsFunctions: !flags.functions, patienceSeconds: flags.patience };
    if (!(await deps.exportFile(options, deps))) deps.setExitCode(INCOMPLETE);
  });
}
