/**
 * `node test/bench/node/counting-share.ts`: the share of a node's command thread that counting by table takes, by V8's sampling
 * profiler, which also attributes inlined code. It resolves differences that are too small for against.ts.
 * The node runs in this process over a disk in memory.
 */

import type { Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const ROUNDS = 3;
const REQUESTS = 160_000;
/** `countLookups` also adds to the node's own hits and misses, so the share is a little too high. */
const COUNTING = /(command-counts\.ts|durations\.ts) |statistics\.ts countTimed$|shard-node\.ts countLookups$/;

function shareOfCounting({ nodes }: Profiler.Profile): number {
  let [counting, busy] = [0, 0];
  for (const { callFrame, hitCount = 0 } of nodes) {
    if (callFrame.functionName !== "(idle)") busy += hitCount;
    if (COUNTING.test(`${callFrame.url} ${callFrame.functionName}`)) counting += hitCount;
  }
  return (100 * counting) / busy;
}

const session = new Session();
session.connect();
await session.post("Profiler.enable");
await session.post("Profiler.setSamplingInterval", { interval: 1000 });
const node = await LiveNode.start({ slots: 64, cacheBytes: 256 * 1024 * 1024, server: { slowLogMicros: 10_000 } });
process.stdout.write("| load | % of the thread's busy time |\n|---|---|\n");
for (const command of ["set", "get"]) {
  const load = {
    port: node.port,
    what: ["-t", command],
    pipeline: 16,
    clients: 50,
    keyspace: 100_000,
    valueBytes: 100,
  };
  const shares: number[] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    await session.post("Profiler.start");
    await runRedisBenchmark({ ...load, requests: REQUESTS });
    shares.push(shareOfCounting((await session.post("Profiler.stop")).profile));
  }
  // The first round compiles the code.
  process.stdout.write(`| ${command.toUpperCase()} P=16 | ${formatSpread(spreadOf(shares.slice(1)), 2)} |\n`);
}
await node.stop();
