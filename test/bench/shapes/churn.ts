/** Runs the expiring-keys load of ../beyond-memory/churn.go, and summarizes the samples that are taken each second. */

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

/** The load generator's cumulative counters, which it reports once per second. */
export interface ChurnProgress {
  readonly seconds: number;
  readonly writtenCount: number;
  readonly getCount: number;
  /** The number of keys that were written less than one TTL ago. */
  readonly liveCount: number;
  /** The duration of each GET in the last second. */
  readonly waitsUs: readonly number[];
}

export interface ChurnSample extends ChurnProgress {
  /**
   * The number of keys on the server, including expired keys that it has not removed yet.
   * NaN for Kvrocks, which has no such count.
   */
  readonly storedCount: number;
  readonly databaseBytes: number;
  readonly diskReads: number;
}

export interface ChurnSummary {
  readonly writeRate: number;
  readonly getRate: number;
  readonly p99Ms: number;
  /** The number of stored keys divided by the number of unexpired keys: the mean and the maximum over the samples. */
  readonly meanRatio: number;
  readonly worstRatio: number;
  readonly meanDatabaseBytes: number;
  /** The growth of the database's size, as computed by `measureGrowth`. */
  readonly growth: number;
  readonly readRate: number;
  /** The keys removed per second. For Kvrocks, which does not report removals, the keys that expired per second. */
  readonly removalRate: number;
}

export interface SteadySummary extends ChurnSummary {
  readonly readsPerExpired: number;
  /** The baseline: disk reads per second just before the first key expires. Only GETs and compactions of new keys cause them. */
  readonly baseReadRate: number;
  /** The disk reads per expired key, after subtracting `baseReadRate`. */
  readonly netReadsPerExpired: number;
}

const VALUE_BYTES = 500;
/** The baseline read rate is measured over this final fraction of the first TTL period, when nearly all live keys are present. */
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

/** Summarizes the period from the first sample to the last. */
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

/**
 * Returns the second at which the steady state begins: one minute after the first expiry, or one TTL after it if that is sooner.
 */
export function findSteadySeconds(ttl: number): number {
  return ttl + Math.min(60, ttl);
}

/** Summarizes the steady state. `samples` must have one entry for each second of the whole run. */
export function summarizeSteady(samples: readonly ChurnSample[], ttl: number): SteadySummary {
  const base = summarize(samples.slice(Math.floor((1 - BASE_SHARE) * ttl) - 1, ttl));
  const steady = summarize(samples.slice(findSteadySeconds(ttl) - 1));
  // Scale the baseline down if the server handles fewer GETs in the steady state, because fewer GETs cause fewer reads.
  const baseReadRate = base.readRate * Math.min(1, steady.getRate / base.getRate);
  return {
    ...steady,
    readsPerExpired: steady.readRate / steady.removalRate,
    baseReadRate,
    netReadsPerExpired: (steady.readRate - baseReadRate) / steady.removalRate,
  };
}
