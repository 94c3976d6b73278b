/**
 * Measures the time to list the 100 keys of a prefix in a large table, compared with a small table and with redis-server's KEYS.
 */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RespClient } from "../../support/clients/resp-client.ts";
import type { BenchCluster } from "../harness/bench-cluster.ts";
import type { Judged } from "../harness/judgement.ts";
import { pause, REDIS, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, percentileOf, spreadOf } from "../harness/statistics.ts";
import { createCluster, flushAndSettle, nodeOf, TABLE_NAMES, type TableKind } from "./tables.ts";
import { churn, fill, KEYS_PER_USER, keysOf, prefixOf, userAt } from "./user-keys.ts";

export interface PrefixOptions {
  readonly kinds: readonly TableKind[];
  readonly largeKeys: number;
  readonly smallKeys: number;
  readonly rounds: number;
  /** The number of prefixes to query in each round. */
  readonly prefixes: number;
  /** Writes per second on each table during the rounds under load. 0 skips those rounds. */
  readonly writes: number;
  readonly hasRedis: boolean;
  /** The directory that keeps the filled tables, so that the next run can reuse them. */
  readonly directory: string;
}

type Query = (client: RespClient, prefix: string) => Promise<unknown>;

const listKeys: Query = (client, prefix) => client.ask("KEYS", `${prefix}*`);

const QUERIES: Readonly<Record<string, Query>> = {
  KEYS: listKeys,
  SCAN: async (client, prefix) => {
    const keys: string[] = [];
    let cursor = "0";
    do {
      const [next, page] = (await client.ask("SCAN", cursor, "MATCH", `${prefix}*`, "COUNT", 50)) as [string, []];
      keys.push(...page);
      cursor = next;
    } while (cursor !== "0");
    return keys;
  },
  PKSCANRANGE: async (client, prefix) =>
    ((await client.ask("PKSCANRANGE", "string", prefix, `${prefix}~`, "LIMIT", KEYS_PER_USER)) as unknown[])[1],
};

const REDIS_PREFIXES = 3;
/** How long the write load runs before the first round. By then it deletes keys as fast as it creates them. */
const LOAD_LEAD_MS = 6000;

/** A server that holds the benchmark's keys. Each query lists the keys of a different user. */
class Target {
  readonly port: number;
  readonly userCount: number;
  #askedCount = 0;

  constructor(port: number, keyCount: number) {
    this.port = port;
    this.userCount = Math.ceil(keyCount / KEYS_PER_USER);
  }

  /** Runs `count` queries in sequence, and returns the milliseconds of each. Throws if a query returns the wrong keys. */
  async time(query: Query, count: number): Promise<number[]> {
    const client = await RespClient.connect(this.port);
    const times: number[] = [];
    try {
      for (let i = 0; i < count; i++) {
        const user = userAt(this.#askedCount++, this.userCount);
        const startMs = performance.now();
        const keys = await query(client, prefixOf(user));
        times.push(performance.now() - startMs);
        assert.deepEqual(keys, keysOf(user));
      }
    } finally {
      client.close();
    }
    return times;
  }
}

interface Contest {
  readonly name: string;
  readonly small: Target;
  readonly large: Target;
  readonly redis: Target | undefined;
}

export async function measurePrefixCost(options: PrefixOptions): Promise<Judged[]> {
  const rows: Judged[] = [];
  const args = (port: number, directory: string) => [...REDIS.args(port, directory), "--appendonly", "no"];
  const server = options.hasRedis ? await ServerProcess.start({ ...REDIS, args }) : undefined;
  try {
    const redis = server && new Target(server.port, options.largeKeys);
    if (redis) await fill(redis.port, redis.userCount);
    for (const kind of options.kinds) {
      const started: BenchCluster[] = [];
      try {
        const small = await openTable({ ...options, kind, keyCount: options.smallKeys }, started);
        const large = await openTable({ ...options, kind, keyCount: options.largeKeys }, started);
        const name = TABLE_NAMES[kind];
        rows.push(...(await compare({ name, small, large, redis }, options)));
        if (options.writes > 0) rows.push(...(await compareUnderLoad({ name, small, large, redis }, options)));
      } finally {
        for (const cluster of started) await cluster.stop();
      }
    }
  } finally {
    await server?.remove();
  }
  return rows;
}

/**
 * Starts a cluster with a filled table, reusing an earlier run's data if present.
 * After a fill, the node is restarted, so that the queries read from disk.
 */
async function openTable(
  { kind, keyCount, directory: parent }: { kind: TableKind; keyCount: number; directory: string },
  started: BenchCluster[],
): Promise<Target> {
  const userCount = Math.ceil(keyCount / KEYS_PER_USER);
  const directory = join(parent, `${kind}-${keyCount}`);
  const mark = join(directory, "filled");
  const cluster = createCluster(kind, (share) => prefixOf(Math.floor(share * userCount)), directory);
  started.push(cluster);
  if (!existsSync(mark)) {
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory, { recursive: true });
    await cluster.start();
    const startMs = performance.now();
    await fill(nodeOf(cluster).port, userCount);
    await flushAndSettle(nodeOf(cluster));
    process.stderr.write(`filled ${directory} in ${Math.round((performance.now() - startMs) / 1000)} s\n`);
    await cluster.stop();
    writeFileSync(mark, "");
  }
  await cluster.start();
  await flushAndSettle(nodeOf(cluster));
  return new Target(nodeOf(cluster).port, keyCount);
}

async function compareUnderLoad(contest: Contest, options: PrefixOptions): Promise<Judged[]> {
  const stop = new AbortController();
  const rates = Promise.all([contest.small, contest.large].map((table) => churn(table, options.writes, stop.signal)));
  try {
    await Promise.race([rates, pause(LOAD_LEAD_MS)]);
    return await compare({ ...contest, name: `${contest.name}, under writes`, redis: undefined }, options);
  } finally {
    stop.abort();
    process.stderr.write(`writes a second: ${(await rates).map(Math.round).join(" and ")}\n`);
  }
}

async function compare({ name, small, large, redis }: Contest, { rounds, prefixes }: PrefixOptions): Promise<Judged[]> {
  const rows: Judged[] = [];
  const median = (times: readonly number[]) => spreadOf(times).median;
  const sorted: Query = async (client, prefix) => ((await listKeys(client, prefix)) as string[]).toSorted();
  for (const [command, query] of Object.entries(QUERIES)) {
    const samples: { small: number[]; large: number[]; redis: number[] }[] = [];
    for (const table of [small, large]) await table.time(query, prefixes);
    for (let round = 0; round < rounds; round++) {
      samples.push({
        small: await small.time(query, prefixes),
        large: await large.time(query, prefixes),
        redis: (command === "KEYS" && (await redis?.time(sorted, REDIS_PREFIXES))) || [],
      });
    }
    const all = (server: keyof (typeof samples)[number]) => samples.flatMap((sample) => sample[server]);
    const ms = (server: "small" | "large" | "redis") => median(all(server)).toFixed(2);
    const growth = spreadOf(samples.map((sample) => median(sample.large) / median(sample.small)));
    const tail = percentileOf(all("large"), 99).toFixed(1);
    rows.push({
      what: `${command}, ${name}: large against small`,
      text: `${formatSpread(growth, 2)}, ${ms("large")} against ${ms("small")} ms, p99 ${tail} ms`,
      value: growth.median,
      floor: 3,
      goal: 1.5,
      isCost: true,
    });
    if (all("redis").length === 0) continue;
    const lead = spreadOf(samples.map((sample) => median(sample.redis) / median(sample.large)));
    rows.push({
      what: `${command}, ${name}: times faster than redis-server`,
      text: `${formatSpread(lead, 0)}, ${ms("large")} against ${ms("redis")} ms`,
      value: lead.median,
      floor: 20,
      goal: 200,
    });
  }
  return rows;
}
