/** Reports nodes whose disk limits them, and names the work that reads most. Pure. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { WorkKind } from "../../../node/base/time/work-kinds.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeLoad } from "../../../node/meta/api/manager-api.ts";
import { listRunning, type RuleInput, type TableFacts } from "../facts.ts";
import { makeFinding } from "../finding.ts";

/** A device's counters include other processes. So the node itself must have reads in progress, or its thread must wait. */
const OWN_USE = { inFlight: 0.5, waitPercent: 10 };
/** Without the device's counters, the disk counts as saturated if reads wait in the node's queue for this share of the time. */
const BACKLOG_PERCENT = 75;
/** A thread that makes one call at a time builds no queue at the device. The disk limits it if it has no time left. */
const BLOCKED_THREAD = { waitPercent: 40, usedPercent: 80 };
/** A finding clears only when the figures fall below this part of their thresholds, so that it does not flap. */
const RELIEF_SHARE = 0.8;

const MIB = 1024 * 1024;

const READERS: Readonly<Record<string, string>> = {
  command: "the commands",
  replay: "the replay",
  eviction: "the eviction",
  expiry: "the expiry",
  copy: "the copies for replicas or backups",
  garbage: "the removal of deleted data",
  verify: "`pika verify`",
} satisfies Partial<Record<WorkKind, string>>;

export function findSaturatedDisks(input: RuleInput): Finding[] {
  return listRunning(input).flatMap(({ name, load }) => {
    const wasSaturated = input.previous.some((one) => one.reason === "DiskSaturated" && one.nodes?.includes(name));
    if (!load || !isSaturated(load, wasSaturated ? RELIEF_SHARE : 1)) return [];
    // DiskSlow reports a failing disk, for which these remedies would be wrong.
    if (load.diskSpeed?.isSlow || load.diskSpeed?.stalledMs) return [];
    const isReading = (load.reads?.inFlight ?? 0) >= RELIEF_SHARE * OWN_USE.inFlight;
    const main = isReading ? load.reads?.main : undefined;
    const table = input.tables.find(({ id }) => id === main?.table);
    const owner = main?.table === undefined ? "" : ` of ${table ? `table ${table.name}` : "another table"}`;
    const reader = main && `${READERS[main.kind] ?? "the background work"}${owner}`;
    const isDominant = main !== undefined && main.percent > 50;
    const overwritten = isReading ? findOverwritten(input, load) : undefined;
    const source = overwritten ? `overwrites in table ${overwritten.name}` : isDominant ? reader : undefined;
    const cause = source ? `, and most reads come from ${source}` : isReading ? "" : " by writes";
    const blamed = overwritten ?? (isDominant ? table : undefined);
    const advice = overwritten
      ? `; or move the data of table ${overwritten.name} to a new table with \`keyCount: Approximate\`, which overwrites strings without reading them`
      : "";
    const memoryBytes = load.reads?.stubMemoryBytes;
    const stubs = memoryBytes
      ? `raise the nodes' memory limit to ${Math.ceil(memoryBytes / MIB)}Mi, so that stubs cover their keys, and overwrites, deletions and expiry need no reads; or `
      : "";
    return makeFinding("DiskSaturated", {
      title: `The disk of ${name} is saturated`,
      text: `the disk of ${name} is saturated${cause}`,
      remedy: isReading
        ? `${stubs}give the volumes more IOPS, raise spec.nodes.config.cacheBytes, or add nodes${advice}`
        : "give the volumes more IOPS and throughput, or add nodes; with fsync: always, use volumes that sync faster",
      nodes: [name],
      tables: blamed ? [blamed.name] : [],
      figures: [
        ...(overwritten ? [`${load.reads?.overwrites?.percent} % of the reads come from ${source}`] : []),
        ...(main && !overwritten ? [`${main.percent} % of the reads come from ${reader}`] : []),
        ...measure(load),
      ],
    });
  });
}

/** Returns the table whose overwrites cause most of the node's reads, if `keyCount: Approximate` is possible for its data. */
function findOverwritten({ tables }: RuleInput, { reads }: NodeLoad): TableFacts | undefined {
  const overwrites = reads?.overwrites;
  if (overwrites === undefined || overwrites.percent <= 50) return undefined;
  const table = tables.find(({ id }) => id === overwrites.table);
  if (table === undefined) return undefined;
  const { keyCount, quota, orderedKeys } = table.spec;
  // A standby must count its keys as its source does.
  const isStandby = table.standby !== undefined && table.standby.state !== "Promoted";
  return keyCount || quota?.maxBytes !== undefined || orderedKeys || isStandby ? undefined : table;
}

function isSaturated({ diskLoad, reads, thread }: NodeLoad, scale: number): boolean {
  const { busyPercent = 0, diskWaitPercent = 0 } = thread ?? {};
  const { inFlight = 0, backlogPercent = 0, hasDelayedWrites = false } = reads ?? {};
  const isThreadFull = busyPercent + diskWaitPercent >= scale * BLOCKED_THREAD.usedPercent;
  if (isThreadFull && diskWaitPercent >= scale * BLOCKED_THREAD.waitPercent) return true;
  if (diskLoad === undefined) return backlogPercent >= scale * BACKLOG_PERCENT;
  const isWaiting = inFlight >= scale * OWN_USE.inFlight || diskWaitPercent >= scale * OWN_USE.waitPercent;
  return diskLoad.isSaturated && (isWaiting || hasDelayedWrites);
}

function measure({ diskLoad: disk, reads, thread }: NodeLoad): string[] {
  const figures: string[] = [];
  if (disk)
    figures.push(
      `${disk.readsPerSecond} reads, ${disk.writesPerSecond} writes and ${formatBytes(disk.bytesPerSecond)} a second`,
    );
  if (disk?.readLatencyMs !== undefined) figures.push(`a read takes ${disk.readLatencyMs.toFixed(1)} ms`);
  if (reads?.hitPercent !== undefined) figures.push(`the cache's hit rate is ${reads.hitPercent} %`);
  if (thread?.diskWaitPercent) figures.push(`the thread waits for the disk ${thread.diskWaitPercent} % of the time`);
  return figures;
}
