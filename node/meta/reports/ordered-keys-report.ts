/** What nodes report about ordered indexes, and the managers' summary of it (docs/formats/metadata.md). */

import { z } from "zod";
import { countSchema, replicaIdSchema, tableIdSchema } from "../schemas.ts";

export const MAX_LISTED_UNREADY = 64;

/** One node's report on the ordered indexes of its replicas of a table. */
export const orderedKeysReportSchema = z.object({
  table: tableIdSchema,
  /** Replicas whose index is complete. */
  readyReplicas: countSchema,
  /**
   * The highest replica id that this report covers.
   * A covered replica on this node has a complete index unless `unready` lists it.
   */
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
  /** The percentage of keys that are indexed, over all replicas. It reaches 100 only when `isReady` is true. */
  percent: z.int().min(0).max(100),
  readyReplicas: countSchema,
  replicas: countSchema,
  /**
   * The names of up to 10 nodes that hold replicas of the table, but have not reported on their indexes.
   * Absent if there are none.
   */
  silentNodes: z.array(z.string()).optional(),
  /** The names of up to 10 nodes on which the index build is waiting for disk space. Absent if there are none. */
  fullNodes: z.array(z.string()).optional(),
});
export type OrderedKeysStatus = z.infer<typeof orderedKeysStatusSchema>;

/** Returns why the index build is stalled, with the remedy, or undefined if it is not stalled. */
export function describeIndexWait({ fullNodes }: Pick<OrderedKeysStatus, "fullNodes">): string | undefined {
  return fullNodes && `the build waits for disk space on ${fullNodes.join(", ")}: enlarge the volumes or delete data`;
}
