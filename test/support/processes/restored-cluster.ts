/**
 * A ProcessCluster whose volumes and metadata are copied and restored. The metadata are in the embedded store, or in an
 * etcd with one member.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { cpSync, rmSync } from "node:fs";
import { Redis } from "ioredis";
import { SystemClock } from "../../../node/base/clock.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import { freePort } from "../free-port.ts";
import { askEtcd, etcdProgram } from "../managers/etcd.ts";
import { putClusterRequest, putTableRequest } from "../managers/managers.ts";
import { waitFor } from "../wait-for.ts";
import { ProcessCluster } from "./process-cluster.ts";

export type StoreKind = "embedded" | "etcd";

export class RestoredCluster extends ProcessCluster {
  readonly #clock = new SystemClock();
  readonly #kind: StoreKind;
  readonly #names: readonly string[];
  readonly #connections: Redis[] = [];
  #etcdUrls: readonly [client: string, peer: string] | undefined;
  #etcd: ChildProcess | undefined;

  constructor(kind: StoreKind, nodeCount: number) {
    super();
    this.#kind = kind;
    this.#names = Array.from({ length: nodeCount }, (_, index) => `node-${index}`);
  }

  /** Starts etcd too, if the metadata are there. */
  async startStoreAndManager(flags: readonly string[] = []): Promise<void> {
    const store = this.#kind === "etcd" ? ["--etcd", await this.#startEtcd()] : ["--data-dir", this.dataOf("metadata")];
    await this.startManager({ store: [...store, ...flags] });
  }

  async stopStoreAndManager(): Promise<void> {
    await this.manager.process.stop();
    const etcd = this.#etcd;
    this.#etcd = undefined;
    if (etcd === undefined) return;
    const ended = once(etcd, "exit");
    etcd.kill("SIGTERM");
    await ended;
  }

  async startAll(): Promise<void> {
    await this.startStoreAndManager();
    for (const name of this.#names) await this.startNode({ name });
    await Promise.all(this.nodes.map(({ process }) => process.says("node ready", 90_000)));
  }

  async stopAll(): Promise<void> {
    await this.end("SIGTERM", this.#names);
    await this.stopStoreAndManager();
  }

  copyVolume(name: string, copy: string): Promise<void> {
    return this.#whileKilled(name, () => this.#copy(name, copy));
  }

  restoreVolume(name: string, copy: string): Promise<void> {
    return this.#whileKilled(name, () => this.#copy(copy, name));
  }

  /** The manager is stopped meanwhile. */
  async copyMetadata(copy: string): Promise<void> {
    await this.stopStoreAndManager();
    this.#copy("metadata", copy);
    await this.startStoreAndManager();
  }

  /** The manager and its store must be stopped. */
  restoreMetadata(copy: string): void {
    this.#copy(copy, "metadata");
  }

  loseMetadata(): void {
    rmSync(this.dataOf("metadata"), { recursive: true });
  }

  async putCluster(mode: "Automatic" | "Manual" = "Automatic"): Promise<void> {
    const request = putClusterRequest(this.#names.length);
    const spec = { ...request.spec, failover: { mode, detectionSeconds: 2 } };
    await this.ask((client) => client.putCluster({ ...request, spec }));
  }

  /** A table whose password is its name. */
  async putTable(name: string, replicas = 2): Promise<void> {
    const passwordHashes = [createHash("sha256").update(name).digest("hex")];
    const request = putTableRequest({ slots: 8, replicas, passwordHashes });
    await waitFor(() => this.ask((client) => client.putTable(name, request)), { timeoutMs: 60_000 });
  }

  /** Also waits until the manager has settled after its start. */
  override whenReady(): Promise<StatusReply> {
    return this.whenStatus("a ready and settled cluster", ({ isReady, isSettling }) => isReady && isSettling !== true);
  }

  /** Waits until the manager has a current report of the node, which reports twice a second. */
  async whenHeard(name: string): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    const isHeard = async () => {
      const { silentMs } = await this.ask((client) => client.node(name));
      return this.#clock.monotonicMs() - (silentMs ?? Number.POSITIVE_INFINITY) > sinceMs + 600;
    };
    await waitFor(isHeard, { what: `a report of ${name}` });
  }

  /** A client of a table at one node. It does not retry. */
  connect(node: number, table: string): Redis {
    const login = { username: table, password: table };
    const once = { maxRetriesPerRequest: 0, retryStrategy: () => null, enableReadyCheck: false };
    const redis = new Redis({ host: "127.0.0.1", port: this.portOf(`node-${node}`), ...login, ...once });
    redis.on("error", () => undefined);
    this.#connections.push(redis);
    return redis;
  }

  override async remove(): Promise<void> {
    for (const connection of this.#connections) connection.disconnect();
    this.#etcd?.kill("SIGKILL");
    await super.remove();
  }

  /** The node is killed, because on SIGTERM it would hand its slots over first. */
  async #whileKilled(name: string, change: () => void): Promise<void> {
    await this.end("SIGKILL", [name]);
    change();
    await (await this.startNode({ name })).process.says("node ready", 90_000);
  }

  #copy(from: string, to: string): void {
    rmSync(this.dataOf(to), { recursive: true, force: true });
    cpSync(this.dataOf(from), this.dataOf(to), { recursive: true });
  }

  /** Returns its client URL. */
  async #startEtcd(): Promise<string> {
    this.#etcdUrls ??= [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    const [client, peer] = this.#etcdUrls;
    const args = [
      ["--name", "test", "--data-dir", this.dataOf("metadata"), "--log-level", "error"],
      ["--listen-client-urls", client, "--advertise-client-urls", client],
      ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `test=${peer}`],
    ];
    this.#etcd = spawn(etcdProgram(), args.flat(), { stdio: "ignore" });
    await waitFor(async () => (await askEtcd(`${client}/health`)).includes('"true"'), { what: "etcd to be healthy" });
    return client;
  }
}
