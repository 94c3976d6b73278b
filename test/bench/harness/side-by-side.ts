/**
 * Runs the same load on several servers, and reports each server's rate, latency and CPU, with ratios to the first server.
 * The servers take turns within each round, so that a slow period on a shared machine affects all of them.
 */

import { type BenchmarkResult, runRedisBenchmark } from "./redis-benchmark.ts";
import type { ServerProcess } from "./server-process.ts";
import { type Spread, spreadOf } from "./statistics.ts";

export interface Load {
  readonly name: string;
  /** The redis-benchmark arguments that select the test or command. */
  readonly what: readonly string[];
  readonly requests: number;
  readonly pipeline: number;
  readonly keyspace: number;
}

export interface Measured {
  readonly load: Load;
  readonly server: string;
  readonly requestsPerSecond: Spread;
  /** CPU seconds of the server process per million requests. */
  readonly cpuPerMillion: Spread;
  readonly p50Ms: Spread;
  readonly p99Ms: Spread;
  readonly p999Ms: Spread;
  /** The rate, CPU and p99, each divided by the first server's value in the same round. */
  readonly rateRatio: Spread;
  readonly cpuRatio: Spread;
  readonly p99Ratio: Spread;
}

interface Sample extends BenchmarkResult {
  readonly cpuPerMillion: number;
}

type Server = Pick<ServerProcess, "name" | "port" | "cpuSeconds">;

const CLIENTS = 50;
const VALUE_BYTES = 100;

/** Runs `rounds` rounds of a load on each server. The first server is the baseline for the ratios. */
export async function measure(load: Load, servers: readonly Server[], rounds: number): Promise<Measured[]> {
  const samples = servers.map((): Sample[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [index, server] of servers.entries()) samples[index]?.push(await sample(load, server));
  }
  const base = samples[0] ?? [];
  return servers.map((server, index) => {
    const own = samples[index] ?? [];
    const spread = (value: (sample: Sample) => number) => spreadOf(own.map(value));
    const ratio = (value: (sample: Sample) => number) =>
      spreadOf(own.map((one, round) => value(one) / value(base[round] as Sample)));
    return {
      load,
      server: server.name,
      requestsPerSecond: spread((one) => one.requestsPerSecond),
      cpuPerMillion: spread((one) => one.cpuPerMillion),
      p50Ms: spread((one) => one.p50Ms),
      p99Ms: spread((one) => one.p99Ms),
      p999Ms: spread((one) => one.p999Ms),
      rateRatio: ratio((one) => one.requestsPerSecond),
      cpuRatio: ratio((one) => one.cpuPerMillion),
      p99Ratio: ratio((one) => one.p99Ms),
    };
  });
}

async function sample(load: Load, server: Server): Promise<Sample> {
  const before = server.cpuSeconds();
  const { what, requests, pipeline, keyspace } = load;
  const run = { port: server.port, requests, pipeline, clients: CLIENTS };
  const result = await runRedisBenchmark({ ...run, what, keyspace, valueBytes: VALUE_BYTES });
  const cpuSeconds = server.cpuSeconds() - before;
  return { ...result, cpuPerMillion: (1e6 * cpuSeconds) / load.requests };
}
