/**
 * `spec.backup` of a PikaCluster and `spec.restore` of a PikaTable, which locate an archive with the same fields.
 * A constraint between fields is checked twice, by the API server in CEL and here for local manifests, with one message.
 */

import { Cron } from "croner";
import { z } from "zod";
import { NO_ZONE_FAULT, parseTime, TIME_PATTERNS } from "../../../node/base/text/typed-time.ts";
import { backupNameSchema } from "../../../node/meta/api/backup-api.ts";
import { MAX_TABLES } from "../../../node/meta/schemas.ts";
import {
  ATOMIC_LIST,
  nameRef,
  quantity,
  resourceName,
  secretKeyRef,
  type ValidationRule,
  withRules,
} from "./fields.ts";
import { podTemplate } from "./pod-template.ts";

/** The first version whose image has `pika backup run` and `pika restore`, and whose managers know the fields. */
export const BACKUP_SINCE = "0.3.0";
/** The first version whose `pika restore` has `--expiries`. */
export const EXPIRIES_SINCE = "0.4.0";
/** The keys of the Secret in `credentialsSecretRef`, which are also the variables that the AWS SDK reads. */
export const CREDENTIAL_KEYS = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] as const;
export const OPTIONAL_CREDENTIAL_KEYS = ["AWS_SESSION_TOKEN"] as const;

const url = z
  .string()
  .max(1024)
  .regex(
    /^(s3:\/\/[A-Za-z0-9][-A-Za-z0-9._]*(\/[^?#\s]*)?|file:\/\/\/[^?#\s]*)$/,
    "must be s3://bucket/prefix or file:///directory",
  );

const access = {
  endpoint: z
    .string()
    .max(512)
    .regex(/^https?:\/\/[^/?#@\s]+(\/[^?#\s]*)?$/, "must be a URL without credentials, such as https://s3.example.com")
    .optional()
    .describe("URL of an S3 server other than AWS."),
  region: z
    .string()
    .max(64)
    .regex(/^[A-Za-z0-9][-A-Za-z0-9_]*$/, "must be a region such as eu-central-1")
    .optional()
    .describe("Region of the bucket. Defaults to that of the AWS SDK's configuration."),
  credentialsSecretRef: nameRef
    .optional()
    .describe(
      "Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN. If unset, the AWS SDK's credential chain is used, for example with podTemplate.serviceAccountName.",
    ),
  caSecretRef: secretKeyRef.optional().describe("CA certificates in PEM that verify the endpoint."),
  volumeClaimName: z
    .string()
    .max(253)
    .regex(/^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$/, "must be the name of a PersistentVolumeClaim")
    .optional()
    .describe("PersistentVolumeClaim that holds a file:// archive. The URL's path is a directory of that volume."),
};

const location = z.object({ url: url.optional(), ...access });
/** Where an archive is, and how to get in. */
export type ArchiveLocation = z.infer<typeof location> & { readonly url: string };

/** A field that is allowed only with a URL of one scheme. */
const SCHEME_OF_FIELD = {
  endpoint: "s3",
  region: "s3",
  credentialsSecretRef: "s3",
  caSecretRef: "s3",
  volumeClaimName: "file",
} as const satisfies Record<keyof typeof access, string>;

function describeScheme(scheme: string): string {
  return `is allowed only if url begins with ${scheme}://: remove it, or set such a url`;
}

const LEAVES_VOLUME = "may not have '..' in its path";

function checkLocation(value: z.infer<typeof location>, context: z.RefinementCtx): void {
  for (const [field, scheme] of Object.entries(SCHEME_OF_FIELD)) {
    if (value[field as keyof typeof access] === undefined || value.url?.startsWith(`${scheme}://`)) continue;
    context.addIssue({ code: "custom", path: [field], message: describeScheme(scheme) });
  }
  if (value.url?.split("/").includes("..")) context.addIssue({ code: "custom", path: ["url"], message: LEAVES_VOLUME });
}

const LOCATION_RULES: readonly ValidationRule[] = [
  ...Object.entries(SCHEME_OF_FIELD).map(([field, scheme]) => ({
    rule: `!has(self.${field}) || (has(self.url) && self.url.startsWith('${scheme}://'))`,
    message: `${field} ${describeScheme(scheme)}`,
  })),
  { rule: "!has(self.url) || !(self.url + '/').contains('/../')", message: `url ${LEAVES_VOLUME}` },
  // Not for a local cluster, where the path is a directory of the machine.
  {
    rule: "!has(self.url) || !self.url.startsWith('file://') || has(self.volumeClaimName)",
    message: "a file:// url needs volumeClaimName, the PersistentVolumeClaim that holds the directory",
  },
];

const CRON_FORM =
  'must be a cron expression of five fields, such as "0 3 * * *", or @hourly, @daily, @weekly or @monthly';
const CRON_PATTERN = /^(@(hourly|daily|weekly|monthly)|[-0-9A-Za-z*?,/#]+( +[-0-9A-Za-z*?,/#]+){4})$/;

function checkSchedule(schedule: string, context: z.RefinementCtx): void {
  if (!CRON_PATTERN.test(schedule)) return;
  try {
    if (new Cron(schedule, { utcOffset: 0 }).nextRun(new Date(0)) !== null) return;
    context.addIssue({ code: "custom", message: "names a day that does not exist, so it would never run" });
  } catch (error) {
    const cause = (error as Error).message.replace(/^CronPattern: /, "");
    context.addIssue({ code: "custom", message: `is not a valid cron expression: ${cause}` });
  }
}

/** Names of tables in the cluster, which are not always those of the PikaTables. */
export const tableNames = z.array(resourceName).min(1).max(MAX_TABLES).meta(ATOMIC_LIST);

export const backupSpec = z
  .strictObject({
    url: url.describe("Where the archive is: s3://bucket/prefix, or file:///directory with volumeClaimName."),
    ...access,
    schedule: z
      .string()
      .max(128)
      .regex(CRON_PATTERN, CRON_FORM)
      .superRefine(checkSchedule)
      .optional()
      .describe("When base copies are made, as a cron expression in UTC. Defaults to @daily."),
    retentionDays: z
      .int()
      .min(1)
      .max(36_500)
      .optional()
      .describe("How many days back a table can be restored. Defaults to 7."),
    tables: tableNames.optional().describe("Tables to archive, by their names in the cluster. Defaults to all."),
    podTemplate: podTemplate.optional().describe("Settings for the archiver's pod."),
  })
  .superRefine(checkLocation)
  .meta(withRules(LOCATION_RULES))
  .describe(
    "Continuous backup: an archiver stores base copies and the log of the tables. Needs version 0.3.0 and feature level 3.",
  );
export type BackupSpec = z.infer<typeof backupSpec>;

const ONE_MOMENT = "at most one of time and backup may be set: remove one";

const RELATIVE_FAULT =
  "is relative, and would name another moment each time the resource is read: give a time such as 2026-12-27T09:30:00Z";

const restoreTime = z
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

export const restoreSpec = z
  .strictObject({
    url: url
      .optional()
      .describe(
        "Where the archive is: s3://bucket/prefix or file:///directory. Defaults to the cluster's spec.backup.",
      ),
    ...access,
    table: resourceName.optional().describe("Name of the table in the archive. Defaults to this table's name."),
    time: restoreTime
      .optional()
      .describe(
        'The moment to restore, with its time zone, such as 2026-12-27T09:30:00Z or "2026-12-27 10:30 +0100". Without time and backup, it is the latest one.',
      ),
    expiries: z
      .enum(["Keep", "Shift", "Drop"])
      .optional()
      .describe(
        "What becomes of the expiries of keys and hash fields. Keep (the default) leaves out what has expired since the moment. Shift gives each the time that it had left then. Drop removes them. Shift and Drop need version 0.4.0.",
      ),
    backup: backupNameSchema.optional().describe("Name of the backup to restore."),
    clusterID: z
      .string()
      .max(32)
      .regex(/^[0-9a-f]{32}$/, "must be the 32 hex digits of a cluster's id, as `pika backup list` prints it")
      .optional()
      .describe("ID of the archived cluster. Needed only if several clusters in the archive have such a table."),
    clientCertificateSecretRef: nameRef
      .optional()
      .describe(
        "Secret with tls.crt and tls.key that the restore presents, if the cluster has tls.clientCertificates.",
      ),
    scratch: z
      .strictObject({
        size: quantity.describe("Size of the volume."),
        storageClassName: z
          .string()
          .max(253)
          .optional()
          .describe("StorageClass of the volume. Defaults to the default StorageClass of Kubernetes."),
      })
      .optional()
      .describe("A temporary volume on which the restore rebuilds the archived slots. Defaults to an emptyDir."),
    // Without `env` and the like, which would let the author of a PikaTable run code with any Secret of the namespace.
    podTemplate: podTemplate
      .pick({
        resources: true,
        nodeSelector: true,
        tolerations: true,
        affinity: true,
        priorityClassName: true,
        serviceAccountName: true,
      })
      .optional()
      .describe(
        "Settings for the restore's pod: only resources, nodeSelector, tolerations, affinity, priorityClassName and serviceAccountName. Except for resources and affinity, the pod takes what is unset from the cluster's spec.backup.podTemplate.",
      ),
  })
  .superRefine(checkLocation)
  .refine(({ time, backup }) => time === undefined || backup === undefined, { message: ONE_MOMENT, path: ["backup"] })
  .meta(withRules([...LOCATION_RULES, { rule: "!(has(self.time) && has(self.backup))", message: ONE_MOMENT }]))
  .describe(
    "Fills the new table from an archive. Clients are refused until that is complete. It can be set only when the PikaTable is created. Needs version 0.3.0 and feature level 3.",
  );
export type RestoreSpec = z.infer<typeof restoreSpec>;

/** The moment that `time` names, in ms since 1970. */
export function timeMsOfRestore({ time }: Pick<RestoreSpec, "time">): number | undefined {
  const parsed = parseTime(time ?? "");
  return parsed.ok && "timeMs" in parsed.value ? parsed.value.timeMs : undefined;
}

/**
 * The values of `--time` and `--expiries`. Version 0.3.0 takes only RFC 3339, so other forms are converted. A time in that
 * form stays as it is, because other arguments would replace a running Job.
 */
export function flagsOfRestore(restore: RestoreSpec): Record<"time" | "expiries", string | undefined> {
  const timeMs = timeMsOfRestore(restore);
  const isKept = timeMs === undefined || z.iso.datetime({ offset: true }).safeParse(restore.time).success;
  return {
    time: isKept ? restore.time : new Date(timeMs).toISOString(),
    expiries: restore.expiries === "Keep" ? undefined : restore.expiries?.toLowerCase(),
  };
}

export const NO_ARCHIVE_FAULT = "is missing, and the cluster has no spec.backup: name the archive to restore from";

/** The archive that a restore reads; undefined if neither it nor its cluster names one (`NO_ARCHIVE_FAULT`). */
export function archiveOfRestore(restore: RestoreSpec, backup: BackupSpec | undefined): ArchiveLocation | undefined {
  return restore.url === undefined ? backup : { ...restore, url: restore.url };
}
