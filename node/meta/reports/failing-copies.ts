/** A node's report on followers that repeatedly fail to copy their slot from the leader. */

import { z } from "zod";
import { countSchema, MAX_TABLES, tableNameSchema } from "../schemas.ts";

/** For each table, the number of slots whose copies keep failing, and the reason for one of them. The reason is for display only. */
export const failingCopiesSchema = z
  .array(z.object({ table: tableNameSchema, count: countSchema, reason: z.string().max(500) }))
  .max(MAX_TABLES);
export type FailingCopies = z.infer<typeof failingCopiesSchema>;
