/** Maps between a node's pod name and its place: the zone of its StatefulSet, and its ordinal there. Pure. */

import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import { DATA_CLAIM, MEMBERS, nodeSetName, ZONE_LABEL } from "../../../resources/child-names.ts";
import type { NodePlace } from "../../../resources/node-spread.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { setsOf } from "./node-sets.ts";

export function podNameOf({ live }: ClusterObservation, { zone, ordinal }: NodePlace): string {
  return `${nodeSetName(live.metadata.name ?? "", zone)}-${ordinal}`;
}

/** Returns the name of the PersistentVolumeClaim that holds the pod's data. */
export function claimNameOf(pod: string): string {
  return `${DATA_CLAIM}-${pod}`;
}

/** Returns the zone and ordinal of a pod name, or undefined if the name is not that of one of this cluster's nodes. */
export function placeOf(observation: ClusterObservation, pod: string): NodePlace | undefined {
  const [, set = "", digits] = /^(.+)-(\d+)$/.exec(pod) ?? [];
  const zone = zoneOfSet(observation, set);
  return zone === undefined ? undefined : { zone, ordinal: Number(digits) };
}

function zoneOfSet(observation: ClusterObservation, set: string): string | undefined {
  const cluster = observation.live.metadata.name ?? "";
  return zonesOf(observation).find((candidate) => nodeSetName(cluster, candidate) === set);
}

function zonesOf({ live, spec, sets, claims, manager }: ClusterObservation): string[] {
  const labelled = [...sets, ...claims].map(({ metadata }) => metadata.labels?.[ZONE_LABEL] ?? "");
  const known = manager.kind === "Leads" ? manager.nodes.map(({ zone }) => zone ?? "") : [];
  const reported = live.status?.nodes?.zones ?? [];
  return [...new Set(["", ...[...spec.nodes.zones, ...reported].map(({ name }) => name), ...labelled, ...known])];
}

/** The node count of each zone's StatefulSet. Zones without a StatefulSet are absent. */
export function liveMembers(observation: ClusterObservation): Map<string, number> {
  const members = new Map<string, number>();
  for (const { metadata, spec } of setsOf(observation, "node")) {
    const count = Number(metadata.annotations?.[MEMBERS] ?? spec?.replicas ?? 0);
    members.set(zoneOfSet(observation, metadata.name ?? "") ?? "", count);
  }
  return members;
}

/** The manager's record of the node with this pod name, ignoring retired nodes. */
export function memberNamed({ manager }: ClusterObservation, pod: string): NodeReply | undefined {
  if (manager.kind === "Unavailable") return undefined;
  return manager.nodes.find(({ name, state }) => name === pod && state !== "retired");
}

/** The unretired nodes that the manager knows and that belong to this cluster's StatefulSets, each with its zone and ordinal. */
export function placedMembers(observation: ClusterObservation): { node: NodeReply; place: NodePlace }[] {
  const { manager } = observation;
  if (manager.kind === "Unavailable") return [];
  return manager.nodes.flatMap((node) => {
    const place = node.state === "retired" ? undefined : placeOf(observation, node.name);
    return place === undefined ? [] : [{ node, place }];
  });
}
