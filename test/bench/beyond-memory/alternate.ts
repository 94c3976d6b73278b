/**
 * Runs one load on several servers, alternating between them in short slices.
 * The host's speed drifts within minutes, and alternating exposes all servers to the same conditions.
 */

import { spreadOf } from "../harness/statistics.ts";
import type { LoadFlags } from "./load.ts";
import type { LimitedServer, SliceResult, Usage } from "./servers.ts";

/** One server's results for a load. The `Usage` fields are per command, and include the compactions that the load caused. */
export interface LoadResult extends Usage {
  readonly rate: number;
  /** The commands per second in each slice. */
  readonly rates: readonly number[];
  /** The median of the slices' p99 latencies. */
  readonly p99Ms: number;
  /** The server's peak RssAnon during the load. */
  readonly peakBytes: number;
}

/**
 * Runs each slice on one server at a time while the others are suspended.
 * The order of the servers is reversed after each slice, so that a drift in the host's speed favours none of them.
 */
export async function alternate(
  servers: readonly LimitedServer[],
  slices: readonly LoadFlags[],
): Promise<LoadResult[]> {
  const runs = servers.map((server) => ({ server, before: server.usage(), results: [] as SliceResult[] }));
  const resumeOnly = (chosen: LimitedServer): void => {
    for (const server of servers) server.setSuspended(server !== chosen);
  };
  try {
    for (const [index, slice] of slices.entries()) {
      for (const { server, results } of index % 2 === 0 ? runs : runs.toReversed()) {
        resumeOnly(server);
        results.push(await server.send(slice));
      }
    }
  } finally {
    for (const server of servers) server.setSuspended(false);
  }
  await Promise.all(servers.map((server) => server.settle()));
  return runs.map(({ server, before, results }) => sumUp(results, before, server.usage()));
}

/** Runs the load on all servers at once. Use it for loads that are bound by each server's own volume and leave the CPU idle. */
export function runTogether(servers: readonly LimitedServer[], slices: readonly LoadFlags[]): Promise<LoadResult[]> {
  return Promise.all(servers.map((server) => alternate([server], slices))).then((results) => results.flat());
}

function sumUp(results: readonly SliceResult[], before: Usage, after: Usage): LoadResult {
  const commandCount = results.reduce((sum, one) => sum + one.commandCount, 0);
  const each = (name: keyof Usage): number => (after[name] - before[name]) / commandCount;
  return {
    rate: commandCount / results.reduce((sum, one) => sum + one.seconds, 0),
    rates: results.map((one) => one.commandCount / one.seconds),
    p99Ms: spreadOf(results.map((one) => one.p99Ms)).median,
    peakBytes: Math.max(...results.map((one) => one.peakBytes)),
    cpuUs: each("cpuUs"),
    threadUs: each("threadUs"),
    readBytes: each("readBytes"),
    writtenBytes: each("writtenBytes"),
    diskOperations: each("diskOperations"),
    diskReads: each("diskReads"),
  };
}
