/** What a node reports about its command thread, and a table's share of it over all nodes (docs/formats/metadata.md). */

import { z } from "zod";
import { countSchema, MAX_TABLES, nodeNameSchema, tableIdSchema } from "../schemas.ts";

const percentSchema = z.number().min(0);

export const MAX_LED_SHARES = 256;

export const threadReportSchema = z.object({
  /** The part of the last minute in which the thread worked. */
  busyPercent: countSchema,
  /** The table that uses more than half of all tables' thread time. Nodes before 0.4.0 go by command counts instead. */
  mainTable: tableIdSchema.optional(),
  /**
   * `[table id, percent of the last five to ten seconds]`, the highest first. A table that rounds to 0.0 is left out.
   * Absent before 0.4.0, and until there is a time to measure over.
   */
  tables: z
    .array(z.tuple([tableIdSchema, percentSchema]))
    .max(MAX_TABLES)
    .optional(),
  /**
   * The thread time used in the last five seconds by the slots that the node leads.
   * Absent before 0.4.0, and in the first five seconds.
   */
  led: z
    .object({
      percent: percentSchema,
      /** `[table id, slot, percent]` of the busiest ones. Slot 0 stands for all slots of a `Together` table. */
      slots: z.array(z.tuple([tableIdSchema, countSchema, percentSchema])).max(MAX_LED_SHARES),
    })
    .optional(),
});
export type ThreadReport = z.infer<typeof threadReportSchema>;

/** A table's highest share of the command thread on any live node. */
export const threadShareSchema = z.object({
  percent: percentSchema,
  /** The node with that share. Absent if `percent` is 0. */
  node: nodeNameSchema.optional(),
  /** A live node reports no shares, so the table may take more there. */
  isPartial: z.literal(true).optional(),
});
export type ThreadShare = z.infer<typeof threadShareSchema>;

/** A table's share of one node's thread, in percent. Undefined if the node reports no shares. */
export function findThreadPercent(report: ThreadReport | undefined, table: number): number | undefined {
  return report?.tables && (report.tables.find(([id]) => id === table)?.[1] ?? 0);
}
