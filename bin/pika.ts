/**
 * Wires the data plane and the control plane into the command line. No other file imports both.
 * Each process loads only the modules that it needs, because loading takes most of the startup time and costs memory.
 */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { archiverOptions } from "../backup/archiver/archiver-options.ts";
import { restoreExitCodeOf } from "../backup/restore/exit-codes.ts";
import { replicatorOptions } from "../backup/standby/replicator-options.ts";
import { SystemClock } from "../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../node/base/errors.ts";
import { restrictUmask } from "../node/base/files/permissions.ts";
import { readProxies } from "../node/base/network/proxy-choice.ts";
import { type OptionTable, readOptions } from "../node/base/options.ts";
import { measurePlace } from "../node/base/process/place.ts";
import { escapeOutput } from "../node/base/text/escape-controls.ts";
import { memoryBudget } from "../node/limits/memory.ts";
import { openFileBudget } from "../node/limits/open-files.ts";
import { nodeOptions } from "../node/options/node-options.ts";
import type { ManagerAccess } from "../operator/cli/cluster-flags.ts";
import { COMPLETE } from "../operator/cli/completion/completion-verb.ts";
import type { ChildProcess, Launch, Variables } from "../operator/cli/local/supervisor.ts";
import { Output, type Terminal } from "../operator/cli/output.ts";
import { createProgram, type ProcessVerb, type ProgramDeps } from "../operator/cli/program.ts";
import { connectManagers } from "../operator/connect-managers.ts";
import { etcdMemberOptions } from "../operator/etcd-member-options.ts";
import { managerOptions } from "../operator/manager-options.ts";
import { operatorOptions } from "../operator/operator-options.ts";
import { PROCESS_SUMMARIES } from "../operator/process-summaries.ts";

const ROOT = join(import.meta.dirname, "..");
const USAGE_ERROR = 2;
const EXIT_DELAY_MS = 500;
/** bin/pika passes this marker as the first argument when it is invoked under the name kubectl-pika. */
const AS_PLUGIN = "__kubectl";

const clock = new SystemClock({ keepsAlive: true });

function readVersion(): string {
  const manifest: unknown = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  return typeof manifest === "object" && manifest !== null && "version" in manifest
    ? String(manifest.version)
    : "unknown";
}

/** Starts another `pika` as a detached process, with the same Node.js flags as this one. */
function spawnSelf(args: readonly string[], logFile: string, env?: NodeJS.ProcessEnv) {
  const log = openSync(logFile, "a");
  const program = [...process.execArgv, process.argv[1] ?? join(ROOT, "bin/pika-start.ts")];
  try {
    return spawn(process.execPath, [...program, ...args], { stdio: ["ignore", log, log], detached: true, env });
  } finally {
    closeSync(log);
  }
}

function changeVariables(environment: NodeJS.ProcessEnv, variables: Variables): NodeJS.ProcessEnv {
  for (const [name, value] of Object.entries(variables)) {
    if (value === undefined) delete environment[name];
    else environment[name] = value;
  }
  return environment;
}

function launch(logFile: string, environment: NodeJS.ProcessEnv): Launch {
  return (spec): ChildProcess => {
    const child = spawnSelf(spec.args, logFile, changeVariables({ ...environment }, spec.variables ?? {}));
    const exited = new Promise<{ code: number | null; signal: string | null }>((resolve) => {
      child.once("exit", (code, signal) => resolve({ code, signal }));
      child.once("error", () => resolve({ code: -1, signal: null }));
    });
    return { pid: child.pid ?? -1, exited, kill: (signal) => child.kill(signal) };
  };
}

function detach(args: readonly string[], logFile: string): number {
  const child = spawnSelf(args, logFile);
  child.unref();
  if (child.pid === undefined) throw new OperatingError("NotStarted", "the background process could not be started");
  return child.pid;
}

function connect(access: ManagerAccess) {
  return connectManagers(access, clock);
}

async function main(signal: AbortSignal, environment: NodeJS.ProcessEnv): Promise<void> {
  const terminal: Terminal = {
    isTty: process.stdout.isTTY === true,
    columns: process.stdout.columns ?? 80,
    write: (text) => process.stdout.write(text),
  };
  const deps = createDeps(new Output(terminal), signal, environment);
  const program = createProgram(deps);
  const [first, ...rest] = process.argv.slice(2);
  if (first === AS_PLUGIN) {
    const { runPlugin } = await import("../operator/plugin/run-plugin.ts");
    await runPlugin(rest, { ...deps, terminal, pika: program });
  } else if (first === COMPLETE) {
    const { completeLine } = await import("../operator/cli/completion/complete-line.ts");
    deps.output.line(await completeLine(program, rest));
  } else await program.parseAsync(process.argv);
}

function createDeps(output: Output, signal: AbortSignal, environment: NodeJS.ProcessEnv): ProgramDeps {
  const version = readVersion();
  const verbDeps = { output, clock, random: Math.random, signal };
  return {
    ...verbDeps,
    version,
    environment,
    stdio: process,
    runConsole: async (options, deps) => {
      const { runConsole } = await import("../console/server/run-console.ts");
      await runConsole(options, { ...deps, input: process.stdin });
    },
    setExitCode: (code) => {
      process.exitCode = code;
    },
    launch: (logFile) => launch(logFile, environment),
    detach,
    connect,
    connectManagers: connect,
    reportLostWrites: async (...call) => {
      const { reportLostWrites } = await import("../node/program/lost-writes-report.ts");
      reportLostWrites(...call);
    },
    importServer: async (...call) => (await import("../migrate/import/run-import.ts")).runImport(...call),
    followServer,
    finishImport: async (...call) => (await import("../migrate/import/follow/finish.ts")).finishImport(...call),
    importFile: async (...call) => (await import("../migrate/rdb/run-file-import.ts")).runFileImport(...call),
    exportFile: async (...call) => (await import("../migrate/rdb/run-export.ts")).runExport(...call),
    compareServers: async (...call) => (await import("../migrate/compare/run-compare.ts")).runCompare(...call),
    nodeOptions,
    hashPassword: (password) => createHash("sha256").update(password).digest("hex"),
    onReload: (reload) => {
      process.on("SIGHUP", reload);
      // A cluster's supervisor must keep running after its output pipe or its terminal is closed.
      process.stdout.off("error", exitOnOutputError).on("error", () => {});
    },
    listBackups: async (query) => (await import("../backup/cli/list-backups.ts")).listBackups(query, verbDeps),
    deleteBackup: async (one) => (await import("../backup/cli/delete-backup.ts")).deleteBackup(one, verbDeps),
    showHistory: async (query) => (await import("../backup/cli/backup-history.ts")).showHistory(query, verbDeps),
    printChanges: async (query) =>
      (await import("../backup/cli/print-changes.ts")).printChanges(query, { ...verbDeps, stdio: process }),
    verifyBackups: async (query) => (await import("../backup/cli/verify-backups.ts")).verifyBackups(query, verbDeps),
    runRestore: async (request) => {
      const { runRestore } = await import("../backup/restore/run-restore.ts");
      const { tuneBufferGrowth, tuneHeapGrowth } = await import("../node/base/process/heap-growth.ts");
      for (const tune of [tuneHeapGrowth, tuneBufferGrowth]) tune(new SystemClock(), measurePlace().memoryBytes);
      await runRestore(request, verbDeps).catch((error: unknown) => {
        process.exitCode = restoreExitCodeOf(error);
        throw error;
      });
    },
    previewRestore: async (query) =>
      (await import("../backup/restore/preview-restore.ts")).previewRestore(query, verbDeps),
    readArchivedEnd: async (query) => (await import("../backup/cli/archived-end.ts")).readArchivedEnd(query, verbDeps),
    setVariables: (variables) => changeVariables(environment, variables),
    processes: listProcesses(version, environment),
  };
}

const followServer: ProgramDeps["followServer"] = async (options, deps) => {
  const { runFollow } = await import("../migrate/import/follow/run-follow.ts");
  if (options.archive === undefined) return await runFollow(options, deps);
  const { location, managers } = options.archive;
  const { createArchiveFeed } = await import("../backup/changes/feed/create-feed.ts");
  return await runFollow(options, {
    ...deps,
    createFeed: (source) => createArchiveFeed({ source, location }, { ...deps, managers: connect(managers) }),
  });
};

/**
 * Forces an exit with the current exit code if open handles still keep the process alive after a short delay.
 * A closed etcd client keeps its reconnect timers for up to 30 s, and its socket to an unresponsive member for minutes.
 */
function exitSoon(): void {
  new SystemClock().after(EXIT_DELAY_MS, () => process.exit());
}

function listProcesses(version: string, environment: NodeJS.ProcessEnv): ProcessVerb[] {
  return [
    {
      name: "manager",
      summary: PROCESS_SUMMARIES.manager,
      options: managerOptions,
      run: async (layers, signal) => {
        const { runManager } = await import("../operator/manager-process.ts");
        const noProxy = readProxies(environment).NO_PROXY ?? "";
        const options = readOptions(managerOptions, layers);
        await runManager(options, { signal, programVersion: version, noProxy }).finally(exitSoon);
      },
    },
    {
      name: "node",
      summary: PROCESS_SUMMARIES.node,
      options: optionsHere(),
      run: async (layers, signal) => {
        const { runNode } = await import("../node/program/run-node.ts");
        const { tuneProcess } = await import("../node/program/process-tuning.ts");
        const options = readOptions(nodeOptions, layers);
        const memoryBytes = options.memoryBytes || measurePlace().memoryBytes;
        tuneProcess(new SystemClock(), { memoryBytes, cacheBytes: options.cacheBytes });
        const poolThreads = Number.parseInt(environment.UV_THREADPOOL_SIZE ?? "", 10) || undefined;
        await runNode(options, { signal, programVersion: version, poolThreads });
      },
    },
    {
      name: "etcd-member",
      summary: PROCESS_SUMMARIES["etcd-member"],
      options: etcdMemberOptions,
      endsByItself: true,
      run: async (layers, signal) => {
        const { runEtcdMember } = await import("../operator/etcd-member-process.ts");
        await runEtcdMember(readOptions(etcdMemberOptions, layers), { signal, environment });
      },
    },
    {
      name: "operator",
      summary: PROCESS_SUMMARIES.operator,
      options: operatorOptions,
      run: async (layers, signal) => {
        const { runOperator } = await import("../operator/operator-process.ts");
        await runOperator(readOptions(operatorOptions, layers), {
          signal,
          programVersion: version,
          nodeOptions,
          apiServer: {
            host: environment.KUBERNETES_SERVICE_HOST ?? "",
            port: environment.KUBERNETES_SERVICE_PORT ?? "443",
          },
          proxies: readProxies(environment),
        });
      },
    },
    {
      name: "backup run",
      summary: PROCESS_SUMMARIES["backup run"],
      options: archiverOptions,
      run: async (layers, signal) => {
        const { runArchiver } = await import("../backup/archiver/archiver-process.ts");
        await runArchiver(readOptions(archiverOptions, layers), { signal, proxies: readProxies(environment) });
      },
    },
    {
      name: "replicate",
      summary: PROCESS_SUMMARIES.replicate,
      options: replicatorOptions,
      run: async (layers, signal) => {
        const { runReplicator } = await import("../backup/standby/replicator-process.ts");
        const { tuneHeapGrowth } = await import("../node/base/process/heap-growth.ts");
        tuneHeapGrowth(new SystemClock(), measurePlace().memoryBytes);
        await runReplicator(readOptions(replicatorOptions, layers), { signal, proxies: readProxies(environment) });
      },
    },
  ];
}

/** A node's options as `--help` shows them, with defaults that fit this process's limits on memory and open files. */
function optionsHere(): OptionTable {
  const place = measurePlace();
  const cacheBytes = memoryBudget(place.memoryBytes, 0).cacheBytes;
  const maxClients = Math.min(nodeOptions.maxClients.default, openFileBudget(place.openFiles).clients);
  return {
    ...nodeOptions,
    cacheBytes: { ...nodeOptions.cacheBytes, default: cacheBytes },
    maxClients: { ...nodeOptions.maxClients, default: maxClients },
  };
}

/**
 * Exits when stdout cannot be written. If the pipe was closed, as in `pika status | head`, the verb's exit code is kept.
 * After any other error, such as a full disk, the exit code is 1.
 */
function exitOnOutputError(error: Error): void {
  if (codeOf(error) === "EPIPE") process.exit(process.exitCode ?? 0);
  process.stderr.write(`pika: the output cannot be written: ${messageOf(error)}\n`);
  process.exit(1);
}

/**
 * Runs the command line. The exit code is 0 on success, 1 for a failure and 2 for a usage error, unless the verb sets its own.
 * @param signal aborts on SIGTERM or SIGINT. Its reason carries the exit code for an interrupted verb.
 */
export async function runProgram(signal: AbortSignal, environment: NodeJS.ProcessEnv): Promise<void> {
  restrictUmask();
  process.stdout.on("error", exitOnOutputError);
  try {
    await main(signal, environment);
    process.exitCode ??= 0;
  } catch (error) {
    // Force the exit if a node failed to stop, because its pending operations would keep the process alive.
    if (codeOf(error) === "NotStopped") process.exit(1);
    const usageCode = exitCodeOf(error);
    if (usageCode !== undefined && !signal.aborted) process.exitCode = usageCode === 0 ? 0 : USAGE_ERROR;
    else {
      if (codeOf(error) !== "Stopped") process.stderr.write(`pika: ${escapeOutput(messageOf(error))}\n`);
      process.exitCode = exitCodeOf(signal.reason) ?? process.exitCode ?? 1;
    }
  }
}

/**
 * Returns the error's `exitCode`, if it has one.
 * Commander's errors have one, and so does the abort reason for SIGTERM and SIGINT.
 */
function exitCodeOf(error: unknown): number | undefined {
  return error instanceof Error && "exitCode" in error && typeof error.exitCode === "number"
    ? error.exitCode
    : undefined;
}
