/**
 * Defines the verbs `console`, `cli`, `logs` and `report` for `pika` and `kubectl pika`.
 * A verb's implementation is imported only when the verb runs.
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import type { TypedTime } from "../../node/base/text/typed-time.ts";
import type { ManagerClient } from "../manager/api/client.ts";
import type { ClusterDescription, ClusterFinder, FoundCluster, Stdio } from "./cluster-finder.ts";
import { type ClusterVerbDeps, outputFormat } from "./cluster-verbs.ts";
import { LOG_LEVELS, LOG_ROLES, type LogLevel } from "./logs/log-source.ts";
import { parseTimeOption } from "./time-option.ts";
import { addVerb } from "./verb-groups.ts";

export interface ConsoleOptions {
  readonly port: number;
  readonly isReadOnly: boolean;
  readonly version: string;
  readonly target: ClusterDescription;
}

interface ConsoleAccess extends ClusterVerbDeps, Pick<FoundCluster, "listFindings"> {
  readonly managers: ManagerClient;
}

export interface InspectionDeps extends ClusterVerbDeps {
  readonly version: string;
  readonly stdio: Stdio;
  /** Runs the web console until the signal aborts. */
  readonly runConsole: (options: ConsoleOptions, deps: ConsoleAccess) => Promise<void>;
}

interface PromptFlags {
  readonly cluster?: string;
  readonly user?: string;
  readonly admin?: boolean;
  readonly raw?: boolean;
  readonly certFile?: string;
  readonly keyFile?: string;
}

interface LogFlags {
  readonly cluster?: string;
  readonly follow: boolean;
  readonly since?: TypedTime;
  readonly role?: string[];
  readonly level: LogLevel;
  readonly output: string;
}

const PROMPT_HELP = `
Without a command, it reads commands from the terminal or from standard input, one a line.
The password and the CA come from the cluster. It exits with 1 if a command that was not typed at the prompt gets an error.`;

const REPORT_HELP = `
The archive holds no Secrets, passwords, keys or values. It does hold the names of tables, users, hosts and buckets.
A part that cannot be read is listed in its README.txt.`;

export function addInspectionVerbs(program: Command, finder: ClusterFinder, deps: InspectionDeps): void {
  addConsole(program, finder, deps);
  addPrompt(program, finder, deps);
  addLogs(program, finder, deps);
  addReport(program, finder, deps);
}

function parsePort(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new InvalidArgumentError("a port from 0 to 65535 is allowed.");
}

function addConsole(program: Command, finder: ClusterFinder, deps: InspectionDeps): void {
  const command = addVerb(program, "console", "inspect")
    .description("serve a web page about the cluster on this machine's loopback address, until Ctrl-C")
    .argument("[cluster]", finder.nameHelp)
    .option("--port <port>", "port to listen on; 0 takes a free one", parsePort, 0)
    .option("--read-only", "offer no actions", false);
  finder
    .addOptions(command, "managers")
    .action(async (name: string | undefined, flags: { port: number; readOnly: boolean }) => {
      const cluster = await finder.find(name, command);
      const managers = await cluster.connectManagers();
      const options = { port: flags.port, isReadOnly: flags.readOnly, version: deps.version };
      await deps
        .runConsole(
          { ...options, target: cluster.describe() },
          { ...deps, managers, listFindings: () => cluster.listFindings() },
        )
        .finally(() => managers.close());
    });
}

/** Adds the client certificate options, which are needed for a cluster with `spec.tls.clientCertificates`. */
export function addCertificateOptions(command: Command): Command {
  return command
    .option("--cert-file <file>", "client certificate (PEM), for a cluster that requires one")
    .option("--key-file <file>", "private key (PEM) of that certificate");
}

function addPrompt(program: Command, finder: ClusterFinder, deps: InspectionDeps): void {
  const command = addVerb(program, "cli", "inspect")
    .description("open a Redis prompt in a table, or run one command")
    .usage("[options] [table] [-- command...]")
    .argument("[table]", "name of the table (default: default, or the only table)")
    .argument("[command...]", "a Redis command and its arguments")
    .option("--cluster <name>", finder.nameHelp)
    .option("--user <name>", "log in as this user of the table's spec.users")
    .addOption(new Option("--admin", "log in as the cluster's administrator").conflicts("user"))
    .option("--raw", "print strings as they are (default: if the output is not a terminal)")
    .option("--no-raw", "print replies with their types, and strings quoted and escaped")
    .addHelpText("after", PROMPT_HELP);
  finder.addOptions(addCertificateOptions(command), "processes").action(async () => {
    const flags = command.opts<PromptFlags>();
    const { table, words } = splitOperands(command.args, (program as Command & { rawArgs: string[] }).rawArgs);
    const cluster = await finder.find(flags.cluster, command);
    const access = await cluster.openTable({ ...flags, side: "target", table, isAdmin: flags.admin });
    const { runPrompt } = await import("./prompt/run-prompt.ts");
    const isRaw = flags.raw ?? deps.stdio.stdout.isTTY !== true;
    if (!(await runPrompt({ ...access, cluster: cluster.describe().name, words, isRaw }, deps))) deps.setExitCode(1);
  });
}

/**
 * Splits the operands of `pika cli` into the table and the Redis command.
 * In `pika cli ping`, "ping" is the table. In `pika cli -- ping`, it is the command.
 * Commander removes `--` from `operands`, so this function looks for it in the raw `line`.
 */
function splitOperands(operands: readonly string[], line: readonly string[]) {
  const dashes = line.indexOf("--");
  const hasTable = dashes < 0 || operands.length > line.length - dashes - 1;
  return hasTable ? { table: operands[0], words: operands.slice(1) } : { table: undefined, words: operands };
}

/** `--role`, which can be repeated or take a list. */
export function roleOption(roles: readonly string[], help: string): Option {
  return new Option("--role <role>", help).choices(roles).argParser((text, previous: readonly string[] = []) => {
    const given = text.split(",");
    if (given.every((role) => roles.includes(role))) return [...previous, ...given];
    throw new InvalidArgumentError(`Allowed choices are ${roles.join(", ")}.`);
  });
}

function addLogs(program: Command, finder: ClusterFinder, deps: InspectionDeps): void {
  const command = addVerb(program, "logs", "inspect")
    .description("print the logs of all processes, merged by time")
    .argument("[process...]", "only these nodes, pods or processes, by the names that the output or the status shows")
    .option("--cluster <name>", finder.nameHelp)
    .option("-f, --follow", "keep printing new lines, also of processes that start later", false)
    .option("--since <when>", "only lines after a time, or of the last 90s, 5m or 2h", parseTimeOption)
    .addOption(roleOption(LOG_ROLES, "only processes of this role; can be repeated"))
    .addOption(new Option("--level <level>", "only lines of this level or above").choices(LOG_LEVELS).default("debug"))
    .addOption(outputFormat("output format; json prints one object per line"));
  finder.addOptions(command, "processes").action(async (names: string[], flags: LogFlags) => {
    const { runLogs } = await import("./logs/run-logs.ts");
    const { follow: follows, since, role: roles = [], level } = flags;
    const options = { names, roles, since, level, follows, isJson: flags.output === "json" };
    if (!(await runLogs(await finder.find(flags.cluster, command), options, deps))) deps.setExitCode(1);
  });
}

function addReport(program: Command, finder: ClusterFinder, deps: InspectionDeps): void {
  const command = addVerb(program, "report", "inspect")
    .description("write one archive for a bug report: resources, status, events, logs, metrics and versions")
    .argument("[cluster]", finder.nameHelp)
    .option("--file <file>", "the archive, which must not exist (default: ./pika-report-CLUSTER-TIME.tar.gz)")
    .option("--since <when>", "only log lines after a time, or of the last 90s, 5m or 2h", parseTimeOption)
    .addHelpText("after", REPORT_HELP);
  finder
    .addOptions(command, "managers")
    .action(async (name: string | undefined, flags: { file?: string; since?: TypedTime }) => {
      const { runReport } = await import("./report/run-report.ts");
      await runReport(await finder.find(name, command), { ...flags, version: deps.version }, deps);
    });
}
