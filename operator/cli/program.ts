/**
 * The command line: verbs, their options and help (commander). What a verb does is injected or in its own file.
 * Verbs that read or write YAML are loaded when they run, so that the start of a node does not pay for them.
 * Exit codes: 0 done, 1 the verb failed (one message on standard error), 2 wrong usage, 3 an import left keys out.
 */

import { Command, InvalidArgumentError, Option } from "commander";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { environmentName, flagName, type OptionLayer, type OptionTable } from "../../node/base/options.ts";
import { isEtcdEndpoint } from "../manager/store/etcd-credentials.ts";
import { type LossSource, runAcceptLoss } from "./accept-loss.ts";
import { runDown } from "./down.ts";
import { addImport, type ImportVerbDeps } from "./import-verb.ts";
import { type LeaderStepSource, runFailover, runHandOver } from "./leader-steps.ts";
import { localNotes } from "./local-notes.ts";
import { HIGHEST_BASE } from "./local-ports.ts";
import { type MoveStepSource, runCancel, runMove, runRebalance } from "./move-steps.ts";
import { type NodeStepSource, runDrain, runRetire } from "./node-steps.ts";
import type { Output } from "./output.ts";
import { DEFAULT_DATA_DIR, listClusters, StateDirectory } from "./state-directory.ts";
import { runStatus, type StatusSource } from "./status.ts";
import type { UpDeps } from "./up.ts";

/** A long-running process of the program: `pika node`, `pika manager`. */
export interface ProcessVerb {
  readonly name: string;
  readonly summary: string;
  readonly options: OptionTable;
  /** Reads its options from flags and environment, and runs until the signal aborts. */
  readonly run: (layers: readonly OptionLayer[], signal: AbortSignal) => Promise<void>;
  /** Told to end before, it has not done what others wait for. */
  readonly endsByItself?: boolean;
}

export interface ProgramDeps extends UpDeps, Pick<ImportVerbDeps, "setExitCode"> {
  readonly version: string;
  readonly output: Output;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly processes: readonly ProcessVerb[];
  readonly connectManagers: (
    access: ManagerAccess,
  ) => StatusSource & NodeStepSource & LossSource & LeaderStepSource & MoveStepSource;
  /** Tells the entries of files of lost writes, one a line. Rejects with an OperatingError that names the faulty files. */
  readonly reportLostWrites: (
    paths: readonly string[],
    report: { readonly isJson: boolean; readonly line: (text: string) => void },
  ) => Promise<void>;
  /** Starts `pika up` with these arguments in the background, output to the file; its process id. */
  readonly detach: (args: readonly string[], logFile: string) => number;
}

const DEFAULT_PORT_BASE = 9200;

/** The whole command line. `parseAsync(argv)` runs it. */
export function createProgram(deps: ProgramDeps): Command {
  const program = new Command("pika")
    .description("Pika cluster: Redis data types on disk, distributed, on Kubernetes or on this machine")
    .version(deps.version)
    .showHelpAfterError("(pika --help lists the verbs)")
    .exitOverride();
  addUp(program, deps);
  addApply(program, deps);
  addDown(program, deps);
  addStatus(program, deps);
  addFailover(program, deps);
  addHandOver(program, deps);
  addRebalance(program, deps);
  addMove(program, deps);
  addCancel(program, deps);
  addDrain(program, deps);
  addRetire(program, deps);
  addAcceptLoss(program, deps);
  addImport(program, deps);
  addCrds(program, deps);
  addLostWrites(program, deps);
  for (const verb of deps.processes) addProcess(program, verb, deps);
  for (const verb of program.commands) verb.showHelpAfterError(`(pika ${verb.name()} --help says what it takes)`);
  return program;
}

function parsePortBase(text: string): number {
  const port = Number(text);
  if (!Number.isInteger(port) || port < 1024 || port > HIGHEST_BASE)
    throw new InvalidArgumentError(`a port from 1024 to ${HIGHEST_BASE} is allowed.`);
  return port;
}

/** A list is given by commas or by repeating the option. */
function collect(text: string, previous: readonly string[] = []): readonly string[] {
  const parts = text.split(",").map((part) => part.trim());
  return [...previous, ...parts.filter((part) => part !== "")];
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
    "manifests: YAML, several documents a file; - for standard input",
  ).makeOptionMandatory();
const dataDir = () => new Option("--data-dir <dir>", "where local clusters keep their data").default(DEFAULT_DATA_DIR);
const wait = () => new Option("--wait", "wait until the replicas have moved").default(false);
const clusterName = () => new Option("--cluster <name>", "a local cluster; needed where several run");

interface UpFlags {
  readonly file: string[];
  readonly dataDir: string;
  readonly portBase: number;
  readonly etcd: string[];
  readonly detach?: boolean;
}

function addUp(program: Command, deps: ProgramDeps): void {
  program
    .command("up")
    .description("run the cluster of the manifests as local processes")
    .addOption(files())
    .addOption(dataDir())
    .addOption(
      new Option("--port-base <port>", "first port; nodes listen on base + 21, 31, 41 …")
        .argParser(parsePortBase)
        .default(DEFAULT_PORT_BASE),
    )
    .addOption(
      new Option("--etcd <url>", "endpoints of etcd instead of the embedded store").argParser(collectEtcd).default([]),
    )
    .option("-d, --detach", "return when the cluster is ready; stop it with `pika down`")
    .action(async (flags: UpFlags) => {
      const options = { files: flags.file, dataDir: flags.dataDir, portBase: flags.portBase, etcd: flags.etcd };
      if (flags.detach) await (await import("./detach.ts")).startDetached(options, deps);
      else await (await import("./up.ts")).runUp(options, deps);
    });
}

function addApply(program: Command, deps: ProgramDeps): void {
  program
    .command("apply")
    .description("change the running local cluster: more or fewer nodes, tables, replicas, placement")
    .addOption(files())
    .addOption(dataDir())
    .addOption(wait())
    .action(async (flags: { file: string[]; dataDir: string; wait: boolean }) => {
      const { runApply } = await import("./apply.ts");
      await runApply({ files: flags.file, dataDir: flags.dataDir, waits: flags.wait }, deps);
    });
}

function addDown(program: Command, deps: ProgramDeps): void {
  program
    .command("down")
    .description("stop a local cluster; its data stay")
    .argument("[cluster]", "needed where several run")
    .addOption(dataDir())
    .action((cluster: string | undefined, flags: { dataDir: string }) =>
      runDown({ dataDir: flags.dataDir, cluster: cluster ?? onlyCluster(flags.dataDir) }, deps),
    );
}

/** Where managers are, and by what they are known. */
export interface ManagerAccess {
  readonly urls: readonly string[];
  readonly secretFile: string;
  /** Directory with ca.crt, tls.crt and tls.key, for https: */
  readonly innerTlsDir?: string;
  /** File of the authorities, for https: without a certificate of one's own. */
  readonly caFile?: string;
}

/** Which cluster is meant. */
interface ClusterFlags {
  readonly dataDir: string;
  readonly manager: string[];
  readonly secretFile?: string;
  readonly innerTlsDir?: string;
  readonly caFile?: string;
}

interface StatusFlags extends ClusterFlags {
  readonly output: string;
}

function addClusterOptions(command: Command): Command {
  return command
    .addOption(dataDir())
    .addOption(new Option("--manager <url>", "managers of a cluster that is not local").argParser(collect).default([]))
    .option("--secret-file <file>", "the cluster's secret, with --manager")
    .option("--inner-tls-dir <dir>", "ca.crt, tls.crt and tls.key of the cluster, with --manager https://…")
    .option("--ca-file <file>", "the cluster's authorities alone (PEM), with --manager https://…");
}

function addStatus(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("status")
      .description("show nodes, tables and slots")
      .argument("[cluster]", "a local cluster; needed where several run"),
  )
    .addOption(new Option("-o, --output <format>", "form of the answer").choices(["text", "json"]).default("text"))
    .action((cluster: string | undefined, flags: StatusFlags) => {
      const source = deps.connectManagers(findManagers(cluster, flags));
      const { dataDir } = flags;
      const notes =
        flags.manager.length > 0 ? [] : localNotes(new StateDirectory(dataDir, cluster ?? onlyCluster(dataDir)));
      return runStatus(source, { isJson: flags.output === "json", localNotes: notes }, deps.output);
    });
}

interface FailoverFlags extends ClusterFlags {
  readonly cluster?: string;
  readonly to?: string;
  readonly acceptDataLoss?: boolean;
}

function readSlot(text: string, allowed: string) {
  const [, table, slot] = /^([^/]+)\/(\d{1,5})$/.exec(text) ?? [];
  if (table === undefined) throw new InvalidArgumentError(`${allowed} is allowed.`);
  return { table, slot: Number(slot) };
}

function parseTarget(text: string) {
  return /^[^/]+$/.test(text) ? { node: text } : readSlot(text, "a node, or a slot such as orders/3,");
}

function addFailover(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("failover")
      .description("let followers take over a slot, or all that a node leads; a leader that can be reached hands over")
      .argument("<target>", "TABLE/SLOT, or the name or id of a node", parseTarget)
      .addOption(clusterName())
      .option("--to <node>", "only followers on this node take over")
      .option(
        "--accept-data-loss",
        "a follower that lacks acknowledged writes may lead; you vouch that silent nodes have ended",
      ),
  ).action((target: ReturnType<typeof parseTarget>, flags: FailoverFlags) =>
    runFailover(
      deps.connectManagers(findManagers(flags.cluster, flags)),
      { target, to: flags.to, acceptsDataLoss: flags.acceptDataLoss ?? false },
      deps,
    ),
  );
}

function addHandOver(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("handover")
      .description("let a node hand over what it leads, without loss; it is handed nothing until its next start")
      .argument("<node>", "name or id")
      .addOption(clusterName())
      .option("--undo", "let it lead its share again"),
  ).action((node: string, flags: ClusterFlags & { readonly cluster?: string; readonly undo?: boolean }) =>
    runHandOver(
      deps.connectManagers(findManagers(flags.cluster, flags)),
      { node, isUndone: flags.undo ?? false },
      deps,
    ),
  );
}

interface MovesFlags extends ClusterFlags {
  readonly cluster?: string;
  readonly wait: boolean;
}

function addRebalance(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("rebalance")
      .description("move replicas until the nodes are even; takes up moves that were cancelled or have failed")
      .addOption(clusterName())
      .option("--dry-run", "show the moves that run and those that it would add, and change nothing")
      .addOption(wait())
      .addOption(
        new Option("-o, --output <format>", "json: the plan alone, without waiting")
          .choices(["text", "json"])
          .default("text"),
      ),
  ).action((flags: MovesFlags & StatusFlags & { readonly dryRun?: boolean }) =>
    runRebalance(
      deps.connectManagers(findManagers(flags.cluster, flags)),
      { isDryRun: flags.dryRun ?? false, isJson: flags.output === "json", waits: flags.wait },
      deps,
    ),
  );
}

function addMove(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("move")
      .description("move one replica of a slot to another node; a table whose slots lead together moves as a whole")
      .argument("<slot>", "TABLE/SLOT", (text) => readSlot(text, "a slot such as orders/3"))
      .requiredOption("--to <node>", "name or id of the node that gets it")
      .option("--from <node>", "the node that gives it up (default: the slot's leader)")
      .addOption(clusterName())
      .addOption(wait()),
  ).action((slot: ReturnType<typeof readSlot>, flags: MovesFlags & { readonly to: string; readonly from?: string }) =>
    runMove(
      deps.connectManagers(findManagers(flags.cluster, flags)),
      { ...slot, from: flags.from, to: flags.to, waits: flags.wait },
      deps,
    ),
  );
}

function addCancel(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("cancel")
      .description("take back the moves that run, and begin no others until `pika rebalance`")
      .addOption(clusterName()),
  ).action((flags: ClusterFlags & { readonly cluster?: string }) =>
    runCancel(deps.connectManagers(findManagers(flags.cluster, flags)), deps),
  );
}

interface DrainFlags extends MovesFlags {
  readonly cancel?: boolean;
}

function addDrain(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("drain")
      .description("move all replicas off a node, and give it no new ones")
      .argument("<node>", "name or id")
      .addOption(clusterName())
      .option("--cancel", "let it take replicas again")
      .addOption(wait()),
  ).action((node: string, flags: DrainFlags) =>
    runDrain(
      deps.connectManagers(findManagers(flags.cluster, flags)),
      { node, isCancelled: flags.cancel ?? false, waits: flags.wait },
      deps,
    ),
  );
}

interface RetireFlags extends ClusterFlags {
  readonly cluster?: string;
  readonly force?: boolean;
}

function addRetire(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("retire")
      .description("take a node out for ever that is drained and stopped; waits for its last replicas to move")
      .argument("<node>", "name or id")
      .addOption(clusterName())
      .option("--force", "it is gone for good: all that it holds must be in sync on other nodes"),
  ).action((node: string, flags: RetireFlags) =>
    runRetire(deps.connectManagers(findManagers(flags.cluster, flags)), { node, isForced: flags.force ?? false }, deps),
  );
}

function addAcceptLoss(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("accept-loss")
      .description("let the slots of a table whose data no node has any more start again empty")
      .argument("<table>")
      .addOption(clusterName()),
  ).action((table: string, flags: ClusterFlags & { readonly cluster?: string }) =>
    runAcceptLoss(deps.connectManagers(findManagers(flags.cluster, flags)), table, deps.output),
  );
}

function addCrds(program: Command, deps: ProgramDeps): void {
  program
    .command("crds")
    .description("print the CustomResourceDefinitions for Kubernetes: pika crds | kubectl apply --server-side -f -")
    .action(async () => {
      const { crdDocuments } = await import("./crds.ts");
      deps.output.line([...crdDocuments(deps.version).values()].join("---\n").trimEnd());
    });
}

function addLostWrites(program: Command, deps: ProgramDeps): void {
  program
    .command("lost-writes")
    .description("print what a node had taken and its new leader never had")
    .argument("<file...>", "<data directory>/lost-writes, or files of it")
    .addOption(
      new Option("-o, --output <format>", "json: one object a line, arguments whole")
        .choices(["text", "json"])
        .default("text"),
    )
    .action((paths: string[], flags: { readonly output: string }) =>
      deps.reportLostWrites(paths, {
        isJson: flags.output === "json",
        line: (text) => deps.output.line(text),
      }),
    );
}

function findManagers(cluster: string | undefined, flags: ClusterFlags): ManagerAccess {
  const { innerTlsDir, caFile } = flags;
  const hasTls = innerTlsDir !== undefined || caFile !== undefined;
  if (flags.manager.length > 0) {
    if (flags.secretFile === undefined) throw new OperatingError("MissingOption", "--manager also needs --secret-file");
    const wrong = flags.manager.find((url) => !url.startsWith(hasTls ? "https://" : "http://"));
    if (wrong !== undefined) {
      const remedy = hasTls ? "must begin with https://" : "needs --inner-tls-dir or --ca-file where it is https://";
      throw new OperatingError("InvalidOption", `--manager ${wrong} ${remedy}`);
    }
    return {
      urls: flags.manager,
      secretFile: flags.secretFile,
      ...(innerTlsDir === undefined ? {} : { innerTlsDir }),
      ...(caFile === undefined ? {} : { caFile }),
    };
  }
  if (hasTls) throw new OperatingError("MissingOption", "--inner-tls-dir and --ca-file go together with --manager");
  const state = new StateDirectory(flags.dataDir, cluster ?? onlyCluster(flags.dataDir));
  const record = state.readRecord();
  if (!record) throw new OperatingError("NotRunning", `no local cluster ${cluster ?? ""} runs from ${flags.dataDir}`);
  return { urls: record.managers, secretFile: state.secretFile };
}

function onlyCluster(directory: string): string {
  const names = listClusters(directory);
  const [first] = names;
  if (first === undefined) throw new OperatingError("NotRunning", `no local cluster runs from ${directory}`);
  if (names.length > 1)
    throw new OperatingError("WhichCluster", `several clusters run from ${directory}: name one of ${names.join(", ")}`);
  return first;
}

function addProcess(program: Command, verb: ProcessVerb, deps: ProgramDeps): void {
  const command = program.command(verb.name).description(verb.summary);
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
      // Who serves has done all when it is told to end, however far its start was.
      if (verb.endsByItself || codeOf(error) !== "Stopped") throw error;
    });
  });
}
