/**
 * Runs one timed round of a slot move, a base copy or a restore with a given checkout. ../bulk-against.ts
 * and ../shapes/copies.ts compare the results.
 */

import { join } from "node:path";
import { assert, present } from "../../../node/base/assert.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { run } from "../../support/processes/program.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { guardCluster } from "../harness/cluster-guard.ts";
import { cpuSecondsOf } from "../harness/server-process.ts";
import { VALUE_BYTES, write, writeManifest } from "./backup.ts";
import {
  beginMove,
  fill,
  NO_LIMIT,
  SLOTS,
  SMALL_STRING_BYTES,
  setLimit,
  stringsOf,
  until,
  untilIdle,
} from "./moves.ts";

export interface Round {
  readonly sizeBytes: number;
  readonly seconds: number;
  /** For a move, the time until the target node leads the slot. The remaining time does not depend on the slot's size. */
  readonly handOverSeconds?: number;
  /** The CPU time of each process involved, by name. */
  readonly cpuSeconds: Readonly<Record<string, number>>;
}

export interface Contest {
  /** Runs one round. `side` is the index of the checkout in `roots`. */
  run(side: number): Promise<Round>;
  remove(): Promise<void>;
}

const POLL_MS = 50;
/** The share of the keys that are overwritten after the base copy, which matches the large table of backup.ts. */
const LOGGED_SHARE = 0.05;

/** Starts a two-node cluster for each checkout. Each round moves a slot of small strings to the other node. */
export async function startMoves(roots: readonly string[], keyCount: number): Promise<Contest> {
  const clusters = roots.map((root) => new BenchCluster({ nodeCount: 2, slotCount: SLOTS, replicaCount: 1, root }));
  const managers: ManagerClient[] = [];
  const prepare = async (cluster: BenchCluster, side: number) => {
    await cluster.start();
    const manager = cluster.connectManagers();
    managers[side] = manager;
    await setLimit(manager, NO_LIMIT);
    await fill(cluster, stringsOf(keyCount, SMALL_STRING_BYTES));
  };
  const remove = async () => {
    for (const manager of Object.values(managers)) manager.close();
    await Promise.all(clusters.map((cluster) => cluster.remove()));
  };
  const failure = (await Promise.allSettled(clusters.map(prepare))).find((one) => one.status === "rejected");
  if (failure !== undefined) {
    await remove();
    throw failure.reason;
  }
  return { run: (side) => move(present(clusters[side], "a cluster"), present(managers[side], "its manager")), remove };
}

/**
 * Moves the first slot to the other node, and times it until the old replica leaves the topology.
 * The source node deletes the replica's keys afterwards, and that CPU time is reported separately.
 */
export async function move(cluster: BenchCluster, manager: ManagerClient): Promise<Round> {
  const { leader, other } = await cluster.roles();
  const keyCount = await call(other.port, "DBSIZE");
  const sizeBytes = (await manager.table("default")).bytes;
  const [source, target] = [startCpuTimer(leader.pid), startCpuTimer(other.pid)];
  const fromMs = performance.now();
  await beginMove({ cluster, manager });
  await untilLeads(other.port);
  const handOverSeconds = (performance.now() - fromMs) / 1000;
  await until(POLL_MS, async () => !(await manager.table("default")).slots.migrating);
  const seconds = (performance.now() - fromMs) / 1000;
  const cpuSeconds = { source: source(), target: target() };
  const drop = startCpuTimer(leader.pid);
  assert((await cluster.roles()).leader === other, "the slot has moved");
  assert((await call(other.port, "DBSIZE")) === keyCount, "the slot has its keys");
  await untilIdle(cluster);
  return { sizeBytes, seconds, handOverSeconds, cpuSeconds: { ...cpuSeconds, "the drop afterwards": drop() } };
}

/** Takes a base copy of the table into a directory. Timestamps come from the archiver's log, which excludes its startup time. */
export function copyBase(cluster: BenchCluster): Promise<Round> {
  const fromMs = Date.now();
  const timers = cluster.nodes.map(({ pid }) => startCpuTimer(pid));
  return cluster.withBackup(async (local) => {
    const find = (message: string): { timeMs: number; sizeBytes: number } | undefined => {
      if (local.pidOf("archiver") === undefined) return undefined;
      const line = local
        .log("archiver")
        .split("\n")
        .findLast((one) => one.includes(`"${message}"`));
      const { time, sizeBytes } = JSON.parse(line ?? "{}");
      return Date.parse(time) >= fromMs ? { timeMs: Date.parse(time), sizeBytes } : undefined;
    };
    await until(POLL_MS, async () => find("base copy complete") !== undefined);
    const start = present(find("archiving a table"), "the start of the copy");
    const end = present(find("base copy complete"), "the end of the copy");
    const archiver = cpuSecondsOf(present(local.pidOf("archiver"), "an archiver"));
    const cpuSeconds = { nodes: timers.reduce((sum, timer) => sum + timer(), 0), archiver };
    return { sizeBytes: end.sizeBytes, seconds: (end.timeMs - start.timeMs) / 1000, cpuSeconds };
  });
}

/** Waits until the node leads the first slot. Reuses one connection, because polling takes CPU time from the move. */
async function untilLeads(port: number): Promise<void> {
  const client = await RespClient.connect(port);
  const leads = async () => {
    const slots = (await client.ask("CLUSTER", "SLOTS")) as [number, number, [string, number]][];
    return slots[0]?.[2][1] === port;
  };
  await until(POLL_MS, leads).finally(() => client.close());
}

/** Archives the table of backup.ts into a directory, using the first checkout. Each round restores it into a new node. */
export async function startRestores(roots: readonly string[], gigabytes: number): Promise<Contest> {
  const programs = roots.map((root) => join(root, "bin/pika"));
  const keyCount = Math.round((gigabytes * 1e9) / VALUE_BYTES);
  const source = await LocalClusterProcess.create("bench", 1);
  source.program = present(programs[0], "a checkout");
  guardCluster(source.program, source.dataDir);
  try {
    await archive(source, keyCount);
  } catch (error) {
    await source.remove();
    throw error;
  }
  return {
    run: (side) => restore(present(programs[side], "a checkout"), source.archiveUrl, keyCount),
    remove: () => source.remove(),
  };
}

async function archive(source: LocalClusterProcess, keyCount: number): Promise<void> {
  const up = await source.up(writeManifest(source));
  assert(up.code === 0, up.stderr);
  let written = 0;
  const writeUpTo = (count: number) =>
    write(source, () => (written >= count ? undefined : [written++, (written - 1) % keyCount]));
  await writeUpTo(keyCount);
  await source.apply(writeManifest(source, { url: source.archiveUrl }));
  await source.restorable(Date.now(), 600_000);
  await writeUpTo((1 + LOGGED_SHARE) * keyCount);
  const named = await source.pika("backup", "create", "end", "--wait");
  assert(named.code === 0, named.stderr);
  await source.down();
}

/** Times a whole `pika restore` command. The node's CPU time includes a final flush of the writes that are still in memory. */
async function restore(program: string, url: string, keyCount: number): Promise<Round> {
  const target = await LocalClusterProcess.create("bench", 1);
  target.program = program;
  guardCluster(program, target.dataDir);
  try {
    const up = await target.up(writeManifest(target));
    assert(up.code === 0, up.stderr);
    const port = target.clientPort(0);
    const command = [program, "restore", `redis://127.0.0.1:${port}`, "--url", url, "--table", "default"];
    // The dry run warms Node's compile cache before the timed run.
    await run("env", [...command, "--dry-run"]);
    const node = startCpuTimer(present(target.pidOf("node-0"), "a node"));
    const timed = 'TIMEFORMAT="%R %U %S"; time "$@" --backup end';
    const { code, stderr } = await run("env", ["LC_ALL=C", "bash", "-c", timed, "bash", ...command]);
    assert(code === 0, stderr);
    const [seconds = 0, user = 0, system = 0] = stderr.trim().split(/\s/).slice(-3).map(Number);
    await call(port, "SAVE");
    const cpuSeconds = { "pika restore": user + system, node: node() };
    assert(Number(await call(port, "DBSIZE")) === keyCount, "the restored table has all keys");
    return { sizeBytes: keyCount * VALUE_BYTES, seconds, cpuSeconds };
  } finally {
    await target.remove();
  }
}

/** Returns a function that reports the CPU seconds that the process has used since this call. */
function startCpuTimer(pid: number): () => number {
  const fromSeconds = cpuSecondsOf(pid);
  return () => cpuSecondsOf(pid) - fromSeconds;
}

export async function call(port: number, command: string): ReturnType<RespClient["ask"]> {
  const client = await RespClient.connect(port);
  return await client.ask(command).finally(() => client.close());
}
