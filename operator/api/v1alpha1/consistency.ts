/** What `consistency: Consistent` asks of a table's spec, and the words for the states of such a table. Pure. */

import type { SlotCounts, TableReply } from "../../../node/meta/manager-api.ts";

/** The feature level that brought consistent tables. */
export const CONSISTENT_LEVEL = 3;
/** The fewest replicas of which a majority is left when one is down. */
export const DEFAULT_CONSISTENT_REPLICAS = 3;

export const TWO_REPLICAS_FAULT =
  "must be 1 or at least 3 in a consistent table: a majority of two is both, so the loss of either would stop the table";

/** Undefined while every slot has its majority. */
export function describeLostMajority({ total, withoutMajority = 0 }: SlotCounts): string | undefined {
  if (withoutMajority === 0) return undefined;
  return (
    `${withoutMajority} of ${total} slots have lost the majority of their replicas and are not served. ` +
    "Bring the missing nodes back. If their data is gone for good, `pika failover --accept-data-loss` continues with the surviving replicas"
  );
}

/** Undefined unless the table is changing its mode. */
export function describeModeChange({ spec, presentConsistency }: TableReply): string | undefined {
  if (presentConsistency === undefined) return undefined;
  return `the table is changing from ${presentConsistency} to ${spec.consistency}`;
}
