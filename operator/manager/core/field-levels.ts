/**
 * The fields of a table's spec that need a feature level, and the refusal for a level that is too low. Pure.
 * `pika up` recognizes that refusal and applies the field later, so a new field needs only a row here.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { BACKUP_LEVEL } from "../../../node/meta/backup-api.ts";
import type { TableSpec } from "../../../node/meta/manager-api.ts";
import { FAILOVER_LEVEL } from "../../../node/meta/protocol-version.ts";
import { CONSISTENT_LEVEL } from "../../api/v1alpha1/consistency.ts";
import type { ClusterState } from "./cluster-state.ts";

export interface FieldLevel {
  /** The name of a top-level field of the spec. */
  readonly field: string;
  readonly level: number;
}

const TABLE_FIELDS: readonly (FieldLevel & { readonly isUsed: (spec: TableSpec) => boolean })[] = [
  { field: "restore", level: BACKUP_LEVEL, isUsed: (spec) => spec.restore === true },
  { field: "consistency", level: CONSISTENT_LEVEL, isUsed: (spec) => spec.consistency === "Consistent" },
  { field: "minInSyncReplicas", level: FAILOVER_LEVEL, isUsed: (spec) => Boolean(spec.minInSyncReplicas) },
  { field: "leaders", level: FAILOVER_LEVEL, isUsed: (spec) => spec.leaders === "Together" },
  { field: "placement", level: FAILOVER_LEVEL, isUsed: (spec) => spec.placement !== undefined },
];

/** The first field of the spec that needs a higher feature level than the cluster has. */
export function findLaterField({ settings }: ClusterState, spec: TableSpec): FieldLevel | undefined {
  return TABLE_FIELDS.find(({ level, isUsed }) => settings.featureLevel < level && isUsed(spec));
}

/** The message and path of a `NotSupported` refusal. */
export function describeLevelRefusal({ field, level }: FieldLevel): { message: string; path: string } {
  const message = `${field} needs feature level ${level}: wait until all processes are upgraded and the level has risen`;
  return { message, path: `spec.${field}` };
}

/** The field and level of such a refusal, as the managers' client throws it; undefined for any other error. */
export function readLevelRefusal(error: unknown): FieldLevel | undefined {
  if (!(error instanceof OperatingError) || error.code !== "NotSupported") return undefined;
  const [, field, level] = /^(\w+)\S* needs feature level (\d+)/.exec(error.message) ?? [];
  return field === undefined ? undefined : { field, level: Number(level) };
}
