/** Measures the traffic of this node's clients since the managers last asked, in total and by table. */

import { type Clock, delay } from "../../base/clock.ts";
import type { CommandCounts } from "../../calls/command-counts.ts";
import type { AnswerOf, TrafficCounts } from "../../meta/api/insight-relay.ts";
import type { TableId } from "../../meta/ids.ts";

/** If the last reading is older than this, it is discarded, and the traffic is measured over the next FIRST_SPAN_MS. */
const MAX_AGE_MS = 5000;
const FIRST_SPAN_MS = 250;

export interface TrafficSources {
  readonly clock: Clock;
  readonly totals: CommandCounts;
  readonly tables: () => readonly { readonly id: TableId; readonly counts: CommandCounts }[];
  readonly lookupsOf: (table: TableId) => { readonly hits: number; readonly misses: number };
  readonly clientsByTable: () => ReadonlyMap<TableId, number>;
}

/** Counts since the node's start. */
type Totals = Omit<TrafficCounts, "clients">;

interface Reading {
  readonly atMs: number;
  readonly total: Totals;
  readonly tables: ReadonlyMap<TableId, Totals>;
}

const NOTHING: Totals = { commands: 0, errors: 0, hits: 0, misses: 0, durations: [] };

export class TrafficMeter {
  readonly #sources: TrafficSources;
  #last: Reading | undefined;

  constructor(sources: TrafficSources) {
    this.#sources = sources;
  }

  async measure(signal: AbortSignal): Promise<AnswerOf<"live">> {
    const { clock, clientsByTable } = this.#sources;
    const before = this.#last && clock.monotonicMs() - this.#last.atMs < MAX_AGE_MS ? this.#last : this.#read();
    const shortMs = before.atMs + FIRST_SPAN_MS - clock.monotonicMs();
    if (shortMs > 0) await delay(clock, shortMs, signal);
    const now = this.#read();
    this.#last = now;
    const clients = clientsByTable();
    const tables = [...now.tables]
      .map(([id, totals]): [TableId, TrafficCounts] => [
        id,
        subtract(totals, before.tables.get(id) ?? NOTHING, clients.get(id) ?? 0),
      ])
      .filter(([, one]) => one.commands + one.errors + one.hits + one.misses + one.clients > 0);
    const sum = (field: "hits" | "misses") => tables.reduce((total, [, one]) => total + one[field], 0);
    const clientCount = clients.values().reduce((total, count) => total + count, 0);
    const total = { ...subtract(now.total, before.total, clientCount), hits: sum("hits"), misses: sum("misses") };
    return { kind: "live", elapsedMs: now.atMs - before.atMs, total, tables };
  }

  #read(): Reading {
    const { clock, totals, tables, lookupsOf } = this.#sources;
    return {
      atMs: clock.monotonicMs(),
      total: readTotals(totals, NOTHING),
      tables: new Map(tables().map(({ id, counts }) => [id, readTotals(counts, lookupsOf(id))])),
    };
  }
}

/** Returns the current counters. MOVED replies are routing, so they do not count as errors. */
function readTotals(counts: CommandCounts, { hits, misses }: Pick<Totals, "hits" | "misses">): Totals {
  const errors = counts.errors() - counts.errors("redirect");
  return { commands: counts.commands(), errors, hits, misses, durations: [...counts.latency().counts] };
}

function subtract(after: Totals, before: Totals, clients: number): TrafficCounts {
  const grown = (field: "commands" | "errors" | "hits" | "misses") => Math.max(0, after[field] - before[field]);
  const durations = after.durations.map((count, bucket) => Math.max(0, count - (before.durations[bucket] ?? 0)));
  durations.length = durations.findLastIndex((count) => count > 0) + 1;
  return {
    commands: grown("commands"),
    errors: grown("errors"),
    hits: grown("hits"),
    misses: grown("misses"),
    clients,
    durations,
  };
}
