/**
 * The last minutes of a cluster's figures, for the charts. Pure.
 * Invariants: samples are in the order of time, at most MAX_SAMPLES and none older than KEPT_MS before the newest.
 * Each takes 40 bytes for a table.
 */

import type { TableId } from "../../../node/meta/ids.ts";
import type { History } from "../../api/views.ts";
import { listNodeViews } from "./node-views.ts";
import type { Snapshot } from "./snapshot.ts";
import { hasTraffic, indexRates, type Rates } from "./table-rows.ts";

export const MAX_SAMPLES = 600;
const KEPT_MS = 600_000;
/** A little under a second, so that a page that polls once a second loses no sample. */
const SPACING_MS = 900;
/** Nothing is drawn between samples that are further apart. */
const GAP_MS = 5000;

/** Commands, errors, p50, p99 and size. NaN is a figure that is not known. */
const WIDTH = 5;

interface Sample {
  readonly atMs: number;
  readonly memoryBytes: number;
  /** The cluster's row, then one for each table. */
  readonly rows: Float64Array;
  /** Shared by samples while the tables stay the same. */
  readonly rowOf: ReadonlyMap<TableId, number>;
}

export class HistoryBook {
  #samples: Sample[] = [];

  /** Ignores a snapshot that follows the last one too closely. */
  add(snapshot: Snapshot, atMs: number): void {
    const last = this.#samples.at(-1);
    if (snapshot.status.isSettling || (last !== undefined && Math.abs(atMs - last.atMs) < SPACING_MS)) return;
    // Samples from the future are left over from before the clock was set back.
    const kept = this.#samples.filter((sample) => sample.atMs < atMs && atMs - sample.atMs <= KEPT_MS);
    this.#samples = [...kept.slice(1 - MAX_SAMPLES), takeSample(snapshot, atMs, last)];
  }

  /** Of the table, or of the whole cluster. */
  read(table?: TableId): History {
    const points = this.#samples.flatMap((sample, index) => {
      const previousMs = this.#samples[index - 1]?.atMs ?? sample.atMs;
      const point = { atMs: sample.atMs, sample };
      return sample.atMs - previousMs > GAP_MS ? [{ atMs: previousMs + 1000, sample: undefined }, point] : [point];
    });
    const column = (field: number) =>
      points.map(({ sample }) => {
        const row = table === undefined ? 0 : sample?.rowOf.get(table);
        return round(row === undefined ? undefined : sample?.rows[row * WIDTH + field]);
      });
    return {
      timesMs: points.map(({ atMs }) => atMs),
      opsPerSecond: column(0),
      errorsPerSecond: column(1),
      p50Ms: column(2),
      p99Ms: column(3),
      diskBytes: column(4),
      memoryBytes: points.map(({ sample }) => round(table === undefined ? sample?.memoryBytes : undefined)),
    };
  }
}

function takeSample(snapshot: Snapshot, atMs: number, last: Sample | undefined): Sample {
  const { tables, live } = snapshot;
  const nodes = listNodeViews(snapshot);
  const sum = (field: "opsPerSecond" | "memoryBytes" | "diskBytes") =>
    nodes.reduce((total, node) => total + (node[field] ?? 0), 0);
  const ratesOf = indexRates(live);
  const rows = new Float64Array((1 + tables.length) * WIDTH);
  rows.set(toRow(hasTraffic(live) ? live.total : undefined, sum("diskBytes")));
  // Nodes before 0.3.0 report this figure too.
  rows[0] = sum("opsPerSecond");
  for (const [index, { name, bytes }] of tables.entries()) rows.set(toRow(ratesOf(name), bytes), (1 + index) * WIDTH);
  const isSame =
    last?.rowOf.size === tables.length && tables.every(({ id }, index) => last.rowOf.get(id) === 1 + index);
  const rowOf = isSame ? last.rowOf : new Map(tables.map(({ id }, index) => [id, 1 + index]));
  return { atMs, memoryBytes: sum("memoryBytes"), rows, rowOf };
}

function toRow(rates: Rates | undefined, bytes: number): number[] {
  const figures = [rates?.commandsPerSecond, rates?.errorsPerSecond, rates?.latencyMs?.p50, rates?.latencyMs?.p99];
  return [...figures.map((figure) => figure ?? Number.NaN), bytes];
}

function round(figure: number | undefined): number | null {
  return figure === undefined || Number.isNaN(figure) ? null : Math.round(figure * 1000) / 1000;
}
