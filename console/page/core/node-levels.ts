/** Maps a node's state, disk use and memory use to severities. */

import type { HealthLevel, NodeCondition, NodeView, Severity } from "../../api/views.ts";

export const CONDITION_LEVELS: Readonly<Record<NodeCondition, HealthLevel>> = {
  ready: "ok",
  starting: "warning",
  busy: "warning",
  down: "error",
  unknown: "unknown",
};

export function judgeDisk({ diskBytes, diskLimitBytes }: NodeView): Severity {
  const share = diskLimitBytes ? (diskBytes ?? 0) / diskLimitBytes : 0;
  return share < 0.8 ? "info" : share < 0.95 ? "warning" : "error";
}

/** Warns only above 95%, like the alert PikaNodeMemoryHigh. High use is normal, because a node sizes its cache to fill its memory. */
export function judgeMemory({ memoryBytes, memoryLimitBytes }: NodeView): Severity {
  const share = memoryLimitBytes ? (memoryBytes ?? 0) / memoryLimitBytes : 0;
  return share <= 0.95 ? "info" : share < 1 ? "warning" : "error";
}

/** Labels a node whose hand-over was requested. */
export function describeHandOver({ leads }: Pick<NodeView, "leads">): string {
  return leads > 0 ? "not safe to stop" : "leaders evicted";
}
