/** Measures how long a node takes to answer again after SIGKILL under full write load. */

import { formatJudgement } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { pause, pikaNode, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

/**
 * How long to write before each kill. It exceeds the age at which records are flushed, so flushes are in progress at the kill.
 */
const LOAD_MS = 10_000;

export async function benchRestart(options: { readonly rounds: number }): Promise<string> {
  const server = await ServerProcess.start(pikaNode());
  try {
    const seconds: number[] = [];
    const cpuSeconds: number[] = [];
    for (let round = 0; round < options.rounds; round++) {
      const load = runRedisBenchmark({
        port: server.port,
        what: ["-t", "set"],
        requests: 100_000_000,
        pipeline: 16,
        clients: 50,
        keyspace: 1_000_000,
        valueBytes: 100,
      }).catch(() => undefined);
      await pause(LOAD_MS);
      await server.kill("SIGKILL");
      await load;
      seconds.push((await server.startAgain()) / 1000);
      cpuSeconds.push(server.startCpuSeconds);
    }
    const spread = spreadOf(seconds);
    const row = { what: "answers again after kill -9 under full write load, s (median)", value: spread.median };
    return `${LOAD_MS / 1000} s of SET, pipeline 16, 50 connections, over 1,000,000 keys of 100 B before each kill. CPU of a restart: ${formatSpread(spreadOf(cpuSeconds), 1)} s.\n\n${formatJudgement([{ ...row, text: formatSpread(spread, 2), floor: 5, goal: 2, isCost: true }])}`;
  } finally {
    await server.remove();
  }
}
