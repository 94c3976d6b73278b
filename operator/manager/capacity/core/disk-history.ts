/**
 * One node's use of its disk over time, and the forecast from it (docs/decisions/0063-automatic-capacity.md). Pure.
 * Invariants: a restart, a copy, a resized volume or a gap in the reports counts neither as growth nor as time.
 * A short observation never predicts the distant future. All times are the manager's monotonic ones.
 */

import { DAY_SECONDS, type DiskForecast } from "../../../../node/meta/reports/disk-forecast.ts";
import { MAX_STEP_MS, type Slope, Trend } from "./trend.ts";

const DAY_MS = DAY_SECONDS * 1000;
/** A period predicts at most this many times its own length, so that a short burst of writes means nothing. */
const REACH = 30;
/** The longest known period predicts up to `MAX_REACH_MS` once it is this long. */
const SETTLED_MS = 6 * 3_600_000;
const MAX_REACH_MS = 365 * DAY_MS;
/** One compaction can outlast a period shorter than this. Such a period counts only as far as the tables have grown. */
const COMPACTION_MS = 3_600_000;
/** Disk bytes for each byte of a table: its log, its SST files, and the other replicas of `pika up` on the same disk. */
const MAX_AMPLIFICATION = 16;
/** ZFS and others report a size that varies a little with their contents. */
const RESIZE_SHARE = 0.01;

export interface DiskSample {
  readonly atMs: number;
  readonly startId: string;
  readonly sizeBytes: number;
  readonly availableBytes: number;
  /** Whether the node sends or receives a copy of a slot. */
  readonly isCopying: boolean;
}

export class DiskHistory {
  readonly #trend = new Trend();
  #last: DiskSample | undefined;

  /** A sample that is no newer than the last one is ignored. */
  record(sample: DiskSample): void {
    const last = this.#last;
    if (last !== undefined && sample.atMs <= last.atMs) return;
    this.#last = sample;
    if (last === undefined || !isComparable(last, sample)) return;
    this.#trend.add(last.availableBytes - sample.availableBytes, sample.atMs - last.atMs);
  }

  /**
   * The earliest time that any period predicts. Undefined if the disk is not filling, or too little is known.
   * @param roomBytes what the node may still write.
   * @param tableSlopes the growth of all tables of the cluster.
   */
  forecast(roomBytes: number, tableSlopes: readonly Slope[]): DiskForecast | undefined {
    const slopes = this.#trend.slopes();
    const credible = slopes.flatMap((disk, i) => {
      const { periodMs } = disk;
      const perMs = findRate(
        disk,
        tableSlopes.find((slope) => slope.periodMs === periodMs),
      );
      const reachMs = periodMs >= SETTLED_MS && i === slopes.length - 1 ? MAX_REACH_MS : REACH * periodMs;
      return perMs > 0 && roomBytes / perMs <= reachMs ? [{ periodMs, perMs }] : [];
    });
    const [fastest] = credible.sort((a, b) => b.perMs - a.perMs);
    if (fastest === undefined) return undefined;
    return {
      bytesPerDay: Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(fastest.perMs * DAY_MS)),
      fullInSeconds: Math.ceil(roomBytes / fastest.perMs / 1000),
      basisSeconds: fastest.periodMs / 1000,
    };
  }
}

/**
 * The bytes per ms by which the disk fills. A disk fills in steps, as memtables are flushed and log segments are removed.
 * The tables' sizes follow the writes at once, so they show whether the growth of a short period goes on.
 */
function findRate({ periodMs, steadyPerMs, netPerMs }: Slope, tables: Slope | undefined): number {
  if (periodMs > COMPACTION_MS) return steadyPerMs;
  const isShort = periodMs < COMPACTION_MS;
  const diskPerMs = isShort && tables?.steadyPerMs ? Math.max(steadyPerMs, netPerMs) : steadyPerMs;
  const writtenPerMs = Math.min(diskPerMs, MAX_AMPLIFICATION * (tables?.meanPerMs ?? 0));
  return writtenPerMs * (tables?.pace ?? 1) + (isShort ? 0 : diskPerMs - writtenPerMs);
}

function isComparable(before: DiskSample, after: DiskSample): boolean {
  return (
    before.startId === after.startId &&
    after.atMs - before.atMs <= MAX_STEP_MS &&
    Math.abs(after.sizeBytes - before.sizeBytes) <= RESIZE_SHARE * before.sizeBytes &&
    !before.isCopying &&
    !after.isCopying
  );
}
