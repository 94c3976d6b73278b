/** What a node reports about its command thread, and a table's share of it over all nodes (docs/formats/metadata.md). */

import { z } from "zod";
import { countSchema, MAX_TABLES, nodeNameSchema, tableIdSchema } from "../schemas.ts";

const percentSchema = z.number().min(0);

export const MAX_LED_SHARES = 256;

export const threadReportSchema = z.object({
  /** The percentage of the last minute in which the command thread was busy. */
  busyPercent: countSchema,
  /** The percentage of that minute in which the thread waited for the disk. No other figure includes it. */
  diskWaitPercent: countSchema.optional(),
  /** The table that uses more than half of all tables' thread time. */
  mainTable: tableIdSchema.optional(),
  /**
   * Each table's share of the thread over the last five to ten seconds, as `[table id, percent]`, highest first.
   * A share that rounds to 0.0 is left out. Absent until the node's first measurement.
   */
  tables: z
    .array(z.tuple([tableIdSchema, percentSchema]))
    .max(MAX_TABLES)
    .optional(),
  /**
   * The thread time used in the last five seconds by the slots that the node leads.
   * Absent in the first five seconds.
   */
  led: z
    .object({
      percent: percentSchema,
      /**
       * The busiest slots that the node leads, as `[table id, slot, percent]`.
       * A `Together` table's total is reported under slot 0.
       */
      slots: z.array(z.tuple([tableIdSchema, countSchema, percentSchema])).max(MAX_LED_SHARES),
    })
    .optional(),
});
export type ThreadReport = z.infer<typeof threadReportSchema>;

/** A table's highest share of the command thread on any live node. */
export const threadShareSchema = z.object({
  percent: percentSchema,
  /** The node on which the table uses `percent` of the thread. Absent if `percent` is 0. */
  node: nodeNameSchema.optional(),
  /** Set if some live node does not report its thread usage by table. The true maximum may then be higher than `percent`. */
  isPartial: z.literal(true).optional(),
});
export type ThreadShare = z.infer<typeof threadShareSchema>;

/** A table's share of one node's thread, in percent. Undefined if the node reports no shares. */
export function findThreadPercent(report: ThreadReport | undefined, table: number): number | undefined {
  return report?.tables && (report.tables.find(([id]) => id === table)?.[1] ?? 0);
}
