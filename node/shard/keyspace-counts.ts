/** The keyspace counters of one table on this node, shared by all its local replicas. CONFIG RESETSTAT does not reset them. */

export class KeyspaceCounts {
  /** Keys that reading commands found, and did not find. */
  hits = 0;
  misses = 0;
  /** Keys that were removed in the background after their expiry, in the slots that this node led then. */
  expiredKeys = 0;
}
