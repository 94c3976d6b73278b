/** Aggregates the nodes' traffic counters into rates and percentiles. Each node may have counted over a different interval. Pure. */

import { DURATION_BOUNDS_MS, DURATION_BUCKETS } from "../../../../node/base/durations.ts";
import type { Traffic } from "../../../../node/meta/api/insight-api.ts";
import type { TrafficCounts } from "../../../../node/meta/api/insight-relay.ts";

export class TrafficSum {
  readonly #rates = { commands: 0, errors: 0, hits: 0, misses: 0 };
  readonly #durations = new Array<number>(DURATION_BUCKETS).fill(0);
  #clients = 0;

  add(counts: TrafficCounts, elapsedMs: number): this {
    const scale = 1000 / elapsedMs;
    for (const field of ["commands", "errors", "hits", "misses"] as const) this.#rates[field] += scale * counts[field];
    for (const [bucket, count] of counts.durations.entries()) (this.#durations[bucket] as number) += scale * count;
    this.#clients += counts.clients;
    return this;
  }

  get traffic(): Traffic {
    const { commands, errors, hits, misses } = this.#rates;
    const at = (share: number) => roundFigure(findPercentileMs(this.#durations, share));
    return {
      commandsPerSecond: roundFigure(commands),
      errorsPerSecond: roundFigure(errors),
      hitsPerSecond: roundFigure(hits),
      missesPerSecond: roundFigure(misses),
      clients: this.#clients,
      latencyMs: this.#durations.some((count) => count > 0) ? { p50: at(0.5), p99: at(0.99), p999: at(0.999) } : null,
    };
  }
}

/**
 * Computes a latency percentile from a histogram.
 * It interpolates within a bucket as Prometheus does, so that the console and the dashboard agree.
 */
function findPercentileMs(counts: readonly number[], share: number): number {
  let left = share * counts.reduce((sum, count) => sum + count, 0);
  let lowerMs = 0;
  for (const [bucket, upperMs] of DURATION_BOUNDS_MS.entries()) {
    const count = counts[bucket] ?? 0;
    if (count > 0 && left <= count) return lowerMs + ((upperMs - lowerMs) * left) / count;
    left -= count;
    lowerMs = upperMs;
  }
  return lowerMs;
}

/** Rounds to an integer from 100 up, and to three significant digits below 100. */
export function roundFigure(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toPrecision(3));
}
