/**
 * The latency monitor behind the LATENCY command. It records events that took at least `latency-monitor-threshold`, and keeps the
 * worst duration per event type and second. Like the slow log, it is kept per table on the node that the client is connected to.
 */

import type { Clock } from "../../base/clock.ts";
import type { TableId } from "../../meta/ids.ts";
import type { LatencyEventsView, LatencySample } from "../commands/session.ts";

/** The number of samples kept per event type, as in Redis. */
export const MAX_SAMPLES = 160;

interface Series {
  /** The oldest first. */
  readonly samples: LatencySample[];
  worstMs: number;
}

export class LatencyEvents {
  /** Events that take at least this long are recorded. Infinity means that the latency monitor is off. */
  thresholdMs = Number.POSITIVE_INFINITY;
  readonly #clock: Clock;
  readonly #tables = new Map<TableId, Map<string, Series>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(table: TableId, event: string, elapsedMs: number): void {
    if (elapsedMs < this.thresholdMs) return;
    const events = this.#tables.get(table) ?? new Map<string, Series>();
    const series = events.get(event) ?? { samples: [], worstMs: 0 };
    this.#tables.set(table, events.set(event, series));
    const { samples } = series;
    const timeSeconds = Math.floor(this.#clock.wallMs() / 1000);
    const beforeMs = samples.at(-1)?.timeSeconds === timeSeconds ? (samples.pop() as LatencySample).durationMs : 0;
    const durationMs = Math.max(beforeMs, Math.floor(elapsedMs));
    series.worstMs = Math.max(series.worstMs, durationMs);
    if (samples.push({ timeSeconds, durationMs }) > MAX_SAMPLES) samples.shift();
  }

  keepTables(exists: (table: TableId) => boolean): void {
    for (const table of this.#tables.keys()) if (!exists(table)) this.#tables.delete(table);
  }

  viewOf(tableOf: () => TableId): LatencyEventsView {
    const own = () => this.#tables.get(tableOf()) ?? new Map<string, Series>();
    return {
      list: own,
      reset: (event) => own().delete(event),
      isOn: () => this.thresholdMs !== Number.POSITIVE_INFINITY,
    };
  }
}
