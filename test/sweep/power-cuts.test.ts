/**
 * Cuts the power of all machines at once, many times and at random moments, while clients write with default settings.
 * No acknowledged write may be lost, applied twice or applied in part. A cut drops what the binlogs have not synced.
 */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { ProcessCluster, type StartOptions } from "../support/processes/process-cluster.ts";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { Machine } from "../swarm/cluster/machine.ts";
import { MACHINES_VARIABLE } from "../swarm/cluster/machine-state.ts";
import { Dice } from "../swarm/plan/dice.ts";

const CUTS = budget(4);
const LONGEST_LIFE_MS = 1200;
const SEED = seedOr(20_270_105);
const LIMIT = { timeout: 3 * hangLimitMs() };
/** The first import disables `process.setgid`, which needs root and serves only the swarm's firewall. */
const NODE_OPTIONS = `--import=data:text/javascript,process.setgid=undefined --import=${new URL("../swarm/cluster/machine-preload.ts", import.meta.url)}`;

const clock = new SystemClock();

interface Sweep {
  readonly nodes: readonly string[];
  readonly tables: readonly string[];
  /** Starts all processes, and resolves when they serve. */
  start(cluster: ProcessCluster, options: StartOptions, isFirst: boolean): Promise<unknown>;
}

/** Returns the faults of the writers' lists, after the first cut that causes any. */
async function sweep({ nodes, tables, start }: Sweep): Promise<string[]> {
  const dice = new Dice(SEED);
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const directory = cluster.dataOf("machines");
  mkdirSync(directory);
  const machines = nodes.map((name) => ({ name, machine: new Machine(directory, name) }));
  const options = { environment: { NODE_OPTIONS, [MACHINES_VARIABLE]: directory } };
  await start(cluster, options, true);
  // Transactions with shadows are costly, so each table has only one such writer.
  const places = [...cluster.nodes, ...cluster.nodes.slice(0, 1)];
  const writers = places.flatMap(({ port }, index) =>
    tables.map((table) => {
      const hasShadows = index === cluster.nodes.length;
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
    await cluster.end("SIGKILL");
    await Promise.all(writers.map(({ writer }) => writer.stop()));
    for (const { name, machine } of machines) machine.losePower(join(cluster.dataOf(name), "binlog"), dice);
    await start(cluster, options, false);
    const faults = (await Promise.all(writers.map(({ port, writer }) => writer.faults(port)))).flat();
    if (faults.length > 0) return faults;
  }
  return [];
}

const alone = (...flags: string[]): Sweep => ({
  nodes: ["alone"],
  tables: ["default"],
  start: (cluster, options) => cluster.startAlone({ ...options, flags }),
});

test(`a node without managers loses no acknowledged write (seed ${SEED})`, LIMIT, async () => {
  expect(await sweep(alone())).toEqual([]);
});

test(`the cuts do lose writes of a node with --fsync no (seed ${SEED})`, LIMIT, async () => {
  expect(await sweep(alone("--fsync", "no"))).toContainEqual(expect.stringContaining("acknowledged appends are lost"));
});

test(`default tables with one and two replicas lose no acknowledged write (seed ${SEED})`, LIMIT, async () => {
  const nodes = ["node-0", "node-1", "node-2"];
  const start: Sweep["start"] = async (cluster, options, isFirst) => {
    await cluster.startManager();
    for (const name of nodes) await cluster.startNode({ name, ...options });
    if (isFirst) {
      await cluster.create({ slots: 8, replicas: 2 });
      await cluster.putTable("together", { slots: 4, replicas: 2, leaders: "Together" });
      await cluster.putTable("single", { slots: 4, replicas: 1 });
    }
    await cluster.whenReady();
  };
  expect(await sweep({ nodes, tables: ["default", "together", "single"], start })).toEqual([]);
});
