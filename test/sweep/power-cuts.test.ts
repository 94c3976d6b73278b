/**
 * Cuts the power of all machines at once, many times and at random moments, while clients write with default settings.
 * No acknowledged write may be lost, applied twice or applied in part. A cut drops what the binlogs have not synced.
 */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { isRunning } from "../../node/base/process/process-mark.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { canMount } from "../support/limits/small-disk.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import type { PikaProcess } from "../support/processes/pika-process.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { waitFor } from "../support/wait-for.ts";
import { Machine } from "../swarm/cluster/machine.ts";
import { MACHINES_VARIABLE } from "../swarm/cluster/machine-state.ts";
import { MANAGER_PORT } from "../swarm/cluster/ports.ts";
import { Dice } from "../swarm/plan/dice.ts";
import { BulkNode } from "./bulk-node.ts";

const CUTS = budget(4);
const LONGEST_LIFE_MS = 1200;
/** After one cut in four, a node starts this late. That is longer than any wait of the manager before a failover. */
const LATE_MS = 10_000;
const SEED = seedOr(20_270_105);
const LIMIT = { timeout: hangLimitMs() };
const PATIENT = { timeoutMs: 60_000 };
/** The first import disables `process.setgid`, which needs root and serves only the swarm's firewall. */
const NODE_OPTIONS = `--import=data:text/javascript,process.setgid=undefined --import=${new URL("../swarm/cluster/machine-preload.ts", import.meta.url)}`;

const clock = new SystemClock();

/** The processes that lose power together. */
interface Site {
  readonly nodes: readonly { readonly machine: Machine; readonly binlog: string; readonly port: number }[];
  readonly tables: readonly string[];
  kill(): Promise<void>;
  /** Starts all processes again, and resolves when they serve. `cut` counts from 0. */
  restart(cut: number): Promise<unknown>;
}

/** Returns the faults of the writers' lists, after the first cut that causes any. */
async function sweep({ nodes, tables, kill, restart }: Site): Promise<string[]> {
  const dice = new Dice(SEED);
  // Transactions with shadows are costly, so each table has only one such writer.
  const writers = [...nodes, ...nodes.slice(0, 1)].flatMap(({ port }, index) =>
    tables.map((table) => {
      const hasShadows = index === nodes.length;
      const login = table === "default" ? {} : { table };
      const pace = hasShadows ? { listCount: 3, pauseMs: 50 } : { pauseMs: 2 };
      return { port, writer: new ListWriter({ name: `w${index}`, port, hasShadows, ...pace, ...login }) };
    }),
  );
  for (const { writer } of writers) onTestFinished(() => writer.close());
  for (let cut = 0; cut < CUTS; cut++) {
    for (const { writer } of writers) writer.start();
    await Promise.all(writers.map(({ writer }) => writer.advanced(8)));
    await delay(clock, dice.nextBelow(LONGEST_LIFE_MS));
    await kill();
    await Promise.all(writers.map(({ writer }) => writer.stop()));
    for (const { machine, binlog } of nodes) machine.losePower(binlog, dice);
    await restart(cut);
    // Only a read that fails is repeated. A list of faults ends the wait.
    const faults = await Promise.all(writers.map(({ port, writer }) => waitFor(() => writer.faults(port), PATIENT)));
    if (faults.flat().length > 0) return faults.flat();
  }
  return [];
}

function prepareMachines(directory: string) {
  mkdirSync(directory);
  return { NODE_OPTIONS, [MACHINES_VARIABLE]: directory };
}

async function startAlone(...flags: string[]): Promise<Site> {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const directory = cluster.dataOf("machines");
  const environment = prepareMachines(directory);
  const machine = new Machine(directory, "alone");
  const restart = () => cluster.startAlone({ environment, flags });
  const { port } = await restart();
  const nodes = [{ machine, binlog: join(cluster.dataOf("alone"), "binlog"), port }];
  return { nodes, tables: ["default"], kill: () => cluster.end("SIGKILL"), restart };
}

/**
 * Starts a node whose flushes bypass the database's log, so that a kill loses as much of them as a power cut.
 * With `fillsDisk`, another program takes all free space before each cut.
 */
async function startFlushingInBulk(fillsDisk: boolean): Promise<Site> {
  const cluster = new ProcessCluster();
  const node = new BulkNode(cluster);
  const directory = cluster.dataOf("machines");
  const environment = prepareMachines(directory);
  const machine = new Machine(directory, "alone");
  const restart = () => node.start({ environment });
  const nodes = [{ machine, binlog: join(cluster.dataOf("alone"), "binlog"), port: await restart() }];
  return { nodes, tables: ["default"], kill: () => node.kill({ fillsDisk }), restart };
}

/** Runs `pika up` with the default detection time, so that a late node's slots may fail over. */
async function startLocal(nodeCount: number, tables: Readonly<Record<string, object>>): Promise<Site> {
  const cluster = await LocalClusterProcess.create("power", nodeCount);
  onTestFinished(() => cluster.remove());
  const directory = join(cluster.dataDir, "machines");
  const environment = prepareMachines(directory);
  // The preload script names a manager's machine after its port.
  new Machine(directory, `manager-${cluster.portBase - MANAGER_PORT}`);
  const nodes = Array.from({ length: nodeCount }, (_, index) => ({
    machine: new Machine(directory, `node-${index}`),
    binlog: join(cluster.dataOf(`node-${index}`), "binlog"),
    port: cluster.clientPort(index),
  }));
  const file = cluster.write("cluster.yaml", cluster.manifestOf({ nodes: { replicas: nodeCount } }, tables));
  let supervisor: PikaProcess;
  let lastLeader = 0;
  const start = async (late?: Machine) => {
    late?.set({ isOff: true });
    supervisor = cluster.start(file, [], { environment });
    await waitFor(() => cluster.record.supervisor.pid === supervisor.pid, PATIENT);
    if (late) {
      await waitFor(async () => (await cluster.ask()).nodes.alive === nodeCount - 1, PATIENT);
      await delay(clock, LATE_MS);
      late.set({ isOff: false });
    }
    await waitFor(() => cluster.record.phase === "ready", PATIENT);
    await cluster.ready();
    [[lastLeader = 0] = []] = await cluster.holdersOf("default");
  };
  const kill = async () => {
    const { children } = cluster.record;
    for (const { name } of children) cluster.keepDown(name);
    await supervisor.stop("SIGKILL");
    await waitFor(() => !children.some(isRunning));
  };
  await start();
  const restart = (cut: number) => start(nodeCount > 1 && cut % 4 === 1 ? nodes[lastLeader]?.machine : undefined);
  return { nodes, tables: Object.keys(tables), kill, restart };
}

test(`a node without managers loses no acknowledged write (seed ${SEED})`, LIMIT, async () => {
  expect(await sweep(await startAlone())).toEqual([]);
});

test(`the cuts do lose writes of a node with --fsync no (seed ${SEED})`, LIMIT, async () => {
  const faults = await sweep(await startAlone("--fsync", "no"));
  expect(faults).toContainEqual(expect.stringContaining("acknowledged appends are lost"));
});

test.runIf(canMount()).for([
  ["", false],
  [" on a disk that fills up", true],
] as const)(`flushes in bulk%s lose no acknowledged write (seed ${SEED})`, LIMIT, async ([, fillsDisk]) => {
  expect(await sweep(await startFlushingInBulk(fillsDisk))).toEqual([]);
});

const SINGLE = { slots: 4, replicas: 1 };
const REPLICATED = {
  default: { slots: 4, replicas: 2, leaders: "Together" },
  spread: { slots: 8, replicas: 2, leaders: "Spread" },
  single: SINGLE,
};

test.for([
  ["one node", 1, { default: SINGLE }],
  ["two nodes", 2, REPLICATED],
  ["three nodes", 3, REPLICATED],
] as const)(`default tables on %s lose no acknowledged write (seed ${SEED})`, LIMIT, async ([, nodeCount, tables]) => {
  expect(await sweep(await startLocal(nodeCount, tables))).toEqual([]);
});

test(`the cuts do lose writes of an asynchronous table (seed ${SEED})`, LIMIT, async () => {
  const faults = await sweep(await startLocal(1, { default: { ...SINGLE, replication: "Asynchronous" } }));
  expect(faults).toContainEqual(expect.stringContaining("acknowledged appends are lost"));
});
