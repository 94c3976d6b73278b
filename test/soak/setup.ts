/**
 * Starts the soak test's environment: `pika up` with three nodes in cgroups, an archiver, a replicator and an S3 server. The
 * cluster has four tables:
 * - `default` holds most of the data, on every node. It is not archived, because its base copies would take all the CPU.
 * - `app` is asynchronous and archived. It holds expiring keys, queues and streams.
 * - `ledger` is consistent and archived.
 * - `standby` follows the archive of `app`.
 */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { StateDirectory } from "../../operator/cli/local/state-directory.ts";
import { type S3Proxy, startS3Proxy } from "../support/backup/s3-proxy.ts";
import { type S3Server, startS3Server } from "../support/backup/s3-server.ts";
import { LoopbackLink } from "../support/cloud/loopback-link.ts";
import { Volume, type VolumeKind } from "../support/cloud/volume.ts";
import { MemoryGroup } from "../support/limits/memory-group.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT } from "../support/processes/program.ts";
import { buildPackage } from "../support/runner/built-program.ts";
import { waitFor } from "../support/wait-for.ts";
import { patchProgram } from "./patches.ts";

/** Each node's memory limit, which is the smallest that the manual names. Data of several times this size is quick to write. */
export const LIMIT_BYTES = 256 * 2 ** 20;
const TIMEOUT_MS = 180_000;
export const NODES = ["node-0", "node-1", "node-2"] as const;
export const REPLICATOR = "replicator-standby";
export const PROCESSES = [...NODES, "manager-0", "archiver", REPLICATOR] as const;

export interface SetupOptions {
  readonly leakNames: readonly string[];
  /** The kind of throttled volume that each node gets. If undefined, the nodes share the local disk. */
  readonly volume: VolumeKind | undefined;
  /** The round-trip time between two nodes. A value above 0 requires this process to have its own network namespace. */
  readonly delayMs: number;
}

export interface Setup {
  readonly cluster: LocalClusterProcess;
  /** Each node's memory cgroup, indexed by node number. */
  readonly groups: readonly MemoryGroup[];
  /** Each node's volume, indexed by node number. Empty if the nodes use the local disk. */
  readonly volumes: readonly Volume[];
  /** The simulated link that delays all traffic between the nodes. Undefined if `delayMs` is 0. */
  readonly link: LoopbackLink | undefined;
  readonly store: S3Server;
  /** The archiver and the replicator each reach the S3 server through their own proxy, which counts their requests. */
  readonly proxies: Readonly<Record<"archiver" | typeof REPLICATOR, S3Proxy>>;
  /** The expected pid of each process, by name. Only a fault that restarts a process may change an entry. */
  readonly pids: Map<string, number | undefined>;
}

function writeManifest({ cluster, store, proxies }: Setup): string {
  const { url, region } = store.location();
  const archive = ({ endpoint }: S3Proxy) => ({ url, region, endpoint });
  const spec = {
    // The binlog's size rises and falls with each segment. Small segments keep that cycle shorter than a run.
    nodes: { replicas: NODES.length, config: { memoryBytes: LIMIT_BYTES, segmentBytes: "8Mi" } },
    backup: { ...archive(proxies.archiver), schedule: "* * * * *", retentionDays: 1, tables: ["app", "ledger"] },
  };
  const tables = {
    default: { slots: 16, replicas: 3 },
    app: { slots: 8, replicas: 2, redisVersion: "7.4", replication: "Asynchronous" },
    ledger: { slots: 4, consistency: "Consistent" },
    standby: { access: "Open", replicaOf: { ...archive(proxies[REPLICATOR]), table: "app" } },
  };
  return cluster.write("soak.yaml", cluster.manifestOf(spec, tables));
}

async function delayPeers(cluster: LocalClusterProcess, link: LoopbackLink, delayMs: number): Promise<void> {
  const ports = `{ ${NODES.map((_, node) => cluster.clientPort(node) + 1).join(", ")} }`;
  await link.carry({ outbound: [`tcp dport ${ports}`], inbound: [`tcp sport ${ports}`] }, { delayMs });
}

/** Starts the environment. `cleanup` stops and removes everything that was started, even if this function throws. */
export async function startSetup(options: SetupOptions, cleanup: AsyncDisposableStack): Promise<Setup> {
  const { leakNames, volume, delayMs } = options;
  const folder = join(ROOT, `node_modules/.cache/soak-${process.pid}`);
  cleanup.defer(() => rmSync(folder, { recursive: true, force: true }));
  const program = await buildPackage(folder, patchProgram(leakNames));
  const groups = NODES.map(() => {
    const group = new MemoryGroup(LIMIT_BYTES);
    cleanup.defer(async () => void (await waitFor(() => group.remove() ?? true, { what: "an empty control group" })));
    group.forbidSwap();
    return group;
  });
  const createVolume = async (kind: VolumeKind) => cleanup.adopt(await Volume.create(kind), (one) => one.remove());
  const volumes: Volume[] = [];
  while (volume && volumes.length < NODES.length) volumes.push(await createVolume(volume));
  const link = delayMs > 0 ? cleanup.adopt(await LoopbackLink.create(), (one) => one.remove()) : undefined;
  const store = cleanup.adopt(await startS3Server(), (one) => one.stop());
  const startProxy = async () => cleanup.adopt(await startS3Proxy(store.port), (one) => one.stop());
  const proxies = { archiver: await startProxy(), [REPLICATOR]: await startProxy() };
  const cluster = cleanup.adopt(await LocalClusterProcess.create("soak", NODES.length), (one) => one.remove());
  cluster.program = program;
  new StateDirectory(cluster.dataDir, cluster.cluster).prepare();
  for (const [node, one] of volumes.entries()) one.linkFrom(cluster.dataOf(`node-${node}`));
  if (link) await delayPeers(cluster, link, delayMs);
  Object.assign(process.env, store.env, { NODE_GROUPS: groups.map(({ path }) => path).join(":") });
  const setup: Setup = { cluster, groups, volumes, link, store, proxies, pids: new Map() };
  const { code, stderr } = await cluster.up(writeManifest(setup));
  if (code !== 0) throw new Error(`pika up failed: ${stderr}`);
  await awaitHealth(setup);
  for (const name of PROCESSES) setup.pids.set(name, cluster.pidOf(name));
  return setup;
}

/** Resolves when all replicas are in sync, and both the archive and the standby have caught up to the time of this call. */
export async function awaitHealth({ cluster }: Setup): Promise<void> {
  const nowMs = Date.now();
  await cluster.ready(TIMEOUT_MS);
  const isHealthy = async () => {
    const { isReady, backup } = await cluster.ask();
    const { standby } = await cluster.askManagers((client) => client.table("standby"));
    const isArchived = backup?.tables.every(({ windows }) => (windows.at(-1)?.untilMs ?? 0) >= nowMs);
    if (isReady && isArchived && standby?.state === "Following" && (standby.reachedMs ?? 0) >= nowMs) return true;
    throw new Error(JSON.stringify({ isReady, standby, backup }));
  };
  await waitFor(isHealthy, { timeoutMs: TIMEOUT_MS, what: "a healthy cluster, archive and standby" });
}

/** @throws if a process has ended by itself or for lack of memory, or if a node is outside its control group. */
export function checkProcesses({ cluster, groups, pids }: Setup): void {
  for (const [index, group] of groups.entries())
    assert.equal(group.oomKillCount, 0, `the kernel killed node-${index} at its memory limit`);
  for (const [name, pid] of pids) assert(pid !== undefined && cluster.pidOf(name) === pid, `${name} has exited`);
  for (const [index, group] of groups.entries())
    assert(group.has(pids.get(`node-${index}`) as number), `node-${index} is outside its control group`);
}
