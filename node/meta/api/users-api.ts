/** The messages that list a table's users, and that relay ACL SETUSER and DELUSER to the managers (docs/formats/metadata.md, "Users"). */

import { z } from "zod";
import { MAX_CHANGE_LENGTH } from "../acl/rules.ts";
import { countSchema, startIdSchema, tableIdSchema, userNameSchema } from "../schemas.ts";
import { MAX_USER_WORDS } from "../tables/user-store.ts";

const userChangeSchema = z.discriminatedUnion("action", [
  z.object({
    action: z.literal("set"),
    name: userNameSchema,
    /** The rules of ACL SETUSER. Passwords are never in plain text: `#hash` adds one, and `!hash` removes one. */
    words: z.array(z.string().max(MAX_CHANGE_LENGTH)).max(MAX_USER_WORDS).readonly(),
  }),
  z.object({ action: z.literal("delete"), names: z.array(userNameSchema).max(MAX_USER_WORDS).readonly() }),
]);
export type UserChange = z.infer<typeof userChangeSchema>;

export const changeUsersRequestSchema = z.object({
  /** A random idempotency key, the same in each retry. ACL rules accumulate, so a change must not be applied twice. */
  id: startIdSchema,
  table: tableIdSchema,
  /** The epoch of the node's topology. */
  knownEpoch: countSchema,
  change: userChangeSchema,
});
export type ChangeUsersRequest = z.infer<typeof changeUsersRequestSchema>;

export const changeUsersReplySchema = z.object({
  /** The epoch from which the topology contains the change of users. */
  epoch: countSchema,
  deletedCount: countSchema,
});
export type ChangeUsersReply = z.infer<typeof changeUsersReplySchema>;

export const usersReplySchema = z.object({
  /** The table's users, sorted by name, without their password hashes. `rules` has the format of ACL LIST. */
  users: z.array(z.object({ name: userNameSchema, rules: z.string(), isDeclared: z.boolean() })),
});
export type UsersReply = z.infer<typeof usersReplySchema>;
