/** The body of every reply of a manager whose status is not 200 (docs/formats/metadata.md, "HTTP API"). */

import { z } from "zod";

export const errorReplySchema = z.object({
  error: z.object({
    code: z.string(),
    message: z.string(),
    path: z.string().optional(),
    /** Distinguishes refusals that share a code. */
    reason: z.string().optional(),
  }),
});
export type ErrorReply = z.infer<typeof errorReplySchema>;
