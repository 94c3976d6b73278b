/**
 * `make bench PART=expiry` simulates a session store whose keys expire as fast as they arrive. It needs root, Go and micromamba.
 * Eight connections write new random keys with 500-byte values, in pipelines of 8. Fifty connections GET unexpired keys.
 * The servers run one after the other, each on a simulated gp3 volume unless `VOLUME` names another type.
 * An error or a missing live key fails the run.
 *
 *   --servers pika,kvrocks   also `approximate`, commits and checkouts
 *   --minutes 20             for each server
 *   --ttl 180                in seconds
 *   --rate 8000              new keys a second
 *   --gets 1000              GETs a second
 *   --memory 640             the server's limit in MiB, including the page cache
 */

import { statfsSync } from "node:fs";
import { parseArgs } from "node:util";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LEVEL_GROWTH } from "../../support/cloud/disk-use.ts";
import type { LimitedServer } from "../beyond-memory/servers.ts";
import { rowOf, tableOf } from "../cluster/moves.ts";
import { parsePositive } from "../harness/flags.ts";
import { describeMachine } from "../harness/report.ts";
import { type ChurnSample, findSteadySeconds, sendChurn, summarize, summarizeSteady } from "./churn.ts";
import { parseContenders, withServers } from "./contenders.ts";

const LINE_SECONDS = 30;
const LEAST_SECONDS = 6;
const LINE_COLUMNS = [
  ...["s", "SETEX/s", "GET/s", "p99 ms", "live keys", "DBSIZE against them", "removed/s", "disk reads/s"],
  ...["database MB", "volume MB"],
];
const SUMMARY_COLUMNS = [
  ...["server", "SETEX/s", "GET/s", "p99 ms", "DBSIZE against live keys", "at worst", "database MB", "growth"],
  ...["disk reads/s", "before the first expiry", "reads for an expired key", "without those"],
];

process.env.VOLUME ||= "gp3";
const { values } = parseArgs({
  options: {
    servers: { type: "string", default: "pika,kvrocks" },
    minutes: { type: "string", default: "20" },
    ttl: { type: "string", default: "180" },
    rate: { type: "string", default: "8000" },
    gets: { type: "string", default: "1000" },
    memory: { type: "string", default: "640" },
  },
});
const load = {
  seconds: Math.round(60 * parsePositive("minutes", values.minutes)),
  ttl: Math.ceil(parsePositive("ttl", values.ttl)),
  rate: parsePositive("rate", values.rate),
  gets: parsePositive("gets", values.gets),
};
const limitMib = parsePositive("memory", values.memory);
const steadySeconds = findSteadySeconds(load.ttl);
if (load.ttl < LEAST_SECONDS) throw new Error(`--ttl takes at least ${LEAST_SECONDS}, not "${values.ttl}".`);
if (load.seconds < steadySeconds + LEAST_SECONDS)
  throw new Error(`The summary begins after ${steadySeconds} s. Raise --minutes, or lower --ttl.`);

function formatRatio(ratio: number, digits = 2): string {
  return Number.isNaN(ratio) ? "–" : ratio.toFixed(digits);
}

function formatLine(server: LimitedServer, samples: readonly ChurnSample[]): string {
  const { writeRate, getRate, p99Ms, removalRate, readRate } = summarize(samples);
  const { seconds, liveCount, storedCount, databaseBytes } = samples.at(-1) as ChurnSample;
  const { blocks, bfree, bsize } = statfsSync(server.process.directory);
  return rowOf([
    ...[seconds, writeRate, getRate, p99Ms, liveCount, formatRatio(storedCount / liveCount), removalRate, readRate],
    ...[databaseBytes / 1e6, ((blocks - bfree) * bsize) / 1e6],
  ]);
}

function formatSummary(name: string, samples: readonly ChurnSample[]): string {
  const all = summarizeSteady(samples, load.ttl);
  const growth = `${(100 * all.growth).toFixed(0)} %, ${all.growth <= LEVEL_GROWTH ? "level" : "rising"}`;
  return rowOf([
    ...[name, all.writeRate, all.getRate, all.p99Ms, formatRatio(all.meanRatio), formatRatio(all.worstRatio)],
    ...[all.meanDatabaseBytes / 1e6, growth, all.readRate, all.baseReadRate],
    ...[formatRatio(all.readsPerExpired, 3), formatRatio(all.netReadsPerExpired, 3)],
  ]);
}

/** Runs the load on one server and prints its progress. Returns the server's row of the summary table. */
async function measure(server: LimitedServer): Promise<string> {
  const { name, port } = server.process;
  process.stdout.write(`== ${name}\n${tableOf(LINE_COLUMNS, [])}\n`);
  const client = await RespClient.connect(port);
  const samples: ChurnSample[] = [];
  try {
    for await (const progress of sendChurn(server.process, load)) {
      const storedCount = server.isNode ? Number(await client.ask("DBSIZE")) : Number.NaN;
      const { diskReads } = server.usage();
      samples.push({ ...progress, storedCount, diskReads, databaseBytes: server.databaseBytes() });
      if (samples.length % LINE_SECONDS === 0)
        process.stdout.write(`${formatLine(server, samples.slice(-LINE_SECONDS - 1))}\n`);
    }
  } finally {
    client.close();
  }
  return formatSummary(name, samples);
}

const rows: string[] = [];
for (const contender of await parseContenders(values.servers)) {
  rows.push(...(await withServers([contender], limitMib, (servers) => Promise.all(servers.map(measure)))));
  process.stdout.write(`\nFrom ${steadySeconds} to ${load.seconds} s:\n${tableOf(SUMMARY_COLUMNS, rows)}\n\n`);
}
process.stdout.write(`${describeMachine()}\n`);
