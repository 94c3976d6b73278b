/**
 * `make bench PART=expiry-cpu` measures the CPU time, over all threads, of storing a key and removing it after it expires.
 * It needs root, Go and micromamba. Each case starts with a warm-up round that is not counted.
 *
 * - `cached`: the servers take turns. Each stores strings with SETEX while active expiry is off, and then removes them.
 *   Kvrocks removes expired keys only in compactions, so it is sent COMPACT.
 * - `cold`: like `cached`, but a node has a cache of only 8 MiB, and the page cache is dropped before the removal.
 * - `steady`: all servers get new keys at the same time and rate while older keys expire. Kvrocks schedules its own compactions.
 *
 *   --servers pika,kvrocks   also commits and checkouts. The first server is compared with each other one
 *   --cases cached,cold,steady
 *   --keys 200000            the keys per round in `cached` and `cold`
 *   --rate 5000              the new keys per second in `steady`
 *   --bytes 100 --rounds 5
 */

import { parseArgs } from "node:util";
import { RespClient } from "../../support/clients/resp-client.ts";
import type { LimitedServer } from "../beyond-memory/servers.ts";
import { rowOf, tableOf, until } from "../cluster/moves.ts";
import { parsePositive } from "../harness/flags.ts";
import { describeMachine } from "../harness/report.ts";
import { pause } from "../harness/server-process.ts";
import { formatSpread, spreadOf, spreadOfRatios } from "../harness/statistics.ts";
import { parseContenders, withServers } from "./contenders.ts";
import { FILL_SECONDS } from "./shapes.ts";

const PARTS = ["storing", "removal", "removal, main thread", "storing and removal"] as const;
/** Microseconds of CPU for one key. */
type Costs = Readonly<Partial<Record<(typeof PARTS)[number], number>>>;

const NODE_FLAGS: Readonly<Record<string, readonly string[]>> = {
  cached: [],
  cold: ["--cache-bytes", "8Mi"],
  steady: [],
};
const LIMIT_MIB = 640;
const TTL_SECONDS = 1;
/** A node flushes a key within 15 s, so with a TTL of 20 s the keys reach the database before they expire. */
const STEADY = { ttlSeconds: 20, roundSeconds: 15 };
const POLL_MS = 250;

const { values } = parseArgs({
  options: {
    servers: { type: "string", default: "pika,kvrocks" },
    cases: { type: "string", default: "cached,cold,steady" },
    keys: { type: "string", default: "200000" },
    rate: { type: "string", default: "5000" },
    bytes: { type: "string", default: "100" },
    rounds: { type: "string", default: "5" },
  },
});
const keyCount = parsePositive("keys", values.keys);
const rate = parsePositive("rate", values.rate);
const bytes = parsePositive("bytes", values.bytes);
const rounds = Math.ceil(parsePositive("rounds", values.rounds));

async function removeExpired(server: LimitedServer, client: RespClient): Promise<void> {
  if (server.isNode) {
    await client.ask("DEBUG", "SET-ACTIVE-EXPIRE", "1");
    await until(POLL_MS, async () => Number(await client.ask("DBSIZE")) === 0);
  } else {
    // Wait an extra second, because Kvrocks rounds expiry times to whole seconds.
    await pause(1000 * (TTL_SECONDS + 1));
    await client.ask("COMPACT");
    await until(POLL_MS, async () => String(await client.ask("INFO", "rocksdb")).includes("is_compacting:no"));
  }
  await server.settle();
}

async function measure(server: LimitedServer, round: number, isCold: boolean): Promise<Costs> {
  const client = await RespClient.connect(server.process.port);
  try {
    if (server.isNode) await client.ask("DEBUG", "SET-ACTIVE-EXPIRE", "0");
    const before = server.usage();
    const from = round * keyCount;
    await server.send({
      load: "expiring",
      from,
      keys: from + keyCount,
      bytes,
      ttl: TTL_SECONDS,
      seconds: FILL_SECONDS,
    });
    await server.settle();
    if (isCold) await server.forgetFiles();
    const stored = server.usage();
    await removeExpired(server, client);
    const after = server.usage();
    return {
      storing: (stored.cpuUs - before.cpuUs) / keyCount,
      removal: (after.cpuUs - stored.cpuUs) / keyCount,
      ...(server.isNode && { "removal, main thread": (after.threadUs - stored.threadUs) / keyCount }),
      "storing and removal": (after.cpuUs - before.cpuUs) / keyCount,
    };
  } finally {
    client.close();
  }
}

/** Returns the costs of each server, by round. */
async function measureInTurns(servers: readonly LimitedServer[], isCold: boolean): Promise<Costs[][]> {
  const runs = servers.map((server) => ({ server, costs: [] as Costs[] }));
  for (let round = 0; round <= rounds; round++) {
    for (const { server, costs } of round % 2 === 0 ? runs : runs.toReversed())
      costs.push(await measure(server, round, isCold));
  }
  return runs.map(({ costs }) => costs.slice(1));
}

async function measureSteady(server: LimitedServer): Promise<Costs[]> {
  const { ttlSeconds: ttl, roundSeconds } = STEADY;
  const costs: Costs[] = [];
  for (let round = 0, from = 0; round <= rounds; round++) {
    const count = Math.ceil(rate * (roundSeconds + (round === 0 ? ttl : 0)));
    const before = server.usage();
    await server.send({ load: "expiring", from, keys: from + count, bytes, ttl, rate, seconds: FILL_SECONDS });
    costs.push({ "storing and removal": (server.usage().cpuUs - before.cpuUs) / count });
    from += count;
  }
  if (server.isNode) {
    const client = await RespClient.connect(server.process.port);
    const leftCount = Number(await client.ask("DBSIZE").finally(() => client.close()));
    if (leftCount > 1.2 * rate * ttl) {
      process.stdout.write(
        `${server.process.name} has fallen behind by ${leftCount - rate * ttl} keys, so its cost is too low. Lower --rate.\n`,
      );
    }
  }
  return costs.slice(1);
}

async function compare(servers: readonly LimitedServer[], name: string): Promise<string[]> {
  const costs = await (name === "steady"
    ? Promise.all(servers.map(measureSteady))
    : measureInTurns(servers, name === "cold"));
  return PARTS.flatMap((part) => {
    const series = costs.map((all) => all.flatMap((one) => one[part] ?? []));
    return servers.flatMap((server, i) => {
      const [first = [], own = []] = [series[0], series[i]];
      if (own.length === 0) return [];
      const ratio = i === 0 ? "" : formatSpread(spreadOfRatios(first, own), 2);
      return rowOf([name, part, server.process.name, formatSpread(spreadOf(own), 1), ratio]);
    });
  });
}

process.stdout.write(`${tableOf(["keys", "part", "server", "CPU µs a key", "the first against it"], [])}\n`);
for (const name of values.cases.split(",")) {
  const flags = NODE_FLAGS[name];
  if (flags === undefined) throw new Error(`--cases takes cached,cold,steady, not "${name}".`);
  const rows = await withServers(await parseContenders(values.servers, flags), LIMIT_MIB, (servers) =>
    compare(servers, name),
  );
  process.stdout.write(`${rows.join("\n")}\n`);
}
process.stdout.write(`\n${describeMachine()}\n`);
