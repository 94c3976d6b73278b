/** Builds the API's replies about status, nodes, tables and restart safety from the leader's session. */

import type {
  ClusterReply,
  NodeReply,
  SlotCounts,
  StatusReply,
  TableReply,
} from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { isBarred } from "../../../node/meta/lease-rules.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { engineOf } from "../../../node/meta/reports/engine-report.ts";
import type { StatusFacts, TableFacts } from "../../diagnosis/facts.ts";
import { hasWriteFault } from "../../diagnosis/notes.ts";
import { type ClusterState, findNode, findTable, type NodeRecord, type TableRecord } from "../core/cluster-state.ts";
import { describeMachine } from "../core/locations.ts";
import { countNodes, countSlots, describeTable, judgeRestart, type KnownEpochs, listBehind } from "../core/status.ts";
import type { NodeObservation } from "../heartbeats.ts";
import type { LeaderSession } from "../leader-session.ts";
import { holdingsOf } from "../moves/core/holdings.ts";
import { describeSpread } from "../moves/core/replica-spread.ts";
import { findSlowSuccessors } from "../restarts/core/slow-successors.ts";
import { describeOrderedKeys } from "../tables/core/ordered-keys-status.ts";
import { viewOrderedKeys } from "../tables/ordered-keys-view.ts";
import { sumQuotas } from "../tables/quota-status.ts";
import { NO_LOAD } from "../tables/table-load-book.ts";
import { indexThreadShares } from "../tables/thread-shares.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import { listBrokenLinks } from "./broken-links.ts";
import { diagnoseSession, linkReportsOf } from "./cluster-diagnosis.ts";

const MAX_TABLES_OF_NODE = 100;
/**
 * In a rolling update, the next restart waits until the peers can reach the node that has just come back.
 * This caps that wait, so that a permanently broken link cannot block the update.
 * It is twice the usual 30 s of DNS caching in Kubernetes.
 */
const DIALABLE_WITHIN_MS = 60_000;

/** The session, cluster state and time from which a reply is built. */
export interface Question {
  readonly session: LeaderSession;
  readonly state: ClusterState;
  /** Monotonic time in ms, used to compute ages. */
  readonly nowMs: number;
  /** Milliseconds since 1970. */
  readonly wallMs: number;
}

function settling(isSettling: boolean): Pick<StatusReply, "isSettling"> {
  return isSettling ? { isSettling } : {};
}

function knownEpochs(session: LeaderSession): KnownEpochs {
  return (node) => session.heartbeats.of(node)?.knownEpoch ?? 0;
}

/** What the nodes have reported, summed for each table. */
function sumReports({ session, state }: Question) {
  return {
    loads: session.loads(),
    quotas: sumQuotas(session, state),
    indexes: viewOrderedKeys(session.heartbeats),
    threadShareOf: indexThreadShares(session, state),
  };
}

function tableOf(question: Question, record: TableRecord, reports = sumReports(question)): TableFacts {
  const { loads, quotas, indexes, threadShareOf } = reports;
  const { session, state } = question;
  const load = loads.get(record.table.id) ?? NO_LOAD;
  const knownEpochOf = knownEpochs(session);
  const described = describeTable(state, record, { observed: session.shown, knownEpochOf, load });
  const restore = session.backups.restoreOf(record);
  const unevenRanges = session.insight.ranges.of(record);
  const quota = quotas.get(record.table.id);
  const thread = threadShareOf(record.table.id);
  const evictionStartMs = session.insight.evictions.startOf(record.table.id);
  const heldQuota = session.heldQuotas.of(record.table.id);
  const orderedKeys = describeOrderedKeys(state, record, indexes);
  const readOnly = session.readOnly.statusOf(state, record);
  const standby = session.standbys.statusOf(record);
  const isSettling = session.settlingReason !== undefined;
  return {
    ...described,
    ...(unevenRanges.length > 0 && { unevenRanges }),
    ...(restore && { restore }),
    ...(record.restoreSource && { restoreSource: record.restoreSource }),
    ...(thread && { thread }),
    ...(quota && { quota: { ...quota, ...(evictionStartMs !== undefined && { evictionStartMs }) } }),
    ...(heldQuota && { heldQuota }),
    ...(orderedKeys && { orderedKeys }),
    ...(readOnly && { readOnly }),
    ...(standby && { standby }),
    ...settling(isSettling),
  };
}

function allTables(question: Question): TableFacts[] {
  const reports = sumReports(question);
  return [...question.state.tables.values()]
    .toSorted((a, b) => a.table.id - b.table.id)
    .map((record) => tableOf(question, record, reports));
}

function withFindings(question: Question, tables: readonly TableFacts[]): TableReply[] {
  const nodes = watchedNodes(question);
  const { ofTable } = diagnoseSession(question, { status: statusFactsOf(question, nodes), nodes, tables });
  return tables.map((table) => ({ ...table, findings: ofTable(table) }));
}

export function answerTables(question: Question): ApiReply {
  return answer({ tables: withFindings(question, allTables(question)) });
}

export function answerTable(question: Question, name: string): ApiReply {
  const record = findTable(question.state, name);
  const [table] = record === undefined ? [] : withFindings(question, [tableOf(question, record)]);
  return table === undefined ? fault("NotFound", `there is no table ${name}`) : answer(table);
}

interface Holdings {
  leads: number;
  replicas: number;
}

function countHoldings(state: ClusterState): Map<NodeId, Holdings> {
  const holdings = new Map<NodeId, Holdings>();
  for (const slots of state.assignments.values()) {
    for (const slot of slots) {
      for (const [i, { node }] of slot.replicas.entries()) {
        const held = holdings.getOrInsert(node, { leads: 0, replicas: 0 });
        held.replicas++;
        if (i === slot.leader) held.leads++;
      }
    }
  }
  return holdings;
}

function lastSyncOf(
  { nowMs, wallMs }: Question,
  observation: NodeObservation | undefined,
): Pick<NodeReply, "lastSyncMs"> {
  const ageMs = nowMs - (observation?.lastSyncMs ?? Number.NEGATIVE_INFINITY);
  return Number.isFinite(ageMs) ? { lastSyncMs: Math.max(0, Math.round(wallMs - ageMs)) } : {};
}

function nodeOf(question: Question, record: NodeRecord, holdings: Holdings | undefined): NodeReply {
  const { node } = record;
  const observation = question.session.heartbeats.of(node.id);
  const busy = question.session.insight.busy.of(question.state, node.id);
  const diskForecast = question.session.disks.of(node.id);
  return {
    ...node,
    ...describeMachine(question.state, question.session.mover.machines.machineOf(record)),
    programVersion: record.programVersion,
    isAlive: question.session.observed.isAlive(node.id),
    isReady: observation?.isReady ?? false,
    silentMs: observation === undefined ? null : Math.max(0, Math.round(question.nowMs - observation.lastHeardMs)),
    knownEpoch: observation?.knownEpoch ?? 0,
    leads: holdings?.leads ?? 0,
    replicas: holdings?.replicas ?? 0,
    load: observation?.load ?? null,
    engine: engineOf(observation?.load),
    ...(busy && { busy }),
    ...(diskForecast && { diskForecast }),
    ...(record.isRelieved && { isRelieved: true }),
    ...(isBarred(question.state.settings.leases, node.id) && { isBarred: true }),
    drainedBy: record.drainedBy ?? null,
    ...(question.session.replacer.isDispensable(question.state, record) && { isDiskDispensable: true }),
    ...(record.volume === "missing" && node.state !== "retired" && { isVolumeMissing: true }),
    lastPause: question.session.pauses.lastOf(node.id) ?? null,
    ...(observation?.secretIds === undefined ? {} : { secretIds: [...observation.secretIds] }),
    ...lastSyncOf(question, observation),
    unreachablePeers: (observation?.peers ?? []).filter((peer) => !peer.isReachable).map((peer) => peer.node),
    ...settling(question.session.unheard.includes(node.id)),
  };
}

function allNodes(question: Question): NodeReply[] {
  const holdings = countHoldings(question.state);
  return [...question.state.nodes.values()]
    .toSorted((a, b) => (a.node.name < b.node.name ? -1 : a.node.name > b.node.name ? 1 : 0))
    .map((record) => nodeOf(question, record, holdings.get(record.node.id)));
}

/**
 * Describes all nodes, and adds each node's `liveness`. That comes from the same source as the time line and `GET /v1/live`, so
 * that they all agree.
 */
function watchedNodes(question: Question): NodeReply[] {
  const { session, state } = question;
  const conditions = session.insight.nodes.watch(state, session.leadership.viewOf(state));
  return allNodes(question).map((node) => {
    const liveness = conditions.get(node.id);
    return liveness === undefined ? node : { ...node, liveness };
  });
}

export function answerNodes(question: Question): ApiReply {
  return answer({ nodes: watchedNodes(question) });
}

/** Describes one node with its tables. Returns undefined if there is no such node. */
export function describeOneNode(question: Question, idOrName: string): NodeReply | undefined {
  const { state } = question;
  const record = findNode(state, idOrName);
  if (record === undefined) return undefined;
  const tables = holdingsOf(state, record.node.id).slice(0, MAX_TABLES_OF_NODE);
  return { ...nodeOf(question, record, countHoldings(state).get(record.node.id)), tables };
}

export function answerNode(question: Question, idOrName: string): ApiReply {
  const node = describeOneNode(question, idOrName);
  return node === undefined ? fault("NotFound", `there is no node ${idOrName}`) : answer(node);
}

export function answerRestartSafety(question: Question, idOrName: string): ApiReply {
  const record = findNode(question.state, idOrName);
  if (record === undefined) return fault("NotFound", `there is no node ${idOrName}`);
  const { session, state } = question;
  const verdict = judgeRestart(state, record.node.id, session.shown);
  const { settlingReason } = session;
  // A newly elected manager can wrongly find a restart unsafe, until all nodes have reported. Tell the caller to retry then.
  // Answering "unsafe" would do harm: a caller that may interrupt service would stop waiting, and restart the node at once.
  if (!verdict.isSafe && settlingReason !== undefined) return fault("ManagerSettling", settlingReason);
  const undialable = findUndialable(question).find(({ id }) => id !== record.node.id);
  if (undialable !== undefined) return fault("ManagerSettling", `not all peers have a link to ${undialable.name} yet`);
  const slowSuccessors = findSlowSuccessors(state, record.node.id, session.shown);
  return answer({ ...verdict, ...(slowSuccessors && { slowSuccessors }) });
}

/**
 * Returns the nodes that have just restarted and that some peer cannot connect to yet, usually because DNS has their old address.
 * They look healthy, because they replicate over their own outgoing links. But no slot can be handed over to them.
 */
function findUndialable(question: Question): NodeReply[] {
  const alive = allNodes(question).filter((node) => node.isAlive && node.state !== "retired");
  const unreached = new Set(alive.flatMap((node) => node.unreachablePeers));
  const readyForMs = (id: NodeId) => question.nowMs - (question.session.heartbeats.of(id)?.readySinceMs ?? 0);
  return alive.filter(({ id, isReady }) => isReady && unreached.has(id) && readyForMs(id) < DIALABLE_WITHIN_MS);
}

export function answerCluster({ state }: Question): ApiReply {
  const desired = state.settings.desired;
  const reply: ClusterReply = {
    clusterId: state.clusterId,
    epoch: state.epoch,
    owner: desired?.owner ?? null,
    generation: desired?.generation ?? 0,
    spec: desired?.spec ?? null,
  };
  return answer(reply);
}

/** Counts the broken peer links, which the status reports as `PeerUnreachable`. */
export function countBrokenLinks(question: Question): number {
  const members = allNodes(question).filter((node) => node.state !== "retired");
  return listBrokenLinks(members, linkReportsOf(question)).length;
}

function statusFactsOf({ session, state }: Question, nodes: readonly NodeReply[]) {
  const members = nodes.filter((node) => node.state !== "retired");
  const { desired, alive } = countNodes(state, session.observed);
  const ready = members.filter((node) => node.isAlive && node.isReady).length;
  return {
    nodes: { desired, registered: members.length, alive, ready },
    behind: listBehind(state, knownEpochs(session)),
    moves: session.mover.summary,
    spread: describeSpread(session.mover.machines.record(state)),
    backup: session.backups.status(state),
    ...(session.storeFault === undefined ? {} : { storeFault: session.storeFault }),
    ...settling(session.settlingReason !== undefined),
  } satisfies StatusFacts;
}

export function answerStatus(question: Question): ApiReply {
  const { session, state } = question;
  const tables = allTables(question);
  const nodes = watchedNodes(question);
  const status = statusFactsOf(question, nodes);
  const findings = diagnoseSession(question, { status, nodes, tables }).ofCluster();
  session.insight.lastFindings = findings;
  const readyTables = tables.filter((table) => table.isReady).length;
  const reply: StatusReply = {
    clusterId: state.clusterId,
    epoch: state.epoch,
    featureLevel: state.settings.featureLevel,
    maxFeatureLevel: MAX_FEATURE_LEVEL,
    leader: { id: session.options.selfId, url: session.options.selfUrl },
    secretIds: [...session.options.secretIds()],
    managers: [...(session.feed.current?.managers ?? [])],
    tables: { total: tables.length, ready: readyTables },
    slots: sumSlots(tables.map((table) => table.slots)),
    ...status,
    pressure: session.pressure.report(state, question.nowMs),
    incidents: session.incidents.recent,
    isReady:
      !hasWriteFault(findings) &&
      status.storeFault === undefined &&
      !status.isSettling &&
      status.nodes.ready >= status.nodes.desired &&
      readyTables === tables.length &&
      status.behind.config.length === 0 &&
      status.behind.credentials.length === 0,
    findings,
  };
  return answer(reply);
}

/** Returns the slot counts over all tables, for the metrics. All are zero until a newly elected manager has heard from the nodes. */
export function countAllSlots(session: LeaderSession): SlotCounts {
  const { state } = session;
  if (state === undefined || session.settlingReason !== undefined) return sumSlots([]);
  return sumSlots([...state.tables.values()].map((record) => countSlots(state, record, session.shown)));
}

/**
 * Returns the numbers of desired and live nodes, for the metrics.
 * Both are zero until a newly elected manager has heard from the nodes.
 */
export function countAllNodes(session: LeaderSession): ReturnType<typeof countNodes> {
  const { state } = session;
  if (state === undefined || session.settlingReason !== undefined) return { desired: 0, alive: 0 };
  return countNodes(state, session.observed);
}

function sumSlots(counts: readonly SlotCounts[]): SlotCounts {
  const sum: SlotCounts = { total: 0, withLeader: 0, underReplicated: 0, lost: 0 };
  for (const count of counts) {
    sum.total += count.total;
    sum.withLeader += count.withLeader;
    sum.underReplicated += count.underReplicated;
    sum.lost += count.lost;
    if (count.migrating) sum.migrating = (sum.migrating ?? 0) + count.migrating;
    if (count.withoutMajority) sum.withoutMajority = (sum.withoutMajority ?? 0) + count.withoutMajority;
    if (count.onOneCopy) sum.onOneCopy = (sum.onOneCopy ?? 0) + count.onOneCopy;
    if (count.refusingWrites) sum.refusingWrites = (sum.refusingWrites ?? 0) + count.refusingWrites;
  }
  return sum;
}
