/** What nodes report about ordered indexes, and the managers' summary of it (docs/formats/metadata.md). */

import { z } from "zod";
import { countSchema, replicaIdSchema, tableIdSchema } from "../schemas.ts";

export const MAX_LISTED_UNREADY = 64;

/** One node's replicas of a table with ordered keys. */
export const orderedKeysReportSchema = z.object({
  table: tableIdSchema,
  /** Replicas whose index is complete. */
  readyReplicas: countSchema,
  /** Each replica that the node holds with an id up to this one has a complete index, unless it is in `unready`. */
  knownUpTo: countSchema,
  /** The lowest ids of the replicas whose index is incomplete. Absent if there are none. */
  unready: z.array(replicaIdSchema).max(MAX_LISTED_UNREADY).optional(),
  /** Keys that are indexed, or lie in a replica whose index is complete. An estimate. */
  indexedKeys: countSchema,
  /** The total number of keys in the node's replicas of the table. */
  keys: countSchema,
});
export type OrderedKeysReport = z.infer<typeof orderedKeysReportSchema>;

export const orderedKeysStatusSchema = z.object({
  /** Every replica has confirmed that its index is complete. Learners, which serve nobody yet, do not count here. */
  isReady: z.boolean(),
  /** The indexed share of the keys of all replicas. It is 100 only if `isReady`. */
  percent: z.int().min(0).max(100),
  readyReplicas: countSchema,
  replicas: countSchema,
  /** Names of the nodes that have replicas and report nothing about them, at most 10; absent: none. */
  silentNodes: z.array(z.string()).optional(),
  /** Names of the nodes whose build waits for disk space, at most 10; absent: none. */
  fullNodes: z.array(z.string()).optional(),
});
export type OrderedKeysStatus = z.infer<typeof orderedKeysStatusSchema>;

/** Returns why the index build is stalled, with the remedy, or undefined if it is not stalled. */
export function describeIndexWait({ fullNodes }: Pick<OrderedKeysStatus, "fullNodes">): string | undefined {
  return fullNodes && `the build waits for disk space on ${fullNodes.join(", ")}: enlarge the volumes or delete data`;
}
