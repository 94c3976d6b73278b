/**
 * Handles a replicator's reports, and requests to check whether a standby can be promoted at a given backup or time.
 * Most reports write nothing, so they succeed even while the metadata store is down.
 */

import { escapeControls } from "../../../node/base/text/escape-controls.ts";
import { MAX_PROBLEM_LENGTH } from "../../../node/meta/api/backup-api.ts";
import type {
  PromotionMoment,
  StandbyProblem,
  StandbyReply,
  StandbyReport,
} from "../../../node/meta/api/standby-api.ts";
import type { Question } from "../api/answers.ts";
import { type ApiReply, answer, fault } from "../api/api-reply.ts";
import { type ClusterState, findTable, isAwaitingSource, type TableRecord } from "../core/cluster-state.ts";
import { findReportEvents } from "./core/standby-events.ts";
import { applyReport } from "./core/standby-steps.ts";
import type { StandbyBook } from "./standby-book.ts";

/**
 * The upper limit for times in a replicator's report: the last millisecond of the year 9999.
 * Not every client could format a later time.
 */
const LAST_TIME_MS = 253_402_300_799_999;

export async function answerStandbyReport(question: Question, name: string, report: StandbyReport): Promise<ApiReply> {
  const { session, state } = question;
  const record = findTable(state, name);
  if (record?.spec.replicaOf && session.standbys.accepts(record.table.id, report))
    await takeReport(question, record, toPrintable(report));
  return replyFrom(session.state ?? state, name, session.standbys);
}

export function answerMomentCheck({ session, state }: Question, name: string, moment: PromotionMoment): ApiReply {
  const table = findTable(state, name)?.table;
  if (table === undefined) return fault("NotFound", `there is no table ${name}`);
  return answer(table.standby ? session.standbys.ask(table.id, moment) : { isAnswered: false });
}

async function takeReport(
  { session, state, wallMs }: Question,
  record: TableRecord,
  report: StandbyReport,
): Promise<void> {
  const { standbys } = session;
  const { id, name } = record.table;
  const heard = { report, nowMs: Math.round(wallMs) };
  const outcome = applyReport(state, id, heard);
  const before = standbys.statusOf(record);
  standbys.note(id, outcome.problem ? { ...report, problem: printable(outcome.problem) } : report);
  for (const step of findReportEvents(name, before, standbys.statusOf(record))) session.insight.timeline.note(step);
  if (outcome.state === state) return;
  await session.change((current) => applyReport(current, id, heard).state);
  if (isAwaitingSource(record) || report.promoted) await session.plan();
}

/** Builds the reply to a replicator. Pass the latest state, so that the reply includes a promotion that was requested meanwhile. */
function replyFrom(state: ClusterState, name: string, standbys: StandbyBook): ApiReply {
  const record = findTable(state, name);
  if (record === undefined) return fault("NotFound", `there is no table ${name}`);
  const { table, spec, standby } = record;
  if (spec.replicaOf === undefined) {
    return table.standby
      ? fault(
          "ManagerSettling",
          `table ${name} was rebuilt from the nodes, and waits for its replicaOf to be declared again`,
        )
      : fault("NotFound", `table ${name} is not a standby: it has no spec.replicaOf`);
  }
  const { shape: _shape, ...wanted } = spec.replicaOf;
  const source = { ...standby?.source, slots: table.slots, hashSeed: table.hashSeed };
  const reply: StandbyReply = {
    epoch: state.epoch,
    ...(isAwaitingSource(record) ? {} : { tableId: table.id, source }),
    spec: wanted,
    activeClaim: standbys.activeClaimOf(table.id),
    check: standbys.questionOf(table.id),
    isPromoted: table.isPromoted === true,
  };
  return answer(reply);
}

/** Sanitizes the report's times and messages. They can come from the archive, which another cluster writes. */
function toPrintable(report: StandbyReport): StandbyReport {
  const { reachedMs, problem, promoted, checked } = report;
  return {
    ...report,
    reachedMs: reachedMs && Math.min(reachedMs, LAST_TIME_MS),
    problem: problem && printable(problem),
    checked: checked && { ...checked, problem: checked.problem && printable(checked.problem) },
    promoted: promoted && {
      ...promoted,
      reachedMs: Math.min(promoted.reachedMs, LAST_TIME_MS),
      ...(promoted.shortfall && { shortfall: printable(promoted.shortfall) }),
    },
  };
}

function printable({ reason, message }: StandbyProblem): StandbyProblem {
  return {
    reason: reason.replaceAll(/\W/g, ""),
    message: escapeControls(message).slice(0, MAX_PROBLEM_LENGTH).toWellFormed(),
  };
}
