/**
 * A node's report on its replicas' replay backlogs: log entries that a replica has appended, but not applied yet.
 * A replica must apply them before it can serve as a leader.
 */

import { z } from "zod";
import { countSchema, replicaIdSchema } from "../schemas.ts";

/**
 * `[replica id, entries, age, replay time]`. The age is that of the oldest unapplied entry, counted from its arrival.
 * The replay time estimates how long the replica would need for these entries. Both are in ms.
 */
export const replayBacklogSchema = z.tuple([replicaIdSchema, countSchema, countSchema, countSchema]);
export type ReplayBacklog = z.infer<typeof replayBacklogSchema>;
