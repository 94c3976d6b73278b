/**
 * The command line: verbs, their options and help (commander). What a verb does is injected or in its own file.
 * Verbs that read or write YAML are loaded when they run, so that the start of a node does not pay for them.
 * Exit codes: 0 done, 1 the verb failed (one message on standard error), 2 wrong usage or a restore that cannot succeed,
 * 3 an import or export left keys out.
 */

import { Command, InvalidArgumentError, Option } from "commander";
import { codeOf } from "../../node/base/errors.ts";
import { environmentName, flagName, type OptionLayer, type OptionTable } from "../../node/base/options.ts";
import { isEtcdEndpoint } from "../manager/store/etcd-credentials.ts";
import { type LossSource, runAcceptLoss } from "./accept-loss.ts";
import { addBackup, addRestore, type BackupFunctions } from "./backup/backup-verbs.ts";
import type { NamedBackupSource } from "./backup/create-backup.ts";
import {
  addClusterOptions,
  type ClusterFlags,
  clusterName,
  collect,
  dataDir,
  findManagers,
  type ManagerAccess,
  onlyCluster,
} from "./cluster-flags.ts";
import { runDown } from "./down.ts";
import { addExport, type ExportVerbDeps } from "./export-verb.ts";
import { addImport, type ImportVerbDeps } from "./import-verb.ts";
import { type LeaderStepSource, runFailover, runHandOver } from "./leader-steps.ts";
import { DEFAULT_HOST, parseLocalHost } from "./local-host.ts";
import { localNotes } from "./local-notes.ts";
import { HIGHEST_BASE } from "./local-ports.ts";
import { type MoveStepSource, runCancel, runMove, runRebalance } from "./move-steps.ts";
import { type NodeStepSource, runDrain, runRetire } from "./node-steps.ts";
import type { Output } from "./output.ts";
import { StateDirectory } from "./state-directory.ts";
import { runStatus, type StatusSource } from "./status.ts";
import type { UpDeps } from "./up.ts";
import type { VerifySource } from "./verify/table-comparison.ts";

/** A long-running process of the program: `pika node`, `pika manager`. */
export interface ProcessVerb {
  /** One word, or two where the first names a group of verbs: `backup run`. */
  readonly name: string;
  readonly summary: string;
  readonly options: OptionTable;
  /** Reads its options from flags and environment, and runs until the signal aborts. */
  readonly run: (layers: readonly OptionLayer[], signal: AbortSignal) => Promise<void>;
  /** Told to end before, it has not done what others wait for. */
  readonly endsByItself?: boolean;
}

export interface ProgramDeps extends UpDeps, ImportVerbDeps, ExportVerbDeps, BackupFunctions {
  readonly version: string;
  readonly output: Output;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly processes: readonly ProcessVerb[];
  readonly connectManagers: (
    access: ManagerAccess,
  ) => StatusSource &
    NodeStepSource &
    LossSource &
    LeaderStepSource &
    MoveStepSource &
    VerifySource &
    NamedBackupSource;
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
    .showHelpAfterError("(pika --help lists the commands)")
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
  addVerify(program, deps);
  addBackup(program, deps);
  addRestore(program, deps);
  addImport(program, deps);
  addExport(program, deps);
  addCrds(program, deps);
  addLostWrites(program, deps);
  for (const verb of deps.processes) addProcess(program, verb, deps);
  pointToHelp(program, "pika");
  return program;
}

function pointToHelp(group: Command, path: string): void {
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
const wait = () => new Option("--wait", "wait until the replicas have moved").default(false);

interface UpFlags {
  readonly file: string[];
  readonly dataDir: string;
  readonly portBase: number;
  readonly host: string;
  readonly etcd: string[];
  readonly detach?: boolean;
}

function addUp(program: Command, deps: ProgramDeps): void {
  program
    .command("up")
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
      if (flags.detach) await (await import("./detach.ts")).startDetached(options, deps);
      else await (await import("./up.ts")).runUp(options, deps);
    });
}

function addApply(program: Command, deps: ProgramDeps): void {
  program
    .command("apply")
    .description("apply changed manifests to the running local cluster")
    .addOption(files())
    .addOption(dataDir())
    .option("--wait", "wait until replicas have moved, tables are restored and PikaBackups are ready", false)
    .action(async (flags: { file: string[]; dataDir: string; wait: boolean }) => {
      const { runApply } = await import("./apply.ts");
      await runApply({ files: flags.file, dataDir: flags.dataDir, waits: flags.wait }, deps);
    });
}

function addDown(program: Command, deps: ProgramDeps): void {
  program
    .command("down")
    .description("stop a local cluster and keep its data")
    .argument("[cluster]", "name of the cluster; required if several are running")
    .addOption(dataDir())
    .action((cluster: string | undefined, flags: { dataDir: string }) =>
      runDown({ dataDir: flags.dataDir, cluster: cluster ?? onlyCluster(flags.dataDir) }, deps),
    );
}

interface StatusFlags extends ClusterFlags {
  readonly output: string;
}

function addStatus(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("status")
      .description("show nodes, tables and slots")
      .argument("[cluster]", "name of a local cluster; required if several are running"),
  )
    .addOption(new Option("-o, --output <format>", "output format").choices(["text", "json"]).default("text"))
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
      .description("promote followers for one slot, or for all slots that a node leads; a reachable leader hands over")
      .argument("<target>", "TABLE/SLOT, or the name or id of a node", parseTarget)
      .addOption(clusterName())
      .option("--to <node>", "promote only followers on this node")
      .option(
        "--accept-data-loss",
        "allow promoting a follower that lacks acknowledged writes, or replacing the lost majority of a consistent table; you confirm that the unreachable nodes have stopped",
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
      .description("evict all leaders from a node without losing writes; it gets no new ones until it restarts")
      .argument("<node>", "name or id")
      .addOption(clusterName())
      .option("--undo", "let the node lead its share of slots again"),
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
      .description("move replicas until the nodes are even; also retries cancelled and failed moves")
      .addOption(clusterName())
      .option("--dry-run", "list the running and the planned moves, and change nothing")
      .addOption(wait())
      .addOption(
        new Option("-o, --output <format>", "output format; json prints only the plan and does not wait")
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
      .description("move one replica of a slot to another node; a Together table moves as a whole")
      .argument("<slot>", "TABLE/SLOT", (text) => readSlot(text, "a slot such as orders/3"))
      .requiredOption("--to <node>", "name or id of the target node")
      .option("--from <node>", "name or id of the source node (default: the slot's leader)")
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
      .description("roll back the running moves, and start no new ones until `pika rebalance`")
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
      .option("--cancel", "cancel the drain")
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
      .description("permanently remove a drained and stopped node; waits for its last replicas to move")
      .argument("<node>", "name or id")
      .addOption(clusterName())
      .option("--force", "remove a permanently lost node; all of its slots must be in sync on other nodes"),
  ).action((node: string, flags: RetireFlags) =>
    runRetire(deps.connectManagers(findManagers(flags.cluster, flags)), { node, isForced: flags.force ?? false }, deps),
  );
}

function addAcceptLoss(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("accept-loss")
      .description(
        "recreate a table's lost slots as empty slots, and replace the majorities that no node can bring back",
      )
      .argument("<table>")
      .addOption(clusterName()),
  ).action((table: string, flags: ClusterFlags & { readonly cluster?: string }) =>
    runAcceptLoss(deps.connectManagers(findManagers(flags.cluster, flags)), table, deps.output),
  );
}

function parseSlotNumber(text: string): number {
  if (!/^\d{1,5}$/.test(text)) throw new InvalidArgumentError("a slot number such as 3 is allowed.");
  return Number(text);
}

function addVerify(program: Command, deps: ProgramDeps): void {
  addClusterOptions(
    program
      .command("verify")
      .description("compare the replicas of each slot of a table; exits with 1 unless all were compared and are equal")
      .argument("<table>")
      .addOption(clusterName())
      .option("--slot <number>", "compare only this slot", parseSlotNumber)
      .addOption(new Option("-o, --output <format>", "output format").choices(["text", "json"]).default("text")),
  ).action(async (table: string, flags: StatusFlags & { readonly cluster?: string; readonly slot?: number }) => {
    const { runVerify } = await import("./verify/verify.ts");
    const source = deps.connectManagers(findManagers(flags.cluster, flags));
    const isVerified = await runVerify(source, { table, slot: flags.slot, isJson: flags.output === "json" }, deps);
    if (!isVerified) deps.setExitCode(1);
  });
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
    .description("print writes that a former leader accepted and never replicated")
    .argument("<file...>", "<data directory>/lost-writes, or files in that directory")
    .addOption(
      new Option("-o, --output <format>", "output format; json prints one object per line, with arguments in full")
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

function addProcess(program: Command, verb: ProcessVerb, deps: ProgramDeps): void {
  const [first = "", second] = verb.name.split(" ");
  const group = program.commands.find((command) => command.name() === first) ?? program;
  const command = group.command(second ?? first).description(verb.summary);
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
