/**
 * Plans the nodes for a zone that is added to a running cluster. Pure.
 * The zone's new nodes temporarily exceed the desired count. Once they have joined, an ordinary scale-in removes the same number
 * from the largest zones.
 *
 * A zone counts as added in two cases:
 * - It has neither a StatefulSet nor nodes.
 * - Its StatefulSet has the `UNFILLED` annotation.
 *
 * An empty StatefulSet without that annotation stays empty, so that upgrading the operator moves no data.
 */

import { UNFILLED, ZONE_LABEL } from "../../../resources/child-names.ts";
import { type NodeSpread, shareOut } from "../../../resources/node-spread.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { wantedNodeCount } from "./node-count.ts";
import { liveMembers, memberNamed, podNameOf } from "./node-places.ts";
import { setsOf } from "./node-sets.ts";

export interface ZoneFill {
  /** The node count per zone, including the new nodes of added zones. */
  readonly spread: NodeSpread;
  /** The added zones whose new nodes have not all joined yet. */
  readonly lacking: readonly string[];
  /**
   * The zones whose StatefulSets get the `UNFILLED` annotation, which means "this zone has yet to get its share of the nodes".
   * These are the zones in `lacking`. Zones that were removed from the spec are marked too,
   * so that they get nodes if they return.
   */
  readonly unfilled: ReadonlySet<string>;
}

/**
 * Plans how newly added zones get their share of the nodes.
 * @param grown the node count per zone. The counts of the spec's zones must add up to at least the desired node count.
 */
export function planZoneFill(observation: ClusterObservation, grown: NodeSpread): ZoneFill {
  const { nodes } = observation.spec;
  const zones = nodes.zones.map(({ name }) => name);
  const withSet = liveMembers(observation);
  const marked = setsOf(observation, "node")
    .filter(({ metadata }) => metadata.annotations?.[UNFILLED] === "true")
    .map(({ metadata }) => metadata.labels?.[ZONE_LABEL]);
  const hasJoined = (zone: string, ordinal: number) =>
    memberNamed(observation, podNameOf(observation, { zone, ordinal })) !== undefined;
  const added = zones.filter((zone) => marked.includes(zone) || !(withSet.has(zone) || hasJoined(zone, 0)));
  const shares = shareOut(grown, { zones, added, total: wantedNodeCount(observation) });
  const spread = new Map(grown);
  const lacking: string[] = [];
  for (const zone of added) {
    const [count = 0, share = 0] = [grown.get(zone), shares.get(zone)];
    // Skip a zone that already has its share in `grown`, as in a new cluster. It needs no nodes from other zones.
    if (share <= count && !marked.includes(zone)) continue;
    spread.set(zone, Math.max(count, share));
    if (Array.from({ length: share }, (_, ordinal) => hasJoined(zone, ordinal)).includes(false)) lacking.push(zone);
  }
  const unlisted = [...grown.keys()].filter((zone) => zone !== "" && !zones.includes(zone));
  return { spread, lacking, unfilled: new Set([...lacking, ...unlisted]) };
}
