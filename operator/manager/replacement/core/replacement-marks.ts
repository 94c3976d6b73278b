/** Reads the setting and the state of automatic node replacement from the metadata. Pure. */

import { REPLACEMENT_OWNER, resolveReplaceAfterSeconds } from "../../../../node/meta/api/replacement-api.ts";
import type { ClusterState, NodeRecord } from "../../core/cluster-state.ts";

/** Returns how long a node may be down before it is replaced automatically. Undefined if automatic replacement is off. */
export function replaceAfterSecondsOf({ settings }: ClusterState): number | undefined {
  return resolveReplaceAfterSeconds(settings.desired?.spec.failover ?? {});
}

/** Whether the manager is draining the node to replace it automatically. */
export function isBeingReplaced({ node, drainedBy }: NodeRecord): boolean {
  return node.state === "draining" && drainedBy === REPLACEMENT_OWNER;
}
