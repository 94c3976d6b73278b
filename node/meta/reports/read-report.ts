/** What a node reports about its reads from the database, averaged over about half a minute. */

import { z } from "zod";
import { countSchema, tableIdSchema } from "../schemas.ts";

export const readReportSchema = z.object({
  /** The share of the records and pages that were found in the cache. Absent if hardly any were read. */
  hitPercent: z.number().min(0).optional(),
  /** The mean number of reads in progress. */
  inFlight: z.number().min(0),
  /** The share of the time in which further reads waited in the node's queue for a congested disk. */
  backlogPercent: countSchema.optional(),
  /** The work with the largest share of the reads' time. `kind` is a key of WORK_KINDS, possibly of a later release. */
  main: z.object({ kind: z.string().max(64), table: tableIdSchema.optional(), percent: countSchema }).optional(),
  /** The table whose overwrites of strings, by commands and by the replay, take the largest share of the reads' time. */
  overwrites: z.object({ table: tableIdSchema, percent: countSchema }).optional(),
  /** The memory limit under which stubs would cover the tables that need them. Absent if the present limit is enough. */
  stubMemoryBytes: countSchema.optional(),
  /** Set if writes have been delayed in that time, because the flushes could not keep up. */
  hasDelayedWrites: z.literal(true).optional(),
});
export type ReadReport = z.infer<typeof readReportSchema>;
