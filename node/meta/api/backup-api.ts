/**
 * Backup in the manager's API: desired state, named backups, status, and the reports of the archiver and of a restore
 * (docs/formats/metadata.md, "Backup and restore").
 * Times are milliseconds since 1970.
 */

import { z } from "zod";
import { escapeControls } from "../../base/text/escape-controls.ts";
import {
  clusterIdSchema,
  countSchema,
  MAX_TABLES,
  replicaIdSchema,
  tableIdSchema,
  tableNameSchema,
} from "../schemas.ts";
import { backupMomentSchema } from "./backup-moment.ts";

export const BACKUP_REPORT_INTERVAL_MS = 1000;
/**
 * The interval at which the archiver writes a log object for a table without writes.
 * This keeps the end of the table's restorable window within this time of the present.
 */
export const IDLE_SEAL_MS = 30_000;
/** The most requests for named backups that a cluster can have at once. */
export const MAX_NAMED_BACKUPS = 1024;
/** A report lists at most this many of each table's restorable windows, the newest ones. */
export const MAX_REPORTED_WINDOWS = 8;
export const MAX_PROBLEM_LENGTH = 1024;
/** The `problem.reason` of a table while the archiver repairs damage that it has found in the archive. */
export const ARCHIVE_DAMAGED = "ArchiveDamaged";
/** The reason of the backup's problem while the archive lacks history that the metadata know of. */
export const ARCHIVE_LOST = "ArchiveLost";
const MAX_URL_LENGTH = 2048;
const MAX_REASON_LENGTH = 64;

/** A backup's name follows the rule for Kubernetes object names. It becomes part of an object key in the archive. */
export const backupNameSchema = z
  .string()
  .min(1, "must not be empty")
  .max(200, "must have at most 200 characters")
  .regex(/^[0-9a-z]([0-9a-z.-]*[0-9a-z])?$/, "must be lower-case letters, digits, '.' and '-'");
const backupIdSchema = z.string().regex(/^[0-9a-f-]{1,64}$/);
/** A backup problem. `reason` is in CamelCase, for use in a Kubernetes condition. `message` gives the cause and the remedy. */
const problemSchema = z.object({
  reason: z.string().max(MAX_REASON_LENGTH),
  message: z.string().max(MAX_PROBLEM_LENGTH),
});
export type BackupProblem = z.infer<typeof problemSchema>;

const windowSchema = z.object({ fromMs: countSchema, untilMs: countSchema });
export type RestorableWindow = z.infer<typeof windowSchema>;

const tableBackupSchema = z.object({
  id: tableIdSchema,
  name: tableNameSchema,
  /**
   * The restorable windows in the archive, oldest first. A time between two windows cannot be restored.
   * Empty before the first base copy.
   */
  windows: z.array(windowSchema).max(MAX_REPORTED_WINDOWS),
  /** The time of the table's last full set of base copies: every slot has a base copy that is at least this recent. */
  lastBaseCopyMs: countSchema.optional(),
  /** The progress of the base copies. Present only while they are being made. */
  copy: z.object({ doneSlots: countSchema, totalSlots: countSchema, copiedBytes: countSchema }).optional(),
  problem: problemSchema.optional(),
  /** When the archiver last found missing or damaged objects in the table's archive. `message` says what was lost. */
  damage: z.object({ foundMs: countSchema, message: z.string().max(MAX_PROBLEM_LENGTH) }).optional(),
  /** Whether the archiver has found, at its start, the moment that the manager had sent in `reported`. */
  earlier: z.object({ untilMs: countSchema, isFound: z.boolean() }).optional(),
});
export type TableBackup = z.infer<typeof tableBackupSchema>;

/** What the metadata know of a table's archive (operator/manager/backup/core/archive-record.ts). */
export const archiveRecordSchema = z.object({
  url: z.string().max(MAX_URL_LENGTH),
  /** A moment that the archive has had, or 0. */
  untilMs: countSchema,
  /** Set if an archiver has not found that moment. */
  isLost: z.literal(true).optional(),
  /** The moment whose loss a person has last accepted. */
  acceptedMs: countSchema.optional(),
});
export type ArchiveRecord = z.infer<typeof archiveRecordSchema>;

/** `tables` names the tables whose loss was accepted by this call. */
export const archiveLossReplySchema = z.object({ tables: z.array(tableNameSchema).max(MAX_TABLES) });
export type ArchiveLossReply = z.infer<typeof archiveLossReplySchema>;

/** The periodic check of the whole archive. */
const backupCheckSchema = z.object({
  /** The time and result of the last finished check of the archive. */
  last: z.object({ timeMs: countSchema, result: z.enum(["Passed", "Failed"]) }).optional(),
  runningSinceMs: countSchema.optional(),
  /** The time by which the next check of the archive must finish. After that, the check is overdue. */
  deadlineMs: countSchema,
});
export type BackupCheck = z.infer<typeof backupCheckSchema>;

const namedBackupStateSchema = z.object({
  id: backupIdSchema,
  name: backupNameSchema,
  state: z.enum(["pending", "ready", "failed"]),
  /** The point in time that the backup captures. Absent until that is fixed. */
  timeMs: countSchema.optional(),
  /** The backup's size. Present once the backup is ready. */
  sizeBytes: countSchema.optional(),
  /** Why the backup has failed, or what it is waiting for. */
  problem: problemSchema.optional(),
});
export type NamedBackupState = z.infer<typeof namedBackupStateSchema>;

/** The most released replicas in one report. That is enough for four of the largest tables to move at once. */
export const MAX_RELEASED_REPLICAS = 65_536;

export const backupReportSchema = z.object({
  /** A random id that each archiver process generates at startup. */
  run: z.string().regex(/^[0-9a-f]{16}$/),
  url: z.string().max(MAX_URL_LENGTH),
  /** The state of each archived table. A table is listed only after the archiver has seen it in the topology. */
  tables: z.array(tableBackupSchema).max(MAX_TABLES),
  /** A problem that affects all tables, such as wrong credentials. */
  problem: problemSchema.optional(),
  /** The state of each named backup that the manager's last reply asked for. */
  backups: z.array(namedBackupStateSchema).max(MAX_NAMED_BACKUPS),
  /** The state of the periodic check of the archive. Absent if it is off, or if no table is archived. */
  check: backupCheckSchema.optional(),
  /** Set if the bucket's object lock prevents deleting objects that are past the retention. */
  isRetentionLocked: z.literal(true).optional(),
  /** The highest feature level that the archiver knows. The default lets the managers refuse an archiver that names none. */
  maxFeatureLevel: z.int().min(1).default(1),
  /** The replicas that running moves may remove, because the archive can continue without their logs. */
  releasedReplicas: z.array(replicaIdSchema).max(MAX_RELEASED_REPLICAS).optional(),
  /** Bytes uploaded since the archiver process started. */
  uploadedBytes: countSchema,
});
export type BackupReport = z.infer<typeof backupReportSchema>;

const wantedBackupSchema = z.object({
  id: backupIdSchema,
  name: backupNameSchema,
  /** The tables to back up. If absent, all archived tables are backed up. */
  tables: z.array(tableNameSchema).max(MAX_TABLES).optional(),
  /** Retention keeps a held backup, however old it is. */
  isHeld: z.boolean(),
  /**
   * The time that the backup captures. If this is set and `moment` is not, the backup was already taken,
   * and the archiver must not take it again.
   */
  timeMs: countSchema.optional(),
  /** The log positions to back up. Present until the backup is ready or has failed. */
  moment: backupMomentSchema.optional(),
});
export type WantedBackup = z.infer<typeof wantedBackupSchema>;

export const backupReportReplySchema = z.object({
  epoch: countSchema,
  /**
   * All named backups that are held or have not failed.
   * Absent while the manager's list may be incomplete, and the archiver then prunes nothing.
   */
  wanted: z.array(wantedBackupSchema).max(MAX_NAMED_BACKUPS).optional(),
  /** Replaces `wanted` while the manager's list may be incomplete, so that the archiver can already take the known backups. */
  wantedSoFar: z.array(wantedBackupSchema).max(MAX_NAMED_BACKUPS).optional(),
  /**
   * For each table, the newest moment that the archive at this URL is known to have had.
   * Sent to an archiver that reports no tables yet.
   */
  reported: z
    .array(z.object({ id: tableIdSchema, untilMs: countSchema }))
    .max(MAX_TABLES)
    .optional(),
});
export type BackupReportReply = z.infer<typeof backupReportReplySchema>;

/** The end of the year 9999. Later times may not fit a `Date` or a Kubernetes timestamp. */
const MAX_TIME_MS = 253_402_300_799_999;

/**
 * Returns a schema that sanitizes text from a table's client into one line without control characters.
 * Backticks are replaced, because they mark commands in our messages.
 */
function clientText(maxLength: number): z.ZodString {
  return z
    .string()
    .max(maxLength)
    .overwrite((text) => escapeControls(text).replaceAll("`", "'").slice(0, maxLength).toWellFormed());
}

/**
 * The argument of PKRESTORE REPORT and END. It is untrusted, because any login of the table can send it.
 * Decoding sanitizes the values, so they are safe to show even if they come from older metadata.
 */
export const restoreProgressSchema = z.object({
  /** The moment that is being restored. Absent if the restore failed before it found one. */
  timeMs: countSchema.overwrite((timeMs) => Math.min(timeMs, MAX_TIME_MS)).optional(),
  /** The restore's progress, counted in slots of the archived table and not of the target table. */
  doneSlots: countSchema,
  totalSlots: countSchema,
  /** The restore's progress, in uncompressed bytes of base copies and log. */
  doneBytes: countSchema,
  totalBytes: countSchema,
  keyCount: countSchema,
  bytesPerSecond: countSchema,
  secondsLeft: countSchema.optional(),
  /** The source's `leaders`, if it is Together. Only a separate report before the first write has it. */
  leaders: z.literal("Together").optional(),
  /** Why the restore has stopped. */
  problem: z.object({ reason: clientText(MAX_REASON_LENGTH), message: clientText(MAX_PROBLEM_LENGTH) }).optional(),
});
export type RestoreProgress = z.infer<typeof restoreProgressSchema>;

/** The backup settings in the cluster's desired state. */
export const backupSpecSchema = z.object({
  /** The tables to archive. If absent, all tables are archived. */
  tables: z.array(tableNameSchema).max(MAX_TABLES).optional(),
  /**
   * Set if the cluster's owner, such as the operator, will send a list of held backups.
   * The archiver deletes no old data until the current leading manager has received that list.
   */
  expectsHeld: z.literal(true).optional(),
});
export type BackupSpec = z.infer<typeof backupSpecSchema>;

/** A request for a named backup. The caller generates `id`, which makes retries idempotent. */
export const backupRequestSchema = wantedBackupSchema.pick({ id: true, name: true, tables: true });
export type BackupRequest = z.infer<typeof backupRequestSchema>;

/**
 * A held backup, as the cluster's owner declares it. The owner also sends the backup's `timeMs`, because the managers may have
 * lost it if their metadata were restored from an older copy.
 */
const heldBackupSchema = wantedBackupSchema.pick({ id: true, name: true, tables: true, timeMs: true });
export type HeldBackup = z.infer<typeof heldBackupSchema>;

/** The complete list of held backups. A backup that is no longer listed is released. */
export const holdBackupsRequestSchema = z.object({ backups: z.array(heldBackupSchema).max(MAX_NAMED_BACKUPS) });

/** A request for a named backup, as stored in the metadata. */
export const storedBackupSchema = z.object({
  ...wantedBackupSchema.shape,
  ...namedBackupStateSchema.shape,
  requestedMs: countSchema,
  /** When the backup became ready or failed. */
  finishedMs: countSchema.optional(),
  /** When the leaders' log positions were recorded. No write that begins later is in the backup. */
  recordedMs: countSchema.optional(),
  /** The tables that a backup of all tables lacks, because they were being restored. */
  omittedTables: z.array(tableNameSchema).max(MAX_TABLES).optional(),
});
export type StoredBackup = z.infer<typeof storedBackupSchema>;

export const namedBackupSchema = storedBackupSchema.omit({ moment: true });
export type NamedBackup = z.infer<typeof namedBackupSchema>;

export const deleteBackupRequestSchema = z.object({ name: backupNameSchema });

export const deleteBackupReplySchema = z.object({
  clusterId: clusterIdSchema,
  /**
   * The removed request, if the manager still had it. The manager forgets a finished request after an hour, although the backup
   * stays in the archive.
   */
  backup: namedBackupSchema.optional(),
});
export type DeleteBackupReply = z.infer<typeof deleteBackupReplySchema>;

export const namedBackupsReplySchema = z.object({
  /** The named backups, oldest first. */
  backups: z.array(namedBackupSchema).max(MAX_NAMED_BACKUPS),
  /** Whether this manager knows which backups are held. False while it waits for that list from the cluster's owner. */
  isHeldKnown: z.boolean(),
});
export type NamedBackupsReply = z.infer<typeof namedBackupsReplySchema>;

export const backupStatusSchema = z.object({
  /**
   * The overall health of the cluster's backup.
   * - `starting`: backup is waiting for the archiver's first report or a first base copy.
   * - `unknown`: this manager was just elected and has no report yet. A caller should keep the last health that it saw.
   */
  health: z.enum(["healthy", "starting", "failing", "unknown"]),
  /** The most urgent problem. Absent only if `health` is `healthy`. */
  problem: problemSchema.optional(),
  url: z.string().optional(),
  /**
   * The span of time to which all tables can be restored: the overlap of each table's newest window.
   * A table that was created during the span does not shorten the span.
   */
  restorableFromMs: countSchema.optional(),
  restorableUntilMs: countSchema.optional(),
  /** The oldest of the tables' `lastBaseCopyMs`. */
  lastBaseCopyMs: countSchema.optional(),
  /** The state of the periodic check of the archive. Absent if it is off, or if no table is archived. */
  check: backupCheckSchema.optional(),
  /** When damage was last found in any table's archive: the highest `damage.foundMs` in `tables`. */
  lastDamageMs: countSchema.optional(),
  /** The number of archiver processes that have reported in the last few seconds. */
  archiverCount: countSchema,
  /** When the last report arrived. */
  reportedMs: countSchema.optional(),
  /** The archived tables. A table's `problem` was either reported by the archiver or detected by the manager. */
  tables: z.array(tableBackupSchema).max(MAX_TABLES),
  /** Human-readable notes on all problems, gaps in the archive, a second archiver, and paused retention. */
  notes: z.array(z.string()),
});
export type BackupStatus = z.infer<typeof backupStatusSchema>;

/** The status of a table that is closed for a restore, or whose restore has finished. */
export const restoreStatusSchema = z.object({
  state: z.enum(["restoring", "restored"]),
  /** The last report; its `problem` says why the restore has stopped. Absent until the first one. */
  progress: restoreProgressSchema.optional(),
  reportedMs: countSchema.optional(),
  finishedMs: countSchema.optional(),
});
export type RestoreStatus = z.infer<typeof restoreStatusSchema>;

/** A PKRESTORE command as a node relays it. */
export const restoreStepSchema = z.object({
  table: tableIdSchema,
  action: z.enum(["begin", "report", "end", "abort", "state"]),
  /** The restore's progress. Present for the actions `report` and `end`. */
  progress: restoreProgressSchema.optional(),
});
export type RestoreStep = z.infer<typeof restoreStepSchema>;

export const restoreStepReplySchema = z.object({
  state: z.enum(["none", "restoring", "restored"]),
  /**
   * Whether all live nodes have received a topology with this `state`.
   * If not, the node that relays PKRESTORE repeats its request.
   */
  isApplied: z.boolean(),
  /** Set if the unfinished restore was requested by the table's `spec.restore`. */
  isDeclared: z.literal(true).optional(),
});
export type RestoreStepReply = z.infer<typeof restoreStepReplySchema>;

/** The `reason` with which the managers refuse to begin a restore into a table that has keys. */
export const TARGET_NOT_EMPTY = "TargetNotEmpty";

/** Returns the suffix that carries a refusal's reason in an error reply of PKRESTORE. The reply's code stays ERR in all releases. */
export function formatReasonTag(reason: string): string {
  return ` [reason=${reason}]`;
}
