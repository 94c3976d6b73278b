/** What `consistency: Consistent` requires of a table's spec. Pure. */

/** The default replica count of a consistent table. It is the smallest that keeps a majority when one replica is down. */
export const DEFAULT_CONSISTENT_REPLICAS = 3;

export const TWO_REPLICAS_FAULT =
  "must be 1 or at least 3 in a consistent table: a majority of two is both, so the loss of either would stop the table";
