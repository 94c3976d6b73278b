/** Measures how much CPU a node spends on idle slots of a consistent table. */

import { BenchCluster } from "../harness/bench-cluster.ts";
import { formatJudgement } from "../harness/judgement.ts";
import { cpuSecondsOf, pause } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

interface Options {
  readonly rounds: number;
  /** Whether to use short runs, which only show that the benchmark works. */
  readonly isQuick: boolean;
}

const SHAPE = { nodeCount: 3, replicaCount: 3 };
const SLOT_COUNT = 1024;
/** The wait before measuring. After a start, V8 compiles the periodic tasks and shrinks the heap with several full GCs. */
const SETTLE_SECONDS = 60;
const ROUND_SECONDS = 20;
const METHOD = `Two clusters of three nodes run side by side without clients. One has a consistent table of ${SLOT_COUNT} slots, and the other an asynchronous
table of one slot. Every node holds every slot. Rounds of ${ROUND_SECONDS} s begin ${SETTLE_SECONDS} s after the start.`;

export async function benchIdleSlots({ rounds, isQuick }: Options): Promise<string> {
  const idle = new BenchCluster({ ...SHAPE, consistency: "Consistent", slotCount: SLOT_COUNT });
  const plain = new BenchCluster({ ...SHAPE, slotCount: 1 });
  const cpuOf = ({ nodes }: BenchCluster) => nodes.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0) / nodes.length;
  const seconds = isQuick ? 2 : ROUND_SECONDS;
  const percents: number[] = [];
  try {
    for (const cluster of [plain, idle]) await cluster.start();
    await pause(isQuick ? 0 : 1000 * SETTLE_SECONDS);
    for (let round = 0; round < rounds; round++) {
      const before = cpuOf(idle) - cpuOf(plain);
      await pause(1000 * seconds);
      percents.push((100 * (cpuOf(idle) - cpuOf(plain) - before)) / seconds);
    }
  } finally {
    for (const cluster of [plain, idle]) await cluster.remove();
  }
  const spread = spreadOf(percents);
  const what = "additional % of a core for each node";
  const row = { what, value: spread.median, text: formatSpread(spread, 1), floor: 2, goal: 0.2, isCost: true };
  return `${METHOD}\n\n${formatJudgement([row])}`;
}
