/** Averages the engine's counters of reads for the heartbeat, and finds the work that reads most. Pure. */

import type { Reader } from "../engine/reads/readers.ts";
import type { TableId } from "../meta/ids.ts";
import type { ReadReport } from "../meta/reports/read-report.ts";

const AVERAGE_MS = 30_000;

/** The counters are totals since the node started. */
export interface ReadSample {
  readonly nowMs: number;
  readonly hits: number;
  readonly misses: number;
  readonly readers: readonly Reader[];
  readonly hasBacklog: boolean;
  readonly isDelayingWrites: boolean;
}

/** The growth of a counter, in which older growth fades away. */
class RecentGrowth {
  #total = 0;
  #recent = 0;

  update(total: number, keptShare: number): number {
    this.#recent = keptShare * this.#recent + (total - this.#total);
    this.#total = total;
    return this.#recent;
  }
}

class RecentReads {
  readonly #readMs = new RecentGrowth();
  readonly #readCount = new RecentGrowth();
  readonly #overwriteCount = new RecentGrowth();

  /** Returns the reader's recent time, and the part of it that overwrites took. */
  update(reader: Reader, keptShare: number): { readonly readMs: number; readonly overwriteMs: number } {
    const readMs = this.#readMs.update(reader.readMs, keptShare);
    const readCount = this.#readCount.update(reader.readCount, keptShare);
    const overwriteCount = this.#overwriteCount.update(reader.overwriteCount, keptShare);
    return { readMs, overwriteMs: readCount > 0 ? (readMs * overwriteCount) / readCount : 0 };
  }
}

export class ReadLoad {
  readonly #hits = new RecentGrowth();
  readonly #misses = new RecentGrowth();
  readonly #reads = new WeakMap<Reader, RecentReads>();
  #backlogShare = 0;
  #lastMs: number | undefined;
  #delayedAtMs = Number.NEGATIVE_INFINITY;

  report(sample: ReadSample): ReadReport {
    const { nowMs } = sample;
    const keptShare = Math.exp(((this.#lastMs ?? nowMs) - nowMs) / AVERAGE_MS);
    this.#lastMs = nowMs;
    this.#backlogShare += (Number(sample.hasBacklog) - this.#backlogShare) * (1 - keptShare);
    if (sample.isDelayingWrites) this.#delayedAtMs = nowMs;
    const hits = this.#hits.update(sample.hits, keptShare);
    const lookups = hits + this.#misses.update(sample.misses, keptShare);
    let [totalMs, mainMs] = [0, 0];
    let main: Reader | undefined;
    const overwriteMsByTable = new Map<TableId, number>();
    for (const reader of sample.readers) {
      const recent = this.#reads.getOrInsertComputed(reader, () => new RecentReads());
      const { readMs, overwriteMs } = recent.update(reader, keptShare);
      const table = reader.table as TableId | undefined;
      if (table !== undefined && overwriteMs > 0)
        overwriteMsByTable.set(table, (overwriteMsByTable.get(table) ?? 0) + overwriteMs);
      totalMs += readMs;
      if (readMs > mainMs) [main, mainMs] = [reader, readMs];
    }
    const inFlight = Math.round((10 * totalMs) / AVERAGE_MS) / 10;
    const percent = Math.round((100 * mainMs) / totalMs);
    const [overwrites] = [...overwriteMsByTable]
      .map(([table, overwriteMs]) => ({ table, percent: Math.round((100 * overwriteMs) / totalMs) }))
      .sort((a, b) => b.percent - a.percent);
    return {
      inFlight,
      backlogPercent: Math.round(100 * this.#backlogShare),
      ...(lookups >= 1 && { hitPercent: Math.round((1000 * hits) / lookups) / 10 }),
      ...(main && inFlight > 0 && { main: { kind: main.kind, table: main.table as TableId | undefined, percent } }),
      ...(overwrites && inFlight > 0 && overwrites.percent > 0 && { overwrites }),
      ...(nowMs - this.#delayedAtMs < AVERAGE_MS && { hasDelayedWrites: true }),
    };
  }
}
