/** The clock report in a node's heartbeat. */

import { z } from "zod";
import { countSchema, MAX_TABLES, tableNameSchema } from "../schemas.ts";

/**
 * A clock counts as wrong if it differs from the median of all machines by more than this.
 * It also limits how far a slot's time may be ahead of the clock.
 */
export const MAX_CLOCK_OFFSET_MS = 5000;

/**
 * How far in the future a table's restorable window may end before the backup is reported as failing.
 * This is more lenient than MAX_CLOCK_OFFSET_MS, because the reference is the manager's clock alone, and not a median.
 */
export const MAX_ARCHIVE_LEAD_MS = 60_000;

/** The fewest machines with which the median shows whose clock is wrong. If only two clocks disagree, either could be wrong. */
const DECIDING_MACHINES = 3;

export const clockReportSchema = z.object({
  /** The node's wall clock minus the median of the machines' clocks. */
  offsetMs: z.int(),
  /** The number of machines in the median, including the node's own. */
  machines: countSchema,
  /**
   * Whether the clock counts as wrong, because its offset exceeds MAX_CLOCK_OFFSET_MS.
   * It stays true briefly after the clock recovers.
   */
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
      /** The first few slots whose time is ahead of the clock, by slot number. */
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
