/**
 * Runs 24 real nodes on loopback, measures their idle CPU, kills one node under write load, and reports how long writes pause.
 * Fails if an acknowledged write is missing, if there was no failover, or if the cluster does not become ready again.
 *
 *   --nodes 24 --slots 1024
 *   --commits 9e146d74,f98ead51   measures these releases first, for a comparison within one run
 */

import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { assert, present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { ProgramCopy } from "../../releases/program-copy.ts";
import { ListWriter } from "../../support/clients/list-writers.ts";
import { LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { BUILT_PIKA, setup as buildProgram } from "../../support/runner/built-program.ts";
import { say } from "../../support/say.ts";
import { formatJudgement } from "../harness/judgement.ts";
import { cpuSecondsOf } from "../harness/server-process.ts";

const WRITER_COUNT = 8;
/** The number of writes that each writer makes before the kill, and again after it. */
const WRITE_COUNT = 250;
/** Each writer's pause between writes, so that the load leaves some CPU for the nodes on a small machine. */
const THINK_MS = 10;
/** The wait before measuring idle CPU, because V8 keeps compiling code for a while after a node starts. */
const WARM_UP_MS = 10_000;
const IDLE_MS = 15_000;
const PATIENCE_MS = 180_000;
const clock = new SystemClock({ keepsAlive: true });

/** The table has `minInSyncReplicas: 1`, so killing one node must not lose any acknowledged write. */
function writeManifest(): string {
  const nodes = { replicas: nodeCount, config: { cacheBytes: "16Mi" } };
  const table = { slots: slotCount, replicas: 3, minInSyncReplicas: 1 };
  return cluster.write("cluster.yaml", cluster.manifestOf({ nodes }, { default: table }));
}

/** Returns the CPU seconds of a process's main thread. /proc/PID/schedstat reports them in nanoseconds. */
function mainThreadSecondsOf(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, "utf8"), 10) / 1e9;
}

async function measureIdleCpu(): Promise<void> {
  const nodes = Array.from({ length: nodeCount }, (_, node) => `node-${node}`);
  const average = (names: readonly string[], secondsOf: (pid: number) => number) =>
    names.reduce((sum, name) => sum + secondsOf(present(cluster.pidOf(name), name)), 0) / names.length;
  const read = () => [
    average(nodes, cpuSecondsOf),
    average(nodes, mainThreadSecondsOf),
    average(["manager-0"], cpuSecondsOf),
  ];
  await delay(clock, WARM_UP_MS);
  const before = read();
  await delay(clock, IDLE_MS);
  const [node, thread, manager] = read().map((seconds, i) =>
    ((1e6 * (seconds - (before[i] ?? 0))) / IDLE_MS).toFixed(1),
  );
  say(`idle CPU in ms a second: a node ${node}, its main thread ${thread}, the manager ${manager}`);
}

async function killUnderLoad(): Promise<void> {
  const victim = nodeCount - 1;
  await cluster.keysLedBy(victim, 1);
  const writers = Array.from({ length: WRITER_COUNT }, (_, number) => {
    const port = cluster.clientPort(number % victim);
    return new ListWriter({ name: `${number}`, port, listCount: slotCount, isSerial: true, pauseMs: THINK_MS });
  });
  const advance = () => Promise.all(writers.map((writer) => writer.advanced(WRITE_COUNT, PATIENCE_MS)));
  const longestMs = () => Math.max(...writers.map(({ longestPauseMs }) => longestPauseMs)) - THINK_MS;
  for (const writer of writers) writer.start();
  await advance();
  say(`before the kill, the slowest write took ${longestMs().toFixed(0)} ms`);
  for (const writer of writers) writer.longestPauseMs = 0;
  await cluster.kill(`node-${victim}`);
  await advance();
  await cluster.ready(PATIENCE_MS);
  await Promise.all(writers.map((writer) => writer.stop().then(() => writer.close())));
  const value = longestMs() / 1000;
  const what = "pause of writes when a node is killed, s";
  say(formatJudgement([{ what, value, text: value.toFixed(2), floor: 2, goal: 1, isCost: true }]));
  assert(cluster.log("manager-0").includes("followers have taken over"), "the killed node's slots have failed over");
  const faults = (await Promise.all(writers.map((writer) => writer.faults(cluster.clientPort(0))))).flat();
  if (faults.length > 0) throw new Error(faults.slice(0, 10).join("\n"));
  say(`all ${writers.reduce((sum, writer) => sum + writer.acknowledgedCount, 0)} acknowledged writes are there`);
}

/** Stops the cluster and exits with code 1. Exiting also stops the writers. */
async function fail(reason: string): Promise<never> {
  await cluster.down();
  process.stderr.write(`${reason}\nthe data and logs are kept in ${cluster.dataDir}\n`);
  process.exit(1);
}

/** Measures the release at `commit`, or this checkout if it is undefined. Either is bundled first, as users would run it. */
async function measure(commit: string | undefined): Promise<void> {
  const copy = commit === undefined ? undefined : new ProgramCopy(commit);
  await (copy?.bundle() ?? buildProgram());
  cluster = await LocalClusterProcess.create("c", nodeCount);
  cluster.program = copy?.program ?? BUILT_PIKA;
  const limit = clock.after(5 * PATIENCE_MS, () => fail("late: the run does not end"));
  try {
    const startMs = clock.monotonicMs();
    const { code, stderr } = await cluster.up(writeManifest());
    if (code !== 0) throw new Error(stderr);
    await cluster.ready(PATIENCE_MS);
    const seconds = ((clock.monotonicMs() - startMs) / 1000).toFixed(0);
    say(`${commit ?? "this checkout"}: ${nodeCount} nodes with ${slotCount} slots were ready after ${seconds} s`);
    await measureIdleCpu();
    await killUnderLoad();
  } catch (error) {
    await fail(String((error as Error).stack));
  }
  limit.cancel();
  await cluster.remove();
  copy?.remove();
}

const { values } = parseArgs({
  options: {
    nodes: { type: "string", default: "24" },
    slots: { type: "string", default: "1024" },
    commits: { type: "string" },
  },
});
const [nodeCount, slotCount] = [Number(values.nodes), Number(values.slots)];
if (!Number.isInteger(nodeCount) || nodeCount < 4 || nodeCount > 48)
  throw new Error(`--nodes is ${values.nodes}, and must be a whole number from 4 to 48`);
let cluster: LocalClusterProcess;
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => fail(`stopped by ${signal}`));
for (const commit of [...(values.commits?.split(",") ?? []), undefined]) await measure(commit);
