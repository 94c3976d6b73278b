/**
 * 24 real nodes on loopback. It measures their idle CPU, kills one under writers, and reports the pause of
 * writes. It fails if an acknowledged write is missing, if there was no failover, or if the cluster does not become ready again.
 */

import { parseArgs } from "node:util";
import { assert, present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { ListWriter } from "../../support/clients/list-writers.ts";
import { LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { formatJudgement } from "../harness/judgement.ts";
import { cpuSecondsOf } from "../harness/server-process.ts";

const SLOT_COUNT = 1024;
const WRITER_COUNT = 8;
/** Of each writer before the kill, and again after it. */
const WRITE_COUNT = 250;
/** Between two writes of a writer, so that the load leaves the nodes some of a small machine's CPU. */
const THINK_MS = 10;
const IDLE_MS = 15_000;
const PATIENCE_MS = 180_000;
const clock = new SystemClock({ keepsAlive: true });
const say = (line: string) => process.stdout.write(`${line}\n`);

/** With `minInSyncReplicas: 1`, the death of one node may lose nothing. */
function writeManifest(): string {
  const nodes = { replicas: nodeCount, config: { cacheBytes: "16Mi" } };
  const table = { slots: SLOT_COUNT, replicas: 3, minInSyncReplicas: 1 };
  return cluster.write("cluster.yaml", cluster.manifestOf({ nodes }, { default: table }));
}

async function measureIdleCpu(): Promise<void> {
  const nodes = Array.from({ length: nodeCount }, (_, node) => `node-${node}`);
  const read = (names: readonly string[]) =>
    names.reduce((sum, name) => sum + cpuSecondsOf(present(cluster.pidOf(name), name)), 0) / names.length;
  const [ofNode, ofManager] = [read(nodes), read(["manager-0"])];
  await delay(clock, IDLE_MS);
  const describe = (seconds: number) => `${((1e6 * seconds) / IDLE_MS).toFixed(1)} ms of CPU a second`;
  say(
    `an idle node takes ${describe(read(nodes) - ofNode)}, and the manager ${describe(read(["manager-0"]) - ofManager)}`,
  );
}

async function killUnderLoad(): Promise<void> {
  const victim = nodeCount - 1;
  await cluster.keysLedBy(victim, 1);
  const writers = Array.from({ length: WRITER_COUNT }, (_, number) => {
    const port = cluster.clientPort(number % victim);
    return new ListWriter({ name: `${number}`, port, listCount: SLOT_COUNT, isSerial: true, pauseMs: THINK_MS });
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

/** The exit also ends the writers. */
async function fail(reason: string): Promise<never> {
  await cluster.down();
  process.stderr.write(`${reason}\nthe data and logs are kept in ${cluster.dataDir}\n`);
  process.exit(1);
}

const { values } = parseArgs({ options: { nodes: { type: "string", default: "24" } } });
const nodeCount = Number(values.nodes);
if (!Number.isInteger(nodeCount) || nodeCount < 4 || nodeCount > 48)
  throw new Error(`NODES is ${values.nodes}, and must be a whole number from 4 to 48`);
const cluster = await LocalClusterProcess.create("c", nodeCount);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => fail(`stopped by ${signal}`));
const limit = clock.after(5 * PATIENCE_MS, () => fail("late: the run does not end"));
try {
  const startMs = clock.monotonicMs();
  const { code, stderr } = await cluster.up(writeManifest());
  if (code !== 0) throw new Error(stderr);
  await cluster.ready(PATIENCE_MS);
  say(
    `${nodeCount} nodes with ${SLOT_COUNT} slots were ready after ${((clock.monotonicMs() - startMs) / 1000).toFixed(0)} s`,
  );
  await measureIdleCpu();
  await killUnderLoad();
} catch (error) {
  await fail(String((error as Error).stack));
}
limit.cancel();
await cluster.remove();
