/** The command line of `pika import`. What it does is in the folder import, which is loaded only when it runs. */

import { type Command, InvalidArgumentError, Option } from "commander";
import type { ImportDeps } from "./import/patience.ts";

export interface ImportVerbDeps extends ImportDeps {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly setExitCode: (code: number) => void;
}

interface ImportFlags {
  readonly replace: boolean;
  readonly functions: boolean;
  readonly stateFile?: string;
  readonly patience: number;
  readonly sourcePasswordFile?: string;
  readonly targetPasswordFile?: string;
  readonly sourceCaFile?: string;
  readonly targetCaFile?: string;
  readonly sourceTlsServerName?: string;
  readonly targetTlsServerName?: string;
}

/** The import came to its end, and the target lacks something. */
const INCOMPLETE = 3;
const DEFAULT_PATIENCE_SECONDS = 120;

const MORE_HELP = `
A table is named as the user: redis://orders@host:9221, or redis://orders:any@host:9221 if it has no password.
Exit codes: 0 everything was copied, 3 the data that the output names was not copied, 1 the import failed.
After Ctrl-C or a failure, run the same command again to resume.`;

function parseSeconds(text: string): number {
  if (!/^\d{1,6}$/.test(text)) throw new InvalidArgumentError("expected a whole number of seconds.");
  return Number(text);
}

export function addImport(program: Command, deps: ImportVerbDeps): void {
  const command = program
    .command("import")
    .description("copy keys and functions from a running Redis, Valkey, Kvrocks or Pika into a table, or back")
    .argument("<source>", "redis[s]://[user[:password]@]host[:port][/database]")
    .argument("<target>", "a URL of the same form")
    .option("--replace", "overwrite keys and function libraries that exist in the target", false)
    .option("--no-functions", "do not copy function libraries")
    .option("--state-file <file>", "file that saves the progress (default: ./pika-import-….json)")
    .addOption(
      new Option("--patience <seconds>", "how long to retry while the source or the target is down")
        .argParser(parseSeconds)
        .default(DEFAULT_PATIENCE_SECONDS),
    )
    .addHelpText("after", MORE_HELP)
    // The errors of the command line repeat what was typed.
    .configureOutput({ outputError: (text, write) => write(text.replaceAll(/\/\/.*@/g, "//…@")) });
  for (const side of ["source", "target"]) {
    command
      .option(`--${side}-password-file <file>`, `the ${side}'s password; or set ${passwordVariableOf(side)}`)
      .option(`--${side}-ca-file <file>`, `CA certificates (PEM) for a rediss:// ${side}, instead of the system's`)
      .option(
        `--${side}-tls-server-name <name>`,
        `host name to verify the ${side}'s certificate against, instead of the URL's`,
      );
  }
  command.action(async (source: string, target: string, flags: ImportFlags) => {
    const { runImport } = await import("./import/run-import.ts");
    const endOf = (side: "source" | "target", url: string) => ({
      url,
      passwordFile: flags[`${side}PasswordFile`],
      passwordVariable: deps.environment[passwordVariableOf(side)],
      caFile: flags[`${side}CaFile`],
      tlsServerName: flags[`${side}TlsServerName`],
    });
    const ends = { source: endOf("source", source), target: endOf("target", target) };
    const options = {
      isReplacing: flags.replace,
      skipsFunctions: !flags.functions,
      stateFile: flags.stateFile,
      patienceSeconds: flags.patience,
    };
    if (!(await runImport({ ...ends, ...options }, deps))) deps.setExitCode(INCOMPLETE);
  });
}

function passwordVariableOf(side: string): string {
  return `PIKA_${side.toUpperCase()}_PASSWORD`;
}
