/**
 * `make bench PART=overwrites` overwrites session keys with SETEX, on data larger than memory. It needs root, Go and micromamba.
 * Each server has a simulated gp3 volume unless `VOLUME` names another type. After one unthrottled fill, there are three steps:
 * 1. The servers take turns in rounds of SETEX. An uncounted first round starts the sweeps that correct approximate key counts.
 * 2. Each server gets one extra 100 kB key per 1,000 keys, restarts, and takes writes at a steady rate. Then the rounds repeat.
 * 3. Each node with approximate counts gets keys that expire as a final round ends. The step times how soon its counts are exact.
 *
 *   --servers approximate,kvrocks   also `pika`, commits and checkouts. The first server is compared with each other one
 *   --keys 3000000
 *   --memory 384                    each server's limit in MiB, including the page cache
 *   --rounds 5 --seconds 10
 *   --restart-seconds 300           the time from the restart to the rounds
 *   --restart-rate 5000             SETEX per second between the restart and the rounds
 */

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
const LINE_SECONDS = 30;
const POLL_MS = 500;
const COLUMNS = [
  ...["server", "SETEX/s", "the first against it", "p99 ms", "disk reads", "disk operations", "CPU µs"],
  ...["swept records", "disk MB"],
];

process.env.VOLUME ||= "gp3";
const { values } = parseArgs({
  options: {
    servers: { type: "string", default: "approximate,kvrocks" },
    keys: { type: "string", default: "3000000" },
    memory: { type: "string", default: "384" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "10" },
    "restart-seconds": { type: "string", default: "300" },
    "restart-rate": { type: "string", default: "5000" },
  },
});
const keyCount = Math.ceil(parsePositive("keys", values.keys));
const limitMib = parsePositive("memory", values.memory);
const rounds = Math.ceil(parsePositive("rounds", values.rounds));
const seconds = parsePositive("seconds", values.seconds);
const restartSeconds = parsePositive("restart-seconds", values["restart-seconds"]);
const restartRate = parsePositive("restart-rate", values["restart-rate"]);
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

function isApproximate(server: LimitedServer): boolean {
  return server.process.name === "approximate";
}

async function countSwept(server: LimitedServer): Promise<number> {
  const httpUrl = `http://127.0.0.1:${server.process.port + 2}`;
  return isApproximate(server) ? await readMetric({ httpUrl }, "pika_node_swept_records_total") : 0;
}

/** Runs the rounds and prints the results. Costs are per SETEX, and include the compactions and sweeps after the last round. */
async function measureRounds(servers: readonly LimitedServer[]): Promise<void> {
  const sweptBefore = await Promise.all(servers.map(countSwept));
  const results = await alternate(servers, new Array<LoadFlags>(rounds).fill(writes));
  say(tableOf(COLUMNS, []));
  for (const [i, server] of servers.entries()) {
    const { rate, rates, p99Ms, diskReads, diskOperations, cpuUs } = results[i] as LoadResult;
    const ratio = i === 0 ? "" : formatSpread(spreadOfRatios(results[0]?.rates ?? [], rates), 2);
    const writeCount = rates.reduce((sum, one) => sum + one * seconds, 0);
    const swept = ((await countSwept(server)) - (sweptBefore[i] ?? 0)) / writeCount;
    const costs = [diskReads.toFixed(3), diskOperations.toFixed(3), cpuUs, swept, server.databaseBytes() / 1e6];
    say(rowOf([server.process.name, rate, ratio, p99Ms, ...costs]));
  }
}

async function writeAfterRestart(server: LimitedServer): Promise<void> {
  for (let atSeconds = 0; atSeconds < restartSeconds; atSeconds += LINE_SECONDS) {
    const before = server.usage();
    const slice = { ...writes, rate: restartRate, seconds: Math.min(LINE_SECONDS, restartSeconds - atSeconds) };
    const sent = await server.send(slice);
    const reads = (server.usage().diskReads - before.diskReads) / sent.commandCount;
    say(rowOf([server.process.name, `${atSeconds}`, sent.commandCount / sent.seconds, reads.toFixed(3)]));
  }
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
  await Promise.all(servers.map((server) => fill(server, { ...writes, load: "sessions:fill", seconds: FILL_SECONDS })));
  announce("SETEX");
  await Promise.all(servers.map((server) => server.send(writes)));
  await measureRounds(servers);

  announce("Large keys and a restart");
  await Promise.all(servers.map((server) => fill(server, furtherKeys(keyCount, LARGE))));
  await Promise.all(servers.map((server) => server.restart(limitMib)));
  say(tableOf(["server", "from s", "SETEX/s", "disk reads"], []));
  await Promise.all(servers.map(writeAfterRestart));
  announce(`SETEX, ${restartSeconds} s after the restart`);
  await measureRounds(servers);

  for (const server of servers.filter(isApproximate)) {
    announce("From the last write to exact counts");
    await measureCorrection(server);
  }
});
say(`\n${describeMachine()}`);
