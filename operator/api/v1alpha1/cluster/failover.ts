/**
 * Converts `spec.failover` for the managers' API. Pure.
 * A field with its default value is omitted, as in the specs that the managers have stored.
 */

import type { ClusterSpec } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_DETECTION_MS } from "../../../../node/meta/lease-rules.ts";

type Failover = Omit<NonNullable<ClusterSpec["failover"]>, "isReplacementOff">;

export function failoverOf({ failover }: { readonly failover: Failover }): Pick<ClusterSpec, "failover"> {
  const { replaceAfterSeconds, ...rest } = failover;
  if (replaceAfterSeconds === 0) return { failover: { ...rest, isReplacementOff: true } };
  const isDefault = failover.mode === "Automatic" && failover.detectionSeconds * 1000 === DEFAULT_DETECTION_MS;
  return isDefault && replaceAfterSeconds === undefined ? {} : { failover };
}
