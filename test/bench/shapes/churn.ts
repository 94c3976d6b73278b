/** Runs the load of ../beyond-memory/churn.go, samples the servers each second, and sums the samples up. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { present } from "../../../node/base/assert.ts";
import { meanOf, measureGrowth } from "../../support/cloud/disk-use.ts";
import { commandLineOf, type LoadTarget } from "../beyond-memory/load.ts";
import { percentileOf } from "../harness/statistics.ts";

export interface ChurnOptions {
  readonly seconds: number;
  readonly ttl: number;
  /** New keys a second. */
  readonly rate: number;
  /** GETs a second. */
  readonly gets: number;
}

/** The counts of the load since its start. */
export interface ChurnProgress {
  readonly seconds: number;
  readonly writtenCount: number;
  readonly getCount: number;
  /** The keys that were written less than a TTL ago. */
  readonly liveCount: number;
  /** The duration of each GET in the last second. */
  readonly waitsUs: readonly number[];
}

export interface ChurnSample extends ChurnProgress {
  /** The keys that the server has not removed yet. It is NaN for Kvrocks, which does not count them. */
  readonly storedCount: number;
  readonly databaseBytes: number;
  readonly diskReads: number;
}

export interface ChurnSummary {
  readonly writeRate: number;
  readonly getRate: number;
  readonly p99Ms: number;
  /** The stored keys against the live keys. */
  readonly meanRatio: number;
  readonly worstRatio: number;
  readonly meanDatabaseBytes: number;
  /** See `measureGrowth`. */
  readonly growth: number;
  readonly readRate: number;
  /** The keys that were removed in a second. For Kvrocks, these are the keys that became due. */
  readonly removalRate: number;
}

export interface SteadySummary extends ChurnSummary {
  readonly readsPerExpired: number;
  /** The rate of reads shortly before the first expiry, which the GETs and the compactions of new keys cause. */
  readonly baseReadRate: number;
  /** Without the reads of that base. */
  readonly netReadsPerExpired: number;
}

const VALUE_BYTES = 500;
/** The base is measured in this last share of the first TTL, when the server has nearly all its live keys. */
const BASE_SHARE = 1 / 6;

/** Yields the load's progress each second. @throws if a command failed, or a live key was missing. */
export async function* sendChurn(target: LoadTarget, options: ChurnOptions): AsyncGenerator<ChurnProgress> {
  const load = spawn(...commandLineOf(target, { load: "churn", bytes: VALUE_BYTES, ...options }), {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = once(load, "exit");
  try {
    for await (const line of createInterface(load.stdout)) {
      const { Seconds, Written, Gets, Live, WaitsUs, Errors, Misses } = JSON.parse(line);
      if (Errors + Misses > 0) throw new Error(`${target.name}: ${Errors} errors, and ${Misses} missing live keys.`);
      yield { seconds: Seconds, writtenCount: Written, getCount: Gets, liveCount: Live, waitsUs: WaitsUs ?? [] };
    }
    const [code] = await ended;
    if (code !== 0) throw new Error(`The load for ${target.name} ended with ${code}.`);
  } finally {
    load.kill();
  }
}

/** Sums up the time from the first sample to the last. */
export function summarize(samples: readonly ChurnSample[]): ChurnSummary {
  const [first, last] = [present(samples[0], "a sample"), present(samples.at(-1), "a sample")];
  const rateOf = (count: (sample: ChurnSample) => number): number =>
    (count(last) - count(first)) / (last.seconds - first.seconds);
  const ratios = samples.map(({ storedCount, liveCount }) => storedCount / liveCount);
  const sizes = samples.map(({ databaseBytes }) => databaseBytes);
  const waitsUs = samples.slice(1).flatMap((sample) => sample.waitsUs);
  return {
    writeRate: rateOf(({ writtenCount }) => writtenCount),
    getRate: rateOf(({ getCount }) => getCount),
    p99Ms: percentileOf(waitsUs, 99) / 1000,
    meanRatio: meanOf(ratios),
    worstRatio: Math.max(...ratios),
    meanDatabaseBytes: meanOf(sizes),
    growth: measureGrowth(sizes),
    readRate: rateOf(({ diskReads }) => diskReads),
    removalRate: rateOf((one) => one.writtenCount - (Number.isNaN(one.storedCount) ? one.liveCount : one.storedCount)),
  };
}

/** The summary begins a minute after the first expiry, or one TTL after it if that is shorter. */
export function findSteadySeconds(ttl: number): number {
  return ttl + Math.min(60, ttl);
}

/** @param samples one for each second of a whole run. */
export function summarizeSteady(samples: readonly ChurnSample[], ttl: number): SteadySummary {
  const base = summarize(samples.slice(Math.floor((1 - BASE_SHARE) * ttl) - 1, ttl));
  const steady = summarize(samples.slice(findSteadySeconds(ttl) - 1));
  // A server that serves fewer GETs later also reads less for them.
  const baseReadRate = base.readRate * Math.min(1, steady.getRate / base.getRate);
  return {
    ...steady,
    readsPerExpired: steady.readRate / steady.removalRate,
    baseReadRate,
    netReadsPerExpired: (steady.readRate - baseReadRate) / steady.removalRate,
  };
}
