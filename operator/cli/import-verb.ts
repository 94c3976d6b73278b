/**
 * The command line of `pika import`. The work is done in migrate/import, and for an RDB file in migrate/rdb. Both are
 * loaded only when the verb runs.
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { delay } from "../../node/base/clock.ts";
import type { Address, GivenEnd, Side } from "../redis/address.ts";
import type { ImportDeps } from "../redis/patience.ts";
import { addFeedOptions, type FeedArchive, readFeedArchive } from "./backup/feed-flags.ts";
import type { Output } from "./output.ts";
import { parseSeconds } from "./time-option.ts";
import { addVerb } from "./verb-groups.ts";

export interface ImportOptions {
  readonly source: GivenEnd;
  readonly target: GivenEnd | Address;
  readonly isReplacing: boolean;
  readonly isDryRun?: boolean;
  readonly skipsFunctions?: boolean;
  readonly stateFile: string | undefined;
  /** How long to retry while the source or the target is down. */
  readonly patienceSeconds: number;
  /** The rate limit for scanning keys. Undefined for no limit. */
  readonly maxKeysPerSecond?: number | undefined;
}

export interface FollowOptions extends Omit<ImportOptions, "isReplacing"> {
  /** If true, the target need not be empty, and the import deletes the target's keys that the source lacks. */
  readonly deletesExtra: boolean;
  /**
   * The value of `--overwrite`. The user sets it to the target's name to start an import that the safety checks would otherwise
   * refuse as a likely mistake.
   */
  readonly overwritten?: string | undefined;
  /** The value of `--accept-source-loss`: the id from the refusal of a source that may have lost writes. */
  readonly acceptedLoss?: string | undefined;
  /** If set, the import finds out which keys have changed by reading this archive, instead of asking the source server. */
  readonly archive?: FeedArchive | undefined;
}

export interface FinishOptions {
  readonly stateFile: string | undefined;
}

export interface FileImportOptions {
  readonly path: string;
  readonly target: GivenEnd | Address;
  /** If set, only this database of the file is imported. */
  readonly database?: number | undefined;
  /** If true and the file is damaged, the keys before the first damaged part are still imported. */
  readonly isSalvaging?: boolean;
  readonly isDryRun?: boolean;
  readonly isReplacing: boolean;
  readonly skipsFunctions?: boolean;
  readonly stateFile: string | undefined;
  readonly patienceSeconds: number;
}

/** The dependencies of the verbs that copy data. */
export interface CopyVerbDeps extends ImportDeps {
  readonly output: Output;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly setExitCode: (code: number) => void;
}

export interface ImportVerbDeps extends CopyVerbDeps {
  /** Imports from a server, and returns whether all of its data was copied. */
  readonly importServer: (options: ImportOptions, deps: ImportDeps) => Promise<boolean>;
  /** `followServer` and `finishImport` wait for the import to finish, and return whether the target has all of the source's data. */
  readonly followServer: (options: FollowOptions, deps: ImportDeps) => Promise<boolean>;
  readonly finishImport: (options: FinishOptions, deps: ImportDeps) => Promise<boolean>;
  /** Imports an RDB file, and returns whether all of its data was copied. */
  readonly importFile: (options: FileImportOptions, deps: ImportDeps) => Promise<boolean>;
}

/** Lets `kubectl pika import`, `export` and `compare` accept a table's name where `pika` expects a redis:// URL. */
export interface TableEnd {
  /** The help text of the table argument. */
  readonly help: string;
  addOptions(command: Command): void;
  /** Returns the address and login for connecting to the table. `command` is the running verb, with its options. */
  open(side: Side, table: string, command: Command): Promise<Address>;
}

/** The password and TLS flags of the source and the target, as defined by `addEndOptions`. */
export type EndFlags = {
  readonly [Name in `${Side}${"PasswordFile" | "CaFile" | "TlsServerName" | "CertFile" | "KeyFile"}`]?: string;
};

interface ImportFlags extends EndFlags {
  readonly replace: boolean;
  readonly functions: boolean;
  readonly stateFile?: string;
  readonly patience: number;
  readonly sourceDatabase?: number;
  readonly salvage: boolean;
  readonly maxKeysPerSecond?: number;
  readonly follow: boolean;
  readonly deleteExtra: boolean;
  readonly overwrite?: string;
  readonly acceptSourceLoss?: string;
  readonly dryRun: boolean;
}

/** The exit code of a verb that finished but did not copy all data. */
export const INCOMPLETE = 3;
/**
 * How long `import --follow` stays alive after it has finished.
 * The user may have run `import finish` in the same container with `kubectl exec`.
 * If the import exited at once, the container would stop before `import finish` could return its exit code.
 */
const LINGER_MS = 1000;
const DEFAULT_PATIENCE_SECONDS = 120;

export const URL_HELP = `
A table is named as the user: redis://orders@host:9221, or redis://orders:any@host:9221 if it has no password.`;

const MORE_HELP = `
To end an import with --follow, stop the writes to the source and run: import finish [--state-file <file>]
Exit codes: 0 everything was copied, 3 the output names what was not copied or not checked, 1 the import failed.
After Ctrl-C or a failure, run the same command again to resume.`;

function parseKeyRate(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError("expected a whole number of keys, at least 1.");
  return Number(text);
}

function parseDatabase(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError("expected the number of a database.");
  return Number(text);
}

export function addImport(program: Command, deps: ImportVerbDeps, table?: TableEnd): void {
  const targetName = table ? "table" : "target";
  const command: Command = addVerb(program, "import", "data")
    .description(
      `copy keys and functions from an RDB file, Redis, Valkey, Kvrocks or Pika into a table${table ? "" : ", or back"}`,
    )
    .argument(
      "<source>",
      "an RDB file (may be gzipped), an appendonlydir, or redis[s]://[user[:password]@]host[:port][/database]",
    )
    .argument(`[${targetName}]`, table?.help ?? "a URL of that form")
    .usage(`[options] <source> <${targetName}>`)
    .option("--follow", "keep copying the keys that change in the source, until `import finish`", false)
    .option("--delete-extra", "with --follow: accept a target that has keys, and delete those the source lacks", false)
    .option(
      "--overwrite <target>",
      "with --follow: go on although this target is in use or was emptied; its data is lost",
    )
    .option("--accept-source-loss <id>", "with --follow: go on although the source has lost data that the target has")
    .option("--dry-run", "check both ends and print what would change, without changing it", false)
    .option("--replace", "overwrite keys and function libraries that exist in the target", false)
    .option("--no-functions", "do not copy function libraries")
    .option("--state-file <file>", "file that saves the progress (default: ./pika-import-….json)")
    .addOption(createPatienceOption("the source or the target"))
    .option(
      "--max-keys-per-second <number>",
      "limit the load on a server: copy or check at most this many keys a second, apart from changed keys",
      parseKeyRate,
    )
    .option("--source-database <number>", "copy only this database of an RDB file", parseDatabase)
    .option("--salvage", "import a damaged RDB file as far as it can be read, instead of refusing it", false)
    .addHelpText("after", table ? MORE_HELP : URL_HELP + MORE_HELP);
  addEndOptions(command, table ? ["source"] : ["source", "target"]);
  addFeedOptions(command);
  // `import finish` rejects every option defined so far, except `--state-file`.
  // The options that select a cluster are deliberately added after this line.
  // `import finish` must accept them, because users of `kubectl pika` pass them to every command.
  const importOptions = command.options.filter(({ long }) => long !== "--state-file");
  table?.addOptions(command);
  command.action(async (source: string, target: string | undefined, flags: ImportFlags) => {
    // `import finish` is parsed as an import with the source "finish" and no target.
    // A real subcommand would prevent importing an RDB file named `finish`.
    if (target === undefined) {
      if (source !== "finish") command.error(`error: missing required argument '${targetName}'`);
      return await finish(command, importOptions, deps);
    }
    const following = readFollowFlags(command, flags);
    if (flags.follow && !source.includes("://"))
      command.error("error: --follow needs a server's URL as the source, because a file announces no changes");
    const archive = readFeedArchive(command, deps);
    const options = {
      target: table ? await table.open("target", target, command) : readEnd("target", target, { flags, deps }),
      isReplacing: flags.replace,
      isDryRun: flags.dryRun,
      skipsFunctions: !flags.functions,
      stateFile: flags.stateFile,
      patienceSeconds: flags.patience,
    };
    let isComplete: boolean;
    if (source.includes("://")) {
      if (flags.salvage || flags.sourceDatabase !== undefined)
        command.error("error: --salvage and --source-database need an RDB file as the source");
      const { maxKeysPerSecond } = flags;
      const live = { ...options, maxKeysPerSecond, source: readEnd("source", source, { flags, deps }) };
      isComplete = flags.follow
        ? await deps.followServer({ ...live, ...following, archive }, deps)
        : await deps.importServer(live, deps);
      if (flags.follow) await delay(deps.clock, LINGER_MS);
    } else {
      const { sourcePasswordFile, sourceCaFile, sourceTlsServerName, sourceCertFile, sourceKeyFile } = flags;
      if ((sourcePasswordFile ?? sourceCaFile ?? sourceTlsServerName ?? sourceCertFile ?? sourceKeyFile) !== undefined)
        command.error("error: the options for the source's password and TLS need a URL as the source");
      if (flags.maxKeysPerSecond !== undefined) command.error("error: --max-keys-per-second needs a URL as the source");
      const file = { path: source, database: flags.sourceDatabase, isSalvaging: flags.salvage };
      isComplete = await deps.importFile({ ...options, ...file }, deps);
    }
    if (!isComplete) deps.setExitCode(INCOMPLETE);
  });
}

function readFollowFlags(
  command: Command,
  { follow, deleteExtra, overwrite, acceptSourceLoss }: ImportFlags,
): Pick<FollowOptions, "deletesExtra" | "overwritten" | "acceptedLoss"> {
  if (deleteExtra && !follow) command.error("error: --delete-extra needs --follow");
  if (overwrite !== undefined && !follow) command.error("error: --overwrite needs --follow");
  if (acceptSourceLoss !== undefined && !follow) command.error("error: --accept-source-loss needs --follow");
  return { deletesExtra: deleteExtra, overwritten: overwrite, acceptedLoss: acceptSourceLoss };
}

async function finish(command: Command, refused: readonly Option[], deps: ImportVerbDeps): Promise<void> {
  const isGiven = (option: Option) => command.getOptionValueSource(option.attributeName()) === "cli";
  const other = refused.find(isGiven);
  if (other !== undefined) command.error(`error: import finish takes only --state-file, not ${other.long}`);
  const { stateFile } = command.opts<ImportFlags>();
  if (!(await deps.finishImport({ stateFile }, deps))) deps.setExitCode(INCOMPLETE);
}

export function createPatienceOption(ends: string): Option {
  return new Option("--patience <seconds>", `how long to retry while ${ends} is down`)
    .argParser(parseSeconds)
    .default(DEFAULT_PATIENCE_SECONDS);
}

/**
 * Adds the password and TLS flags for the source, the target or both, such as `--source-ca-file`.
 * It also masks passwords in the command's usage errors.
 */
export function addEndOptions(command: Command, sides: readonly Side[]): void {
  // Usage errors echo the arguments, so mask the credentials in URLs.
  command.configureOutput({ outputError: (text, write) => write(text.replaceAll(/\/\/.*@/g, "//…@")) });
  for (const side of sides) {
    command
      .option(`--${side}-password-file <file>`, `the ${side}'s password; or set ${passwordVariableOf(side)}`)
      .option(`--${side}-ca-file <file>`, `CA certificates (PEM) for a rediss:// ${side}, instead of the system's`)
      .option(
        `--${side}-tls-server-name <name>`,
        `host name to verify the ${side}'s certificate against, instead of the URL's`,
      )
      .option(`--${side}-cert-file <file>`, `client certificate (PEM) for a rediss:// ${side} that requires one`)
      .option(`--${side}-key-file <file>`, "private key (PEM) of that certificate");
  }
}

export function readEnd(side: Side, url: string, { flags, deps }: { flags: EndFlags; deps: CopyVerbDeps }): GivenEnd {
  return {
    url,
    passwordFile: flags[`${side}PasswordFile`],
    passwordVariable: deps.environment[passwordVariableOf(side)],
    caFile: flags[`${side}CaFile`],
    tlsServerName: flags[`${side}TlsServerName`],
    certFile: flags[`${side}CertFile`],
    keyFile: flags[`${side}KeyFile`],
  };
}

function passwordVariableOf(side: Side): string {
  return `PIKA_${side.toUpperCase()}_PASSWORD`;
}
