/**
 * How many nodes each zone has, and what becomes of those that have to go (docs/operator.md, "Scale-in"):
 *   drained      the manager moves its replicas away; all that have to go at once, so that nothing moves twice
 *   empty        its StatefulSet gets smaller, the highest of the zone with the most first, and only a few at a time
 *   stopped      its pod is gone and the manager no longer hears of it: it is retired
 * Invariants: a node goes only while the manager says that it is draining and holds nothing; nothing is drained or retired
 * while the cluster is suspended, and nothing because of what a hand did to a StatefulSet; each step is read off what is
 * there, so that an operator that dies between two of them goes on.
 * Pure.
 */

import type { NodeReply, TableHolding } from "../../../../node/meta/api/manager-api.ts";
import { countNeededPromises } from "../../../../node/meta/lease-rules.ts";
import { FAILOVER_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { CLUSTER_ID, RETIRING_NODE } from "../../../resources/child-names.ts";
import { growSpread, type NodePlace, type NodeSpread, placesToRemove, totalOf } from "../../../resources/node-spread.ts";
import { adoptedClaims } from "../../cluster/core/identity.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { judgeBlockers } from "../../status/core/balance.ts";
import { wantedNodeCount } from "./node-count.ts";
import { claimNameOf, liveMembers, memberNamed, placedMembers, placeOf, podNameOf } from "./node-places.ts";
import { isReady, podsOf } from "./node-sets.ts";
import { planZoneFill } from "./zone-fill.ts";

/** What the manager is asked for. */
export interface NodeStep {
  readonly kind: "drain" | "undrain" | "retire";
  readonly node: NodeReply;
}

export interface SpreadPlan {
  readonly spread: NodeSpread;
  readonly steps: readonly NodeStep[];
  /** The first node that has to go and cannot, with what stands in the way. */
  readonly blocked?: { readonly pod: string; readonly why: string };
  /** What is being waited for otherwise. */
  readonly progress?: string;
  /** Volumes of nodes that may go now, by the claim's name, with the node's id. */
  readonly leaving: ReadonlyMap<string, string>;
  /** Zones whose StatefulSets are marked as lacking their share of the nodes. */
  readonly unfilled: ReadonlySet<string>;
}

type SurplusPlan = Omit<SpreadPlan, "unfilled">;

/** Who drains, for the manager: the operator cancels no draining of others. */
export const DRAIN_OWNER = "operator";
/** Tables named in one message. */
const MAX_TABLES = 3;

/** Nodes by zone as they are meant to be now: what a hand changed in `replicas`, or deleted, is no intent. */
export function currentSpread(observation: ClusterObservation): NodeSpread {
  const spread = liveMembers(observation);
  const raise = ({ zone, ordinal }: NodePlace) => spread.set(zone, Math.max(spread.get(zone) ?? 0, ordinal + 1));
  const isThere = new Set(spread.keys());
  for (const { node, place } of placedMembers(observation)) {
    // What holds data is brought back; without its StatefulSet any member is.
    if (node.replicas > 0 || !isThere.has(place.zone)) raise(place);
  }
  if (isThere.size > 0 || observation.manager.kind === "Leads") return spread;
  // A cluster that is made again over its volumes, before its manager says which nodes they are of.
  for (const { metadata } of adoptedClaims(observation, "node")) {
    const place = placeOf(observation, (metadata.name ?? "").replace(claimNameOf(""), ""));
    if (place) raise(place);
  }
  return spread;
}

export function planSpread(observation: ClusterObservation): SpreadPlan {
  const { live, spec, manager } = observation;
  const zones = spec.nodes.zones.map(({ name }) => name);
  const current = currentSpread(observation);
  const hasMoves = Number(live.status?.featureLevel ?? 1) >= FAILOVER_LEVEL;
  const replaced = hasMoves ? countUnlisted(current, zones) : 0;
  const wantedCount = wantedNodeCount(observation);
  const grown = growSpread(current, zones, wantedCount + replaced);
  const { spread, lacking, unfilled } = planZoneFill(observation, grown);
  // Without a manager, a zone whose StatefulSet was deleted cannot be distinguished from one that is added.
  const mayFill = hasMoves && manager.kind === "Leads";
  const joined = placedMembers(observation).filter(({ place }) => zones.includes(place.zone)).length;
  let awaited: string | undefined;
  if (replaced > 0 && joined < wantedCount) awaited = "the nodes that replace its zone";
  else if (mayFill && lacking.length > 0) awaited = `the new nodes in ${lacking.join(", ")}`;
  return { ...planSurplus(observation, mayFill ? spread : grown, awaited), unfilled };
}

/** Nodes in zones that the spec no longer has. Where replicas can move, as many new nodes come before these go. */
function countUnlisted(current: NodeSpread, zones: readonly string[]): number {
  return zones.length === 0 ? 0 : totalOf(new Map([...current].filter(([zone]) => !zones.includes(zone))));
}

/** What becomes of the nodes that are more than the spec wants. @param awaited new nodes that must join before a drain begins. */
function planSurplus(observation: ClusterObservation, grown: NodeSpread, awaited: string | undefined): SurplusPlan {
  const { spec, manager } = observation;
  const zones = spec.nodes.zones.map(({ name }) => name);
  const still = { spread: grown, steps: [], leaving: new Map<string, string>() };
  if (spec.suspend) return still;
  const wantedCount = wantedNodeCount(observation);
  const [first, ...others] = placesToRemove(grown, zones, wantedCount);
  const pod = first && podNameOf(observation, first);
  if (manager.kind === "Unavailable") {
    return pod === undefined ? still : { ...still, blocked: { pod, why: "no manager can report its replicas" } };
  }
  // Nodes that are to go are recognized by the spec that the manager knows, too: it places by that.
  if (manager.cluster.spec?.nodes !== wantedCount) {
    return pod === undefined ? still : { ...still, progress: `telling the managers to remove ${pod}` };
  }
  const plan = planGoing(observation, grown, first ? [first, ...others] : []);
  const held = plan.steps.find(({ kind }) => kind === "drain");
  if (awaited === undefined || held === undefined) return plan;
  const steps = plan.steps.filter(({ kind }) => kind !== "drain");
  return { ...plan, steps, progress: `${held.node.name} is drained when ${awaited} have joined` };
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
      const why = findBlocker(observation, node, totalOf(grown));
      if (why !== undefined) blocked ??= { pod, why };
      else progress ??= `the replicas of ${pod} are moving to the nodes that stay`;
    }
    // The order of going is that of ordinals: behind one that stays nobody goes.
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
    // Nodes that stay after all are undrained first, so that they can take what the others give.
    steps: [...gone.steps, ...steps],
    leaving,
    ...(blocked ? { blocked } : {}),
    ...(waiting === undefined ? {} : { progress: waiting }),
  };
}

/**
 * How many more members may be stopped now. Until a stopped member is retired, it counts among those that grant leases and
 * promise. The others must be enough to replace a leader that dies meanwhile, and then they also keep their leases without
 * a manager. One may always stop, or a small cluster could never shrink.
 */
function countAllowedStops(observation: ClusterObservation, spread: NodeSpread): number {
  const { manager } = observation;
  if (manager.kind === "Unavailable" || manager.status.featureLevel < FAILOVER_LEVEL) return Number.POSITIVE_INFINITY;
  const members = placedMembers(observation);
  const stopped = members.filter(({ place }) => place.ordinal >= (spread.get(place.zone) ?? 0));
  const otherCount = members.length - 1;
  return Math.max(1, otherCount - countNeededPromises(otherCount)) - stopped.length;
}

/** The members that may be down for a batch of restarts. A batch uses the same margin above a majority as a scale-in. */
function countRestarting(observation: ClusterObservation, spread: NodeSpread): number {
  if ((observation.spec.update.maxUnavailable ?? 1) === 1) return 0;
  const pods = podsOf(observation, "node").filter(isReady);
  const ready = new Set(pods.map(({ metadata }) => metadata.name));
  const down = placedMembers(observation).filter(
    ({ node, place }) => place.ordinal < (spread.get(place.zone) ?? 0) && !ready.has(node.name),
  );
  return down.length > 1 ? down.length : 0;
}

/** Members whose StatefulSet has no place for them any more, and those that were to go and are not. */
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
 * Marked already, or to be marked. Not a volume that is being deleted by somebody else, nor one without the cluster's id,
 * as a person may have restored it: that is nobody's to delete.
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

/** Why the replicas of a draining node do not move, if they do not. */
function findBlocker({ manager }: ClusterObservation, node: NodeReply, total: number): string | undefined {
  if (manager.kind === "Unavailable" || manager.status.featureLevel < FAILOVER_LEVEL)
    return describeHoldings(node, total);
  const { obstacles = [] } = manager.status.moves ?? {};
  const blocking = obstacles.filter(({ nodes }) => nodes.includes(node.name));
  // A failed move keeps nothing while another node can take the replica. It may be why none can.
  const failures = blocking.length > 0 ? obstacles.filter(({ reason }) => reason === "MoveFailed") : [];
  return judgeBlockers([...new Set([...blocking, ...failures])])?.message;
}

function describeHoldings({ replicas, tables = [] }: NodeReply, total: number): string {
  const named = tables.slice(0, MAX_TABLES).map(describeTable);
  const more = tables.length - named.length;
  const list = [...named, ...(more > 0 ? [`${more} more tables`] : [])].join("; ");
  const held = list === "" ? `${replicas} replicas` : `${replicas} replicas (${list})`;
  return `it holds ${held}, which do not move below feature level ${FAILOVER_LEVEL}: delete those tables, or set spec.nodes.replicas to ${total} again`;
}

function describeTable({ table, replicas, leads, only }: TableHolding): string {
  const alone = only > 0 ? `, ${only} of them nowhere else` : "";
  return `${table}: ${replicas}, ${leads} of them leading${alone}`;
}
