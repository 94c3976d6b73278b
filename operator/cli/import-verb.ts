/** The command line of `pika import`. What it does is in the folder import, which is loaded only when it runs. */

import { type Command, InvalidArgumentError, Option } from "commander";
import type { ImportDeps } from "./import/patience.ts";

export interface ImportVerbDeps extends ImportDeps {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly setExitCode: (code: number) => void;
}

interface ImportFlags {
  readonly replace: boolean;
  readonly stateFile?: string;
  readonly patience: number;
  readonly sourcePasswordFile?: string;
  readonly targetPasswordFile?: string;
  readonly sourceCaFile?: string;
  readonly targetCaFile?: string;
}

/** The import came to its end, and the target lacks something. */
const INCOMPLETE = 3;
const DEFAULT_PATIENCE_SECONDS = 120;

const MORE_HELP = `
A table is named as the user: redis://orders@host:9221, or redis://orders:any@host:9221 if it has no password.
Exit codes: 0 the target has all keys, 3 some were not copied, 1 the import could not begin or go on.
After Ctrl-C or a failure, the same command goes on where it was.`;

function parseSeconds(text: string): number {
  if (!/^\d{1,6}$/.test(text)) throw new InvalidArgumentError("a whole number of seconds is allowed.");
  return Number(text);
}

export function addImport(program: Command, deps: ImportVerbDeps): void {
  const command = program
    .command("import")
    .description("copy the keys of a live Redis, Valkey, Redis Cluster or Pika into a table, or back")
    .argument("<source>", "redis[s]://[user[:password]@]host[:port][/database]")
    .argument("<target>", "the same")
    .option("--replace", "overwrite keys that the target has already", false)
    .option("--state-file <file>", "where the progress is kept (default: pika-import-….json here)")
    .addOption(
      new Option("--patience <seconds>", "how long either end may be away")
        .argParser(parseSeconds)
        .default(DEFAULT_PATIENCE_SECONDS),
    )
    .addHelpText("after", MORE_HELP)
    // The errors of the command line repeat what was typed.
    .configureOutput({ outputError: (text, write) => write(text.replaceAll(/\/\/.*@/g, "//…@")) });
  for (const side of ["source", "target"]) {
    command
      .option(`--${side}-password-file <file>`, `the ${side}'s password; or set ${passwordVariableOf(side)}`)
      .option(`--${side}-ca-file <file>`, `authorities (PEM) of a ${side} with rediss://, in place of the system's`);
  }
  command.action(async (source: string, target: string, flags: ImportFlags) => {
    const { runImport } = await import("./import/run-import.ts");
    const endOf = (side: "source" | "target", url: string) => ({
      url,
      passwordFile: flags[`${side}PasswordFile`],
      passwordVariable: deps.environment[passwordVariableOf(side)],
      caFile: flags[`${side}CaFile`],
    });
    const ends = { source: endOf("source", source), target: endOf("target", target) };
    const options = { isReplacing: flags.replace, stateFile: flags.stateFile, patienceSeconds: flags.patience };
    if (!(await runImport({ ...ends, ...options }, deps))) deps.setExitCode(INCOMPLETE);
  });
}

function passwordVariableOf(side: string): string {
  return `PIKA_${side.toUpperCase()}_PASSWORD`;
}
