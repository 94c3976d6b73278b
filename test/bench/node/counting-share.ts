/**
 * Measures the share of a node's command thread that is spent on per-table statistics.
 * It uses V8's sampling profiler, which also attributes inlined code, and so can show costs that are too small for against.ts.
 * The node runs in this process on an in-memory disk.
 *
 *   node test/bench/node/counting-share.ts
 */

import type { Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const ROUNDS = 3;
const REQUESTS = 160_000;
/**
 * Matches the per-table counting functions. `countLookups` also updates node-wide counters, so the share is slightly overstated.
 */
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
  // Discard the first round, which warms up the JIT.
  process.stdout.write(`| ${command.toUpperCase()} P=16 | ${formatSpread(spreadOf(shares.slice(1)), 2)} |\n`);
}
await node.stop();
