/**
 * `make bench PART=overwrites` overwrites session keys with SETEX, on data larger than memory. It needs root, Go and micromamba.
 * Each server has a simulated gp3 volume unless `VOLUME` names another type. After one unthrottled fill, there are three steps:
 * 1. The servers take turns in rounds of SETEX. Uncounted writes first start the sweeps that make stubs or correct key counts.
 * 2. Each server gets one extra 100 kB key per 1,000 keys, restarts, and takes writes. The step times how soon a node's disk
 *    reads fall below 0.05 for a SETEX. Then the rounds repeat.
 * 3. Each node with approximate counts gets keys that expire as a final round ends. The step times how soon its counts are exact.
 *
 *   --servers pika,kvrocks          see contenders.ts. The first server is compared with each other one
 *   --keys 3000000
 *   --keep DIRECTORY                saves the filled data there for later runs. Nodes of all versions share what the last of them fills
 *   --memory 384                    each server's limit in MiB, including the page cache
 *   --rounds 5 --seconds 10
 *   --warm-seconds 10               the uncounted writes before the first rounds
 *   --restart-seconds 300           the time from the restart to the rounds
 *   --restart-rate 5000             SETEX per second between the restart and the rounds, or `full`
 *   --no-restart                    ends after step 1
 *   --short                         uncounted writes end once a server's reads are low, and step 2 has only the first server and no rounds
 */

import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { RespClient } from "../../support/clients/resp-client.ts";
import { parseInfoNumber, readMetric } from "../../support/cloud/node-figures.ts";
import { say } from "../../support/say.ts";
import { alternate, type LoadResult } from "../beyond-memory/alternate.ts";
import type { LoadFlags } from "../beyond-memory/load.ts";
import type { LimitedServer } from "../beyond-memory/servers.ts";
import { rowOf, tableOf, until } from "../cluster/moves.ts";
import { parsePositive } from "../harness/flags.ts";
import { describeMachine } from "../harness/report.ts";
import { formatSpread, spreadOfRatios } from "../harness/statistics.ts";
import { parseContenders, withServers } from "./contenders.ts";
import { FILL_SECONDS } from "./shapes.ts";

const LARGE = { share: 0.001, bytes: 100_000, ttl: 86_400 };
/** The expiring keys of step 3. Their TTL, which is also the length of the final round, lets them reach the database first. */
const DUE = { share: 0.01, bytes: 500, ttl: 20 };
const LINE_SECONDS = 5;
/** The disk reads for a SETEX below which a restarted node counts as warm. */
const LOW_READS = 0.05;
const POLL_MS = 500;
const COLUMNS = [
  ...["server", "SETEX/s", "the first against it", "p99 ms", "disk reads", "disk operations", "CPU µs"],
  ...["bytes written", "swept records", "disk MB"],
];

process.env.VOLUME ||= "gp3";
const { values } = parseArgs({
  options: {
    servers: { type: "string", default: "pika,kvrocks" },
    keys: { type: "string", default: "3000000" },
    keep: { type: "string" },
    memory: { type: "string", default: "384" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "10" },
    "warm-seconds": { type: "string", default: "10" },
    "no-restart": { type: "boolean", default: false },
    short: { type: "boolean", default: false },
    "restart-seconds": { type: "string", default: "300" },
    "restart-rate": { type: "string", default: "5000" },
  },
});
const keyCount = Math.ceil(parsePositive("keys", values.keys));
const limitMib = parsePositive("memory", values.memory);
const rounds = Math.ceil(parsePositive("rounds", values.rounds));
const seconds = parsePositive("seconds", values.seconds);
const restartSeconds = parsePositive("restart-seconds", values["restart-seconds"]);
const warmSeconds = parsePositive("warm-seconds", values["warm-seconds"]);
const restartRate =
  values["restart-rate"] === "full" ? {} : { rate: parsePositive("restart-rate", values["restart-rate"]) };
const lastingCount = keyCount + Math.ceil(LARGE.share * keyCount);
const writes: LoadFlags = { load: "sessions:write", keys: keyCount, bytes: 500, seconds };
const startMs = performance.now();

function announce(step: string): void {
  say(`\n== ${step} (at ${((performance.now() - startMs) / 1000).toFixed(0)} s)`);
}

/** Returns a load that adds `share` × `keyCount` new keys, numbered upwards from `from`. */
function furtherKeys(from: number, { share, bytes, ttl }: typeof LARGE): LoadFlags {
  return { load: "expiring", from, keys: from + Math.ceil(share * keyCount), bytes, ttl, seconds: FILL_SECONDS };
}

async function fill(server: LimitedServer, load: LoadFlags): Promise<void> {
  await server.withoutVolumeLimits(async () => {
    await server.send(load);
    await server.settle();
  });
}

async function prepare(server: LimitedServer): Promise<void> {
  const { keep } = values;
  const kind = server.isNode ? `pika${isApproximate(server) ? "-approximate" : ""}` : "kvrocks";
  const path = join(keep ?? "", `sessions-${keyCount}-keys-${kind}`);
  if (keep !== undefined && existsSync(path)) return await server.loadData(path);
  await fill(server, { ...writes, load: "sessions:fill", seconds: FILL_SECONDS });
  if (keep === undefined) return;
  mkdirSync(keep, { recursive: true });
  await server.saveData(path);
}

function isApproximate(server: LimitedServer): boolean {
  return server.process.name.endsWith(":approximate");
}

function readNodeMetric(server: LimitedServer, name: string): Promise<number> {
  return readMetric({ httpUrl: `http://127.0.0.1:${server.process.port + 2}` }, `pika_node_${name}`);
}

async function countSwept(server: LimitedServer): Promise<number> {
  return server.isNode ? await readNodeMetric(server, "swept_records_total") : 0;
}

/** Returns the coverage and the MB of the stubs. Other versions than this checkout may lack those metrics. */
async function describeStubs(server: LimitedServer): Promise<string[]> {
  if (!["pika", "pika:synced"].includes(server.process.name)) return ["", ""];
  const coverage = await readNodeMetric(server, "stub_coverage_ratio");
  return [coverage.toFixed(3), ((await readNodeMetric(server, "stub_bytes")) / 1e6).toFixed(0)];
}

/** Runs the rounds and prints the results. Costs are per SETEX, and include the compactions and sweeps after the last round. */
async function measureRounds(servers: readonly LimitedServer[]): Promise<void> {
  const sweptBefore = await Promise.all(servers.map(countSwept));
  const results = await alternate(servers, new Array<LoadFlags>(rounds).fill(writes));
  say(tableOf(COLUMNS, []));
  for (const [i, server] of servers.entries()) {
    const { rate, rates, p99Ms, diskReads, diskOperations, cpuUs, writtenBytes } = results[i] as LoadResult;
    const ratio = i === 0 ? "" : formatSpread(spreadOfRatios(results[0]?.rates ?? [], rates), 2);
    const writeCount = rates.reduce((sum, one) => sum + one * seconds, 0);
    const swept = ((await countSwept(server)) - (sweptBefore[i] ?? 0)) / writeCount;
    const costs = [
      diskReads.toFixed(3),
      diskOperations.toFixed(3),
      cpuUs,
      writtenBytes,
      swept,
      server.databaseBytes() / 1e6,
    ];
    say(rowOf([server.process.name, rate, ratio, p99Ms, ...costs]));
  }
}

/** Sends writes for `totalSeconds`, and prints a line for each few seconds. */
async function writeAndReport(server: LimitedServer, load: LoadFlags, totalSeconds: number): Promise<void> {
  const { name } = server.process;
  const fromMs = performance.now();
  const measureSeconds = () => (performance.now() - fromMs) / 1000;
  let isLow = false;
  while (measureSeconds() < totalSeconds && !(isLow && values.short)) {
    const [before, atSeconds] = [server.usage(), measureSeconds().toFixed(0)];
    const sent = await server.send({ ...load, seconds: Math.min(LINE_SECONDS, totalSeconds) });
    const reads = (server.usage().diskReads - before.diskReads) / sent.commandCount;
    say(rowOf([name, atSeconds, sent.commandCount / sent.seconds, reads.toFixed(3), ...(await describeStubs(server))]));
    if (!isLow && reads < LOW_READS) say(`${name}: the reads are below ${LOW_READS} from ${atSeconds} s on.`);
    isLow ||= reads < LOW_READS;
  }
  if (!isLow) say(`${name}: the reads have not fallen below ${LOW_READS} in ${totalSeconds} s.`);
}

/** The servers take turns, because a sweep needs a core of its own. */
async function writeToAll(servers: readonly LimitedServer[], load: LoadFlags, totalSeconds: number): Promise<void> {
  say(tableOf(["server", "from s", "SETEX/s", "disk reads", "stub coverage", "stub MB"], []));
  for (const server of servers) {
    await writeAndReport(server, load, totalSeconds);
    server.setSuspended(true);
  }
  for (const server of servers) server.setSuspended(false);
}

async function measureCorrection(server: LimitedServer): Promise<void> {
  await server.send(furtherKeys(lastingCount, DUE));
  await server.send({ ...writes, seconds: DUE.ttl });
  const writtenMs = performance.now();
  const client = await RespClient.connect(server.process.port);
  try {
    const surplus = Number(await client.ask("DBSIZE")) - lastingCount;
    await until(POLL_MS, async () => {
      const [info, storedCount] = await client.askAll(["INFO", "DBSIZE"]);
      if (Number(storedCount) < lastingCount) throw new Error(`DBSIZE is ${storedCount}, below ${lastingCount} keys.`);
      return parseInfoNumber(info, "key_counts_exact") === 1 && Number(storedCount) === lastingCount;
    });
    const tookSeconds = ((performance.now() - writtenMs) / 1000).toFixed(0);
    say(`DBSIZE was ${surplus} too high. After ${tookSeconds} s, the counts were exact and the due keys were gone.`);
  } finally {
    client.close();
  }
}

await withServers(await parseContenders(values.servers), limitMib, async (servers) => {
  announce(`Fill of ${keyCount} sessions in ${limitMib} MiB`);
  for (const server of servers.toReversed()) await prepare(server);
  announce("SETEX");
  await writeToAll(servers, writes, warmSeconds);
  await measureRounds(servers);

  if (values["no-restart"]) return;
  announce("Large keys and a restart");
  const restarted = values.short ? servers.slice(0, 1) : servers;
  await Promise.all(restarted.map((server) => fill(server, furtherKeys(keyCount, LARGE))));
  await Promise.all(restarted.map((server) => server.restart(limitMib)));
  await Promise.all(restarted.map((server) => server.forgetFiles()));
  await writeToAll(restarted, { ...writes, ...restartRate }, restartSeconds);
  if (values.short) return;
  announce(`SETEX, ${restartSeconds} s after the restart`);
  await measureRounds(servers);

  for (const server of servers.filter(isApproximate)) {
    announce("From the last write to exact counts");
    await measureCorrection(server);
  }
});
say(`\n${describeMachine()}`);
