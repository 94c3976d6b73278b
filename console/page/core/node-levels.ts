/** How alarming a node's state and its use of resources are. */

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

/** A node sizes its cache to fill its memory, so the warning comes late, with the alert PikaNodeMemoryHigh. */
export function judgeMemory({ memoryBytes, memoryLimitBytes }: NodeView): Severity {
  const share = memoryLimitBytes ? (memoryBytes ?? 0) / memoryLimitBytes : 0;
  return share <= 0.95 ? "info" : share < 1 ? "warning" : "error";
}
