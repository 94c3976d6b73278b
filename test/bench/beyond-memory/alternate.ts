/** Runs one load on several servers in short slices. The host's speed changes within minutes, so they must meet the same moments. */

import { spreadOf } from "../harness/statistics.ts";
import type { LoadFlags } from "./load.ts";
import type { LimitedServer, SliceResult, Usage } from "./servers.ts";

/** The usage is for one command, and includes the compactions that the load has caused. */
export interface LoadResult extends Usage {
  readonly rate: number;
  /** The rate of each slice. */
  readonly rates: readonly number[];
  /** The median over the slices. */
  readonly p99Ms: number;
  /** The highest RssAnon that was seen. */
  readonly peakBytes: number;
}

/** Only one server runs at a time. Their order is reversed after each slice, so that a drift favours none. */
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

/** All servers run at once. That suits loads which wait for the servers' own volumes, and leave CPU time unused. */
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
