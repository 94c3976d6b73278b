/** Uncached data and fixed-rate clients, for scenarios that load a cluster's disks while using little CPU. */

import { randomBytes, randomInt } from "node:crypto";
import { onTestFinished } from "vitest";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { ProcessCluster } from "../processes/process-cluster.ts";

const clock = new SystemClock({ keepsAlive: true });
const KEY_COUNT = 12_000;
/** RocksDB stores values of this size in blob files, so each key costs its own disk read. */
export const COLD_VALUE_BYTES = 4096;
/** Node flags for a cache that holds only a small share of the keys that `fillColdKeys` writes. */
export const SMALL_CACHE = ["--cache-bytes", "8Mi"];

export function drawColdKey(): string {
  return `key:${randomInt(KEY_COUNT)}`;
}

/** Fills the table `default`, and restarts the nodes, which empties their caches and memtables. */
export async function fillColdKeys(cluster: ProcessCluster): Promise<void> {
  const [leader = "", ...others] = await cluster.byLeads();
  await cluster.at(leader, async (redis) => {
    for (let first = 0; first < KEY_COUNT; first += 100)
      await Promise.all(
        Array.from({ length: 100 }, (_, i) => redis.set(`key:${first + i}`, randomBytes(COLD_VALUE_BYTES))),
      );
    await redis.wait(others.length, 0);
  });
  await cluster.end("SIGTERM", [leader, ...others]);
  await cluster.bringBack(leader, ...others);
}

/** Repeats a step until `stop` or the end of the test, and measures the gaps between its successes. */
export class Repeater {
  successCount = 0;
  errorCount = 0;
  #succeededMs = clock.monotonicMs();
  #longestGapMs = 0;
  #isStopped = false;

  /** @param periodMs the minimum time between the starts of two steps. */
  static start(periodMs: number, step: () => Promise<unknown>): Repeater {
    const repeater = new Repeater();
    onTestFinished(() => repeater.stop());
    void repeater.#run(periodMs, step);
    return repeater;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns the longest time without a success since the last call, including the time since the latest success. */
  takeLongestGapMs(): number {
    const gapMs = Math.max(this.#longestGapMs, clock.monotonicMs() - this.#succeededMs);
    this.#longestGapMs = 0;
    return Math.round(gapMs);
  }

  async #run(periodMs: number, step: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped)
      await Promise.all([step().then(this.#noteSuccess, () => this.errorCount++), delay(clock, periodMs)]);
  }

  readonly #noteSuccess = (): void => {
    this.successCount++;
    this.#longestGapMs = Math.max(this.#longestGapMs, clock.monotonicMs() - this.#succeededMs);
    this.#succeededMs = clock.monotonicMs();
  };
}
