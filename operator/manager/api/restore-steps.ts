/** Handles the PKRESTORE commands that nodes relay (node/meta/api/backup-api.ts). Each is safe to retry. */

import { delay } from "../../../node/base/clock.ts";
import { type RestoreStep, type RestoreStepReply, TARGET_NOT_EMPTY } from "../../../node/meta/api/backup-api.ts";
import {
  abortRestore,
  awaitsRestore,
  beginRestore,
  endRestore,
  noteRestoreReport,
  restoreStateOf,
  withRestoreStep,
} from "../backup/core/marks.ts";
import { followsSource, replaceWithTogether } from "../backup/core/source-leaders.ts";
import { memberIds, type TableRecord } from "../core/cluster-state.ts";
import { countSlots } from "../core/status.ts";
import type { NodeObservation } from "../heartbeats.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault, faultOf } from "./api-reply.ts";

type WaitingCall = Question & { readonly signal: AbortSignal };

/** The timeout of one wait for heartbeats. A restore step waits at most twice. */
const NODE_WAIT_MS = 1500;
const POLL_MS = 25;

export async function answerRestoreStep(call: WaitingCall, step: RestoreStep): Promise<ApiReply> {
  const { session, state } = call;
  const record = state.tables.get(step.table);
  if (step.action === "report" && step.progress?.leaders) return await followTogetherSource(call, record);
  if (record === undefined) return fault("NotFound", "the table was deleted");
  const refusal = await findRefusal(call, record, step);
  if (refusal !== undefined) return refusal;
  if (step.action === "report" && step.progress) session.backups.noteRestore(record, step.progress);
  // Wait for fresh heartbeats before the table opens to clients, so that its status shows the final key count.
  // Earlier heartbeats still count the temporary keys in which the restore kept its journal.
  if (step.action === "end" && record.table.isRestoring) await waitForHeartbeats(call);
  const change = changeOf(step, Math.round(call.wallMs));
  const next = change ? await session.change((current) => withRestoreStep(current, step.table, change)) : state;
  const changed = next.tables.get(step.table);
  if (changed === undefined) return fault("NotFound", "the table was deleted");
  // A synchronous table holds its first writes back until the planner has given its sets members.
  if (record.table.isRestoring && changed.table.synchrony) await session.plan();
  const isSeenByNodes = step.action !== "report" && step.action !== "state";
  const isApplied = !isSeenByNodes || (await waitForNodes(call, ({ knownEpoch }) => knownEpoch >= next.epoch));
  const reply: RestoreStepReply = { state: restoreStateOf(changed), isApplied };
  return answer(awaitsRestore(changed) ? { ...reply, isDeclared: true } : reply);
}

/** Handles the report that the source is `Together`. It answers once the nodes have the table that the restore is to fill. */
async function followTogetherSource(call: WaitingCall, record: TableRecord | undefined): Promise<ApiReply> {
  const { session } = call;
  // An earlier attempt may have replaced the table. The restore must then log in again.
  if (record === undefined) return fault("ManagerSettling", "the table was replaced or deleted");
  if (followsSource(record)) {
    const refusal = await refuseIfFilled(call, record);
    if (refusal !== undefined) return refusal;
    await session.change((current) => replaceWithTogether(current, record.table.id));
    await session.plan();
  }
  const { epoch } = session.state ?? call.state;
  const isApplied = await waitForNodes(call, ({ knownEpoch }) => knownEpoch >= epoch);
  return answer({ state: restoreStateOf(record), isApplied } satisfies RestoreStepReply);
}

function changeOf(
  { action, progress }: RestoreStep,
  nowMs: number,
): ((record: TableRecord) => TableRecord) | undefined {
  switch (action) {
    case "begin":
      return beginRestore;
    case "report":
      return progress && ((record) => noteRestoreReport(record, progress, nowMs));
    case "end":
      return (record) => endRestore(record, progress, nowMs);
    case "abort":
      return abortRestore;
    case "state":
      return undefined;
  }
}

async function findRefusal(call: WaitingCall, record: TableRecord, step: RestoreStep): Promise<ApiReply | undefined> {
  const { name, isRestoring, readOnly, standby } = record.table;
  if (step.action === "begin" && standby)
    return fault("RestoreRefused", `table ${name} is a standby: promote it first, or restore into a new table`);
  if (step.action === "begin" && !isRestoring && readOnly)
    return fault("RestoreRefused", `table ${name} is read-only: remove its spec.readOnly first`);
  if (step.action === "begin" && !isRestoring) return await refuseIfFilled(call, record);
  if (step.action === "end" && restoreStateOf(record) === "none")
    return fault("RestoreRefused", `no restore of table ${name} has begun`);
  if (step.action === "end" && step.progress?.problem !== undefined)
    return fault("RestoreRefused", "a restore with a problem cannot end: send it with PKRESTORE REPORT");
  if (step.action !== "abort" || !awaitsRestore(record)) return undefined;
  const remedy = "it opens when its restore ends; to give that up, delete the table";
  return fault("RestoreRefused", `table ${name} was created with spec.restore, so ${remedy}`);
}

/**
 * Refuses a restore into a table that has keys.
 * It first waits for fresh heartbeats, so that the key count includes a write or a FLUSHALL made just before the request.
 */
async function refuseIfFilled(call: WaitingCall, { table }: TableRecord): Promise<ApiReply | undefined> {
  const { session } = call;
  const isFresh = await waitForHeartbeats(call);
  const state = session.state ?? call.state;
  const record = state.tables.get(table.id);
  // Another request may have deleted or closed the table meanwhile.
  if (record === undefined || (record.table.isRestoring && !table.isRestoring)) return undefined;
  const keys = session.loads().get(table.id)?.keys ?? 0;
  if (isFresh && keys > 0) {
    const caveat = table.keyCount ? ". Its count is approximate: if you have deleted all keys, send FLUSHALL" : "";
    const message = `table ${table.name} has keys, about ${keys}: restore into a new or empty table${caveat}`;
    return faultOf({ code: "RestoreRefused", message, reason: TARGET_NOT_EMPTY });
  }
  if (isFresh && countSlots(state, record, session.observed).withLeader === table.slots) return undefined;
  return fault("ManagerSettling", `not all slots of table ${table.name} have reported whether they have keys`);
}

/** Waits until every live node has sent a heartbeat since the request arrived. Returns false on timeout. */
function waitForHeartbeats(call: WaitingCall): Promise<boolean> {
  return waitForNodes(call, ({ lastHeardMs }) => lastHeardMs > call.nowMs);
}

/** Waits until the last heartbeat of every live node satisfies `isMet`. Returns false on timeout or abort. */
async function waitForNodes(
  { session, state, signal }: WaitingCall,
  isMet: (heard: NodeObservation) => boolean,
): Promise<boolean> {
  const { clock, heartbeats, observed } = session;
  const untilMs = clock.monotonicMs() + NODE_WAIT_MS;
  for (;;) {
    const live = memberIds(session.state ?? state).filter((node) => observed.isAlive(node));
    const isDone = live.flatMap((node) => heartbeats.of(node) ?? []).every(isMet);
    if (isDone && session.settlingReason === undefined) return true;
    if (clock.monotonicMs() >= untilMs || signal.aborted) return false;
    await delay(clock, POLL_MS);
  }
}
