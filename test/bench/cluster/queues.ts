/**
 * Benchmarks job queues whose workers block on a node that does not lead the queue's slot.
 * Measures the job rate, and how many jobs are lost when workers stop.
 */

import { RespClient } from "../../support/clients/resp-client.ts";
import { keepsJob, QUEUE_KINDS } from "../../support/clients/stopping-workers.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { cpuMsOf } from "../harness/stall-probe.ts";
import { formatSpread, spreadOf, spreadOfRatios } from "../harness/statistics.ts";

interface Options {
  readonly rounds: number;
  /** Another checkout to use as the baseline. If absent, the baseline is workers that connect to the leader. */
  readonly root: string | undefined;
}

interface Side {
  readonly cluster: BenchCluster;
  readonly producerPort: number;
  readonly workerPort: number;
}

const SHAPE = { nodeCount: 2, slotCount: 4, replicaCount: 1, leaders: "Together" } as const;
const ROUND_MS = 1000;
const STOP_COUNT = 20;
/** A finished job is replaced by a new one, so `jobCount` jobs are always in flight or queued. */
const LOADS = [
  { name: "1 worker, 1 job at a time", workerCount: 1, jobCount: 1 },
  { name: "50 workers, 10 jobs at a time", workerCount: 50, jobCount: 10 },
  { name: "50 workers, a backlog of 1,000", workerCount: 50, jobCount: 1000 },
];

async function countLost({ producerPort, workerPort }: Side): Promise<number> {
  const [neighbour, producer] = [new RespClient(workerPort), new RespClient(producerPort)];
  let lostCount = 0;
  for (const kind of QUEUE_KINDS) {
    for (let i = 0; i < STOP_COUNT; i++)
      if (!(await keepsJob({ neighbour, producer, worker: new RespClient(workerPort) }, kind, "stops"))) lostCount++;
  }
  for (const client of [neighbour, producer]) client.close();
  return lostCount;
}

async function runJobs(side: Side, { workerCount, jobCount }: (typeof LOADS)[number], key: string) {
  const producer = await RespClient.connect(side.producerPort);
  const workers = await Promise.all(Array.from({ length: workerCount }, () => RespClient.connect(side.workerPort)));
  const cpuMs = (): number => side.cluster.nodes.reduce((sum, node) => sum + cpuMsOf(node), 0);
  await producer.ask("LPUSH", key, ...Array.from({ length: jobCount }, () => "job"));
  const [fromMs, fromCpuMs] = [performance.now(), cpuMs()];
  let doneCount = 0;
  const work = async (worker: RespClient): Promise<void> => {
    let popped = worker.pipeline(["BRPOP", key, 0]);
    while (performance.now() < fromMs + ROUND_MS) {
      await popped;
      doneCount++;
      popped = worker.pipeline(["BRPOP", key, 0]);
      await producer.ask("LPUSH", key, "job");
    }
  };
  await Promise.race(workers.map(work));
  const result = { rate: (1000 * doneCount) / (performance.now() - fromMs), cpu: (cpuMs() - fromCpuMs) / doneCount };
  for (const client of [producer, ...workers]) client.close();
  return result;
}

export async function benchQueues({ rounds, root }: Options): Promise<string> {
  const clusters = [new BenchCluster(SHAPE), new BenchCluster({ ...SHAPE, root })];
  try {
    const sides: Side[] = [];
    for (const cluster of clusters) {
      await cluster.start();
      const { leader, other } = await cluster.roles();
      const isLocal = sides.length > 0 && root === undefined;
      sides.push({ cluster, producerPort: leader.port, workerPort: (isLocal ? leader : other).port });
    }
    const [ours, theirs] = sides as [Side, Side];
    const rival = root ?? "workers at the leader";
    const lines = [
      `Of ${STOP_COUNT * QUEUE_KINDS.length} jobs, stopping workers lost ${await countLost(ours)} (${rival}: ${await countLost(theirs)}).`,
      "",
      `| load | jobs/s | rate against ${rival} | CPU of a job against that |`,
      "|---|---|---|---|",
    ];
    for (const load of LOADS) {
      const runs = new Map(sides.map((side) => [side, [] as Record<"rate" | "cpu", number>[]]));
      for (let round = 0; round <= rounds; round++)
        for (const [side, results] of runs) results.push(await runJobs(side, load, `${load.name} ${round}`));
      // The first round warms up.
      const series = (side: Side, field: "rate" | "cpu") => (runs.get(side) ?? []).slice(1).map((run) => run[field]);
      const ratio = (field: "rate" | "cpu") =>
        formatSpread(spreadOfRatios(series(ours, field), series(theirs, field)), 2);
      lines.push(
        `| ${load.name} | ${formatSpread(spreadOf(series(ours, "rate")), 0)} | ${ratio("rate")} | ${ratio("cpu")} |`,
      );
    }
    return lines.join("\n");
  } finally {
    for (const cluster of clusters) await cluster.remove();
  }
}
