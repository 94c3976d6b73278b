/** Handles the archiver's reports and the API calls for named backups (node/meta/api/backup-api.ts). */

import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import type {
  ArchiveLossReply,
  BackupReport,
  BackupRequest,
  DeleteBackupReply,
  HeldBackup,
  NamedBackupsReply,
} from "../../../node/meta/api/backup-api.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { acceptArchiveLoss, listLostArchives } from "../backup/core/archive-record.ts";
import { describeLostSpan, listLostSpans } from "../backup/core/backup-status.ts";
import {
  addBackup,
  type BackupRefusal,
  findHold,
  findRefusal,
  holdBackups,
  removeBackup,
} from "../backup/core/named-backups.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";

/**
 * Handles the archiver's report in memory only, so it works while the metadata store is down.
 * The next planning pass stores the finished backups.
 */
export function answerBackupReport({ session, state }: Question, report: BackupReport): ApiReply {
  if (report.maxFeatureLevel < MIN_FEATURE_LEVEL) {
    const text = `this archiver is too old for a cluster at feature level ${state.settings.featureLevel}: run version ${THIS_RELEASE.version}`;
    return fault("ProtocolVersion", text);
  }
  for (const table of report.tables) {
    const span = listLostSpans(table).at(-1);
    if (span !== undefined)
      session.incidents.noteBackupGap(span.untilMs, describeLostSpan(table.name, span), table.name);
  }
  return answer(session.backups.noteReport(report, state));
}

export async function answerArchiveLoss({ session }: Question): Promise<ApiReply> {
  let tables: string[] = [];
  await session.change((state) => {
    tables = listLostArchives(state).map(({ table }) => table.name);
    return acceptArchiveLoss(state);
  });
  return answer({ tables } satisfies ArchiveLossReply);
}

export function answerBackups({ session, state }: Pick<Question, "session" | "state">): ApiReply {
  const { backups } = session;
  const reply: NamedBackupsReply = { backups: backups.listBackups(state), isHeldKnown: backups.isHeldKnown(state) };
  return answer(reply);
}

/**
 * Creates a named backup, and waits briefly for the slots' log positions to be recorded.
 * If some leader cannot be asked now, the reply has no `recordedMs`, and the manager keeps trying in the background.
 */
export async function answerCreateBackup({ session, wallMs }: Question, request: BackupRequest): Promise<ApiReply> {
  let refusal: BackupRefusal | undefined;
  const state = await session.change((current): ClusterState => {
    refusal = findRefusal(current, request);
    return refusal === undefined ? addBackup(current, request, Math.round(wallMs)) : current;
  });
  if (refusal !== undefined) return fault(refusal.code, refusal.message, refusal.path);
  await session.moments.settle(request.id);
  const created = session.backups.listBackups(session.state ?? state).find(({ id }) => id === request.id);
  return created === undefined ? fault("Busy", "the request was not stored; try again") : answer(created);
}

export async function answerDeleteBackup({ session, state }: Question, name: string): Promise<ApiReply> {
  // A backup that a PikaBackup holds must not be deleted. The stored list of held backups may be outdated after a metadata
  // restore, so refuse deletions until that list is known to be current.
  if (!session.backups.isHeldKnown(state))
    return fault("ManagerSettling", "this manager does not know yet which backups are held: try again in a moment");
  let refusal: BackupRefusal | undefined;
  let backup: DeleteBackupReply["backup"];
  const { clusterId } = await session.change((current): ClusterState => {
    refusal = findHold(current, name);
    backup = session.backups.listBackups(current).find((one) => one.name === name);
    return refusal === undefined ? removeBackup(current, name) : current;
  });
  if (refusal !== undefined) return fault(refusal.code, refusal.message, refusal.path);
  return answer({ clusterId, backup } satisfies DeleteBackupReply);
}

export async function answerHoldBackups(question: Question, held: readonly HeldBackup[]): Promise<ApiReply> {
  const { session, wallMs } = question;
  const state = await session.change((current) => holdBackups(current, held, Math.round(wallMs)));
  session.backups.noteHeldDeclared();
  session.moments.advance();
  return answerBackups({ session, state });
}
