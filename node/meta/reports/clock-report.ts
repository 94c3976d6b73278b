/** What a node reports about its clock in each heartbeat. Nodes before 0.4.0 do not, and managers before 0.4.0 drop it. */

import { z } from "zod";
import { countSchema, MAX_TABLES, tableNameSchema } from "../schemas.ts";

/**
 * A clock counts as wrong if it differs from the median of all machines by more than this.
 * It also limits how far a slot's time may be ahead of the clock.
 */
export const MAX_CLOCK_OFFSET_MS = 5000;

/**
 * A backup is failing while its newest time lies more than this in the future.
 * The limit is wider than MAX_CLOCK_OFFSET_MS, because it is checked against a single clock.
 */
export const MAX_ARCHIVE_LEAD_MS = 60_000;

/** With fewer machines, the median does not show which clock is the wrong one. */
const DECIDING_MACHINES = 3;

export const clockReportSchema = z.object({
  /** The node's wall clock minus the median of the machines' clocks. */
  offsetMs: z.int(),
  /** The number of machines in the median, including the node's own. */
  machines: countSchema,
  /** The offset is above MAX_CLOCK_OFFSET_MS, or was a moment ago. */
  isWrong: z.boolean(),
});
export type ClockReport = z.infer<typeof clockReportSchema>;

export const MAX_NAMED_SLOTS = 5;

/** For each table, the slots that the node leads and whose time is ahead of its clock. */
export const slotsAheadSchema = z
  .array(
    z.object({
      table: tableNameSchema,
      count: countSchema,
      /** The lowest numbers of the slots that are ahead. */
      slots: z.array(countSchema).max(MAX_NAMED_SLOTS),
      /** The most that any of these slots is ahead of the clock. */
      aheadMs: countSchema,
    }),
  )
  .max(MAX_TABLES);
export type SlotsAhead = z.infer<typeof slotsAheadSchema>;

/** Whether the clock is wrong, and there are enough machines to be sure that the fault is on this one. */
export function isOutvoted(clock: ClockReport | undefined): boolean {
  return clock?.isWrong === true && canDecide(clock.machines);
}

export function canDecide(machineCount: number): boolean {
  return machineCount >= DECIDING_MACHINES;
}
