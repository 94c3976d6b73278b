/**
 * A manager and nodes as processes that are stopped and started again on their ports and directories, and whose metadata
 * are put back from a copy in between: of the embedded store or of an etcd with one member.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { SystemClock } from "../../node/base/clock.ts";
import type { StatusReply } from "../../node/meta/manager-api.ts";
import { connectManagers } from "../../operator/connect-managers.ts";
import type { ManagerClient } from "../../operator/manager/api/client.ts";
import { askEtcd, etcdProgram } from "./etcd.ts";
import { freePort } from "./free-port.ts";
import { putClusterRequest, putTableRequest } from "./managers.ts";
import { PikaProcess } from "./pika-process.ts";
import { waitFor } from "./wait-for.ts";

export type StoreKind = "embedded" | "etcd";

interface NodePorts {
  readonly name: string;
  readonly port: number;
  readonly others: readonly string[];
}

export class RestoredCluster {
  readonly directory = mkdtempSync(join(tmpdir(), "pika-restored-"));
  readonly #clock = new SystemClock();
  readonly #kind: StoreKind;
  readonly #ports: readonly [manager: number, etcd: number, etcdPeer: number];
  readonly nodes: readonly NodePorts[];
  readonly #running = new Map<string, PikaProcess>();
  readonly #connections: Redis[] = [];
  #etcd: ChildProcess | undefined;

  private constructor(kind: StoreKind, ports: readonly [number, number, number], nodes: readonly NodePorts[]) {
    this.#kind = kind;
    this.#ports = ports;
    this.nodes = nodes;
    writeFileSync(this.#secretFile, `${"5e".repeat(32)}\n`);
  }

  static async create(kind: StoreKind, nodeCount: number): Promise<RestoredCluster> {
    const nodes: NodePorts[] = [];
    for (let i = 0; i < nodeCount; i++) {
      const others = ["--peer-port", `${await freePort()}`, "--http-port", `${await freePort()}`];
      nodes.push({ name: `node-${i}`, port: await freePort(), others });
    }
    return new RestoredCluster(kind, [await freePort(), await freePort(), await freePort()], nodes);
  }

  get #secretFile(): string {
    return join(this.directory, "secret");
  }

  get #managerUrl(): string {
    return `http://127.0.0.1:${this.#ports[0]}`;
  }

  get #metadata(): string {
    return join(this.directory, "metadata");
  }

  async startManager(flags: readonly string[] = []): Promise<void> {
    const [port, etcdPort] = this.#ports;
    if (this.#kind === "etcd") await this.#startEtcd();
    const store = this.#kind === "etcd" ? ["--etcd", `http://127.0.0.1:${etcdPort}`] : ["--data-dir", this.#metadata];
    const own = ["--host", "127.0.0.1", "--port", `${port}`, "--secret-file", this.#secretFile];
    const process = new PikaProcess(["manager", ...own, ...store, ...flags]);
    this.#running.set("manager", process);
    await process.says("manager listens", 60_000);
  }

  async stopManager(): Promise<void> {
    await this.#stop("manager");
    const etcd = this.#etcd;
    this.#etcd = undefined;
    if (etcd === undefined) return;
    const ended = once(etcd, "exit");
    etcd.kill("SIGTERM");
    await ended;
  }

  /** The process, which may not be ready yet. */
  startNode(name: string): PikaProcess {
    const node = this.nodes.find((one) => one.name === name);
    if (node === undefined) throw new Error(`there is no ${name}`);
    const where = ["--host", "127.0.0.1", "--name", name, "--port", `${node.port}`, ...node.others];
    const cluster = ["--managers", this.#managerUrl, "--secret-file", this.#secretFile];
    const process = new PikaProcess(["node", ...where, "--data-dir", this.dataOf(name), ...cluster]);
    this.#running.set(name, process);
    return process;
  }

  dataOf(name: string): string {
    return join(this.directory, name);
  }

  async start(): Promise<void> {
    await this.startManager();
    const processes = this.nodes.map(({ name }) => this.startNode(name));
    await Promise.all(processes.map((process) => process.says("node ready", 90_000)));
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map(({ name }) => this.#stop(name)));
    await this.stopManager();
  }

  /** Copies a node's volume as it is, with the node ended meanwhile. */
  async copyVolume(name: string, copy: string): Promise<void> {
    await this.killNode(name);
    cpSync(this.dataOf(name), join(this.directory, copy), { recursive: true });
    await this.startNode(name).says("node ready", 90_000);
  }

  async restoreVolume(name: string, copy: string): Promise<void> {
    await this.killNode(name);
    rmSync(this.dataOf(name), { recursive: true });
    cpSync(join(this.directory, copy), this.dataOf(name), { recursive: true });
    await this.startNode(name).says("node ready", 90_000);
  }

  /** Copies the metadata as they are, with the manager stopped meanwhile. */
  async copyMetadata(copy: string): Promise<void> {
    await this.stopManager();
    cpSync(this.#metadata, join(this.directory, copy), { recursive: true });
    await this.startManager();
  }

  /** Puts a copy back; whoever uses the metadata was stopped. */
  restoreMetadata(copy: string): void {
    rmSync(this.#metadata, { recursive: true, force: true });
    cpSync(join(this.directory, copy), this.#metadata, { recursive: true });
  }

  loseMetadata(): void {
    rmSync(this.#metadata, { recursive: true });
  }

  async ask<T>(question: (client: ManagerClient) => Promise<T>): Promise<T> {
    const client = connectManagers({ urls: [this.#managerUrl], secretFile: this.#secretFile }, this.#clock);
    try {
      return await question(client);
    } finally {
      client.close();
    }
  }

  async putCluster(mode: "Automatic" | "Manual" = "Automatic"): Promise<void> {
    const request = putClusterRequest(this.nodes.length);
    const spec = { ...request.spec, failover: { mode, detectionSeconds: 2 } };
    await this.ask((client) => client.putCluster({ ...request, spec }));
  }

  /** A table whose password is its name. */
  async putTable(name: string, replicas = 2): Promise<void> {
    const passwordHashes = [createHash("sha256").update(name).digest("hex")];
    const request = putTableRequest({ slots: 8, replicas, passwordHashes });
    await waitFor(() => this.ask((client) => client.putTable(name, request)), { timeoutMs: 60_000 });
  }

  async whenReady(): Promise<StatusReply> {
    const look = async () => {
      const status = await this.ask((client) => client.status());
      if (!status.isReady || status.isSettling === true) throw new Error(JSON.stringify(status));
      return status;
    };
    return await waitFor(look, { timeoutMs: 90_000, what: "a cluster that is ready" });
  }

  /** Waits until the manager has heard how a node is now: its reports come twice a second. */
  async whenHeard(name: string): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    const isHeard = async () => {
      const { silentMs } = await this.ask((client) => client.node(name));
      return this.#clock.monotonicMs() - (silentMs ?? Number.POSITIVE_INFINITY) > sinceMs + 600;
    };
    await waitFor(isHeard, { what: `a report of ${name}` });
  }

  /** A client of a table at one node; it tries nothing again. */
  connect(node: number, table: string): Redis {
    const port = this.nodes[node]?.port;
    const login = { username: table, password: table };
    const once = { maxRetriesPerRequest: 0, retryStrategy: () => null, enableReadyCheck: false };
    const redis = new Redis({ host: "127.0.0.1", port: port as number, ...login, ...once });
    redis.on("error", () => undefined);
    this.#connections.push(redis);
    return redis;
  }

  async remove(): Promise<void> {
    for (const connection of this.#connections) connection.disconnect();
    for (const process of this.#running.values()) process.signal("SIGKILL");
    this.#etcd?.kill("SIGKILL");
    await Promise.all([...this.#running.values()].map((process) => process.ended()));
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** A node that is stopped would hand its slots over first. */
  async killNode(name: string): Promise<void> {
    this.#running.get(name)?.signal("SIGKILL");
    await this.#stop(name);
  }

  async #stop(name: string): Promise<void> {
    await this.#running.get(name)?.stop();
    this.#running.delete(name);
  }

  async #startEtcd(): Promise<void> {
    const [, port, peerPort] = this.#ports;
    const [client, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peerPort}`];
    const args = [
      ["--name", "test", "--data-dir", this.#metadata, "--log-level", "error"],
      ["--listen-client-urls", client, "--advertise-client-urls", client],
      ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `test=${peer}`],
    ];
    this.#etcd = spawn(etcdProgram(), args.flat(), { stdio: "ignore" });
    await waitFor(async () => (await askEtcd(`${client}/health`)).includes('"true"'), { what: "etcd to be healthy" });
  }
}
