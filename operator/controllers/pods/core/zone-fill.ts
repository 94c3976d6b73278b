/**
 * Gives a zone that is added to a running cluster its share of the nodes. Pure.
 * The new nodes are created on top of the desired count. Once they have joined, an ordinary scale-in removes the same number from
 * the largest zones.
 * A zone counts as added if it has neither a StatefulSet nor nodes, or if its StatefulSet is marked as unfilled.
 * An empty zone without that mark is left alone, so upgrading the operator moves nothing.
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
   * The zones whose StatefulSets get the mark that they lack their share of the nodes.
   * Besides `lacking`, this includes zones that were removed from the spec, because they may be added again.
   */
  readonly unfilled: ReadonlySet<string>;
}

/** @param grown the node count per zone. The spec's zones together must have at least the desired count. */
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
    // Skip a zone that already gets its share because the node count grows, as in a new cluster.
    // No nodes have to shift to it from other zones.
    if (share <= count && !marked.includes(zone)) continue;
    spread.set(zone, Math.max(count, share));
    if (Array.from({ length: share }, (_, ordinal) => hasJoined(zone, ordinal)).includes(false)) lacking.push(zone);
  }
  const unlisted = [...grown.keys()].filter((zone) => zone !== "" && !zones.includes(zone));
  return { spread, lacking, unfilled: new Set([...lacking, ...unlisted]) };
}
