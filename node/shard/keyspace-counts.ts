/** What has happened to the keys of one table on this node. All its replicas here share one. CONFIG RESETSTAT does not touch it. */

export class KeyspaceCounts {
  /** Keys that reading commands found, and did not find. */
  hits = 0;
  misses = 0;
  /** Keys that were removed in the background after their expiry, in the slots that this node led then. */
  expiredKeys = 0;
}
