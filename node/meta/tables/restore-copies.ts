/**
 * Decides which tables a restore may fill with slot copies, and defines the chunks of a copy (docs/formats/standby.md, "Copies in
 * a restore"). Pure.
 *
 * Grammar: chunk = items. item = tag u8 · key · value. Key and value are each prefixed with a varint length.
 * A tag below 16 marks a record in that database, under the user's key. PAGE_TAG marks a page, keyed as in a snapshot.
 * Example: `SET k hi` in database 2 = `02  01 6b  03 01 68 69`.
 */

import type { TopologyTable } from "../topology/topology.ts";

/** The feature level from which a restore sends copies. */
export const RESTORE_COPY_LEVEL = 5;

export const PAGE_TAG = 0xff;

/** What a table must share with its source, so that the source's records and pages are valid in it. */
export type CopyShape = Pick<TopologyTable, "slots" | "hashSeed">;

/**
 * Returns why the table must be restored with ordinary writes, or undefined if slot copies are allowed.
 * The text follows "the table".
 * A copy bypasses consensus, the quota and the ordered index. It also leaves each follower out of sync until that has received a
 * snapshot.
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
