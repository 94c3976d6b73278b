/** Controls a cluster that `pika up` runs. It runs the `pika` commands, knows the ports and files, and signals the processes. */

import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseAllDocuments } from "yaml";
import { present } from "../../../node/base/assert.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { isRunning, type ProcessMark } from "../../../node/base/process/process-mark.ts";
import type { Leaders } from "../../../operator/api/v1alpha1/table/leaders.ts";
import { type ClusterRecord, StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { trackLogs } from "../runner/process-logs.ts";
import { waitFor } from "../wait-for.ts";
import { PATIENT_DETECTION_SECONDS } from "./detection.ts";
import { withNamedLeaders } from "./named-leaders.ts";
import { PikaProcess, type ProcessOptions } from "./pika-process.ts";
import { type CommandResult, PIKA, run } from "./program.ts";

export class LocalProcesses {
  readonly dataDir: string;
  readonly portBase: number;
  readonly cluster: string;
  /** The launcher that runs the `pika` commands for this cluster. */
  program = PIKA;
  readonly #state: StateDirectory;
  readonly #endLogs: () => void;

  /** @param dataDir may hold the files of an earlier start. */
  constructor(cluster: string, portBase: number, dataDir = mkdtempSync(join(tmpdir(), "pika-e2e-"))) {
    this.cluster = cluster;
    this.portBase = portBase;
    this.dataDir = dataDir;
    this.#state = new StateDirectory(dataDir, cluster);
    this.#endLogs = trackLogs(() => {
      const names = globSync(this.#state.logFile("*")).map((file) => basename(file, ".log"));
      return Object.fromEntries(names.map((name) => [`${cluster}/${name}`, this.log(name)]));
    });
  }

  /** Writes a file beside the data, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.dataDir, name);
    writeFileSync(path, text);
    return path;
  }

  /** Returns a manifest for this cluster. `tables` maps each table's name to its spec. They are Spread by default. */
  manifestOf(spec: object, tables: Readonly<Record<string, object>>): string {
    const object = (kind: string, name: string, own: object) =>
      JSON.stringify({ apiVersion: "pika.io/v1alpha1", kind, metadata: { name }, spec: own });
    const clusterRef = { name: this.cluster };
    const others = Object.entries(tables).map(([name, table]) =>
      object("PikaTable", name, { clusterRef, ...withNamedLeaders(table) }),
    );
    return [object("PikaCluster", this.cluster, spec), ...others].join("\n---\n");
  }

  /**
   * Writes `cluster.yaml`. Unless the text sets `detectionSeconds`, it adds a long one, so that a slow node causes no failover.
   * @param leaders the value for tables that name none. To test the product's default, use `write`.
   */
  writeManifest(text: string, leaders?: Leaders): string {
    const objects = parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
    for (const { kind, spec } of objects) {
      if (kind === "PikaCluster") spec.failover = { detectionSeconds: PATIENT_DETECTION_SECONDS, ...spec.failover };
      if (kind === "PikaTable") Object.assign(spec, withNamedLeaders(spec, leaders));
    }
    return this.write("cluster.yaml", objects.map((object) => JSON.stringify(object)).join("\n---\n"));
  }

  /** Runs `pika up -d`, which exits when the cluster is ready. */
  up(file: string, extra: readonly string[] = []): Promise<CommandResult> {
    return this.pika("up", "-f", file, "-d", "--port-base", `${this.portBase}`, ...extra);
  }

  /** Runs `pika up` in the foreground. The returned process is the supervisor. */
  start(file: string, extra: readonly string[] = [], options: ProcessOptions = {}): PikaProcess {
    const args = ["up", "-f", file, "--port-base", `${this.portBase}`, "--data-dir", this.dataDir, ...extra];
    return new PikaProcess(args, { program: [this.program], ...options });
  }

  apply(file: string, extra: readonly string[] = []): Promise<CommandResult> {
    return this.pika("apply", "-f", file, ...extra);
  }

  status(...extra: readonly string[]): Promise<CommandResult> {
    return this.pika("status", ...extra);
  }

  /** Runs a `pika` command, such as `status`, on this cluster. */
  pika(...args: readonly string[]): Promise<CommandResult> {
    return run(this.program, [...args, "--data-dir", this.dataDir]);
  }

  /** Kills a process with SIGKILL; resolves when the supervisor has started it again. */
  async kill(name: string): Promise<void> {
    const pid = await waitFor(() => this.pidOf(name), { what: `${name} to run` });
    process.kill(pid, "SIGKILL");
    await waitFor(() => this.pidOf(name) !== undefined && this.pidOf(name) !== pid, { what: `${name} to run again` });
  }

  /**
   * Pauses processes with SIGSTOP, and returns the function that continues them. While `supervisor` is paused, a process
   * that ends stays down.
   */
  pause(...names: readonly string[]): () => void {
    const marks = names.map((name) => this.#markOf(name));
    signal(marks, "SIGSTOP");
    return () => signal(marks, "SIGCONT");
  }

  /** Kills a process with SIGKILL and keeps it down. Returns the function that lets the supervisor start it again. */
  keepDown(name: string): () => void {
    const resume = this.pause("supervisor");
    signal([this.#markOf(name)], "SIGKILL");
    return resume;
  }

  dataOf(name: string): string {
    return this.#state.dataOf(name);
  }

  get secretFile(): string {
    return this.#state.secretFile;
  }

  clientPort(node: number): number {
    return this.portBase + 21 + 10 * node;
  }

  /** Returns the Redis URL of a table that has no password. */
  urlOf(table: string, node = 0): string {
    return `redis://${table}:any@127.0.0.1:${this.clientPort(node)}`;
  }

  httpPort(node: number): number {
    return this.clientPort(node) + 2;
  }

  /** Reads the supervisor's record of the running processes. Returns undefined before the start and after `down`. */
  findRecord(): ClusterRecord | undefined {
    return this.#state.readRecord();
  }

  get record(): ClusterRecord {
    const record = this.findRecord();
    if (!record) throw new Error(`cluster ${this.cluster} has no record in ${this.dataDir}`);
    return record;
  }

  /** Returns the current pid of a process, such as `node-0` or `manager-0`. */
  pidOf(name: string): number | undefined {
    return this.record.children.find((child) => child.name === name)?.pid;
  }

  log(name: string): string {
    return readFileSync(this.#state.logFile(name), "utf8");
  }

  /** Waits until new writes to a table that has left the backup no longer reach the archive. That takes a few seconds. */
  async untilUnarchived(table: string): Promise<void> {
    const count = (message: string) =>
      this.log("archiver")
        .split("\n")
        .filter((line) => line.includes(`"${message}"`) && line.includes(`"table":"${table}"`)).length;
    await waitFor(() => count("stopped archiving a table") >= count("archiving a table"), { timeoutMs: 60_000 });
  }

  /** Stops all processes, and keeps their data. */
  down(): Promise<CommandResult> {
    return this.pika("down", this.cluster);
  }

  /** Kills all processes, also paused ones, and removes their files. */
  async remove(): Promise<void> {
    this.#endLogs();
    const record = this.findRecord();
    if (record) {
      // Send SIGTERM first, so that the supervisor does not restart the killed processes. It exits after them.
      signal([record.supervisor], "SIGTERM");
      signal([record.supervisor], "SIGCONT");
      const killAll = () => {
        const { children } = this.findRecord() ?? record;
        signal(children, "SIGKILL");
        return ![record.supervisor, ...children].some(isRunning);
      };
      await waitFor(killAll, { timeoutMs: 60_000, what: `cluster ${this.cluster} to end` });
    }
    rmSync(this.dataDir, { recursive: true, force: true });
  }

  #markOf(name: string): ProcessMark {
    const { supervisor, children } = this.record;
    return name === "supervisor"
      ? supervisor
      : present(
          children.find((child) => child.name === name),
          `a process ${name}`,
        );
  }
}

function signal(marks: readonly ProcessMark[], name: NodeJS.Signals): void {
  for (const { pid } of marks.filter(isRunning)) {
    try {
      process.kill(pid, name);
    } catch (error) {
      if (codeOf(error) !== "ESRCH") throw error;
    }
  }
}
