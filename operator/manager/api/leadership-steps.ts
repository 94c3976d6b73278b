/** The API calls by which users and stopping nodes change the leaders of slots: hand-over and failover. */

import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import type {
  FailoverReply,
  FailoverRequest,
  HandOverReply,
  HandOverRequest,
} from "../../../node/meta/api/leadership-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { type ClusterState, findNode, findTable, unfitnessOf } from "../core/cluster-state.ts";
import { changeSlots, type PlacedSlot, slotsLedBy } from "../core/slot-changes.ts";
import { isLed } from "../core/status.ts";
import { groupSlots } from "../core/together.ts";
import { hasLongBacklog } from "../failover/core/backlogs.ts";
import {
  explainBlocker,
  type FailoverView,
  formerLeaderOf,
  isMeant,
  type Replacement,
  slotsToReplace,
} from "../failover/core/failover.ts";
import { countRelief, nameSuccessors, relieveNode } from "../failover/core/hand-overs.ts";
import { canHearSet } from "../in-sync/core/leader-waits.ts";
import { ledAfterLoss } from "../in-sync/core/set-starts.ts";
import type { LeaderSession } from "../leader-session.ts";
import { epochFault } from "../moves/core/node-steps.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault, refuseWhileSettling } from "./api-reply.ts";
import { ElectedFailover, type FailoverOutcome } from "./elected-failover.ts";

/** How long a failover request waits for the outcome. It is below the API client's timeout. */
const FAILOVER_WAIT_MS = 3000;
const POLL_MS = 25;
/** After a manual failover, leader balancing leaves the slot alone for this long. */
const CHOSEN_MS = 10 * 60 * 1000;

export async function answerHandOver(
  { session, state }: Question,
  name: string,
  request: HandOverRequest,
): Promise<ApiReply> {
  const record = findNode(state, name);
  if (record === undefined) return fault("NotFound", `there is no node ${name}`);
  const node = record.node.id;
  const { warmings } = session.leadership;
  if (request.isRelieved && (request.startId ?? record.startId) === record.startId)
    warmings.limit(node, request.warmingMs ?? warmings.defaultMsOf(record));
  // `session.step` runs the planners over all slots, which is too costly for a route that callers poll.
  // Use it only if the request changes the node's record.
  const apply = (current: ClusterState) => session.restarts.applyRequest(current, node, request);
  if (relieveNode(state, node, request) !== state)
    await session.step((current) => ({ ok: true, state: apply(current) }));
  else if (session.restarts.has(node)) await session.change(apply);
  return answer(describeRelief(session, node));
}

/** How far the eviction of the node's leaders has come, according to the committed state. */
export function describeRelief(session: LeaderSession, node: NodeId): HandOverReply {
  const now = present(session.state, "the state of a session that answers");
  const view = session.leadership.viewOf(now);
  // A newly elected manager has not had a heartbeat from every node yet. Count these `unheard` nodes as alive.
  const { unheard } = session;
  const isAlive = (one: NodeId) => view.isAlive(one) || unheard.includes(one);
  const { warmings } = session.leadership;
  const counts = countRelief(now, node, { ...view, isAlive });
  const warming = counts.pending > 0 ? warmings.orders.progressOf(node) : undefined;
  return { clusterId: now.clusterId, epoch: now.epoch, ...counts, ...(warming && { warming }) };
}

export async function answerNodeFailover(
  question: Question,
  name: string,
  request: FailoverRequest,
): Promise<ApiReply> {
  const node = findNode(question.state, name)?.node.id;
  return node === undefined
    ? fault("NotFound", `there is no node ${name}`)
    : await failOver(question, { node }, request);
}

export async function answerSlotFailover(
  question: Question,
  { name = "", slot = "" }: Readonly<Record<string, string>>,
  request: FailoverRequest,
): Promise<ApiReply> {
  const { state } = question;
  const table = findTable(state, name)?.table;
  if (table === undefined) return fault("NotFound", `there is no table ${name}`);
  const index = /^\d+$/.test(slot) ? Number(slot) : -1;
  const assignment = state.assignments.get(table.id)?.[index];
  const node = assignment && formerLeaderOf(state, assignment);
  if (node === undefined)
    return fault("NotFound", `table ${name} has no placed slot ${slot}: its slots are 0 to ${table.slots - 1}`);
  return await failOver(question, { node, only: { table: table.id, index } }, request);
}

/**
 * Runs a manual failover. If the leader is unreachable, a follower replaces it.
 * If the leader is reachable, it hands over its slots instead, which loses no data.
 * The exception is a request to recover a consistent table that has lost its majority, which is never a hand-over.
 */
async function failOver(
  { session, state }: Question,
  target: Replacement,
  request: FailoverRequest,
): Promise<ApiReply> {
  const { leadership } = session;
  const refusal = refuseWhileSettling(session);
  if (refusal !== undefined) return refusal;
  const replacement: Replacement = { ...target, to: request.to, acceptsLoss: request.acceptsDataLoss };
  const view = leadership.viewOf(state);
  const isReachable = view.isAlive(replacement.node) && !view.isAbsent(replacement.node);
  if (isReachable && replacement.to === replacement.node && !replacement.acceptsLoss) {
    return answer({ clusterId: state.clusterId, epoch: state.epoch, moved: 0, left: 0 } satisfies FailoverReply);
  }
  const doubt = replacement.acceptsLoss ? undefined : session.doubt.explain(state);
  if (doubt !== undefined) {
    const left = slotsLedBy(state, replacement.node).filter((placed) => isMeant(state, replacement, placed)).length;
    const counts = { moved: 0, left, reason: describeFinding(doubt) };
    return answer({ clusterId: state.clusterId, epoch: state.epoch, ...counts } satisfies FailoverReply);
  }
  const elected = new ElectedFailover(session, state, replacement);
  const asyncReplacement = isReachable && elected.isRecovery ? { ...replacement, to: replacement.node } : replacement;
  let hasEndedDoubt: true | undefined;
  const stale = await session.step((current) => {
    const outdated = epochFault(current, request.expectedEpoch);
    if (outdated) return outdated;
    if (replacement.acceptsLoss && session.doubt.overrule(current)) hasEndedDoubt = true;
    return { ok: true, state: elected.begin(isReachable ? askLeader(current, asyncReplacement, view) : current) };
  });
  if (stale !== undefined) return fault(stale.code, stale.message);
  const untilMs = session.clock.monotonicMs() + FAILOVER_WAIT_MS;
  const isChosen = isReachable && (!elected.isRecovery || replacement.to !== undefined);
  const chosen = isChosen ? elected.slots.flatMap(({ slot }) => slot.replicas) : [];
  for (const { id } of chosen) leadership.leaveAlone(id, CHOSEN_MS);
  const outcomes = [await replaceLeader(session, asyncReplacement, { state, view, isReachable })];
  if (elected.slots.length > 0) outcomes.push(await elected.finish(untilMs));
  const { clusterId, epoch } = session.state ?? state;
  const sum = (field: "moved" | "left") => outcomes.reduce((total, outcome) => total + outcome[field], 0);
  const reason = [...new Set(outcomes.flatMap((outcome) => outcome.reason ?? []))].join("; ");
  const majorities = outcomes.at(-1)?.majorities;
  const details = {
    ...(reason && { reason }),
    ...(majorities && { majorities }),
    ...(hasEndedDoubt && { hasEndedDoubt }),
  };
  const reply: FailoverReply = { clusterId, epoch, moved: sum("moved"), left: sum("left"), ...details };
  return answer(reply);
}

/** Waits until the slots of asynchronous tables have failed over. `state` and `view` are from before the request was applied. */
async function replaceLeader(
  session: LeaderSession,
  replacement: Replacement,
  {
    state,
    view,
    isReachable,
  }: { readonly state: ClusterState; readonly view: FailoverView; readonly isReachable: boolean },
): Promise<FailoverOutcome> {
  const { leadership } = session;
  const slots = slotsToReplace(state, replacement);
  // A reachable leader may be waiting for other replicas before it serves a slot.
  // A request that accepts data loss ends that wait.
  // These `resumed` slots keep their leader, but count as done.
  const resumed = isReachable ? listResumed(state, replacement, view) : [];
  if (isReachable && replacement.to === replacement.node) return { moved: resumed.length, left: 0 };
  if (isReachable)
    for (const { id } of slots.flatMap(({ slot }) => slot.replicas)) leadership.leaveAlone(id, CHOSEN_MS);
  else leadership.requested.add(replacement);
  const now = await waitForChange(session, replacement).finally(() => leadership.requested.delete(replacement));
  const resumedKeys = new Set(resumed.map(({ table, index }) => `${table}/${index}`));
  const left = slotsToReplace(now, replacement).filter(({ table, index }) => !resumedKeys.has(`${table}/${index}`));
  const isInProgress = left.every(({ slot }) => slot.successor !== undefined);
  const hasUnfitFollower = left.some(({ slot }) =>
    slot.replicas.some(
      ({ node }) => (replacement.to ?? node) === node && unfitnessOf(node, view) > unfitnessOf(replacement.node, view),
    ),
  );
  const hasSlowFollower = left.some(({ slot }) =>
    slot.replicas.some((one) => (replacement.to ?? one.node) === one.node && hasLongBacklog(one, view)),
  );
  const ofLeader = isInProgress
    ? "their followers are catching up, and will then take over"
    : `no follower${replacement.to ? " on that node" : ""} is in sync and ready to lead${hasUnfitFollower ? "; a node with a slow disk, a full disk or a wrong clock is given no slot" : ""}${hasSlowFollower ? "; a follower with a replay backlog must apply it first" : ""}`;
  const blocker = isReachable ? undefined : explainBlocker(now, replacement, leadership.viewOf(now));
  const ofAbsent = blocker ? describeFinding(blocker) : "the other nodes did not answer in time: try again";
  const reason = isReachable ? ofLeader : ofAbsent;
  const moved = Math.max(0, slots.length - left.length);
  return { moved, left: left.length, ...(left.length > 0 && { reason }) };
}

/**
 * Starts hand-overs for the slots of a reachable leader.
 * That leader may not be serving some slots yet, because it waits for other replicas that could have newer writes.
 * If the request accepts data loss, the leader is told to stop waiting and serve them.
 */
function askLeader(state: ClusterState, replacement: Replacement, view: FailoverView): ClusterState {
  const slots = slotsToReplace(state, replacement);
  const waiting = listResumed(state, replacement, view);
  return changeSlots(nameSuccessors(state, { slots, to: replacement.to }, view), waiting, ({ slot }) => ({
    ...ledAfterLoss(slot, slot.replicas[slot.leader]?.id, view),
    acceptsLoss: true,
  }));
}

/**
 * Lists the slots in which a reachable leader is to stop waiting. That leaves it as their only set member, so a request for a whole
 * node skips the slots that will be served without a loss. A user who names a slot overrules that prediction.
 */
function listResumed(state: ClusterState, replacement: Replacement, view: FailoverView): PlacedSlot[] {
  if (!replacement.acceptsLoss) return [];
  const unled = slotsToReplace(state, replacement).filter(({ slot }) => !isLed(slot, view));
  if (replacement.only !== undefined) return unled;
  return groupSlots(state, unled)
    .filter((group) => !group.every(({ slot }) => canHearSet(slot, view)))
    .flat();
}

async function waitForChange(session: LeaderSession, replacement: Replacement): Promise<ClusterState> {
  const { leadership, clock } = session;
  const untilMs = clock.monotonicMs() + FAILOVER_WAIT_MS;
  for (;;) {
    const state = present(session.state, "the state of a session that answers");
    const slots = slotsToReplace(state, replacement);
    const isAsked = !leadership.requested.has(replacement);
    if (slots.every(({ slot }) => isAsked && slot.acceptsLoss) || clock.monotonicMs() >= untilMs) return state;
    // Retry the hand-overs on each poll, because the first attempt may have found no successor.
    // Just after a leader change, no follower qualifies until it reports that it is in sync with the new leader.
    const name = (current: ClusterState) =>
      nameSuccessors(
        current,
        { slots: slotsToReplace(current, replacement), to: replacement.to },
        leadership.viewOf(current),
      );
    if (isAsked && name(state) !== state) await session.step((current) => ({ ok: true, state: name(current) }));
    leadership.scheduleCheck();
    await delay(clock, POLL_MS);
  }
}
