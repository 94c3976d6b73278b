/** What nodes report about ordered indexes, and the managers' summary of it (docs/formats/metadata.md). */

import { z } from "zod";
import { countSchema, tableIdSchema } from "./schemas.ts";

const percentSchema = z.int().min(0).max(100);

/** One node's replicas of a table with ordered keys. */
export const orderedKeysReportSchema = z.object({
  table: tableIdSchema,
  /** Replicas whose index is complete. */
  readyReplicas: countSchema,
  /** The highest id among them, or 0. Ids only grow, so this shows whether they are the replicas that the node has now. */
  newestReady: countSchema,
  /** Keys that are indexed, or lie in a replica whose index is complete. An estimate. */
  indexedKeys: countSchema,
  /** Keys of all its replicas. */
  keys: countSchema,
});
export type OrderedKeysReport = z.infer<typeof orderedKeysReportSchema>;

export const orderedKeysStatusSchema = z.object({
  /** Every replica has confirmed that its index is complete. */
  isReady: z.boolean(),
  /** Of the keys of all replicas. It is 100 only if `isReady`. */
  percent: percentSchema,
  readyReplicas: countSchema,
  replicas: countSchema,
  /** Names of the nodes that have replicas and report nothing about them, at most 10; absent: none. */
  silentNodes: z.array(z.string()).optional(),
});
export type OrderedKeysStatus = z.infer<typeof orderedKeysStatusSchema>;
