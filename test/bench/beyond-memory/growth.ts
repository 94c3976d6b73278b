/**
 * Compares the uncached reads of a Pika node and Kvrocks when the database is far larger than memory.
 * Filling takes long, so the data can be kept for later runs.
 */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { formatJudgement } from "../harness/judgement.ts";
import { pikaNode } from "../harness/server-process.ts";
import { formatSpread, spreadOfRatios } from "../harness/statistics.ts";
import { alternate, type LoadResult } from "./alternate.ts";
import type { Limits } from "./data-sets.ts";
import { type Contender, KVROCKS, LimitedServer, PIKA, RIVAL } from "./servers.ts";

export interface GrowthCase {
  readonly keyCount: number;
  readonly valueBytes: number;
  readonly limitMib: number;
  readonly limits: Limits;
}

export const MANY_KEYS: GrowthCase = {
  keyCount: 30_000_000,
  valueBytes: 100,
  limitMib: 256,
  limits: { floor: 0.45, goal: 1 },
};
export const MANY_BYTES: GrowthCase = { keyCount: 3_800_000, valueBytes: 8000, limitMib: 640, limits: { goal: 1 } };

export interface GrowthOptions {
  readonly rounds: number;
  readonly dataScale: number;
  /** A directory in which to keep the data for later runs. */
  readonly keep: string | undefined;
  /** The checkout whose node is measured. */
  readonly root: string | undefined;
}

/** The number of keys in each MSET of load.go. */
const BATCH_KEYS = 100;
/** The fill saves its progress every `STEP_KEYS` keys, so that an interrupted fill can resume. */
const STEP_KEYS = 100_000;
const FILL_LIMIT_MIB = 2048;
const WARM_UP_SECONDS = 8;
const ROUND_SECONDS = 4;
/** Kvrocks keeps its indexes and filters in its block cache, so the cache gets a larger share than in the other benchmarks. */
const BLOCK_CACHE_SHARE = 0.4;

export async function benchGrowth(full: GrowthCase, options: GrowthOptions): Promise<string> {
  const keyCount = BATCH_KEYS * Math.ceil((options.dataScale * full.keyCount) / BATCH_KEYS);
  if (!(keyCount > 0 && Number.isFinite(keyCount))) throw new Error("--data-scale takes a number above 0, such as 0.1");
  const data = { ...full, keyCount };
  const { root, keep } = options;
  const contenders: Record<string, Contender> = {
    pika: root === undefined ? PIKA : { ...PIKA, command: () => pikaNode({ root }) },
    // RIVAL.command sizes the block cache at a quarter of its argument, hence the factor 4.
    Kvrocks: { ...RIVAL, command: () => RIVAL.command(4 * Math.floor(BLOCK_CACHE_SHARE * data.limitMib)) },
  };
  const servers: LimitedServer[] = [];
  try {
    for (const [name, contender] of Object.entries(contenders)) {
      const kept = keep === undefined ? undefined : resolve(keep, `${keyCount}x${data.valueBytes}`, name);
      if (kept !== undefined) mkdirSync(kept, { recursive: true });
      const server = await LimitedServer.start(contender, FILL_LIMIT_MIB, kept);
      servers.push(server);
      await fill(server, data);
      await server.restart(data.limitMib);
      // Drop the page cache, because pages charged to another cgroup would not count against the server's memory limit.
      await server.forgetFiles();
    }
    const slice = { load: "get-numbered", keys: keyCount, bytes: data.valueBytes, seconds: ROUND_SECONDS };
    await alternate(servers, [{ ...slice, seconds: WARM_UP_SECONDS }]);
    const slices = Array.from({ length: options.rounds }, () => slice);
    return formatReport(data, servers, await alternate(servers, slices));
  } finally {
    for (const server of servers) {
      await server.process.kill("SIGTERM");
      await server.remove();
    }
  }
}

async function fill(server: LimitedServer, { keyCount, valueBytes }: GrowthCase): Promise<void> {
  const path = join(server.process.directory, "key-count");
  const work = { load: "fill-numbered", keys: keyCount / BATCH_KEYS, bytes: valueBytes, seconds: 3600 };
  for (let from = existsSync(path) ? Number(readFileSync(path, "utf8")) : 0; from < keyCount; from += STEP_KEYS) {
    const to = Math.min(keyCount, from + STEP_KEYS);
    await server.send({ ...work, from: from / BATCH_KEYS, to: to / BATCH_KEYS });
    writeFileSync(path, `${to}\n`);
  }
  await server.settle();
}

function formatReport(data: GrowthCase, servers: readonly LimitedServer[], results: readonly LoadResult[]): string {
  const [ours, theirs] = results as [LoadResult, LoadResult];
  const ratio = spreadOfRatios(ours.rates, theirs.rates);
  const rows = servers.map((server, index) => {
    const { rate, p99Ms, cpuUs, readBytes, peakBytes } = results[index] as LoadResult;
    const figures = [rate, p99Ms, cpuUs, readBytes, peakBytes / 2 ** 20, server.databaseBytes() / 1e6];
    return `| ${server.process.name} | ${figures.map((figure) => figure.toFixed(0)).join(" | ")} |`;
  });
  return [
    `The data are ${data.keyCount.toLocaleString("en")} strings of ${data.valueBytes} B that compress to half. MSET has written them in ascending order.`,
    `Each server then restarts in ${data.limitMib} MiB, which include the page cache. Kvrocks ${KVROCKS.version} has ${100 * BLOCK_CACHE_SHARE} % of that as its block cache.`,
    `50 connections read keys at random, in ${ours.rates.length} alternating rounds of ${ROUND_SECONDS} s.`,
    "",
    "| server | GET/s | p99 ms | CPU µs a GET | bytes read a GET | peak RssAnon, MiB | database, MB |",
    "|---|---|---|---|---|---|---|",
    ...rows,
    "",
    formatJudgement([
      { what: "GET against Kvrocks", value: ratio.median, text: formatSpread(ratio, 2), ...data.limits },
    ]),
  ].join("\n");
}
