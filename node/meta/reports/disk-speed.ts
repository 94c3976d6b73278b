/**
 * A node's verdict on the speed of its own disk, and the figures of its peers that it needs for that. Pure.
 * See docs/decisions/0021-who-leads.md#stalled-and-slow-disks.
 */

import { z } from "zod";
import { countSchema } from "../schemas.ts";
import { type DiskLoad, diskRatesSchema } from "./disk-load.ts";

/** A disk has stalled when one call has waited for this long. */
export const DISK_STALL_MS = 5000;
/** How long a stall or a slow minute counts against a node. */
export const DISK_RECOVERY_MS = 600_000;

export const diskSpeedSchema = z.object({
  /** No call has waited for half of DISK_STALL_MS within the last half minute. */
  isPrompt: z.boolean(),
  /** The length of a current stall of background syncs or reads. A blocked thread shows in the liveness probe instead. */
  stalledMs: countSchema.optional(),
  /** The stalls within DISK_RECOVERY_MS. Absent if there was none. */
  stallCount: countSchema.optional(),
  /** For a minute, the latency has been high. The disk may merely be at its cap. */
  hasHighLatency: z.boolean().optional(),
  /** The node is unfit to lead, because of repeated stalls, or a high latency that its load does not explain. */
  isSlow: z.boolean().optional(),
});
export type DiskSpeed = z.infer<typeof diskSpeedSchema>;

/** The median latency of the other nodes' disks, and the best minute that any of them has had. */
export const peerDisksSchema = z.object({ latencyMs: z.number().min(0), best: diskRatesSchema });
export type PeerDisks = z.infer<typeof peerDisksSchema>;

/** Returns undefined if no peer knows its latency. With an even number of peers, the higher median counts. */
export function summarizePeerDisks(loads: readonly DiskLoad[]): PeerDisks | undefined {
  const latencies = loads.flatMap(({ latencyMs }) => latencyMs ?? []).sort((a, b) => a - b);
  const latencyMs = latencies[latencies.length >> 1];
  if (latencyMs === undefined) return undefined;
  const operationsPerSecond = Math.max(...loads.map(({ best }) => best.operationsPerSecond));
  const bytesPerSecond = Math.max(...loads.map(({ best }) => best.bytesPerSecond));
  return { latencyMs, best: { operationsPerSecond, bytesPerSecond } };
}
