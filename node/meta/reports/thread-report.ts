/** What a node reports about its command thread, and a table's share of it over all nodes (docs/formats/metadata.md). */

import { z } from "zod";
import { countSchema, MAX_TABLES, nodeNameSchema, tableIdSchema } from "../schemas.ts";

const percentSchema = z.number().min(0);

export const MAX_LED_SHARES = 256;

export const threadReportSchema = z.object({
  /** The part of the last minute in which the thread worked. */
  busyPercent: countSchema,
  /** The table that takes more than half of what all tables take. Before 0.4.0, by the number of commands. */
  mainTable: tableIdSchema.optional(),
  /**
   * `[table id, percent of the last five to ten seconds]`, the highest first. A table that rounds to 0.0 is left out.
   * Absent before 0.4.0, and until there is a time to measure over.
   */
  tables: z
    .array(z.tuple([tableIdSchema, percentSchema]))
    .max(MAX_TABLES)
    .optional(),
  /** What the slots that it leads took in the last five seconds. Absent before 0.4.0, and in the first five seconds. */
  led: z
    .object({
      percent: percentSchema,
      /** `[table id, slot, percent]` of the busiest ones. Slot 0 stands for all slots of a `Together` table. */
      slots: z.array(z.tuple([tableIdSchema, countSchema, percentSchema])).max(MAX_LED_SHARES),
    })
    .optional(),
});
export type ThreadReport = z.infer<typeof threadReportSchema>;

/** A table's share of the thread on the live node where that is highest. */
export const threadShareSchema = z.object({
  percent: percentSchema,
  /** Absent with 0 %. */
  node: nodeNameSchema.optional(),
  /** A live node reports no shares, so the table may take more there. */
  isPartial: z.literal(true).optional(),
});
export type ThreadShare = z.infer<typeof threadShareSchema>;

/** A table's share of one node's thread, in percent. Undefined if the node reports no shares. */
export function findThreadPercent(report: ThreadReport | undefined, table: number): number | undefined {
  return report?.tables && (report.tables.find(([id]) => id === table)?.[1] ?? 0);
}
