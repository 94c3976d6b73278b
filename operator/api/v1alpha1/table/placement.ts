/**
 * Converts `spec.placement` for the cluster and table specs that are sent to the managers. Pure.
 * Its default value is omitted, as in the specs that the managers have stored. `leaders` is passed on for leaders.ts to resolve.
 */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import type { ClusterSpec, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_PLACEMENT } from "../../../../node/meta/api/moves-api.ts";

type OfCluster = Pick<ClusterSpec, "placement">;
type OfTable = Pick<TableSpec, "leaders" | "placement">;

export function clusterPlacementOf({ placement = DEFAULT_PLACEMENT }: OfCluster): OfCluster {
  return isSameData(placement, DEFAULT_PLACEMENT) ? {} : { placement };
}

export function tablePlacementOf({ leaders, placement }: OfTable): OfTable {
  const [zones, nodes] = [placement?.zones, placement?.nodes].map((list) => (list?.length ? list : undefined));
  return {
    ...(leaders && { leaders }),
    ...((zones || nodes) && { placement: dropAbsent({ zones, nodes }) }),
  };
}
