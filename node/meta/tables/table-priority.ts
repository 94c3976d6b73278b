/** A table's priority, and the weight that it gives the table when tables compete for a node's thread. Pure. */

export const TABLE_PRIORITIES = ["Low", "Normal", "High"] as const;
export type TablePriority = (typeof TABLE_PRIORITIES)[number];

/**
 * A priority as specs and topologies store it. Normal is stored by omitting the field,
 * so `priority: Normal` works at any feature level.
 */
export type StoredPriority = Exclude<TablePriority, "Normal">;

export const DEFAULT_WEIGHT = 4;

const WEIGHTS: Readonly<Record<TablePriority, number>> = { Low: 1, Normal: DEFAULT_WEIGHT, High: 16 };

export function weightOf(priority: TablePriority = "Normal"): number {
  return WEIGHTS[priority];
}
