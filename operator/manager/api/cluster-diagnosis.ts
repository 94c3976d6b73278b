/** Runs the diagnosis with the facts that only the leading manager has: its own findings, and which nodes hold each table. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import { type Diagnosis, diagnose } from "../../diagnosis/diagnose.ts";
import type { ClusterFacts, TableFacts } from "../../diagnosis/facts.ts";
import { describeSettling } from "../../diagnosis/rules/control-plane.ts";
import { findConsensusFaults } from "../consensus/core/consensus-findings.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { type BacklogView, findBacklogFaults } from "../failover/core/backlog-findings.ts";
import type { LeaderSession } from "../leader-session.ts";
import { findPlacementFaults } from "../moves/core/placement-findings.ts";
import { findBrokenLinks, type LinkReports } from "./broken-links.ts";
import { findLossyLinks, type LossReports } from "./lossy-links.ts";

/** The session, cluster state and time on which a diagnosis is based. */
interface Moment {
  readonly session: LeaderSession;
  readonly state: ClusterState;
  readonly nowMs: number;
  readonly wallMs: number;
}

export function diagnoseSession(moment: Moment, replies: Pick<ClusterFacts, "status" | "nodes" | "tables">): Diagnosis {
  const { session, state } = moment;
  const holders = new Map<TableId, Map<string, number>>();
  const holdersOf = ({ id }: TableFacts) => {
    const known = holders.getOrInsertComputed(id, () => countLeads(state, id));
    return known;
  };
  return diagnose({
    ...replies,
    backups: replies.status.backup === undefined ? [] : session.backups.listBackups(state),
    reported: [...reportCluster(moment, replies.nodes), ...replies.tables.flatMap(({ id }) => reportTable(moment, id))],
    previous: session.insight.lastFindings,
    holdersOf,
  });
}

export function linkReportsOf({ session, nowMs }: Moment): LinkReports & LossReports {
  return {
    peersOf: (node) => session.heartbeats.of(node)?.peers ?? [],
    readyForMs: (node) => nowMs - (session.heartbeats.of(node)?.readySinceMs ?? nowMs),
    silentForMs: (node) => nowMs - (session.heartbeats.of(node)?.lastHeardMs ?? nowMs),
  };
}

export function backlogViewOf({ observed, shown, heartbeats, clock }: LeaderSession): BacklogView {
  return {
    ...observed,
    positionOf: (replica) => shown.positionOf(replica),
    nowMs: clock.monotonicMs(),
    reportOf: (node) => heartbeats.of(node),
  };
}

function reportCluster(moment: Moment, nodes: readonly NodeReply[]): Finding[] {
  const { session, state, nowMs } = moment;
  const members = nodes.filter((node) => node.state !== "retired");
  const findings = [
    ...session.leadership.findings(state),
    ...session.replacer.findings(state),
    ...session.found.findings(state),
    ...session.setbacks.findings(state, nowMs),
    ...findBrokenLinks(members, linkReportsOf(moment)),
    ...findLossyLinks(members, linkReportsOf(moment)),
  ];
  const { settlingReason } = session;
  if (settlingReason !== undefined) findings.push(describeSettling(settlingReason));
  else findings.push(...findBacklogFaults(state, backlogViewOf(session)));
  return findings;
}

function reportTable({ session, state, wallMs }: Moment, id: TableId): Finding[] {
  const record = state.tables.get(id);
  if (record === undefined) return [];
  const ofConsensus = session.settlingReason === undefined ? findConsensusFaults(state, record, session.shown) : [];
  return [...ofConsensus, ...findPlacementFaults(state, record, wallMs)];
}

/** Maps the name of each member that holds a replica of the table to the number of the table's slots that it leads. */
function countLeads(state: ClusterState, table: TableId): Map<string, number> {
  const leads = new Map<NodeId, number>();
  for (const { replicas, leader } of state.assignments.get(table) ?? []) {
    for (const [i, { node }] of replicas.entries()) leads.set(node, (leads.get(node) ?? 0) + Number(i === leader));
  }
  return new Map(
    [...leads].flatMap(([id, count]) => {
      const node = state.nodes.get(id)?.node;
      return node === undefined || node.state === "retired" ? [] : [[node.name, count] as const];
    }),
  );
}
