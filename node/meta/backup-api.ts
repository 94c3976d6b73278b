/**
 * What the archiver and a restore report to the manager, and what the manager answers (docs/formats/metadata.md).
 * Times are milliseconds since 1970.
 */

import { z } from "zod";
import { countSchema, MAX_TABLES, tableIdSchema, tableNameSchema } from "./schemas.ts";

/** The feature level from which tables can be archived, and closed for a restore. */
export const BACKUP_LEVEL = 3;
export const BACKUP_REPORT_INTERVAL_MS = 1000;
/** An idle table gets a log object this often, so its window ends at most so long ago. */
export const IDLE_SEAL_MS = 30_000;
/** Requests for named backups that a cluster can have at once. */
export const MAX_NAMED_BACKUPS = 1024;
/** A report has the newest windows of each table. */
export const MAX_REPORTED_WINDOWS = 8;
export const MAX_PROBLEM_LENGTH = 1024;

/** The rule for names of Kubernetes objects. The name is part of an object's key. */
export const backupNameSchema = z
  .string()
  .min(1)
  .max(200)
  .regex(/^[0-9a-z]([0-9a-z.-]*[0-9a-z])?$/, "must be lower-case letters, digits, '.' and '-'");
const backupIdSchema = z.string().regex(/^[0-9a-f-]{1,64}$/);
/** `reason` is CamelCase, for a condition. `message` has the cause and the remedy. */
const problemSchema = z.object({ reason: z.string().max(64), message: z.string().max(MAX_PROBLEM_LENGTH) });
export type BackupProblem = z.infer<typeof problemSchema>;

const windowSchema = z.object({ fromMs: countSchema, untilMs: countSchema });
export type RestorableWindow = z.infer<typeof windowSchema>;

export const tableBackupSchema = z.object({
  id: tableIdSchema,
  name: tableNameSchema,
  /** What the store holds now, oldest first. The time between two windows is lost. Empty before the first base copy. */
  windows: z.array(windowSchema).max(MAX_REPORTED_WINDOWS),
  /** Every slot has a base copy of this time or later. */
  lastBaseCopyMs: countSchema.optional(),
  /** While base copies are being made. */
  copy: z.object({ doneSlots: countSchema, totalSlots: countSchema, copiedBytes: countSchema }).optional(),
  problem: problemSchema.optional(),
});
export type TableBackup = z.infer<typeof tableBackupSchema>;

export const namedBackupStateSchema = z.object({
  id: backupIdSchema,
  name: backupNameSchema,
  state: z.enum(["pending", "ready", "failed"]),
  /** Of one that is ready. */
  timeMs: countSchema.optional(),
  sizeBytes: countSchema.optional(),
  /** Why it failed, or what it waits for. */
  problem: problemSchema.optional(),
});
export type NamedBackupState = z.infer<typeof namedBackupStateSchema>;

export const backupReportSchema = z.object({
  /** Drawn by each archiver process at its start. */
  run: z.string().regex(/^[0-9a-f]{16}$/),
  url: z.string().max(2048),
  /** A table is missing until the archiver has seen it in the topology. */
  tables: z.array(tableBackupSchema).max(MAX_TABLES),
  /** One that concerns all tables, such as wrong credentials. */
  problem: problemSchema.optional(),
  /** One for each backup that the last reply wanted. */
  backups: z.array(namedBackupStateSchema).max(MAX_NAMED_BACKUPS),
  /** Since the process started. */
  uploadedBytes: countSchema,
});
export type BackupReport = z.infer<typeof backupReportSchema>;

export const wantedBackupSchema = z.object({
  id: backupIdSchema,
  name: backupNameSchema,
  /** Absent: all archived tables. */
  tables: z.array(tableNameSchema).max(MAX_TABLES).optional(),
  /** Retention keeps a held backup, however old it is. */
  isHeld: z.boolean(),
});
export type WantedBackup = z.infer<typeof wantedBackupSchema>;

export const backupReportReplySchema = z.object({
  epoch: countSchema,
  /** All that are pending or held. Absent while the manager cannot know them all, and nothing is pruned then. */
  wanted: z.array(wantedBackupSchema).max(MAX_NAMED_BACKUPS).optional(),
});
export type BackupReportReply = z.infer<typeof backupReportReplySchema>;

/** The argument of PKRESTORE REPORT and END. */
export const restoreProgressSchema = z.object({
  /** The moment that is being restored. Absent if the restore failed before it found one. */
  timeMs: countSchema.optional(),
  /** Slots of the archived table. */
  doneSlots: countSchema,
  totalSlots: countSchema,
  /** Uncompressed bytes of base copies and log. */
  doneBytes: countSchema,
  totalBytes: countSchema,
  keyCount: countSchema,
  bytesPerSecond: countSchema,
  secondsLeft: countSchema.optional(),
  /** Why the restore has stopped. */
  problem: problemSchema.optional(),
});
export type RestoreProgress = z.infer<typeof restoreProgressSchema>;
