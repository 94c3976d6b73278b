/** What a node reports about its clock in each heartbeat. Nodes before 0.4.0 do not, and managers before 0.4.0 drop it. */

import { z } from "zod";
import { countSchema, MAX_TABLES, tableNameSchema } from "../schemas.ts";

/** A clock is wrong if it is further than this from the median. A slot's time may be this far ahead of the clock. */
export const MAX_CLOCK_OFFSET_MS = 5000;

/** A backup fails while its newest time is further ahead than this. One clock judges that, so the limit is wider. */
export const MAX_ARCHIVE_LEAD_MS = 60_000;

/** With fewer machines, the median does not show which clock is the wrong one. */
const DECIDING_MACHINES = 3;

export const clockReportSchema = z.object({
  /** The node's wall clock minus the median of the machines' clocks. */
  offsetMs: z.int(),
  /** The machines in the median, including its own. */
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
      /** The lowest of them. */
      slots: z.array(countSchema).max(MAX_NAMED_SLOTS),
      /** How far the furthest one is ahead. */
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
