/** A cluster started as a user does, by `pika up`, in a directory and on ports of its own. Its supervisor restarts what ends. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis, type RedisOptions } from "ioredis";
import { parseAllDocuments } from "yaml";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import { isRunning, type ProcessMark } from "../../../node/base/process/process-mark.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import { ARCHIVER_PORT_OFFSET } from "../../../operator/cli/backup/backup-plan.ts";
import { askReadiness } from "../../../operator/cli/local/readiness.ts";
import { type ClusterRecord, StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { freeBlock } from "../free-port.ts";
import { eventually, waitFor } from "../wait-for.ts";
import { askManagers } from "./ask-managers.ts";
import { PATIENT_DETECTION_SECONDS } from "./detection.ts";
import { PikaProcess, type ProcessOptions } from "./pika-process.ts";
import { type CommandResult, PIKA, run } from "./program.ts";

const clock = new SystemClock();

export class LocalClusterProcess {
  readonly dataDir: string;
  readonly portBase: number;
  readonly cluster: string;
  /** What its commands are run with. */
  program = PIKA;
  readonly #state: StateDirectory;
  readonly #clients: Redis[] = [];

  /** @param dataDir may hold the files of an earlier start. */
  constructor(cluster: string, portBase: number, dataDir = mkdtempSync(join(tmpdir(), "pika-e2e-"))) {
    this.cluster = cluster;
    this.portBase = portBase;
    this.dataDir = dataDir;
    this.#state = new StateDirectory(dataDir, cluster);
  }

  /** On free ports. @param nodeCount how many nodes' ports must be free */
  static async create(cluster: string, nodeCount: number): Promise<LocalClusterProcess> {
    return new LocalClusterProcess(cluster, await findPortBase(nodeCount));
  }

  /** Writes a file beside the data, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.dataDir, name);
    writeFileSync(path, text);
    return path;
  }

  /** The text of a manifest with this cluster, and its tables by name. */
  manifestOf(spec: object, tables: Readonly<Record<string, object>>): string {
    const object = (kind: string, name: string, own: object) =>
      JSON.stringify({ apiVersion: "pika.io/v1alpha1", kind, metadata: { name }, spec: own });
    const clusterRef = { name: this.cluster };
    const others = Object.entries(tables).map(([name, table]) => object("PikaTable", name, { clusterRef, ...table }));
    return [object("PikaCluster", this.cluster, spec), ...others].join("\n---\n");
  }

  /** Writes `cluster.yaml`. Unless the text has its own `detectionSeconds`, a late node does not count as failed. */
  writeManifest(text: string): string {
    const objects = parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
    for (const { kind, spec } of objects) {
      if (kind === "PikaCluster") spec.failover = { detectionSeconds: PATIENT_DETECTION_SECONDS, ...spec.failover };
    }
    return this.write("cluster.yaml", objects.map((object) => JSON.stringify(object)).join("\n---\n"));
  }

  /** `pika up -d`, which ends when the cluster is ready. */
  up(file: string, extra: readonly string[] = []): Promise<CommandResult> {
    return this.pika("up", "-f", file, "-d", "--port-base", `${this.portBase}`, ...extra);
  }

  /** `pika up` in the foreground: the process is the supervisor. */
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

  /** Runs a verb on this cluster. */
  pika(...args: readonly string[]): Promise<CommandResult> {
    return run(this.program, [...args, "--data-dir", this.dataDir]);
  }

  /** The caller closes it. */
  connect(): ManagerClient {
    return connectManagers({ urls: this.record.managers, secretFile: this.#state.secretFile }, clock);
  }

  /** Waits for a manager that is late. */
  askManagers<T>(question: (client: ManagerClient) => Promise<T>): Promise<T> {
    return askManagers(this.connect(), question);
  }

  /** The managers' status now. @throws if none answers. */
  ask(): Promise<StatusReply> {
    const client = this.connect();
    return client.status().finally(() => client.close());
  }

  /** A connection to a node, until `remove`. By default it never connects again, so a broken connection shows. */
  client(node: number, options: Omit<RedisOptions, "replyMapping"> = {}): Redis {
    const redis = new Redis({ host: this.#host, port: this.clientPort(node), retryStrategy: null, ...options });
    this.#clients.push(redis);
    return redis.on("error", () => undefined);
  }

  /** Resolves once every node serves, every slot has its leader and all followers are in sync. */
  async ready(timeoutMs = 60_000): Promise<StatusReply> {
    const http = new HttpClient(clock);
    const poll = async () => {
      // The manager may still count the previous process of a restarted node as ready.
      for (const { name, httpPort } of this.record.nodes) {
        const awaited = await askReadiness(http, this.#host, httpPort);
        if (awaited !== undefined) throw new Error(`${name}: ${awaited}`);
      }
      const status = await this.ask();
      if (!status.isReady) throw new Error(JSON.stringify(status));
      return status;
    };
    return await waitFor(poll, { timeoutMs, what: "a cluster that is ready" }).finally(() => http.close());
  }

  /** A `file://` URL for `spec.backup`. The directory is removed with the cluster. */
  get archiveUrl(): string {
    return `file://${join(this.dataDir, "archive")}`;
  }

  /**
   * Resolves once every archived table can be restored up to the moment. That takes 30 s if no write follows the moment.
   * The processes are `archiver` and `restore-TABLE`.
   */
  async restorable(timeMs: number, timeoutMs = 60_000): Promise<void> {
    const isReached = (backup: StatusReply["backup"]) =>
      backup !== undefined &&
      backup.tables.length > 0 &&
      backup.tables.every(({ windows }) => (windows.at(-1)?.untilMs ?? 0) >= timeMs);
    await eventually(async () => (await this.ask()).backup, isReached, timeoutMs);
  }

  /** Kills a process with SIGKILL; resolves when the supervisor has started it again. */
  async kill(name: string): Promise<void> {
    const pid = await waitFor(() => this.pidOf(name), { what: `${name} to run` });
    process.kill(pid, "SIGKILL");
    await waitFor(() => this.pidOf(name) !== undefined && this.pidOf(name) !== pid, { what: `${name} to run again` });
  }

  /** Waits for a ready cluster, and kills the leader of the table's first slot as `kill` does. */
  async killLeader(table: string): Promise<void> {
    await this.ready(120_000);
    const [[leader] = []] = await this.holdersOf(table);
    await this.kill(`node-${leader}`);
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

  /** For each slot of the table, the numbers of its nodes, the leader first. */
  async holdersOf(table: string): Promise<number[][]> {
    const { tables, assignments, nodes } = await this.askManagers((client) => client.topology());
    const slots = [...assignments].find(([id]) => tables.get(id)?.name === table)?.[1] ?? [];
    return slots.map(({ replicas, leader }) => {
      const numbers = replicas.map(({ node }) => Number(nodes.get(node)?.name.split("-").at(-1)));
      return [...numbers.splice(leader, 1), ...numbers];
    });
  }

  /** Keys of the default table whose slots the node leads, once it leads any. */
  async keysLedBy(node: number, count: number): Promise<string[]> {
    const redis = new Redis({ host: "127.0.0.1", port: this.clientPort(node) });
    try {
      const findLed = async () => {
        const own = (await redis.cluster("SLOTS")).filter(([, , leader]) => leader?.[1] === this.clientPort(node));
        return own.length > 0 ? own : undefined;
      };
      const led = await waitFor(findLed, { timeoutMs: 60_000, what: `node ${node} to lead a slot` });
      const keys: string[] = [];
      for (let i = 0; keys.length < count; i++) {
        const slot = Number(await redis.cluster("KEYSLOT", `k${i}`));
        if (led.some(([first, last]) => first <= slot && slot <= last)) keys.push(`k${i}`);
      }
      return keys;
    } finally {
      redis.disconnect();
    }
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

  /** Of a table without a password. */
  urlOf(table: string, node = 0): string {
    return `redis://${table}:any@127.0.0.1:${this.clientPort(node)}`;
  }

  httpPort(node: number): number {
    return this.clientPort(node) + 2;
  }

  /** Undefined before the start and after `down`. */
  findRecord(): ClusterRecord | undefined {
    return this.#state.readRecord();
  }

  get record(): ClusterRecord {
    const record = this.findRecord();
    if (!record) throw new Error(`cluster ${this.cluster} has no record in ${this.dataDir}`);
    return record;
  }

  /** Process id of `node-0`, `manager-0`, … as it runs now. */
  pidOf(name: string): number | undefined {
    return this.record.children.find((child) => child.name === name)?.pid;
  }

  log(name: string): string {
    return readFileSync(this.#state.logFile(name), "utf8");
  }

  /** Stops all processes; the data stay. */
  down(): Promise<CommandResult> {
    return this.pika("down", this.cluster);
  }

  /** Kills all processes, also paused ones, and removes their files. */
  async remove(): Promise<void> {
    for (const redis of this.#clients.splice(0)) redis.disconnect();
    const record = this.findRecord();
    if (record) {
      // After SIGTERM the supervisor starts nothing, and it ends last.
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

  get #host(): string {
    return this.findRecord()?.host ?? "127.0.0.1";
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

export async function findPortBase(nodeCount: number): Promise<number> {
  for (;;) {
    const base = await freeBlock();
    const ports = Array.from({ length: 3 }, (_, index) => base + index);
    ports.push(base + ARCHIVER_PORT_OFFSET);
    for (let node = 0; node < nodeCount; node++) for (let k = 0; k < 3; k++) ports.push(base + 21 + 10 * node + k);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return base;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once("error", () => resolve(false));
    probe.listen(port, "127.0.0.1", () => probe.close(() => resolve(true)));
  });
}
