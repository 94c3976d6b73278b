/**
 * The schemas of `spec.backup` of a PikaCluster and `spec.restore` of a PikaTable. Both locate an archive with the same fields.
 * Each constraint between fields is checked in two places, with the same message: in CEL for the API server,
 * and in code for local manifests.
 */

import { z } from "zod";
import { messageOf } from "../../../node/base/errors.ts";
import { isProxyVariable } from "../../../node/base/network/proxy-choice.ts";
import { NO_ZONE_FAULT, parseTime, TIME_PATTERNS } from "../../../node/base/text/typed-time.ts";
import { parseSchedule, UNSUPPORTED_SCHEDULES } from "../../../node/base/time/cron-schedule.ts";
import { backupNameSchema } from "../../../node/meta/api/backup-api.ts";
import { MAX_TABLES } from "../../../node/meta/schemas.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import {
  type ArchiveLocation,
  accessFields,
  archiveUrl,
  checkLocation,
  describeScheme,
  faultRules,
  LOCATION_RULES,
  schemeRule,
} from "./archive-location.ts";
import { ATOMIC_LIST, nameRef, quantity, resourceName, withRules } from "./fields.ts";
import { podTemplate } from "./pod-template.ts";

/** The keys that the Secret in `credentialsSecretRef` must have. They have the same names as the AWS SDK's environment variables. */
export const CREDENTIAL_KEYS = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] as const;
export const OPTIONAL_CREDENTIAL_KEYS = ["AWS_SESSION_TOKEN"] as const;

const CRON_FORM = 'must be a cron expression of five fields, such as "0 3 * * *", or a name such as @hourly or @daily';
const CRON_PATTERN =
  /^[ \t]*(@(hourly|daily|midnight|weekly|monthly|yearly|annually)|[-0-9A-Za-z*?,/#]+([ \t]+[-0-9A-Za-z*?,/#]+){4})[ \t]*$/;

function describeScheduleForm({ input }: { readonly input?: unknown }): string {
  return UNSUPPORTED_SCHEDULES.find(({ pattern }) => pattern.test(String(input)))?.problem ?? CRON_FORM;
}

function checkSchedule(schedule: string, context: z.RefinementCtx): void {
  if (!CRON_PATTERN.test(schedule)) return;
  try {
    if (Number.isFinite(parseSchedule(schedule)(0))) return;
    context.addIssue({ code: "custom", message: "names a day that does not exist, so it would never run" });
  } catch (error) {
    context.addIssue({ code: "custom", message: messageOf(error) });
  }
}

const KEY_NEEDS_KMS = "is allowed only with the algorithm aws:kms or aws:kms:dsse";

const serverSideEncryption = z
  .strictObject({
    algorithm: z
      .enum(["AES256", "aws:kms", "aws:kms:dsse"])
      .describe("AES256 uses the store's own keys, and the others a key of KMS."),
    kmsKeyID: z
      .string()
      .max(2048)
      .regex(/^[!-~]+$/, "must be the ID, alias or ARN of a KMS key")
      .optional()
      .describe("ID, alias or ARN of the KMS key. Defaults to the store's default key."),
  })
  .refine(({ algorithm, kmsKeyID }) => kmsKeyID === undefined || algorithm !== "AES256", {
    message: KEY_NEEDS_KMS,
    path: ["kmsKeyID"],
  })
  .meta(
    withRules([{ rule: "!has(self.kmsKeyID) || self.algorithm != 'AES256'", message: `kmsKeyID ${KEY_NEEDS_KMS}` }]),
  );

/** A list of tables by their names in the cluster, which can differ from the names of their PikaTables. */
export const tableNames = z.array(resourceName).min(1).max(MAX_TABLES).meta(ATOMIC_LIST);

export const backupSpec = z
  .strictObject({
    url: archiveUrl.describe("Where the archive is: s3://bucket/prefix, or file:///directory with volumeClaimName."),
    ...accessFields,
    serverSideEncryption: serverSideEncryption
      .optional()
      .describe("Asks the store to encrypt each new object. Defaults to the bucket's setting."),
    schedule: z
      .string()
      .max(128)
      .regex(CRON_PATTERN, { error: describeScheduleForm })
      .superRefine(checkSchedule)
      .optional()
      .describe(
        "When base copies are made, as a cron expression in UTC, with the syntax of a CronJob except @every. Defaults to @daily.",
      ),
    retentionDays: z
      .int()
      .min(1)
      .max(36_500)
      .optional()
      .describe("How many days back a table can be restored. Defaults to 7."),
    verifyPeriodHours: z
      .int()
      .min(0)
      .max(8760)
      .optional()
      .describe(
        "The archiver reads and checks the whole archive once in so many hours, which costs requests and traffic. With 0, it only probes a few objects. Defaults to 168, or to 0 before version 0.8.0.",
      ),
    tables: tableNames.optional().describe("Tables to archive, by their names in the cluster. Defaults to all."),
    podTemplate: podTemplate.optional().describe("Settings for the archiver's pod."),
  })
  .superRefine(checkLocation)
  .refine(({ url, serverSideEncryption }) => serverSideEncryption === undefined || url.startsWith("s3://"), {
    message: describeScheme("s3"),
    path: ["serverSideEncryption"],
  })
  .meta(
    withRules([
      ...LOCATION_RULES,
      schemeRule("serverSideEncryption", "s3"),
      ...faultRules("schedule", UNSUPPORTED_SCHEDULES),
    ]),
  )
  .describe("Continuous backup: an archiver stores base copies and the log of the tables.");
export type BackupSpec = z.infer<typeof backupSpec>;

/** Returns the archiver's flags for `serverSideEncryption`. Processes that only read the archive do not need them. */
export function encryptionFlagsOf({
  serverSideEncryption: encryption,
}: Pick<BackupSpec, "serverSideEncryption">): Record<string, string | undefined> {
  return { "sse-algorithm": encryption?.algorithm, "sse-kms-key-id": encryption?.kmsKeyID };
}

const CLOCK_NEEDS_TIME = "clock says whose time `time` is: set time, or remove clock";
export const ONE_MOMENT = "at most one of time and backup may be set: remove one";

const RELATIVE_FAULT =
  "is relative, and would name another moment each time the resource is read: give a time such as 2026-12-27T09:30:00Z";

export const absoluteTime = z
  .string()
  .max(40)
  .superRefine((text, context) => {
    const time = parseTime(text);
    if (!time.ok) context.addIssue({ code: "custom", message: time.message });
    else if ("agoMs" in time.value) context.addIssue({ code: "custom", message: RELATIVE_FAULT });
  })
  .meta({
    pattern: TIME_PATTERNS.absolute,
    ...withRules([
      { rule: `!self.matches(r'${TIME_PATTERNS.relative}')`, message: `time ${RELATIVE_FAULT}` },
      { rule: `!self.matches(r'${TIME_PATTERNS.withoutZone}')`, message: `time ${NO_ZONE_FAULT}` },
    ]),
  });

export const archivedClusterId = z
  .string()
  .max(32)
  .regex(/^[0-9a-f]{32}$/, "must be the 32 hex digits of a cluster's id, as `pika backup list` prints it")
  .describe("ID of the archived cluster. Needed only if several clusters in the archive have such a table.");

export const scratchVolume = z.strictObject({
  size: quantity.describe("Size of the volume."),
  storageClassName: z
    .string()
    .max(253)
    .optional()
    .describe("StorageClass of the volume. Defaults to the default StorageClass of Kubernetes."),
});

/**
 * The pod settings that a PikaTable may have. `env` and similar fields are excluded, because they would let the author of a
 * PikaTable run code with any Secret of the namespace.
 */
export const tablePodTemplate = podTemplate.pick({
  resources: true,
  nodeSelector: true,
  tolerations: true,
  affinity: true,
  priorityClassName: true,
  serviceAccountName: true,
});

export const restoreSpec = z
  .strictObject({
    url: archiveUrl
      .optional()
      .describe(
        "Where the archive is: s3://bucket/prefix or file:///directory. Defaults to the cluster's spec.backup.",
      ),
    ...accessFields,
    table: resourceName.optional().describe("Name of the table in the archive. Defaults to this table's name."),
    time: absoluteTime
      .optional()
      .describe(
        'The moment to restore, with its time zone, such as 2026-12-27T09:30:00Z or "2026-12-27 10:30 +0100". Without time and backup, it is the latest one.',
      ),
    clock: z
      .enum(["Table", "Store"])
      .optional()
      .describe(
        "Needed only if the restore fails because a clock was wrong. Table: `time` is a time of the table's log. Store: restore what the store had at `time` by its own clock.",
      ),
    expiries: z
      .enum(["Keep", "Shift", "Drop"])
      .optional()
      .describe(
        "What becomes of the expiries of keys and hash fields. Keep (the default) leaves out what has expired since the moment. Shift gives each the time that it had left then. Drop removes them.",
      ),
    backup: backupNameSchema.optional().describe("Name of the backup to restore."),
    clusterID: archivedClusterId.optional(),
    clientCertificateSecretRef: nameRef
      .optional()
      .describe(
        "Secret with tls.crt and tls.key that the restore presents, if the cluster has tls.clientCertificates.",
      ),
    scratch: scratchVolume
      .optional()
      .describe("A temporary volume on which the restore rebuilds the archived slots. Defaults to an emptyDir."),
    podTemplate: tablePodTemplate
      .optional()
      .describe(
        "Settings for the restore's pod: only resources, nodeSelector, tolerations, affinity, priorityClassName and serviceAccountName. Except for resources and affinity, the pod takes what is unset from the cluster's spec.backup.podTemplate.",
      ),
  })
  .superRefine(checkLocation)
  .refine(({ time, backup }) => time === undefined || backup === undefined, { message: ONE_MOMENT, path: ["backup"] })
  .refine(({ time, clock }) => time !== undefined || clock === undefined, {
    message: CLOCK_NEEDS_TIME,
    path: ["clock"],
  })
  .meta(
    withRules([
      ...LOCATION_RULES,
      { rule: "has(self.time) || !has(self.clock)", message: CLOCK_NEEDS_TIME },
      { rule: "!(has(self.time) && has(self.backup))", message: ONE_MOMENT },
    ]),
  )
  .describe(
    "Fills the new table from an archive. Clients are refused until that is complete. It can be set only when the PikaTable is created.",
  );
export type RestoreSpec = z.infer<typeof restoreSpec>;

/** The moment that `time` names, in ms since 1970. */
export function timeMsOfRestore({ time }: Pick<RestoreSpec, "time">): number | undefined {
  const parsed = parseTime(time ?? "");
  return parsed.ok && "timeMs" in parsed.value ? parsed.value.timeMs : undefined;
}

/**
 * Returns the values of the flags `--time`, `--clock` and `--expiries` of `pika restore`.
 * The time is converted to RFC 3339, unless it already has that form. Any other spelling would change the arguments of an
 * existing restore Job, which the operator would then replace.
 */
export function flagsOfRestore(restore: RestoreSpec): {
  time: string | undefined;
  clock: "table" | "store" | undefined;
  expiries: ExpiryMode | undefined;
} {
  const timeMs = timeMsOfRestore(restore);
  const isKept = timeMs === undefined || z.iso.datetime({ offset: true }).safeParse(restore.time).success;
  return {
    time: isKept ? restore.time : new Date(timeMs).toISOString(),
    clock: toLowerCase(restore.clock),
    expiries: restore.expiries === "Keep" ? undefined : toLowerCase(restore.expiries),
  };
}

function toLowerCase<Word extends string>(word: Word | undefined): Lowercase<Word> | undefined {
  return word?.toLowerCase() as Lowercase<Word> | undefined;
}

export const NO_ARCHIVE_FAULT = "is missing, and the cluster has no spec.backup: name the archive to restore from";

/**
 * Returns the archive that a restore reads: its own `url`, or else the cluster's archive.
 * Returns undefined if there is neither (see `NO_ARCHIVE_FAULT`).
 */
export function archiveOfRestore(restore: RestoreSpec, backup: BackupSpec | undefined): ArchiveLocation | undefined {
  return restore.url === undefined ? backup : { ...restore, url: restore.url };
}

type PodSettings = { readonly podTemplate?: z.infer<typeof podTemplate> | undefined };

/**
 * Returns the proxy variables, such as HTTPS_PROXY, for the pods that access an archive: the archiver, restores and replicators.
 * They come from `spec.backup.podTemplate`. A cluster without `spec.backup` can still run restores and replicators, and a
 * PikaTable cannot set variables. So the nodes' pod template is used then.
 */
export function findProxyVariables(cluster: {
  readonly backup?: PodSettings | undefined;
  readonly nodes: PodSettings;
}) {
  return ((cluster.backup ?? cluster.nodes).podTemplate?.env ?? []).filter(({ name }) => isProxyVariable(name));
}
