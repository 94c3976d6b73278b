/**
 * Controls a cluster that `pika up` runs, whose supervisor restarts any process that exits.
 * It writes the manifests, runs the `pika` commands, connects to the nodes and managers, and signals the processes.
 */

import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { Redis, type RedisOptions } from "ioredis";
import { parseAllDocuments } from "yaml";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import { isRunning, type ProcessMark } from "../../../node/base/process/process-mark.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import type { Leaders } from "../../../operator/api/v1alpha1/table/leaders.ts";
import { ARCHIVER_PORT_OFFSET } from "../../../operator/cli/backup/backup-plan.ts";
import { askReadiness } from "../../../operator/cli/local/readiness.ts";
import { type ClusterRecord, StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { freeBlock } from "../free-port.ts";
import { trackLogs } from "../runner/process-logs.ts";
import { eventually, waitFor } from "../wait-for.ts";
import { askManagers } from "./ask-managers.ts";
import { PATIENT_DETECTION_SECONDS } from "./detection.ts";
import { withNamedLeaders } from "./named-leaders.ts";
import { PikaProcess, type ProcessOptions } from "./pika-process.ts";
import { type CommandResult, PIKA, run } from "./program.ts";

const clock = new SystemClock();

export class LocalClusterProcess {
  readonly dataDir: string;
  readonly portBase: number;
  readonly cluster: string;
  /** The launcher that runs the `pika` commands for this cluster. */
  program = PIKA;
  /** What `declare` writes: the PikaCluster's spec, and the tables' specs and the Secrets' values by name. */
  spec: object = {};
  readonly tables = new Map<string, object>();
  readonly secrets = new Map<string, Readonly<Record<string, string>>>();
  readonly #clients: Redis[] = [];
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

  /** Creates a cluster, not yet started, with free ports for `nodeCount` nodes. */
  static async create(cluster: string, nodeCount: number): Promise<LocalClusterProcess> {
    return new LocalClusterProcess(cluster, await findPortBase(nodeCount));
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

  /** Merges the fields into the table's spec, and adds the table if it is new. A field whose value is undefined is removed. */
  edit(table: string, fields: object): void {
    this.tables.set(table, { ...this.tables.get(table), ...fields });
  }

  /** Writes `spec`, `tables` and `secrets` as `writeManifest` does, and returns the path. */
  declare(): string {
    const secrets = [...this.secrets].map(([name, stringData]) =>
      JSON.stringify({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData }),
    );
    return this.writeManifest(
      [this.manifestOf(this.spec, Object.fromEntries(this.tables)), ...secrets].join("\n---\n"),
    );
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

  /** Returns a client of the managers. The caller must close it. */
  connect(): ManagerClient {
    return connectManagers({ urls: this.record.managers, secretFile: this.secretFile }, clock);
  }

  /** Sends a request to the managers, and retries it while they are temporarily unavailable. */
  askManagers<T>(question: (client: ManagerClient) => Promise<T>): Promise<T> {
    return askManagers(this.connect(), question);
  }

  /** Asks for the cluster's status once. @throws if no manager answers. */
  ask(): Promise<StatusReply> {
    const client = this.connect();
    return client.status().finally(() => client.close());
  }

  /** Opens a connection to a node, which `remove` closes. By default it does not reconnect, so a test notices when it breaks. */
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
   * Resolves once every archived table can be restored to `timeMs`.
   * That takes 30 s if the table gets no write after that time.
   */
  async restorable(timeMs: number, timeoutMs = 60_000): Promise<void> {
    const isReached = (backup: StatusReply["backup"]) =>
      backup !== undefined &&
      backup.tables.length > 0 &&
      backup.tables.every(({ windows }) => (windows.at(-1)?.untilMs ?? 0) >= timeMs);
    await eventually(async () => (await this.ask()).backup, isReached, timeoutMs);
  }

  /** Returns, for each slot of the table, the numbers of the nodes that have a replica. The leader comes first. */
  async holdersOf(table: string): Promise<number[][]> {
    const { tables, assignments, nodes } = await this.askManagers((client) => client.topology());
    const slots = [...assignments].find(([id]) => tables.get(id)?.name === table)?.[1] ?? [];
    return slots.map(({ replicas, leader }) => {
      const numbers = replicas.map(({ node }) => Number(nodes.get(node)?.name.split("-").at(-1)));
      return [...numbers.splice(leader, 1), ...numbers];
    });
  }

  /** Waits until the node leads a slot of the default table, and returns `count` keys from the slots that it leads. */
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

  /** Waits for a ready cluster, and kills the leader of the table's first slot as `kill` does. */
  async killLeader(table: string): Promise<void> {
    await this.ready(120_000);
    const [[leader] = []] = await this.holdersOf(table);
    await this.kill(`node-${leader}`);
  }

  async standbyOf(table: string): Promise<StandbyStatus | undefined> {
    return (await this.askManagers((client) => client.table(table))).standby;
  }

  /** Kills the supervisor and every process at once, and keeps their files. */
  async destroy(): Promise<void> {
    const { supervisor, children } = this.record;
    const marks = [supervisor, ...children];
    signal(marks, "SIGKILL");
    await waitFor(() => !marks.some(isRunning), { what: "the cluster's processes to end" });
  }

  /** Kills all processes, also paused ones, and removes their files. */
  async remove(): Promise<void> {
    for (const redis of this.#clients.splice(0)) redis.disconnect();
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
