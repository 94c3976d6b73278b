/**
 * Tracks one node's disk usage, and forecasts when the disk will be full (docs/decisions/0063-capacity-and-replacement.md#automatic-capacity). Pure.
 * The trend ignores any interval with a restart, a slot copy, a volume resize or missing reports.
 * The shorter the observed period, the less far the forecast looks ahead.
 * All times are from the manager's monotonic clock.
 */

import { DAY_SECONDS, type DiskForecast } from "../../../../node/meta/reports/disk-forecast.ts";
import { MAX_STEP_MS, type Slope, Trend } from "./trend.ts";

const DAY_MS = DAY_SECONDS * 1000;
/**
 * A forecast looks ahead at most this many times as long as the growth was observed: 30 minutes for one minute of growth.
 * This keeps a short burst of writes from predicting a full disk.
 */
const REACH = 30;
/**
 * After a disk has been observed for this long, its long-term trend is trusted.
 * The forecast from that trend may then look up to `MAX_REACH_MS` ahead, instead of being limited by `REACH`.
 */
const SETTLED_MS = 6 * 3_600_000;
const MAX_REACH_MS = 365 * DAY_MS;
/**
 * Over a period shorter than this, a single compaction can look like disk growth.
 * For such periods, the forecast counts disk growth only as far as the tables' data has grown too.
 */
const COMPACTION_MS = 3_600_000;
/**
 * The most that disk usage is assumed to grow for each byte of new table data.
 * The byte is stored in the log and in SST files. Under `pika up`, other replicas on the same disk store it too.
 */
const MAX_AMPLIFICATION = 16;
/**
 * A volume counts as resized if its size changes by more than this fraction.
 * File systems such as ZFS report a size that varies a little with their contents.
 */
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
   * Predicts when the disk will be full. Each observation period gives a prediction, and the earliest is returned.
   * Returns undefined if the disk is not filling, or there are too few samples.
   * @param roomBytes how many bytes the node may still write.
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
 * Returns the rate at which the disk fills, in bytes per ms.
 * Over a short period, disk usage alone misleads: it jumps when memtables are flushed and log segments are removed.
 * So for such a period, disk growth counts only as far as the growth of the tables' data can explain it.
 * @param tables the growth of the tables' data, which reflects writes immediately.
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
