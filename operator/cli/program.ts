/**
 * Defines the verbs, options and help of `pika` with Commander. The verbs are implemented in other files.
 * Verbs that use YAML are imported lazily, so that they do not slow down the start of a node.
 *
 * Exit codes:
 * - 0: success.
 * - 1: the verb failed, and printed one message on standard error.
 * - 2: a usage error, or a restore that cannot succeed.
 * - 3 from `import` or `export`: some keys were left out.
 * - 3 from `compare`: the two sides differ.
 * - 3 after a promotion: the table may lack data.
 * - 3 from `status --check`: the cluster's state is unknown.
 */

import { Command, InvalidArgumentError, Option } from "commander";
import { codeOf } from "../../node/base/errors.ts";
import { environmentName, flagName, type OptionLayer, type OptionTable } from "../../node/base/options.ts";
import type { ManagerClient } from "../manager/api/client.ts";
import { isEtcdEndpoint } from "../manager/store/etcd-credentials.ts";
import type { ArchiveQueries } from "./backup/archive-queries.ts";
import { addBackup, type BackupFunctions } from "./backup/backup-verbs.ts";
import { addChanges, type ChangesVerbDeps } from "./backup/changes-verb.ts";
import { addRestore, type RestoreFunctions } from "./backup/restore-verb.ts";
import { collect, dataDir, type ManagerAccess, onlyCluster } from "./cluster-flags.ts";
import { addClusterVerbs } from "./cluster-verbs.ts";
import { addCompare, type CompareVerbDeps } from "./compare-verb.ts";
import { addCompletion } from "./completion/completion-verb.ts";
import { addExport, type ExportVerbDeps } from "./export-verb.ts";
import { addImport, type ImportVerbDeps, INCOMPLETE } from "./import-verb.ts";
import { addInspectionVerbs, type InspectionDeps } from "./inspection-verbs.ts";
import { runDown } from "./local/down.ts";
import { createLocalFinder } from "./local/finder.ts";
import { DEFAULT_HOST, parseLocalHost } from "./local/host.ts";
import { HIGHEST_BASE } from "./local/ports.ts";
import type { UpDeps } from "./local/up.ts";
import type { Output } from "./output.ts";
import { addVerb, groupHelp } from "./verb-groups.ts";

/** A verb that runs a long-lived process, such as `pika node` or `pika manager`. */
export interface ProcessVerb {
  /** The subcommand's name, such as `node`. A nested subcommand has two words, such as `backup run`. */
  readonly name: string;
  readonly summary: string;
  readonly options: OptionTable;
  /** Runs the process until the signal aborts. `layers` holds its options from the flags and the environment. */
  readonly run: (layers: readonly OptionLayer[], signal: AbortSignal) => Promise<void>;
  /**
   * True for a process that runs to completion, such as `pika etcd-member`.
   * If a signal stops it early, it exits with an error, so that nothing that waits for it assumes that the job is done.
   */
  readonly endsByItself?: boolean;
}

export interface ProgramDeps
  extends UpDeps,
    ImportVerbDeps,
    ExportVerbDeps,
    CompareVerbDeps,
    BackupFunctions,
    ChangesVerbDeps,
    RestoreFunctions,
    ArchiveQueries,
    InspectionDeps {
  readonly version: string;
  readonly output: Output;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly processes: readonly ProcessVerb[];
  readonly connectManagers: (access: ManagerAccess) => ManagerClient;
  /**
   * Prints the lost writes that are saved in the given files, one per line.
   * Rejects with an OperatingError that names the faulty files.
   */
  readonly reportLostWrites: (
    paths: readonly string[],
    report: { readonly isJson: boolean; readonly allowsNone: boolean; readonly line: (text: string) => void },
  ) => Promise<void>;
  /** Starts `pika up` in the background with its output in `logFile`, and returns its pid. */
  readonly detach: (args: readonly string[], logFile: string) => number;
}

const DEFAULT_PORT_BASE = 9200;

export const FIRST_STEP = "To start, run `pika up -f examples/quickstart.yaml -d`, and then `pika status`.";

/** Builds the `pika` command with all its verbs. Call `parseAsync(argv)` on the result to run it. */
export function createProgram(deps: ProgramDeps): Command {
  const program = new Command("pika")
    .description("Pika cluster: Redis data types on disk, distributed, on Kubernetes or on this machine")
    .addHelpText("before", `${FIRST_STEP}\n`)
    .version(deps.version)
    .showHelpAfterError("(pika --help lists the commands)")
    .exitOverride();
  addUp(program, deps);
  addApply(program, deps);
  addDown(program, deps);
  const finder = createLocalFinder(deps);
  addClusterVerbs(program, finder, deps);
  addInspectionVerbs(program, finder, deps);
  addBackup(program, deps);
  addRestore(program, deps);
  addImport(program, deps);
  addExport(program, deps);
  addCompare(program, deps);
  addChanges(program, deps);
  addCrds(program, deps);
  addLostWrites(program, deps);
  addCompletion(program, deps);
  for (const verb of deps.processes) addProcess(program, verb, deps);
  groupHelp(program);
  pointToHelp(program, "pika");
  return program;
}

/** Makes each usage error point to the `--help` of the verb that was misused. */
export function pointToHelp(group: Command, path: string): void {
  for (const verb of group.commands) {
    const name = `${path} ${verb.name()}`;
    verb.showHelpAfterError(`(${name} --help lists its ${verb.commands.length > 0 ? "commands" : "options"})`);
    pointToHelp(verb, name);
  }
}

function parsePortBase(text: string): number {
  const port = Number(text);
  if (!Number.isInteger(port) || port < 1024 || port > HIGHEST_BASE)
    throw new InvalidArgumentError(`a port from 1024 to ${HIGHEST_BASE} is allowed.`);
  return port;
}

function collectEtcd(text: string, previous: readonly string[]): readonly string[] {
  const endpoints = collect(text, previous);
  if (!endpoints.every(isEtcdEndpoint))
    throw new InvalidArgumentError("http://host:port or https://host:port is allowed.");
  return endpoints;
}

const files = () =>
  new Option(
    "-f, --file <file...>",
    "YAML manifests, with one or more documents each; - reads standard input",
  ).makeOptionMandatory();

interface UpFlags {
  readonly file: string[];
  readonly dataDir: string;
  readonly portBase: number;
  readonly host: string;
  readonly etcd: string[];
  readonly detach?: boolean;
}

function addUp(program: Command, deps: ProgramDeps): void {
  addVerb(program, "up", "local")
    .description("run a cluster from manifests as local processes")
    .addOption(files())
    .addOption(dataDir())
    .addOption(
      new Option("--port-base <port>", "first port; nodes listen on base + 21, 31, 41 …")
        .argParser(parsePortBase)
        .default(DEFAULT_PORT_BASE),
    )
    .addOption(
      new Option("--host <address>", "loopback address to listen on, such as ::1")
        .argParser(parseLocalHost)
        .default(DEFAULT_HOST),
    )
    .addOption(
      new Option("--etcd <url>", "etcd endpoints to use instead of the embedded store")
        .argParser(collectEtcd)
        .default([]),
    )
    .option("-d, --detach", "return when the cluster is ready; stop it with `pika down`")
    .action(async (flags: UpFlags) => {
      const { file: files, dataDir, portBase, host, etcd } = flags;
      const options = { files, dataDir, portBase, host, etcd };
      if (flags.detach) await (await import("./local/detach.ts")).startDetached(options, deps);
      else await (await import("./local/up.ts")).runUp(options, deps);
    });
}

interface ApplyFlags {
  readonly file: string[];
  readonly dataDir: string;
  readonly wait: boolean;
  readonly dryRun: boolean;
  readonly recreate?: string;
  readonly overwrite?: string;
}

function addApply(program: Command, deps: ProgramDeps): void {
  addVerb(program, "apply", "local")
    .description("apply changed manifests to the running local cluster")
    .addOption(files())
    .addOption(dataDir())
    .option(
      "--wait",
      "wait until replicas have moved, tables are restored, readOnly is in force, standbys are filled or promoted, and PikaBackups are ready",
      false,
    )
    .option(
      "--recreate <table>",
      "delete this table and fill it by its spec.restore or spec.replicaOf, if the archive has that moment",
    )
    .option(
      "--overwrite <table>",
      "with --recreate: go on although that looks like a mistake; this table's data is lost",
    )
    .option("--dry-run", "check the manifests and print what would change, without changing it", false)
    .addHelpText(
      "after",
      `\nWith --wait, the exit code is ${INCOMPLETE} if a promotion in the manifests may lack data.`,
    )
    .action(async (flags: ApplyFlags, command: Command) => {
      if (flags.overwrite !== undefined && flags.recreate === undefined)
        command.error("error: --overwrite needs --recreate");
      const { runApply } = await import("./local/apply.ts");
      const recreate =
        flags.recreate === undefined ? undefined : { name: flags.recreate, overwritten: flags.overwrite, deps };
      const options = {
        files: flags.file,
        dataDir: flags.dataDir,
        waits: flags.wait,
        isDryRun: flags.dryRun,
        recreate,
      };
      if (!(await runApply(options, deps))) deps.setExitCode(INCOMPLETE);
    });
}

function addDown(program: Command, deps: ProgramDeps): void {
  addVerb(program, "down", "local")
    .description("stop a local cluster and keep its data")
    .argument("[cluster]", "name of the cluster; required if several are running")
    .addOption(dataDir())
    .action((cluster: string | undefined, flags: { dataDir: string }) =>
      runDown({ dataDir: flags.dataDir, cluster: cluster ?? onlyCluster(flags.dataDir) }, deps),
    );
}

function addCrds(program: Command, deps: ProgramDeps): void {
  addVerb(program, "crds", "other")
    .description("print the CustomResourceDefinitions for Kubernetes: pika crds | kubectl apply --server-side -f -")
    .action(async () => {
      const { crdDocuments } = await import("./crds.ts");
      deps.output.line([...crdDocuments(deps.version).values()].join("---\n").trimEnd());
    });
}

function addLostWrites(program: Command, deps: ProgramDeps): void {
  addVerb(program, "lost-writes", "recover")
    .description("print writes that a former leader accepted and never replicated")
    .argument("<file...>", "<data directory>/lost-writes, or files in that directory")
    .addOption(
      new Option("-o, --output <format>", "output format; json prints one object per line, with arguments in full")
        .choices(["text", "json"])
        .default("text"),
    )
    .option("--allow-none", "exit with 0 if the directory is missing or has no lost writes", false)
    .action((paths: string[], flags: { readonly output: string; readonly allowNone: boolean }) =>
      deps.reportLostWrites(paths, {
        isJson: flags.output === "json",
        allowsNone: flags.allowNone,
        line: (text) => deps.output.line(text),
      }),
    );
}

function addProcess(program: Command, verb: ProcessVerb, deps: ProgramDeps): void {
  const [first = "", second] = verb.name.split(" ");
  const parent = program.commands.find((command) => command.name() === first);
  const command = (parent?.command(second ?? first) ?? addVerb(program, first, "process")).description(verb.summary);
  for (const [name, spec] of Object.entries(verb.options)) {
    const shown = Array.isArray(spec.default) ? spec.default.join(",") : String(spec.default);
    const option = new Option(
      `--${flagName(name)} <${spec.kind}>`,
      `${spec.help} (default: ${shown === "" ? "none" : shown})`,
    );
    command.addOption(spec.kind === "list" ? option.argParser(collect) : option);
  }
  command.action((flags: Record<string, string | readonly string[]>) => {
    const fromEnvironment = Object.fromEntries(
      Object.keys(verb.options).map((name) => [name, deps.environment[environmentName(name)]]),
    );
    const layers = [
      { describe: (name: string) => `--${flagName(name)}`, values: flags },
      { describe: environmentName, values: fromEnvironment },
    ];
    return verb.run(layers, deps.signal).catch((error: unknown) => {
      // For a long-running process, SIGTERM or SIGINT is a normal exit, even if it interrupts the startup.
      if (verb.endsByItself || codeOf(error) !== "Stopped") throw error;
    });
  });
}
