/**
 * A cluster whose processes the test starts one by one: a manager and its nodes, or a node without managers. No supervisor
 * restarts them. A member runs today's program or that of a released commit, with or without internal TLS. A member that is
 * started again keeps its ports and its data. Members run on loopback, unless the cluster is given `Machines`.
 */

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis, type RedisOptions } from "ioredis";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { TlsMaterial } from "../../../node/base/tls/credentials.ts";
import type { ClusterSpec, StatusReply, TableSpec } from "../../../node/meta/api/manager-api.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { freePort } from "../free-port.ts";
import { putClusterRequest, putTableRequest } from "../managers/managers.ts";
import { CertificateDirectory } from "../network/certificate-directory.ts";
import { waitFor } from "../wait-for.ts";
import { askManagers } from "./ask-managers.ts";
import { PATIENT_DETECTION_SECONDS } from "./detection.ts";
import { PikaProcess, type ProcessOptions } from "./pika-process.ts";
import { PIKA } from "./program.ts";

const HOST = "127.0.0.1";
export const MANAGER = "manager";
/** The name of the node without managers. */
const ALONE = "alone";
const START_MS = 120_000;
const READY_MS = 60_000;

export interface Placement {
  /** The address that the member listens on. */
  readonly host: string;
  /** A prefix for a command line. It runs that command on the member's machine, and keeps its pid. */
  readonly launcher: readonly string[];
}

/** Gives each member an emulated machine of its own. */
export interface Machines {
  /** Called before each start. The first call for a name creates its machine, and may create the directory. */
  place(name: string, dataDirectory: string): Promise<Placement>;
  /** Removes the machines' limits, so that killed processes can exit. `remove` calls it while it kills them. */
  liftLimits(): Promise<void>;
  /** Called after all processes have ended. */
  remove(): Promise<void>;
}

export interface ClusterOptions {
  /** The machines for the members. They are removed together with the cluster. */
  readonly machines?: Machines;
  /** The default launcher for all members. */
  readonly program?: string;
  /** Extra flags that every node gets. */
  readonly nodeFlags?: readonly string[];
}

export interface ClusterMember {
  readonly name: string;
  readonly host: string;
  readonly process: PikaProcess;
  /** A node's client port, or the manager's API port. */
  readonly port: number;
  readonly peerPort: number;
  /** The base URL of the member's HTTP server, which serves /metrics. */
  readonly httpUrl: string;
  readonly certificates: CertificateDirectory | undefined;
}

export interface StartOptions extends Pick<ProcessOptions, "environment"> {
  /** The path of a launcher, or a whole command line to use instead. The default is today's launcher. */
  readonly program?: string | readonly [string, ...string[]];
  /** Shell commands to run before the program starts, such as `ulimit -n 200`. */
  readonly setup?: string;
}

export interface MemberOptions extends StartOptions {
  /** Switches internal TLS on. */
  readonly tls?: TlsMaterial | undefined;
  readonly flags?: readonly string[];
}

export interface NodeOptions extends MemberOptions {
  /** The default is the next unused name of the form `node-N`. */
  readonly name?: string;
  /** The URL of the manager to join, if the test runs that manager outside this cluster. */
  readonly managerUrl?: string;
}

export interface ManagerOptions extends MemberOptions {
  /** The flags that name the metadata store. The default is the embedded store in `metadata`. */
  readonly store?: readonly string[] | undefined;
}

export class ProcessCluster {
  /** The cluster's directory. It contains `secret`, `metadata` and a data directory for each node. */
  readonly directory: string;
  readonly secretFile: string;
  readonly #passwordFile: string;
  readonly #options: ClusterOptions;
  readonly #clock = new SystemClock();
  readonly #members = new Map<string, ClusterMember>();
  /** Every process that was started, including those that are not members. */
  readonly #processes: PikaProcess[] = [];
  readonly #directories: CertificateDirectory[] = [];
  readonly #clients: Redis[] = [];
  #generation = 0;

  /** @param directory may hold the files of an earlier cluster. */
  constructor(directory = mkdtempSync(join(tmpdir(), "pika-processes-")), options: ClusterOptions = {}) {
    this.#options = options;
    this.directory = directory;
    this.secretFile = join(directory, "secret");
    this.#passwordFile = join(directory, "password");
    if (!existsSync(this.secretFile)) writeFileSync(this.secretFile, `${"5e".repeat(32)}\n`, { mode: 0o600 });
  }

  member(name: string): ClusterMember {
    return present(this.#members.get(name), `a start of ${name}`);
  }

  get manager(): ClusterMember {
    return this.member(MANAGER);
  }

  /** All members in the order of their first start, including those that have exited. */
  get members(): readonly ClusterMember[] {
    return [...this.#members.values()];
  }

  get nodes(): readonly ClusterMember[] {
    return this.members.filter(({ name }) => name !== MANAGER);
  }

  portOf(name: string): number {
    return this.member(name).port;
  }

  dataOf(name: string): string {
    return join(this.directory, name);
  }

  /** The flags by which `pika status` and similar commands find the manager. */
  get managerFlags(): readonly string[] {
    return ["--manager", this.manager.httpUrl, "--secret-file", this.secretFile];
  }

  /** Returns the arguments that start a node, except for its ports and certificates. */
  nodeFlags(name: string, managerUrl = this.manager.httpUrl): string[] {
    return [...this.#ownFlags(name, HOST), ...this.#joinFlags(managerUrl)];
  }

  #ownFlags(name: string, host: string): string[] {
    const common = this.#options.nodeFlags ?? [];
    return ["node", "--host", host, "--name", name, "--data-dir", this.dataOf(name), ...common];
  }

  #joinFlags(managerUrl = this.manager.httpUrl): string[] {
    return ["--secret-file", this.secretFile, "--managers", managerUrl];
  }

  async #place(name: string): Promise<Placement> {
    return (await this.#options.machines?.place(name, this.dataOf(name))) ?? { host: HOST, launcher: [] };
  }

  /** Writes the certificates to a new directory, which is removed together with the cluster. */
  certificates(material: TlsMaterial): CertificateDirectory {
    const directory = new CertificateDirectory(material);
    this.#directories.push(directory);
    return directory;
  }

  /** Runs any command of the program. The process is killed with the cluster. */
  start(args: readonly (readonly string[])[], options: StartOptions = {}): PikaProcess {
    return this.#start([], args, options);
  }

  #start(launcher: readonly string[], args: readonly (readonly string[])[], options: StartOptions): PikaProcess {
    const { program = this.#options.program ?? PIKA, setup, environment } = options;
    const shell = setup === undefined ? [] : ["sh", "-c", `${setup}; exec "$0" "$@"`];
    const line = [launcher, shell, program].flat() as [string, ...string[]];
    // Emulated machines are remote to each other. Use the variable, because a released program would refuse the unknown flag.
    const trust = this.#options.machines && { PIKA_TRUSTED_NETWORK: "true" };
    const process = new PikaProcess(args.flat(), { program: line, environment: { ...trust, ...environment } });
    this.#processes.push(process);
    return process;
  }

  /** Starts the manager, and resolves when it is the leader. */
  async startManager({ tls, store, flags = [], ...how }: ManagerOptions = {}): Promise<void> {
    const port = this.#members.get(MANAGER)?.port ?? (await freePort());
    const certificates = tls && this.certificates(tls);
    const { host, launcher } = await this.#place(MANAGER);
    const own = ["manager", "--host", host, "--port", `${port}`, "--secret-file", this.secretFile];
    const storeFlags = store ?? ["--data-dir", this.dataOf("metadata")];
    const process = this.#start(launcher, [own, storeFlags, tlsFlags(certificates), flags], how);
    const httpUrl = `${tls === undefined ? "http" : "https"}://${host}:${port}`;
    this.#members.set(MANAGER, { name: MANAGER, host, process, port, peerPort: 0, httpUrl, certificates });
    await process.says("manager listens", START_MS);
    await waitFor(() => this.ask((client) => client.status()), { timeoutMs: READY_MS, what: "the manager to lead" });
  }

  /** Starts a node of the cluster without waiting for it. Use `whenReady` to wait. */
  startNode({ name = `node-${this.nodes.length}`, managerUrl, ...options }: NodeOptions = {}): Promise<ClusterMember> {
    return this.#startNode(name, this.#joinFlags(managerUrl), options);
  }

  /** Starts these nodes, and waits until the cluster is ready. */
  async bringBack(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.startNode({ name });
    await this.whenReady();
  }

  /** Starts the node without managers, which is named `alone`, and resolves when it serves. */
  async startAlone(options: MemberOptions = {}): Promise<ClusterMember> {
    const login = existsSync(this.#passwordFile) ? ["--password-file", this.#passwordFile] : [];
    const node = await this.#startNode(ALONE, login, options);
    await node.process.says("node ready", START_MS);
    return node;
  }

  /** Sets the password of the node without managers, from its next start on. That node can have users only if it has a password. */
  setPassword(password: string): void {
    writeFileSync(this.#passwordFile, password, { mode: 0o600 });
  }

  /** Opens a connection to a node, which `remove` closes. By default it does not reconnect, so a test notices when it breaks. */
  client(name: string, options: Omit<RedisOptions, "replyMapping"> = {}): Redis {
    const { host, port } = this.member(name);
    const redis = new Redis({ host, port, retryStrategy: null, ...options });
    this.#clients.push(redis);
    return redis.on("error", () => undefined);
  }

  /** Calls `use` with a new connection to the node. */
  async at<T>(
    name: string,
    use: (redis: Redis) => Promise<T>,
    options: Omit<RedisOptions, "replyMapping"> = {},
  ): Promise<T> {
    const redis = this.client(name, options);
    return await use(redis).finally(() => redis.disconnect());
  }

  /** Calls `use` with a new connection to the node that `startAlone` has started. */
  atAlone<T>(use: (redis: Redis) => Promise<T>): Promise<T> {
    const login = existsSync(this.#passwordFile) ? { password: readFileSync(this.#passwordFile, "utf8") } : {};
    return this.at(ALONE, use, login);
  }

  async #startNode(name: string, role: readonly string[], { tls, flags = [], ...how }: MemberOptions) {
    const { host, launcher } = await this.#place(name);
    // Reuse a restarted node's ports. At a new address, it would have to wait until the manager declares its old process dead.
    const { port, peerPort, httpUrl } = this.#members.get(name) ?? {
      port: await freePort(),
      peerPort: await freePort(),
      httpUrl: `http://${host}:${await freePort()}`,
    };
    const certificates = tls && this.certificates(tls);
    const ports = ["--port", `${port}`, "--peer-port", `${peerPort}`, "--http-port", new URL(httpUrl).port];
    const process = this.#start(
      launcher,
      [this.#ownFlags(name, host), role, ports, tlsFlags(certificates), flags],
      how,
    );
    const node: ClusterMember = { name, host, process, port, peerPort, httpUrl, certificates };
    this.#members.set(name, node);
    return node;
  }

  /** Declares the started nodes and the table `default`, and waits until the cluster is ready. */
  async create(table: Partial<TableSpec>, spec: Partial<ClusterSpec> = {}): Promise<StatusReply> {
    await this.putCluster(spec);
    await this.putTable("default", table);
    return await this.whenReady();
  }

  /** Declares a cluster of the started nodes. The default detection time is long, so that a slow node causes no failover. */
  async putCluster(spec: Partial<ClusterSpec> = {}): Promise<void> {
    const { owner, spec: plain } = putClusterRequest(this.nodes.length);
    const failover = { mode: "Automatic", detectionSeconds: PATIENT_DETECTION_SECONDS } as const;
    const request = { owner, generation: ++this.#generation, spec: { ...plain, failover, ...spec } };
    await this.ask((client) => client.putCluster(request));
  }

  /** Declares the table open unless `spec` has a password, because the clients of emulated machines are remote. */
  async putTable(name: string, spec: Partial<TableSpec>): Promise<void> {
    const access = spec.passwordHashes?.length ? undefined : "Open";
    const request = { ...putTableRequest({ access, ...spec }), generation: ++this.#generation };
    await this.ask((client) => client.putTable(name, request));
  }

  /** How many slots the node leads. */
  async leadsOf(name: string): Promise<number> {
    return (await this.ask((client) => client.node(name))).leads;
  }

  /** Returns the names of the nodes, sorted by the number of slots that they lead, highest first. */
  async byLeads(): Promise<string[]> {
    const nodes = await this.ask((client) => client.nodes());
    return nodes.toSorted((a, b) => b.leads - a.leads).map(({ name }) => name);
  }

  /** Waits until `nodeCount` nodes are ready, every slot has a leader and every follower has caught up. */
  whenReady(nodeCount = this.nodes.length): Promise<StatusReply> {
    return this.whenStatus(
      `a ready cluster of ${nodeCount} nodes`,
      ({ isReady, isSettling, nodes }) => isReady && !isSettling && nodes.ready === nodeCount,
    );
  }

  /** Waits until all running nodes serve and `isWanted` accepts the status. @throws Error with each member's last output */
  async whenStatus(what: string, isWanted: (status: StatusReply) => boolean): Promise<StatusReply> {
    // The manager may still count the previous process of a restarted node as ready.
    for (const { process } of this.nodes) if (!process.hasEnded) await process.says("node ready", START_MS);
    const poll = async () => {
      const status = await this.ask((client) => client.status());
      if (!isWanted(status)) throw new Error(JSON.stringify(status));
      return status;
    };
    return await waitFor(poll, { timeoutMs: READY_MS, what }).catch((error: Error) => {
      const outputs = this.members.map(({ name, process }) => `${name}: ${process.lastOutput}`);
      throw new Error([error.message, ...outputs].join("\n"), { cause: error.cause });
    });
  }

  /** Sends a request to the manager, and retries it while the manager is temporarily unavailable. */
  ask<T>(question: (client: ManagerClient) => Promise<T>): Promise<T> {
    const { httpUrl, certificates } = this.manager;
    const tls = certificates === undefined ? {} : { innerTlsDir: certificates.path };
    const access = { urls: [httpUrl], secretFile: this.secretFile, ...tls };
    // A new cluster of the previous release is at feature level 1 until its nodes have registered.
    return askManagers(connectManagers(access, this.#clock, { refusesOldCluster: false }), question);
  }

  /** Pauses or continues these members. */
  signal(signal: "SIGSTOP" | "SIGCONT", names: readonly string[]): void {
    for (const name of names) this.member(name).process.signal(signal);
  }

  /** Sends the signal to these members, by default to all, and waits until they have exited. */
  async end(signal: "SIGTERM" | "SIGKILL", names: readonly string[] = [...this.#members.keys()]): Promise<void> {
    await Promise.all(names.map((name) => this.member(name).process.stop(signal)));
  }

  /** Kills all processes and removes their files. */
  async remove(): Promise<void> {
    for (const redis of this.#clients.splice(0)) redis.disconnect();
    const { machines } = this.#options;
    await Promise.all([machines?.liftLimits(), ...this.#processes.map((process) => process.stop("SIGKILL"))]);
    await machines?.remove();
    for (const directory of this.#directories) directory.remove();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

function tlsFlags(certificates: CertificateDirectory | undefined): string[] {
  return certificates === undefined ? [] : ["--inner-tls-dir", certificates.path];
}
