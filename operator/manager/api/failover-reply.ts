/** The answer to a failover that a person has asked for. */

import { z } from "zod";
import { failoverReplySchema } from "../../../node/meta/leadership-api.ts";
import { countSchema } from "../../../node/meta/schemas.ts";

export const failoverReportSchema = failoverReplySchema.extend({
  /**
   * Present if the caller accepts a loss and slots of consistent tables could not elect a leader.
   * `replaced` is a part of the reply's `moved`, and `left` is a part of its `left`.
   */
  majorities: z.object({ replaced: countSchema, left: countSchema }).optional(),
});
export type FailoverReport = z.infer<typeof failoverReportSchema>;
