/**
 * A benchmark's cluster under `pika up`. Writes its manifest, starts and stops it, and exposes its ports, pids and file sizes.
 */

import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import isAtLeast from "semver/functions/gte.js";
import { present } from "../../../node/base/assert.ts";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { findPortBase, LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { succeed } from "../../support/processes/program.ts";
import { guardCluster } from "./cluster-guard.ts";
import { ROOT } from "./server-process.ts";

export interface ClusterShape {
  readonly nodeCount: number;
  readonly ioThreads?: number;
  readonly slotCount: number;
  readonly replicaCount: number;
  /** The checkout whose `bin/pika` runs the cluster. Defaults to this checkout. */
  readonly root?: string | undefined;
  /** The memory limit of each node, such as `640Mi`. Defaults to the node's share of the machine's memory. */
  readonly memory?: string | undefined;
  readonly maxClients?: number;
  /** Defaults to Spread. */
  readonly leaders?: "Together";
  readonly consistency?: "Consistent";
  /** Whether the tables keep the default mode. Otherwise they are asynchronous, like the rivals and the earlier releases. */
  readonly isSynchronous?: boolean;
  /** Extra fields for the spec of the table `default`. */
  readonly table?: Readonly<Record<string, unknown>>;
  /** The values of the Secret `passwords`, by key. */
  readonly passwords?: Readonly<Record<string, string>>;
  /** The directory for the cluster's files. Defaults to a new temporary directory. */
  readonly directory?: string;
  /** Extra tables to create, as a map from table name to quota. Each has the same slot and replica counts as `default`. */
  readonly quotas?: Readonly<Record<string, TableQuota>>;
}

function manifestOf(local: LocalClusterProcess, shape: ClusterShape, backup?: object): string {
  const { slotCount: slots, replicaCount: replicas, leaders, consistency, quotas = {} } = shape;
  const config = { memoryBytes: shape.memory, maxClients: shape.maxClients, ioThreads: shape.ioThreads };
  const { version } = JSON.parse(readFileSync(join(shape.root ?? ROOT, "package.json"), "utf8"));
  const mustOptOut = !shape.isSynchronous && consistency === undefined && isAtLeast(version, "0.8.0-0");
  const common = { slots, replicas, ...(mustOptOut && { replication: "Asynchronous" }) };
  const tables: Record<string, object> = { default: { ...common, leaders, consistency, ...shape.table } };
  for (const [name, quota] of Object.entries(quotas))
    tables[name] = { ...common, quota: { ...quota, maxBytes: quota.maxBytes?.toString() } };
  const manifest = local.manifestOf({ nodes: { replicas: shape.nodeCount, config }, backup }, tables);
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "passwords" }, stringData: shape.passwords };
  return shape.passwords ? `${manifest}\n---\n${JSON.stringify(secret)}` : manifest;
}

export interface ClusterNode {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
}

export class BenchCluster {
  readonly #directory: string;
  nodes: readonly ClusterNode[] = [];
  managerPid = Number.NaN;
  readonly #shape: ClusterShape;
  #local: LocalClusterProcess | undefined;

  constructor(shape: ClusterShape) {
    this.#shape = shape;
    this.#directory = shape.directory ?? mkdtempSync(join(tmpdir(), "pika-bench-"));
    if (shape.directory === undefined) guardCluster(this.program, join(this.#directory, "data"), this.#directory);
  }

  /** Starts the cluster with `pika up`. A restart reuses the same ports. */
  async start(): Promise<void> {
    const portBase = this.#local?.portBase ?? (await findPortBase(this.#shape.nodeCount));
    const local = new LocalClusterProcess("bench", portBase, join(this.#directory, "data"));
    this.#local = local;
    local.program = this.program;
    mkdirSync(local.dataDir, { recursive: true });
    await succeed(local.up(local.write("cluster.yaml", manifestOf(local, this.#shape))));
    this.managerPid = local.pidOf("manager-0") ?? Number.NaN;
    this.nodes = local.record.nodes.map(({ name, clientPort }, index) => ({
      name,
      port: clientPort,
      pid: local.pidOf(`node-${index}`) ?? Number.NaN,
    }));
  }

  /** Returns the node that leads the first slot of the table `default`, and one other node. */
  async roles(): Promise<{ readonly leader: ClusterNode; readonly other: ClusterNode }> {
    const [first, second] = this.nodes;
    if (!first || !second) throw new Error("the cluster has fewer than two nodes");
    const [[index = 1] = []] = await this.#started.holdersOf("default");
    const leader = this.nodes[index] ?? second;
    return { leader, other: leader === first ? second : first };
  }

  /** Archives the table `default` into a new directory while `use` runs. */
  async withBackup<Result>(use: (local: LocalClusterProcess) => Promise<Result>): Promise<Result> {
    const local = this.#started;
    const apply = (backup?: object) => local.apply(local.write("cluster.yaml", manifestOf(local, this.#shape, backup)));
    await apply({ url: `file://${mkdtempSync(join(this.#directory, "archive-"))}`, tables: ["default"] });
    return await use(local).finally(apply);
  }

  /** Opens a client for the managers' API. The caller must close it. */
  connectManagers(): ManagerClient {
    return this.#started.connect();
  }

  /** Returns the total size of all nodes' SST and blob files. */
  tableBytes(): number {
    const paths = globSync(join(this.#directory, "**/*.{ldb,sst,blob}"));
    return paths.reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
  }

  /** Stops all processes but keeps their data, so that `start` can restart the cluster. */
  async stop(): Promise<void> {
    await succeed(this.#started.down());
  }

  /** Counts the peer links that have closed so far, from the log lines of the nodes that accepted them. */
  endedLinkCount(): number {
    const logs = this.nodes.map((_, i) => this.#started.log(`node-${i}`));
    return logs.join("").split("a peer's link has ended").length - 1;
  }

  async remove(): Promise<void> {
    await this.#local?.remove();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  get program(): string {
    return join(this.#shape.root ?? ROOT, "bin/pika");
  }

  get #started(): LocalClusterProcess {
    return present(this.#local, "a start of the cluster");
  }
}
