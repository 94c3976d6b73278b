/** A node's report on the tables whose expiry is behind. */

import { z } from "zod";
import { countSchema, MAX_TABLES, tableIdSchema } from "../schemas.ts";

export const lateExpirySchema = z
  .array(
    z.object({
      table: tableIdSchema,
      /** The longest that an expired record has been waiting for its removal, in any of the table's replicas on the node. */
      lagMs: countSchema,
    }),
  )
  .max(MAX_TABLES);
export type LateExpiry = z.infer<typeof lateExpirySchema>;
