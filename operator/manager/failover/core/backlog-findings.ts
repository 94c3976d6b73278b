/** Reports replay backlogs, and the slots that no follower could take over promptly. Pure. */

import { countOf, pluralize } from "../../../../node/base/text/count-of.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import { formatSeconds, joinNames, nameTables } from "../../../diagnosis/wording.ts";
import type { ClusterState, Observations, ObservedBacklog } from "../../core/cluster-state.ts";
import { isFullCopy } from "../../core/set-standing.ts";
import { findSlots, type PlacedSlot } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { commonNodes, groupSlots } from "../../core/together.ts";
import { hasLongBacklog, LONG_REPLAY_MS } from "./backlogs.ts";
import type { NodeReports } from "./leases.ts";

/** A younger backlog is not reported. It is usually a burst of writes, or one large command. */
const REPORTED_AGE_MS = 2000;
/** After its node's start, a follower has this long to get in sync before its slot counts as having no successor. */
const CATCH_UP_MS = 30_000;

export type BacklogView = Observations & Pick<NodeReports, "nowMs" | "reportOf">;

interface Backlogged extends ObservedBacklog {
  readonly placed: PlacedSlot;
  readonly node: NodeId;
  readonly isLeader: boolean;
}

export function findBacklogFaults(state: ClusterState, view: BacklogView): Finding[] {
  const byNode = Map.groupBy(listBacklogs(state, view), ({ node }) => node);
  const exposed = listWithoutSuccessor(state, view);
  return [
    ...[...byNode].map(([node, backlogs]) => describeBacklogs(state, node, backlogs)),
    ...(exposed.length === 0 ? [] : [describeExposed(state, exposed)]),
  ];
}

/**
 * Returns the led slots whose followers run, but are all out of sync or have a long replay ahead.
 * Slots whose followers are down, starting or missing are left out, because other findings and alerts report those.
 */
export function listWithoutSuccessor(state: ClusterState, view: BacklogView): PlacedSlot[] {
  const isLate = (slot: SlotAssignment, replica: Replica) =>
    isFullCopy(slot, replica, view)
      ? findLongBacklog(replica, view) !== undefined
      : view.isAlive(replica.node) &&
        view.nowMs - (view.reportOf(replica.node)?.readySinceMs ?? view.nowMs) >= CATCH_UP_MS;
  const listTakers = ({ slot }: PlacedSlot) =>
    followersOf({ slot }).filter((replica) => isFullCopy(slot, replica, view) && !isLate(slot, replica));
  const late = findSlots(state, (slot) => followersOf({ slot }).some((one) => isLate(slot, one)) && isLed(slot, view));
  return groupSlots(state, late)
    .filter((group) => commonNodes(group, listTakers).length === 0)
    .flat();
}

function followersOf({ slot }: Pick<PlacedSlot, "slot">): Replica[] {
  return slot.replicas.filter(({ isLearner }, i) => i !== slot.leader && !isLearner);
}

function findLongBacklog(replica: Replica, observed: Observations): ObservedBacklog | undefined {
  if (!hasLongBacklog(replica, observed)) return undefined;
  const backlog = observed.backlogOf?.(replica);
  return backlog !== undefined && backlog.ageMs >= REPORTED_AGE_MS ? backlog : undefined;
}

/** Returns the long backlogs. Learners are left out, because they are expected to lag during a move. */
function listBacklogs(state: ClusterState, observed: Observations): Backlogged[] {
  const backlogOf = (replica: Replica) => (replica.isLearner ? undefined : findLongBacklog(replica, observed));
  return findSlots(state, ({ replicas }) => replicas.some(backlogOf)).flatMap((placed) =>
    placed.slot.replicas.flatMap((replica, i) => {
      const backlog = backlogOf(replica);
      return backlog ? { ...backlog, placed, node: replica.node, isLeader: i === placed.slot.leader } : [];
    }),
  );
}

function describeBacklogs(state: ClusterState, node: NodeId, backlogs: readonly Backlogged[]): Finding {
  const name = state.nodes.get(node)?.node.name ?? node;
  const tables = tablesOf(
    state,
    backlogs.map(({ placed }) => placed),
  );
  const entryCount = backlogs.reduce((sum, { entryCount }) => sum + entryCount, 0);
  const longest = (field: "ageMs" | "replayMs") =>
    formatSeconds(Math.round(backlogs.reduce((most, backlog) => Math.max(most, backlog[field]), 0) / 1000));
  const ledCount = backlogs.filter(({ isLeader }) => isLeader).length;
  const outage = ledCount === 0 ? "" : ". A slot that it leads is not served until its replay ends";
  return makeFinding("ReplayBacklog", {
    ...(ledCount > 0 && { severity: "error" }),
    title: `${name} has a replay backlog`,
    text: `${name} has not applied all the log entries that it has received for ${nameTables(tables)}${outage}`,
    figures: [
      `${entryCount.toLocaleString("en-US")} ${pluralize(entryCount, "entry")} in ${countOf(backlogs.length, "slot")}; ` +
        `the oldest arrived ${longest("ageMs")} ago, and the replay needs about ${longest("replayMs")}`,
    ],
    remedy: "give the node a faster disk, more memory or more CPU, or write less",
    nodes: [name],
    tables,
    slots: backlogs.length,
  });
}

function describeExposed(state: ClusterState, slots: readonly PlacedSlot[]): Finding {
  const tables = tablesOf(state, slots);
  const followers = new Set(slots.flatMap(followersOf).map(({ node }) => state.nodes.get(node)?.node.name ?? node));
  const nodes = [...followers].toSorted();
  return makeFinding("NoFollowerReady", {
    title: `No follower is ready to take over ${countOf(slots.length, "slot")} of ${nameTables(tables)}`,
    text: `no follower is ready to take over ${countOf(slots.length, "slot")}, because each is out of sync or needs over ${LONG_REPLAY_MS / 1000} s to replay its log`,
    remedy: `check the disks, CPU and links of ${joinNames(nodes)}, or write less`,
    nodes,
    tables,
    slots: slots.length,
  });
}

function tablesOf(state: ClusterState, slots: readonly PlacedSlot[]): string[] {
  return [...new Set(slots.map(({ table }) => state.tables.get(table)?.table.name ?? ""))].toSorted();
}
