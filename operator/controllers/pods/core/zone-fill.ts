/**
 * Gives a zone that is added to a running cluster its share of the nodes. They are made on top of the wanted number; once
 * they have joined, the zones with the most nodes give up as many, as in any scale-in. Pure.
 * A zone is added if it has neither a StatefulSet nor nodes, or if its StatefulSet is marked as unfilled. An empty zone
 * without that mark is left as it is, so a newer operator moves nothing by its coming.
 */

import { UNFILLED, ZONE_LABEL } from "../../../resources/child-names.ts";
import { type NodeSpread, shareOut } from "../../../resources/node-spread.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { wantedNodeCount } from "./node-count.ts";
import { liveMembers, memberNamed, podNameOf } from "./node-places.ts";
import { setsOf } from "./node-sets.ts";

export interface ZoneFill {
  /** With the nodes that added zones get. */
  readonly spread: NodeSpread;
  /** Added zones in which a node of their share has not joined yet. */
  readonly lacking: readonly string[];
  /** Zones whose StatefulSets shall be marked: the lacking ones, and those that the spec does not list and may list again. */
  readonly unfilled: ReadonlySet<string>;
}

/** @param grown nodes by zone, at least as many in the listed zones as the spec wants. */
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
    // A zone that gets its share by the cluster's growth, as in a new cluster, replaces no node.
    if (share <= count && !marked.includes(zone)) continue;
    spread.set(zone, Math.max(count, share));
    if (Array.from({ length: share }, (_, ordinal) => hasJoined(zone, ordinal)).includes(false)) lacking.push(zone);
  }
  const unlisted = [...grown.keys()].filter((zone) => zone !== "" && !zones.includes(zone));
  return { spread, lacking, unfilled: new Set([...lacking, ...unlisted]) };
}
