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

/** The settings that must be equal in a restore's source and target, so that records and pages can be copied unchanged. */
export type CopyShape = Pick<TopologyTable, "slots" | "hashSeed">;

/**
 * Returns why a restore must fill the table with ordinary writes, or undefined if it may copy whole slots.
 * The reason completes a sentence that begins with "the table".
 * Slot copies would bypass consensus, the quota and the ordered index.
 * They also conflict with `minInSyncReplicas`, because each follower is out of sync until it has received a snapshot.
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
