/**
 * Converts `placement` and `leaders` to the fields of the managers' specs. Pure.
 * Defaults are left out, since managers of 0.1.0 drop these fields.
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
    ...(leaders === "Together" && { leaders }),
    ...((zones || nodes) && { placement: dropAbsent({ zones, nodes }) }),
  };
}
