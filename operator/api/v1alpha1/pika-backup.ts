/**
 * The schema of PikaBackup (pkb), a named point in time in a cluster's archive.
 * Retention keeps that point restorable while the object exists.
 */

import { z } from "zod";
import { backupNameSchema } from "../../../node/meta/api/backup-api.ts";
import { tableNames } from "./backup.ts";
import { conditions, dateTime } from "./conditions.ts";
import { API_VERSION, nameRef, objectMeta, type ValidationRule, withRules } from "./fields.ts";

export const BACKUP_ROOT_RULES: readonly ValidationRule[] = [
  {
    rule: "self.metadata.name.size() <= 200",
    message: "metadata.name must be at most 200 characters, because it is part of a key in the archive",
  },
];

export const namedBackupSpec = z
  .strictObject({
    clusterRef: nameRef.describe("The PikaCluster to back up. It needs spec.backup."),
    tables: tableNames
      .optional()
      .describe("Tables of the backup, by their names in the cluster. Defaults to all archived tables."),
  })
  .meta(withRules([{ rule: "self == oldSelf", message: "spec cannot be changed: create another PikaBackup" }]))
  .describe("What to back up. It cannot be changed.");

export const namedBackupStatus = z
  .strictObject({
    observedGeneration: z.int().min(0).optional().describe("Generation of the spec that this status reflects."),
    recordedTime: dateTime
      .optional()
      .describe("The backup's moment, as soon as it is fixed. Once this is set, no later write gets into the backup."),
    time: dateTime.optional().describe("The moment that the backup restores. It is set when the backup is ready."),
    clusterID: z.string().max(64).optional().describe("ID of the cluster in whose archive the backup is."),
    sizeBytes: z
      .int()
      .min(0)
      .meta({ format: "int64" })
      .optional()
      .describe("Its base copies as they are stored, plus the log since them before compression."),
    size: z.string().max(16).optional().describe("sizeBytes for people, such as 1.2GiB."),
    problem: z
      .string()
      .max(64)
      .optional()
      .describe("While the backup waits for an archive that fails, the reason of that failure."),
    conditions: conditions.optional(),
  })
  .describe("The state that the operator last observed.");

export const pikaBackup = z.strictObject({
  apiVersion: z.literal(API_VERSION),
  kind: z.literal("PikaBackup"),
  metadata: objectMeta.extend({ name: backupNameSchema }),
  spec: namedBackupSpec,
  status: z.unknown().optional(),
});

export type PikaBackup = z.infer<typeof pikaBackup>;
