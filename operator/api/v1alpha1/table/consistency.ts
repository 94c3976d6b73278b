/**
 * The mode that a table's spec declares with `consistency` and `replication`, and the mode that is in effect. Pure.
 * The mode takes two fields, because the API server has stored `consistency: Asynchronous` in every table that 0.7.0 created
 * without that field. So that value means only "not consistent".
 */

import type { TableMode, TableReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";

export const TABLE_MODES = ["Synchronous", "Asynchronous", "Consistent"] as const satisfies readonly TableMode[];

/** The fields of a manifest, or of the managers' spec, that decide the mode. */
export interface ModeFields {
  readonly consistency?: TableSpec["consistency"] | undefined;
  readonly replication?: TableSpec["replication"];
  readonly minInSyncReplicas?: number | undefined;
}

/** The default replica count of a consistent table. It is the smallest that keeps a majority when one replica is down. */
export const DEFAULT_CONSISTENT_REPLICAS = 3;

export const TWO_REPLICAS_FAULT =
  "must be 1 or at least 3 in a consistent table: a majority of two is both, so the loss of either would stop the table";

export const CONSISTENT_IS_NOT_ASYNCHRONOUS =
  "cannot be Asynchronous with consistency: Consistent, which waits for a majority of the replicas: remove one of the two fields";

export const MIN_IN_SYNC_IS_NOT_ASYNCHRONOUS =
  "cannot be Asynchronous with minInSyncReplicas, which waits for followers: remove one of the two fields";

/** The mode that the spec asks for. */
export function declaredModeOf({ consistency, replication = "Synchronous" }: ModeFields): TableMode {
  return consistency === "Consistent" ? consistency : replication;
}

/** Returns why `replication` contradicts another field, as a text that follows the field's name. Undefined if it does not. */
export function findReplicationFault({ consistency, replication, minInSyncReplicas }: ModeFields): string | undefined {
  if (replication !== "Asynchronous") return undefined;
  if (consistency === "Consistent") return CONSISTENT_IS_NOT_ASYNCHRONOUS;
  return minInSyncReplicas ? MIN_IN_SYNC_IS_NOT_ASYNCHRONOUS : undefined;
}

/** Converts the fields for the managers' API. */
export function modeFieldsOf(spec: ModeFields): Pick<TableSpec, keyof ModeFields> {
  const { consistency = "Asynchronous", replication, minInSyncReplicas } = spec;
  return { consistency, ...(replication && { replication }), ...(minInSyncReplicas ? { minInSyncReplicas } : {}) };
}

/** The table's mode for a list of tables, such as `synchronous` or `becoming consistent`. */
export function describeMode({ mode, nextMode }: Pick<TableReply, "mode" | "nextMode">): string {
  return (nextMode === undefined ? (mode ?? "-") : `becoming ${nextMode}`).toLowerCase();
}
