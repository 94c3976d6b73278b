/** A cluster with one table, started as a user does with `pika up -d`. */

import { execFile } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { SystemClock } from "../../../node/base/clock.ts";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import { StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { guardCluster } from "./cluster-guard.ts";
import { RespClient } from "./resp-client.ts";
import { ROOT } from "./server-process.ts";

export interface ClusterShape {
  readonly nodeCount: number;
  readonly ioThreads?: number;
  readonly slotCount: number;
  readonly replicaCount: number;
  /** The checkout whose program runs; this one by default. */
  readonly root?: string | undefined;
  /** What each node may take, such as `640Mi`; by default its share of the machine. */
  readonly memory?: string | undefined;
  readonly maxClients?: number;
  readonly leaders?: "Together";
  readonly consistency?: "Consistent";
  /** Further fields of the spec of `default`. */
  readonly table?: Readonly<Record<string, unknown>>;
  /** Where the cluster's files are; a new temporary directory by default. */
  readonly directory?: string;
  /** Further tables by name, with the slots and replicas of `default`. */
  readonly quotas?: Readonly<Record<string, TableQuota>>;
}

const manifestOf = (shape: ClusterShape) => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: bench
spec:
  nodes:
    replicas: ${shape.nodeCount}
    config: ${JSON.stringify({ memoryBytes: shape.memory, maxClients: shape.maxClients, ioThreads: shape.ioThreads })}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: bench
  slots: ${shape.slotCount}
  replicas: ${shape.replicaCount}
${shape.leaders ? `  leaders: ${shape.leaders}\n` : ""}${shape.consistency ? `  consistency: ${shape.consistency}\n` : ""}`;

function fieldsOf({ table = {} }: ClusterShape): string {
  return Object.entries(table)
    .map(([name, value]) => `  ${name}: ${JSON.stringify(value)}\n`)
    .join("");
}

function quotaTablesOf({ quotas = {}, slotCount: slots, replicaCount: replicas }: ClusterShape): string {
  const tables = Object.entries(quotas).map(([name, quota]) => ({
    ...{ apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name } },
    spec: { clusterRef: { name: "bench" }, slots, replicas, quota: { ...quota, maxBytes: quota.maxBytes?.toString() } },
  }));
  return tables.map((table) => `---\n${JSON.stringify(table)}\n`).join("");
}

const execute = promisify(execFile);
const START_DEADLINE_MS = 120_000;

export interface ClusterNode {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
}

interface ClusterFile {
  readonly nodes: readonly { readonly name: string; readonly clientPort: number }[];
  readonly children: readonly { readonly name: string; readonly pid: number }[];
}

export class BenchCluster {
  readonly #directory: string;
  nodes: readonly ClusterNode[] = [];
  managerPid = Number.NaN;
  readonly #shape: ClusterShape;

  constructor(shape: ClusterShape) {
    this.#shape = shape;
    this.#directory = shape.directory ?? mkdtempSync(join(tmpdir(), "pika-bench-"));
    if (shape.directory === undefined) guardCluster(this.#program, join(this.#directory, "data"), this.#directory);
  }

  async start(portBase: number): Promise<void> {
    const manifest = join(this.#directory, "cluster.yaml");
    writeFileSync(manifest, manifestOf(this.#shape) + fieldsOf(this.#shape) + quotaTablesOf(this.#shape));
    await this.#pika("up", "-f", manifest, "-d", "--port-base", `${portBase}`);
    const file = JSON.parse(readFileSync(join(this.#directory, "data/bench/cluster.json"), "utf8")) as ClusterFile;
    this.managerPid = file.children.find(({ name }) => name.startsWith("manager"))?.pid ?? Number.NaN;
    this.nodes = file.nodes.map(({ name, clientPort }, index) => ({
      name,
      port: clientPort,
      pid: file.children.find((child) => child.name === `node-${index}`)?.pid ?? Number.NaN,
    }));
  }

  /** The node that leads the first slot, and another one. */
  async roles(): Promise<{ readonly leader: ClusterNode; readonly other: ClusterNode }> {
    const [first, second] = this.nodes;
    if (!first || !second) throw new Error("the cluster has fewer than two nodes");
    const client = await RespClient.connect(first.port);
    const slots = (await client.call("CLUSTER", "SLOTS")) as unknown as [number, number, [string, number]][];
    client.close();
    const port = Number(slots[0]?.[2][1]);
    const leader = this.nodes.find((node) => node.port === port) ?? second;
    return { leader, other: leader === first ? second : first };
  }

  /** The caller closes it. */
  connectManagers(): ManagerClient {
    const state = new StateDirectory(join(this.#directory, "data"), "bench");
    return connectManagers(
      { urls: state.readRecord()?.managers ?? [], secretFile: state.secretFile },
      new SystemClock({ keepsAlive: true }),
    );
  }

  /** What the SST and blob files of all nodes' databases take. */
  tableBytes(): number {
    const paths = globSync(join(this.#directory, "**/*.{ldb,sst,blob}"));
    return paths.reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
  }

  /** Stops all processes. `start` goes on with their data. */
  async stop(): Promise<void> {
    await this.#pika("down");
  }

  /** How many links between nodes have ended so far, as their acceptors logged it. */
  endedLinkCount(): number {
    const logs = this.nodes.map((_, i) => readFileSync(join(this.#directory, `data/bench/logs/node-${i}.log`), "utf8"));
    return logs.join("").split("a peer's link has ended").length - 1;
  }

  async remove(): Promise<void> {
    await this.#pika("down").catch(() => undefined);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  get #program(): string {
    return join(this.#shape.root ?? ROOT, "bin/pika");
  }

  async #pika(verb: string, ...args: string[]): Promise<void> {
    await execute(this.#program, [verb, ...args, "--data-dir", join(this.#directory, "data")], {
      timeout: START_DEADLINE_MS,
    });
  }
}
