/**
 * Nodes, three managers and three members of etcd as processes on a `Network`, in a sealed script. Nothing supervises them: what
 * was ended stays away until `heal`, and a process that ends by itself is a failure.
 */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { present } from "../../node/base/assert.ts";
import { SystemClock } from "../../node/base/clock.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { ManagerClient } from "../../operator/manager/api/client.ts";
import { Child } from "../kube/control-plane/child.ts";
import { SmallDisk } from "../support/limits/small-disk.ts";
import { askEtcd, etcdProgram } from "../support/managers/etcd.ts";
import { putClusterRequest, putTableRequest, SECRET } from "../support/managers/managers.ts";
import { PIKA } from "../support/processes/local-cluster.ts";
import { readLostWrites } from "../support/processes/lost-writes.ts";
import { waitFor } from "../support/wait-for.ts";
import { Network } from "./network.ts";

/** Only a cluster that is stuck takes so long for anything. */
const PATIENCE_MS = 90_000;
export const CLIENT_PORT = 9221;
const SMALL_DISK_MIB = 192;
const SMALL_DISK_FLAGS = ["--disk-watermark-bytes", "8Mi", "--segment-bytes", "4Mi"];

export interface ChaosClusterOptions {
  readonly nodeCount: number;
  readonly tables: Readonly<Record<string, Partial<TableSpec>>>;
  /** Each node has a file system in memory that can be filled. Without that all settings are the default. */
  readonly hasSmallDisks: boolean;
}

const numbered = (kind: string, count: number) => Array.from({ length: count }, (_, index) => `${kind}-${index}`);

export class ChaosCluster {
  /** Has the data and the log of each process. */
  readonly directory = mkdtempSync(join(tmpdir(), "pika-chaos-"));
  readonly nodes: readonly string[];
  readonly managers = numbered("manager", 3);
  readonly etcds = numbered("etcd", 3);
  readonly network: Network;
  readonly client: ManagerClient;
  readonly #options: ChaosClusterOptions;
  readonly #children = new Map<string, Child>();
  readonly #disks = new Map<string, SmallDisk>();
  readonly #drained: string[] = [];

  constructor(options: ChaosClusterOptions) {
    this.#options = options;
    this.nodes = numbered("node", options.nodeCount);
    this.network = new Network(this.#all);
    const managers = this.managers.map((name) => this.#url(name, 9230));
    this.client = new ManagerClient({ managers, secret: SECRET, caller: "cli" }, new SystemClock());
  }

  get #all(): string[] {
    return [...this.etcds, ...this.managers, ...this.nodes];
  }

  async start(): Promise<void> {
    writeFileSync(this.pathOf("secret"), SECRET);
    await this.network.start();
    if (this.#options.hasSmallDisks)
      for (const node of this.nodes) this.#disks.set(node, new SmallDisk(this.pathOf(node), SMALL_DISK_MIB));
    await this.heal();
    await patiently(() => this.client.putCluster(putClusterRequest(this.nodes.length)));
    await this.whenWhole();
    for (const [name, spec] of Object.entries(this.#options.tables))
      await patiently(() => this.client.putTable(name, putTableRequest(spec)));
    await this.whenWhole();
  }

  pathOf(name: string): string {
    return join(this.directory, name);
  }

  async end(names: readonly string[], signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#checkRunning();
    await Promise.all(names.map((name) => this.#children.get(name)?.end(signal)));
    for (const name of names) this.#children.delete(name);
  }

  freeze(names: readonly string[]): void {
    for (const name of names) this.#children.get(name)?.signal("SIGSTOP");
  }

  fillDisk(node: string): void {
    present(this.#disks.get(node), "a small disk").fillTo(0);
  }

  async drain(node: string): Promise<void> {
    this.#drained.push(node);
    await this.#setDraining(node, true);
  }

  /** Waits until no replica moves. */
  async whenAtRest(): Promise<void> {
    await patiently(async () => {
      const { moves } = await this.client.status();
      return moves?.running === 0 && moves.pending === 0;
    }, "the moves to end");
  }

  /** Ends every fault. */
  async heal(): Promise<void> {
    await this.network.heal();
    for (const node of this.#drained.splice(0)) await this.#setDraining(node, false);
    for (const disk of this.#disks.values()) disk.makeRoom();
    for (const child of this.#children.values()) child.signal("SIGCONT");
    for (const name of this.#all.filter((one) => !this.#children.has(one))) {
      const command = this.network.enter(name, this.#commandOf(name));
      this.#children.set(name, new Child(command, { name, log: this.pathOf(`${name}.log`) }));
    }
  }

  /** Waits until every process is ready, every link is up, every slot is led and every follower is in sync. */
  async whenWhole(): Promise<void> {
    const probes = [
      ...this.nodes.map((name) => `${this.#url(name, 9223)}/readyz`),
      ...this.managers.map((name) => `${this.#url(name, 9230)}/readyz`),
      ...this.etcds.map((name) => `${this.#url(name, 2379)}/health`),
    ];
    const isWhole = async () => {
      const status = await this.client.status();
      if (!status.isReady || status.managers.length !== this.managers.length) throw new Error(JSON.stringify(status));
      const unlinked = (await this.client.nodes()).find(({ unreachablePeers }) => unreachablePeers.length > 0);
      if (unlinked !== undefined) throw new Error(`${unlinked.name} does not reach all of its peers`);
      return true;
    };
    try {
      for (const url of probes) await patiently(() => probe(url), url);
      await patiently(isWhole, "the cluster to converge");
    } finally {
      this.#checkRunning();
    }
  }

  /** The nodes that lead slots, the one with most first. */
  async leadingNodes(): Promise<string[]> {
    const nodes = (await patiently(() => this.client.nodes())).filter(({ leads }) => leads > 0);
    return nodes.toSorted((a, b) => b.leads - a.leads).map(({ name }) => name);
  }

  leadingManager(): Promise<string> {
    return patiently(async () => {
      const { leader } = await this.client.status();
      return this.managers.find((name) => this.#url(name, 9230) === leader.url);
    }, "a leading manager");
  }

  leadingEtcd(): Promise<string> {
    return patiently(async () => {
      const asked = this.etcds.map((name) => askEtcd(`${this.#url(name, 2379)}/v3/maintenance/status`, { body: {} }));
      const states = (await Promise.all(asked)).map((text) => JSON.parse(text));
      return this.etcds[states.findIndex(({ header, leader }) => header.member_id === leader)];
    }, "a leader of etcd");
  }

  /** The commands in the lost-writes files of all nodes. */
  readLostWrites(): string[][] {
    return readLostWrites(this.nodes.map((node) => this.pathOf(node)));
  }

  async remove(): Promise<void> {
    await this.end(this.#all, "SIGKILL");
    for (const disk of this.#disks.values()) disk.remove();
    rmSync(this.directory, { recursive: true });
  }

  #setDraining(node: string, isDraining: boolean): Promise<unknown> {
    const { client } = this;
    return patiently(async () =>
      client.drain(node, { expectedEpoch: (await client.status()).epoch, isDraining, owner: "chaos" }),
    );
  }

  #checkRunning(): void {
    for (const child of this.#children.values())
      if (!child.isRunning) throw new Error(`${child.name} has ended by itself: ${child.lastWords}`);
  }

  #url(name: string, port: number): string {
    return `http://${this.network.addressOf(name)}:${port}`;
  }

  #commandOf(name: string): string[] {
    const urls = (names: readonly string[], port: number) => names.map((one) => this.#url(one, port)).join();
    const own = ["--name", name, "--data-dir", this.pathOf(name)];
    const member = ["--host", this.network.addressOf(name), "--secret-file", this.pathOf("secret")];
    if (this.managers.includes(name)) return [PIKA, "manager", ...member, "--etcd", urls(this.etcds, 2379)];
    if (this.nodes.includes(name)) {
      const disk = this.#disks.has(name) ? SMALL_DISK_FLAGS : [];
      return [PIKA, "node", ...own, ...member, "--managers", urls(this.managers, 9230), ...disk];
    }
    const [client, peer] = [this.#url(name, 2379), this.#url(name, 2380)];
    return [
      [etcdProgram(), ...own, "--listen-client-urls", client, "--advertise-client-urls", client],
      ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
      ["--initial-cluster", this.etcds.map((one) => `${one}=${this.#url(one, 2380)}`).join()],
    ].flat();
  }
}

/** `waitFor`, for as long as a cluster may take. */
export function patiently<T>(ask: () => T | Promise<T>, what = `${ask}`): Promise<NonNullable<T>> {
  return waitFor(ask, { timeoutMs: PATIENCE_MS, what });
}

async function probe(url: string): Promise<true> {
  const reply = await fetch(url, { signal: AbortSignal.timeout(5000) });
  const text = await reply.text();
  if (!reply.ok) throw new Error(text);
  return true;
}
