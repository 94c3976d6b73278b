/** Decides whether a node needs more disk space. Only a recent disk report from the node is trusted. Pure. */

import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import { DAY_SECONDS, formatTimeLeft } from "../../../../node/meta/reports/disk-forecast.ts";
import type { LeadingManager } from "../../core/cluster-observation.ts";

/** A node needs more disk space once it has used this share of its usable space. */
export const NEED_SHARE = 0.7;
/**
 * A warning about disk space clears only when usage falls below this share of the usable space.
 * The gap to `NEED_SHARE` keeps the warning from flapping.
 */
export const RELIEF_SHARE = 0.6;
const FRESH_MS = 10_000;

export interface DiskMeasure {
  /** The size of the file system. */
  readonly sizeBytes: number;
  /** Without the log that waits for the archiver. An outage of the backup must not grow volumes or add nodes for good. */
  readonly usedBytes: number;
  /** `usedBytes` plus the bytes that the node can still write before it refuses writes. */
  readonly usableBytes: number;
}

export interface DiskNeed extends DiskMeasure {
  /** The figures, for an event: `demo-nodes-0 has used 7.1 GiB of 9.5 GiB (74 %)`. */
  readonly text: string;
}

/**
 * Returns the node's disk usage, or undefined if the node is down or has not reported recently.
 * The figures come from the file system, because `load.diskBytes` is up to 30 s old.
 */
export function measureDisk({ state, isAlive, silentMs, load }: NodeReply): DiskMeasure | undefined {
  if (state === "retired" || !isAlive || silentMs === null || silentMs > FRESH_MS) return undefined;
  if (load?.roomBytes === undefined || !load.disk?.sizeBytes) return undefined;
  const { sizeBytes, availableBytes } = load.disk;
  const { roomBytes, archiveLogBytes = 0 } = load;
  const usedBytes = Math.max(0, sizeBytes - availableBytes - archiveLogBytes);
  return { sizeBytes, usedBytes, usableBytes: usedBytes + archiveLogBytes + roomBytes };
}

/**
 * Whether the node has applied the cluster's options. Until then it calculates its free space with the default watermark, which
 * makes a small volume seem full.
 */
export function hasOptions({ cluster, status }: LeadingManager, { name }: NodeReply): boolean {
  return cluster.spec !== null && !status.behind?.config.includes(name);
}

/** Like `measureDisk`, but other programs' files count neither as used nor as usable. */
export function measureOwnData(node: NodeReply): DiskMeasure | undefined {
  const measure = measureDisk(node);
  if (measure === undefined) return undefined;
  const { diskBytes = Number.POSITIVE_INFINITY, archiveLogBytes = 0 } = node.load ?? {};
  const otherBytes = Math.max(0, measure.usedBytes - Math.max(0, diskBytes - archiveLogBytes));
  return { ...measure, usedBytes: measure.usedBytes - otherBytes, usableBytes: measure.usableBytes - otherBytes };
}

/**
 * Returns the node's disk usage if the node needs more space, and otherwise undefined.
 * A node needs more space if its usage has reached `share` of its usable space, or is forecast to reach that within a day.
 */
export function findDiskNeed(
  node: NodeReply,
  share: number = NEED_SHARE,
  measure: DiskMeasure | undefined = measureDisk(node),
): DiskNeed | undefined {
  if (measure === undefined) return undefined;
  const { usedBytes, usableBytes } = measure;
  const { bytesPerDay = 0, basisSeconds = 0 } = node.diskForecast ?? {};
  if (usedBytes + bytesPerDay < share * usableBytes) return undefined;
  const percent = usableBytes === 0 ? 100 : Math.floor((100 * usedBytes) / usableBytes);
  const used = `${node.name} has used ${formatBytes(usedBytes)} of ${formatBytes(usableBytes)} (${percent} %)`;
  if (bytesPerDay === 0) return { ...measure, text: used };
  const rate = `${formatBytes((bytesPerDay * 3600) / DAY_SECONDS)} an hour, measured over ${formatTimeLeft(basisSeconds)}`;
  return { ...measure, text: `${used}, and its disk fills by ${rate}` };
}
