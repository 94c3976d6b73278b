/**
 * Which tables a restore may fill with copies of slots, and the form of a copy's chunks (docs/formats/standby.md,
 * "Copies in a restore"). Pure.
 *
 * Grammar: chunk = items. item = tag u8 · key · value, each of the two behind its length as a varint.
 * A tag below 16 is the database of a record, whose key is the user's. PAGE_TAG marks a page, whose key is that of a snapshot.
 * Example: `SET k hi` in database 2 = `02  01 6b  03 01 68 69`.
 */

import type { TopologyTable } from "../topology/topology.ts";

/** The feature level from which a restore sends copies. */
export const RESTORE_COPY_LEVEL = 5;

export const PAGE_TAG = 0xff;

/** What a table must share with its source, so that the source's records and pages are valid in it. */
export type CopyShape = Pick<TopologyTable, "slots" | "hashSeed">;

/**
 * Why the table takes its keys only as a client's writes; undefined if it takes copies. The text completes "the table".
 * A copy passes the votes, the quota and the ordered index by, and no follower is in sync until it has taken a snapshot.
 */
export function findCopyBlocker(table: TopologyTable, { slots, hashSeed }: CopyShape): string | undefined {
  if (!table.isRestoring) return "is not being restored";
  if (table.consistency === "Consistent") return "is consistent";
  if (table.quota?.maxBytes !== undefined) return "has quota.maxBytes";
  if (table.orderedKeys) return "has ordered keys";
  if (table.minInSyncReplicas) return "has minInSyncReplicas";
  if (table.slots !== slots) return `has ${table.slots} slots, and its source has ${slots}`;
  return table.hashSeed === hashSeed ? undefined : "has another hash seed than its source";
}
