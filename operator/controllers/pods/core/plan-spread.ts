/**
 * Plans how many nodes each zone has, and removes surplus nodes (docs/operator.md, "Scale-in"). Pure.
 * 1. Drain: the manager moves the node's replicas off it. All surplus nodes drain at once, so that no replica moves twice.
 * 2. Stop: once the node is empty, its StatefulSet shrinks. The highest ordinal of the largest zone goes first, and only a few
 *    nodes stop at a time.
 * 3. Retire: once the pod is gone and the manager no longer hears from the node, the node is retired.
 *
 * Invariants:
 * - A node is stopped only while the manager reports that it is draining and empty.
 * - No node is drained or retired while the cluster is suspended, or because of a manual change to a StatefulSet.
 * - Each step is derived from the observed state, so a restarted operator continues where it left off.
 */

import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import { countNeededPromises } from "../../../../node/meta/lease-rules.ts";
import { CLUSTER_ID, RETIRING_NODE } from "../../../resources/child-names.ts";
import {
  growSpread,
  type NodePlace,
  type NodeSpread,
  placesToRemove,
  totalOf,
} from "../../../resources/node-spread.ts";
import { adoptedClaims } from "../../cluster/core/identity.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { judgeBlockers } from "../../status/core/balance.ts";
import { wantedNodeCount } from "./node-count.ts";
import { claimNameOf, liveMembers, memberNamed, placedMembers, placeOf, podNameOf } from "./node-places.ts";
import { isReady, podsOf } from "./node-sets.ts";
import { planZoneFill } from "./zone-fill.ts";

/** A request to the manager about one node. */
export interface NodeStep {
  readonly kind: "drain" | "undrain" | "retire";
  readonly node: NodeReply;
  /** The owner of the drain. Defaults to `DRAIN_OWNER`. */
  readonly owner?: string;
}

/**
 * The zone and ordinal of the temporary spare node of a volume replacement.
 * Once `isKept` is false, the spare is removed, before any other surplus node.
 */
export interface SparePlace extends NodePlace {
  readonly isKept: boolean;
}

export interface SpreadPlan {
  readonly spread: NodeSpread;
  readonly steps: readonly NodeStep[];
  /** The first surplus node that cannot be removed, and its blocker. */
  readonly blocked?: { readonly pod: string; readonly why: string };
  /** A message that says what the scale-in is waiting for, if it is not blocked. */
  readonly progress?: string;
  /** The claims to mark for deletion because their nodes may now be removed. Maps the claim's name to the node's id. */
  readonly leaving: ReadonlyMap<string, string>;
  /** The zones that have yet to get their share of the nodes. Their StatefulSets get the `UNFILLED` annotation. */
  readonly unfilled: ReadonlySet<string>;
}

type SurplusPlan = Omit<SpreadPlan, "unfilled">;

/** The owner that the manager records for the operator's drains. The operator never cancels another owner's drain. */
export const DRAIN_OWNER = "operator";

/**
 * Returns the node count per zone as the operator last set it.
 * The count does not come from `replicas`, so manually scaling or deleting a StatefulSet does not change it.
 */
export function currentSpread(observation: ClusterObservation): NodeSpread {
  const spread = liveMembers(observation);
  const raise = ({ zone, ordinal }: NodePlace) => spread.set(zone, Math.max(spread.get(zone) ?? 0, ordinal + 1));
  const isThere = new Set(spread.keys());
  for (const { node, place } of placedMembers(observation)) {
    // Raise the zone's node count to cover each registered node that holds replicas, even if the StatefulSet is now smaller.
    // If the zone's StatefulSet is missing, cover its nodes without replicas too.
    if (node.replicas > 0 || !isThere.has(place.zone)) raise(place);
  }
  if (isThere.size > 0 || observation.manager.kind === "Leads") return spread;
  // The cluster may have been recreated over its old volumes. Until a manager reports the nodes, derive them from the claims.
  for (const { metadata } of adoptedClaims(observation, "node")) {
    const place = placeOf(observation, (metadata.name ?? "").replace(claimNameOf(""), ""));
    if (place) raise(place);
  }
  return spread;
}

/** Whether the node counts per zone in `spread` already match the spec, so that no node has to be added or removed. */
export function isSteady(observation: ClusterObservation, spread: NodeSpread): boolean {
  const zones = observation.spec.nodes.zones.map(({ name }) => name);
  if (totalOf(spread) !== wantedNodeCount(observation) || countUnlisted(spread, zones) > 0) return false;
  return planZoneFill(observation, spread).lacking.length === 0;
}

/**
 * Returns the node count per zone after adding the nodes that the spec needs, for a scale-out or to replace a removed zone.
 * @param spare the temporary extra node of a volume replacement. It is not counted, so that it does not affect which zones grow.
 */
export function growWithoutSpare(observation: ClusterObservation, spare: NodePlace | undefined): NodeSpread {
  const zones = observation.spec.nodes.zones.map(({ name }) => name);
  const spread = new Map(currentSpread(observation));
  if (spare && spread.get(spare.zone) === spare.ordinal + 1) spread.set(spare.zone, spare.ordinal);
  const replaced = countUnlisted(spread, zones);
  return growSpread(spread, zones, wantedNodeCount(observation) + replaced);
}

export function planSpread(observation: ClusterObservation, spare?: SparePlace): SpreadPlan {
  const { spec, manager } = observation;
  const zones = spec.nodes.zones.map(({ name }) => name);
  const current = currentSpread(observation);
  const replaced = countUnlisted(current, zones);
  const wantedCount = wantedNodeCount(observation);
  const grown = new Map(growWithoutSpare(observation, spare));
  // `grown` does not count the spare node of a volume replacement. Keep each zone at least at its current size, so that the spare
  // is not removed before it is drained.
  for (const [zone, count] of current) grown.set(zone, Math.max(count, grown.get(zone) ?? 0));
  const { spread, lacking, unfilled } = planZoneFill(observation, grown);
  // Give an added zone its share of the nodes only while a manager leads.
  // Without the manager's node list, a zone whose StatefulSet was deleted would look newly added.
  const mayFill = manager.kind === "Leads";
  const joined = placedMembers(observation).filter(({ place }) => zones.includes(place.zone)).length;
  let awaited: string | undefined;
  if (replaced > 0 && joined < wantedCount) awaited = "the nodes that replace its zone";
  else if (mayFill && lacking.length > 0) awaited = `the new nodes in ${lacking.join(", ")}`;
  return { ...planSurplus(observation, mayFill ? spread : grown, { awaited, spare }), unfilled };
}

/** Counts the nodes in zones that the spec no longer lists. Each such node gets a replacement before it is removed. */
function countUnlisted(current: NodeSpread, zones: readonly string[]): number {
  return zones.length === 0 ? 0 : totalOf(new Map([...current].filter(([zone]) => !zones.includes(zone))));
}

/**
 * Plans the removal of the nodes that exceed the desired count.
 * @param extra.awaited a text that names the new nodes that have yet to join. No drain begins while it is set.
 */
function planSurplus(
  observation: ClusterObservation,
  filled: NodeSpread,
  extra: { readonly awaited: string | undefined; readonly spare: SparePlace | undefined },
): SurplusPlan {
  const { awaited, spare } = extra;
  const grown = spare?.isKept ? new Map(filled).set(spare.zone, spare.ordinal + 1) : filled;
  const { spec, manager } = observation;
  const still = { spread: grown, steps: [], leaving: new Map<string, string>() };
  if (spec.suspend) return still;
  const wantedCount = wantedNodeCount(observation);
  const [first, ...others] = listSurplus(observation, grown, spare);
  const pod = first && podNameOf(observation, first);
  if (manager.kind === "Unavailable") {
    return pod === undefined ? still : { ...still, blocked: { pod, why: "no manager can report its replicas" } };
  }
  // Wait until the manager has the new node count, because it places replicas according to its own copy of the spec.
  if (manager.cluster.spec?.nodes !== wantedCount) {
    return pod === undefined ? still : { ...still, progress: `telling the managers to remove ${pod}` };
  }
  const plan = planGoing(observation, grown, first ? [first, ...others] : []);
  const held = plan.steps.find(({ kind }) => kind === "drain");
  if (awaited === undefined || held === undefined) return plan;
  const steps = plan.steps.filter(({ kind }) => kind !== "drain");
  return { ...plan, steps, progress: `${held.node.name} is drained when ${awaited} have joined` };
}

/** The surplus nodes, in the order of their removal. */
function listSurplus(observation: ClusterObservation, spread: NodeSpread, spare: SparePlace | undefined): NodePlace[] {
  const zones = observation.spec.nodes.zones.map(({ name }) => name);
  const wantedCount = wantedNodeCount(observation);
  if (!spare || spread.get(spare.zone) !== spare.ordinal + 1 || totalOf(spread) <= wantedCount)
    return placesToRemove(spread, zones, wantedCount);
  const others = placesToRemove(new Map(spread).set(spare.zone, spare.ordinal), zones, wantedCount);
  return spare.isKept ? others : [spare, ...others];
}

function planGoing(observation: ClusterObservation, grown: NodeSpread, places: readonly NodePlace[]): SurplusPlan {
  const spread = new Map(grown);
  const leaving = new Map<string, string>();
  const going = new Set<string>();
  const steps: NodeStep[] = [];
  let blocked: SpreadPlan["blocked"];
  let progress: string | undefined;
  let leaves: string | undefined;
  const restarting = countRestarting(observation, grown);
  let stopsLeft = countAllowedStops(observation, grown) - restarting;
  for (const place of places) {
    const pod = podNameOf(observation, place);
    going.add(pod);
    const node = memberNamed(observation, pod);
    if (node?.state === "active") {
      steps.push({ kind: "drain", node });
      progress ??= `${pod} is being drained`;
    } else if (node && node.replicas > 0) {
      const why = findDrainBlocker(observation, node);
      if (why !== undefined) blocked ??= { pod, why };
      else progress ??= `the replicas of ${pod} are moving to the nodes that stay`;
    }
    // Nodes stop in descending order of ordinals, so once one node has to wait, the remaining nodes wait too.
    if (blocked || progress !== undefined) continue;
    if (node?.isAlive && stopsLeft <= 0) {
      const awaited = restarting > 0 ? "more of the other nodes are ready" : "the nodes removed before it are retired";
      progress = `${pod} holds nothing, and stops when ${awaited}`;
      continue;
    }
    const claim = claimNameOf(pod);
    if (node && isToBeDeleted(observation, claim)) {
      leaving.set(claim, node.id);
      if (!isMarked(observation, claim, node.id)) {
        progress = `the volume of ${pod} is being marked for deletion`;
        continue;
      }
    }
    spread.set(place.zone, place.ordinal);
    if (node) stopsLeft--;
    leaves ??= `${pod} holds nothing and leaves its StatefulSet`;
  }
  const gone = planGone(observation, going, spread);
  const waiting = progress ?? leaves ?? gone.progress;
  return {
    spread,
    // `gone.steps` comes first because it cancels the drains that are no longer needed.
    // Those nodes can then receive replicas from the nodes that `steps` drains.
    steps: [...gone.steps, ...steps],
    leaving,
    ...(blocked ? { blocked } : {}),
    ...(waiting === undefined ? {} : { progress: waiting }),
  };
}

/**
 * Returns how many more nodes a scale-in may stop now.
 * Until a stopped node is retired, it still counts as a lease voter, but cannot vote.
 * With too few votes, a dead leader cannot be replaced, and nodes lose their leases while no manager runs.
 * One stopped node is always allowed, because otherwise a small cluster could never shrink.
 */
function countAllowedStops(observation: ClusterObservation, spread: NodeSpread): number {
  const { manager } = observation;
  if (manager.kind === "Unavailable") return Number.POSITIVE_INFINITY;
  const members = placedMembers(observation);
  const stopped = members.filter(({ place }) => place.ordinal >= (spread.get(place.zone) ?? 0));
  const otherCount = members.length - 1;
  return Math.max(1, otherCount - countNeededPromises(otherCount)) - stopped.length;
}

/**
 * Counts the nodes that may be down because of a batch restart.
 * A scale-in must stop that many fewer nodes, so that a majority keeps running.
 */
function countRestarting(observation: ClusterObservation, spread: NodeSpread): number {
  if ((observation.spec.update.maxUnavailable ?? 1) === 1) return 0;
  const pods = podsOf(observation, "node").filter(isReady);
  const ready = new Set(pods.map(({ metadata }) => metadata.name));
  const down = placedMembers(observation).filter(
    ({ node, place }) => place.ordinal < (spread.get(place.zone) ?? 0) && !ready.has(node.name),
  );
  return down.length > 1 ? down.length : 0;
}

/**
 * Plans the drain and retirement of nodes that the managers still list, although their StatefulSet no longer includes their pod.
 * Also cancels the operator's drain of a node that is no longer to be removed.
 */
function planGone(
  observation: ClusterObservation,
  going: ReadonlySet<string>,
  spread: NodeSpread,
): { readonly steps: readonly NodeStep[]; readonly progress: string | undefined } {
  const steps: NodeStep[] = [];
  let progress: string | undefined;
  const live = liveMembers(observation);
  const pods = new Set(podsOf(observation, "node").map(({ metadata }) => metadata.name));
  for (const { node, place } of placedMembers(observation)) {
    if (going.has(node.name)) continue;
    const isOut = place.ordinal >= Math.max(spread.get(place.zone) ?? 0, live.get(place.zone) ?? 0);
    if (!isOut && node.state === "draining" && node.drainedBy === DRAIN_OWNER) steps.push({ kind: "undrain", node });
    if (!isOut) continue;
    if (node.state === "active") steps.push({ kind: "drain", node });
    else if (!pods.has(node.name) && !node.isAlive) steps.push({ kind: "retire", node });
    progress ??= `${node.name} is being removed`;
  }
  return { steps, progress };
}

/**
 * Whether a scale-in should delete this claim. False if the claim is already being deleted.
 * Also false if the claim lacks the cluster's id, because a user may have restored it manually.
 */
function isToBeDeleted({ live, spec, claims }: ClusterObservation, claim: string): boolean {
  if (spec.nodes.storage.onScaleIn !== "Delete") return false;
  return claims.some(
    ({ metadata }) =>
      metadata.name === claim &&
      metadata.deletionTimestamp === undefined &&
      metadata.annotations?.[CLUSTER_ID] === live.status?.clusterID,
  );
}

function isMarked({ claims }: ClusterObservation, claim: string, nodeId: string): boolean {
  return claims.some(({ metadata }) => metadata.name === claim && metadata.annotations?.[RETIRING_NODE] === nodeId);
}

/** Returns the reason why the replicas of a draining node cannot move, or undefined if nothing blocks them. */
export function findDrainBlocker({ manager }: ClusterObservation, node: NodeReply): string | undefined {
  if (manager.kind === "Unavailable") return manager.message;
  const { obstacles = [] } = manager.status.moves ?? {};
  const blocking = obstacles.filter(({ nodes }) => nodes.includes(node.name));
  // Report failed moves only together with other blockers, which they may explain.
  // A failed move alone blocks nothing, because another node can take the replica.
  const failures = blocking.length > 0 ? obstacles.filter(({ reason }) => reason === "MoveFailed") : [];
  return judgeBlockers([...new Set([...blocking, ...failures])])?.message;
}
