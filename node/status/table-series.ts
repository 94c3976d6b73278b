/**
 * Computes the per-table metrics. Only the top `limit` tables get their own series. The rest are summed in the series `(other)`.
 *
 * Invariants
 * 1. At each update, the increase of a table's counters is added to exactly one series: either its own or `(other)`.
 *    So no counter decreases when a table enters or leaves the top, and the rates of all series add up to the node's rate.
 * 2. A deleted table is forgotten at the next update.
 */

import { DurationHistogram, type Durations } from "../base/durations.ts";
import type { Steps } from "../base/steps.ts";
import { CommandCounts } from "../calls/command-counts.ts";
import { LedSlots } from "../member/slot-census.ts";
import { KeyspaceCounts } from "../shard/keyspace-counts.ts";
import { type RankedTable, rankTables } from "./core/table-ranking.ts";

/** The metric label for the sum of all tables that have no series of their own. It is not a valid table name. */
export const OTHER_TABLES = "(other)";
export const STEP_TABLES = 128;
/**
 * The ranking of tables treats the time between two scrapes as at least this long.
 * Otherwise a few commands between two quick scrapes would look like a high rate.
 */
const LEAST_ROUND_MS = 10_000;
const NO_DURATIONS: Durations = new DurationHistogram();

/**
 * A table's current statistics. The counter objects stay the same across updates,
 * unless the table is recreated under the same name.
 */
export interface TableSample {
  readonly name: string;
  readonly commands: CommandCounts;
  readonly keyspace: KeyspaceCounts;
  /** The table's commit latencies. Undefined unless it is a consistent table. */
  readonly commits: Durations | undefined;
  readonly led: LedSlots | undefined;
  /** The longest expiry lag of the table's replicas on this node, including followers. */
  readonly expiryLagMs: number;
  readonly clientCount: number;
  /** The command thread's time charged to the table since the node started. */
  readonly threadMs: number;
}

class Counters {
  readonly commands = new CommandCounts();
  readonly keyspace = new KeyspaceCounts();
  commits: DurationHistogram | undefined;
  threadMs = 0;

  addDifference(after: TableSample, before: Counters): void {
    this.commands.addDifference(after.commands, before.commands);
    this.keyspace.hits += after.keyspace.hits - before.keyspace.hits;
    this.keyspace.misses += after.keyspace.misses - before.keyspace.misses;
    this.keyspace.expiredKeys += after.keyspace.expiredKeys - before.keyspace.expiredKeys;
    this.threadMs += after.threadMs - before.threadMs;
    if (after.commits === undefined) return;
    this.commits ??= new DurationHistogram();
    this.commits.addDifference(after.commits, before.commits ?? NO_DURATIONS);
  }

  copyFrom(other: TableSample): void {
    this.commands.copyFrom(other.commands);
    Object.assign(this.keyspace, other.keyspace);
    this.threadMs = other.threadMs;
    if (other.commits === undefined) return;
    this.commits = new DurationHistogram();
    this.commits.addDifference(other.commits, NO_DURATIONS);
  }
}

/** The metric values for one value of the `table` label. */
export class TableRow extends Counters {
  readonly name: string;
  led = new LedSlots();
  expiryLagMs = 0;
  clientCount = 0;

  constructor(name: string) {
    super();
    this.name = name;
  }

  resetGauges(): void {
    this.led = new LedSlots();
    this.expiryLagMs = 0;
    this.clientCount = 0;
  }
}

interface KnownTable extends RankedTable {
  sample: TableSample;
  measures: readonly number[];
  /** The table's counters at the last update. `seenTotals` has the three totals that the ranking uses. */
  seen: Counters;
  seenTotals: readonly [commands: number, errors: number, busyMs: number];
  /** The values of the table's own metric series. Undefined until the table first ranks among the top tables. */
  row: TableRow | undefined;
}

export class TableSeries {
  /** The most tables that get their own metric series, from the option `metricsTables`. */
  limit: number;
  /** The metric rows from the last `update`, one for each top table. If there are more tables, a final row `(other)` sums them. */
  rows: readonly TableRow[] = [];
  aggregatedCount = 0;
  readonly #other = new TableRow(OTHER_TABLES);
  #known = new Map<string, KnownTable>();
  #updatedMs: number | undefined;

  constructor(limit: number) {
    this.limit = limit;
  }

  /** Ranks the tables by `samples`, and rebuilds `rows`. One update must finish before the next starts. */
  *update(samples: Iterable<TableSample>, nowMs: number): Steps {
    const known = new Map<string, KnownTable>();
    for (const sample of samples) {
      known.set(sample.name, this.#measure(sample));
      if (known.size % STEP_TABLES === 0) yield;
    }
    const tables = [...known.values()];
    const elapsedMs = nowMs - (this.#updatedMs ?? nowMs);
    rankTables(tables, { limit: this.limit, elapsedMs, leastTotals: leastTotalsOf(elapsedMs) });
    this.#known = known;
    this.#updatedMs = nowMs;
    const rows: TableRow[] = [];
    this.#other.resetGauges();
    for (const [i, table] of tables.entries()) {
      if (i % STEP_TABLES === 0 && tables.length >= STEP_TABLES) yield;
      const row = table.isChosen ? ownRowOf(table) : this.#other;
      if (table.isChosen) rows.push(row);
      addTo(row, table);
    }
    this.aggregatedCount = tables.length - rows.length;
    this.rows = this.aggregatedCount > 0 ? [...rows, this.#other] : rows;
  }

  #measure(sample: TableSample): KnownTable {
    const before = this.#known.get(sample.name);
    // A different `commands` object means that the table is new, or was recreated since the last update.
    // Its counters then start from zero. A recreated table keeps the score and the metric series of its predecessor.
    const table: KnownTable =
      before?.sample.commands === sample.commands
        ? before
        : { score: 0, isChosen: false, row: undefined, ...before, sample, measures: [], ...nothingSeen() };
    const [commands, errors, busyMs] = totalsOf(sample.commands);
    const [seenCommands, seenErrors, seenBusyMs] = table.seenTotals;
    const { led, clientCount } = sample;
    table.sample = sample;
    table.seenTotals = [commands, errors, busyMs];
    table.measures = [
      commands - seenCommands,
      errors - seenErrors,
      busyMs - seenBusyMs,
      led?.sizeBytes ?? 0,
      clientCount,
      Math.max(led?.lagMs ?? 0, led?.commitLagMs ?? 0),
      sample.threadMs - table.seen.threadMs,
      sample.expiryLagMs,
    ];
    return table;
  }
}

/**
 * Returns a floor for the node-wide total of each measure, so that a tiny load on an idle node is not ranked as a large share.
 * The floors, in the order of `measures`, are:
 * - per elapsed second: 100 commands, 10 errors and 100 ms of latency
 * - 1 MiB of data, 100 clients and a lag of 10 s
 * - 10 % of the command thread's time
 * - an expiry lag of 10 min.
 */
function leastTotalsOf(elapsedMs: number): readonly number[] {
  const seconds = Math.max(LEAST_ROUND_MS, elapsedMs) / 1000;
  return [100 * seconds, 10 * seconds, 100 * seconds, 1024 * 1024, 100, 10_000, 100 * seconds, 600_000];
}

function nothingSeen(): Pick<KnownTable, "seen" | "seenTotals"> {
  return { seen: new Counters(), seenTotals: [0, 0, 0] };
}

function totalsOf(counts: CommandCounts): KnownTable["seenTotals"] {
  return [counts.commands(), counts.errors() - counts.errors("redirect"), counts.latency().sumMs];
}

function ownRowOf(table: KnownTable): TableRow {
  table.row ??= new TableRow(table.sample.name);
  table.row.resetGauges();
  return table.row;
}

function addTo(row: TableRow, { sample, seen }: KnownTable): void {
  row.addDifference(sample, seen);
  seen.copyFrom(sample);
  if (sample.led !== undefined) row.led.add(sample.led);
  row.expiryLagMs = Math.max(row.expiryLagMs, sample.expiryLagMs);
  row.clientCount += sample.clientCount;
}
