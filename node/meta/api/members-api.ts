/** The messages of the manager's HTTP API about replacing a member of the metadata store. */

import { z } from "zod";
import { startIdSchema, urlSchema } from "../schemas.ts";

/** Sent for a member of the metadata store whose volume is empty. `volumeId` has 32 hex digits, and is generated once per volume. */
export const replaceMemberRequestSchema = z.object({ peerUrl: urlSchema, volumeId: startIdSchema });
export type ReplaceMemberRequest = z.infer<typeof replaceMemberRequestSchema>;

/** Permits the new member to start. `members` lists all members of the store, including the new one. */
export const replaceMemberReplySchema = z.object({
  memberId: z.string(),
  members: z.array(z.object({ name: z.string(), peerUrls: z.array(z.string()) })),
});
export type ReplaceMemberReply = z.infer<typeof replaceMemberReplySchema>;
