/**
 * Converts `spec.failover` and `minInSyncReplicas` for the managers' API. Pure.
 * A field with its default value is omitted, as in the specs that the managers have stored.
 */

import type { ClusterSpec, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_DETECTION_MS } from "../../../../node/meta/lease-rules.ts";

type Failover = NonNullable<ClusterSpec["failover"]>;

export function failoverOf({ failover }: { readonly failover: Failover }): Pick<ClusterSpec, "failover"> {
  const isDefault = failover.mode === "Automatic" && failover.detectionSeconds * 1000 === DEFAULT_DETECTION_MS;
  return isDefault && failover.replaceAfterSeconds === undefined ? {} : { failover };
}

type MinInSync = Pick<TableSpec, "minInSyncReplicas">;

export function minInSyncOf({ minInSyncReplicas }: MinInSync): MinInSync {
  return minInSyncReplicas ? { minInSyncReplicas } : {};
}
