/**
 * The last minutes of a cluster's figures, for the charts. Pure.
 * Invariants: samples are sorted by time, and there are at most MAX_SAMPLES.
 * No sample is more than KEPT_MS older than the newest. A sample takes 36 bytes for each table and each node.
 */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import { isMetered } from "../../../node/meta/tables/table-quota.ts";
import type { History } from "../../api/views.ts";
import { EvictionMeter } from "./eviction-meter.ts";
import { listNodeViews } from "./node-views.ts";
import type { Snapshot } from "./snapshot.ts";
import { hasTraffic, indexRates, type Rates } from "./table-rows.ts";

export const MAX_SAMPLES = 600;
const KEPT_MS = 600_000;
/** The minimum time between samples. It is a little under a second, so that a page that polls once a second loses no sample. */
const SPACING_MS = 900;
/** The charts show a gap between two samples that are further apart than this. */
const GAP_MS = 5000;

type Column = Exclude<keyof History, "timesMs">;
type Figures = { readonly [column in Column]?: number | null | undefined };
/**
 * Identifies what a row of figures describes: the cluster, a table or a node.
 * The ids cannot collide, because a table's id is a number and a node's id is 32 hex digits.
 */
type Subject = "cluster" | TableId | NodeId;

const COLUMNS = [
  "opsPerSecond",
  "errorsPerSecond",
  "p50Ms",
  "p99Ms",
  "memoryBytes",
  "diskBytes",
  "clients",
  "hitShare",
  "evictionsPerSecond",
] as const satisfies Column[];

interface Sample {
  readonly atMs: number;
  /** A flat matrix of figures. It has a row of COLUMNS for the cluster, for each node and for each table. NaN means unknown. */
  readonly rows: Float32Array;
  /**
   * Maps the cluster, each table and each node to its row in `rows`.
   * To save memory, samples share this map while it is unchanged.
   */
  readonly rowOf: ReadonlyMap<Subject, number>;
}

export class HistoryBook {
  readonly #evictions = new EvictionMeter();
  #samples: Sample[] = [];

  /**
   * Records a sample. It is skipped if the last one is less than SPACING_MS old,
   * or if a new manager has not yet heard from the nodes.
   */
  add(snapshot: Snapshot, atMs: number): void {
    const last = this.#samples.at(-1);
    if (snapshot.status.isSettling || (last !== undefined && Math.abs(atMs - last.atMs) < SPACING_MS)) return;
    // Drop old samples. Also drop samples in the future, which were taken before the clock was set back.
    const kept = this.#samples.filter((sample) => sample.atMs < atMs && atMs - sample.atMs <= KEPT_MS);
    const figures = listFigures(snapshot, this.#evictions.measure(snapshot.nodes, atMs));
    this.#samples = [...kept.slice(1 - MAX_SAMPLES), packSample(figures, atMs, last)];
  }

  read(subject: Subject = "cluster"): History {
    const points = this.#samples.flatMap((sample, index) => {
      const previousMs = this.#samples[index - 1]?.atMs ?? sample.atMs;
      const point = { atMs: sample.atMs, sample };
      return sample.atMs - previousMs > GAP_MS ? [{ atMs: previousMs + 1000, sample: undefined }, point] : [point];
    });
    const readColumn = (field: number) =>
      points.map(({ sample }) => {
        const row = sample?.rowOf.get(subject);
        return round(row === undefined ? undefined : sample?.rows[row * COLUMNS.length + field]);
      });
    const columns = Object.fromEntries(COLUMNS.map((column, field) => [column, readColumn(field)]));
    return { timesMs: points.map(({ atMs }) => atMs), ...(columns as Record<(typeof COLUMNS)[number], number[]>) };
  }
}

function listFigures(snapshot: Snapshot, evictions: ReadonlyMap<TableId, number>): [Subject, Figures][] {
  const { tables, live } = snapshot;
  const nodes = listNodeViews(snapshot);
  const ratesOf = indexRates(live);
  const traffic = new Map(live?.nodes.map((node) => [node.id as string, node.traffic ?? undefined]));
  const loads = new Map(snapshot.nodes.map((node) => [node.id as string, node.load]));
  // For the cluster's throughput, count each command once, on the node that received it from the client.
  const received = nodes
    .filter(({ opsPerSecond }) => opsPerSecond !== null)
    .map(({ id }) => traffic.get(id)?.commandsPerSecond ?? loads.get(id)?.opsPerSecond ?? null);
  const cluster: Figures = {
    ...readRates(hasTraffic(live) ? live.total : undefined),
    opsPerSecond: sumKnown(received),
    memoryBytes: sumKnown(nodes.map(({ memoryBytes }) => memoryBytes)),
    diskBytes: sumKnown(nodes.map(({ diskBytes }) => diskBytes)),
  };
  return [
    ["cluster", cluster],
    ...nodes.map(({ id, opsPerSecond, memoryBytes, diskBytes }): [Subject, Figures] => [
      id as NodeId,
      { ...readRates(traffic.get(id)), opsPerSecond, memoryBytes, diskBytes },
    ]),
    ...tables.map(({ id, name, bytes, isCountPartial, spec }): [Subject, Figures] => {
      const rates = ratesOf(name);
      const evictionsPerSecond = isMetered(spec.quota) ? evictions.get(id) : 0;
      const hitShare = rates?.lookupsPerSecond ? rates.hitsPerSecond / rates.lookupsPerSecond : null;
      const diskBytes = isCountPartial ? null : bytes;
      return [id, { ...readRates(rates), diskBytes, clients: rates?.clients, hitShare, evictionsPerSecond }];
    }),
  ];
}

function readRates(rates: Pick<Rates, "commandsPerSecond" | "errorsPerSecond" | "latencyMs"> | undefined): Figures {
  return {
    opsPerSecond: rates?.commandsPerSecond,
    errorsPerSecond: rates?.errorsPerSecond,
    p50Ms: rates?.latencyMs?.p50,
    p99Ms: rates?.latencyMs?.p99,
  };
}

function sumKnown(figures: readonly (number | null)[]): number | null {
  const known = figures.filter((figure) => figure !== null);
  return known.length === 0 ? null : known.reduce((sum, figure) => sum + figure);
}

function packSample(figures: readonly [Subject, Figures][], atMs: number, last: Sample | undefined): Sample {
  const rows = Float32Array.from(figures.flatMap(([, row]) => COLUMNS.map((column) => row[column] ?? Number.NaN)));
  const isSame =
    last?.rowOf.size === figures.length && figures.every(([subject], index) => last.rowOf.get(subject) === index);
  return { atMs, rows, rowOf: isSame ? last.rowOf : new Map(figures.map(([subject], index) => [subject, index])) };
}

function round(figure: number | undefined): number | null {
  return figure === undefined || Number.isNaN(figure) ? null : Math.round(figure * 1000) / 1000;
}
