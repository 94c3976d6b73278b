/** The calls about backups, restores and standbys. */

import {
  archiveLossReplySchema,
  backupReportReplySchema,
  backupReportSchema,
  backupRequestSchema,
  deleteBackupReplySchema,
  deleteBackupRequestSchema,
  holdBackupsRequestSchema,
  namedBackupSchema,
  namedBackupsReplySchema,
  restoreStepReplySchema,
  restoreStepSchema,
} from "../../../../node/meta/api/backup-api.ts";
import {
  momentCheckSchema,
  promotionMomentSchema,
  standbyReplySchema,
  standbyReportSchema,
} from "../../../../node/meta/api/standby-api.ts";
import { answerMomentCheck, answerStandbyReport } from "../../standby/answer-report.ts";
import {
  answerArchiveLoss,
  answerBackupReport,
  answerBackups,
  answerCreateBackup,
  answerDeleteBackup,
  answerHoldBackups,
} from "../backup-steps.ts";
import { answerRestoreStep } from "../restore-steps.ts";
import { type Route, route } from "./route.ts";

export const BACKUP_ROUTES: readonly Route[] = [
  route({
    method: "POST",
    path: "/v1/backup/report",
    summary: "The archiver reports what can be restored, and learns which named backups are wanted.",
    body: backupReportSchema,
    reply: backupReportReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerBackupReport(call, body),
  }),
  route({
    method: "POST",
    path: "/v1/backup/accept-loss",
    summary: "Accepts that the archive has lost its earlier history, which ends the problem ArchiveLost.",
    reply: archiveLossReplySchema,
    readOnly: "refused",
    run: answerArchiveLoss,
  }),
  route({
    method: "GET",
    path: "/v1/backups",
    summary: "The named backups that are pending, held or recently finished.",
    reply: namedBackupsReplySchema,
    readOnly: "allowed",
    run: answerBackups,
  }),
  route({
    method: "POST",
    path: "/v1/backups",
    summary: "Requests a named backup, and records its moment. The same id again returns its state.",
    body: backupRequestSchema,
    reply: namedBackupSchema,
    readOnly: "refused",
    run: (call, _query, body) => answerCreateBackup(call, body),
  }),
  route({
    method: "DELETE",
    path: "/v1/backups",
    summary: "Withdraws or forgets the request for a named backup that is not held. The archive is not changed.",
    body: deleteBackupRequestSchema,
    reply: deleteBackupReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerDeleteBackup(call, body.name),
  }),
  route({
    method: "PUT",
    path: "/v1/backups/held",
    summary: "Declares all named backups that retention must keep, and releases the others.",
    body: holdBackupsRequestSchema,
    reply: namedBackupsReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerHoldBackups(call, body.backups),
  }),
  route({
    method: "POST",
    path: "/v1/restore",
    summary: "A node relays a PKRESTORE command, which closes or opens a table or reports a restore's progress.",
    body: restoreStepSchema,
    reply: restoreStepReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerRestoreStep(call, body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/standby",
    summary: "A standby's replicator reports its source and its progress, and learns the delay and the promotion.",
    body: standbyReportSchema,
    reply: standbyReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerStandbyReport(call, call.params.name ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/standby/check",
    summary: "Asks a standby's replicator whether a backup or a time can be reached. Repeat it until it is answered.",
    body: promotionMomentSchema,
    reply: momentCheckSchema,
    readOnly: "refused",
    run: (call, _query, body) => answerMomentCheck(call, call.params.name ?? "", body),
  }),
];
