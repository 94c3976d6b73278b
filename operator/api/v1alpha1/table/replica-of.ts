/**
 * The schema of `spec.replicaOf` of a PikaTable, and the checks for fields that cannot be combined with it. Pure.
 * Each constraint is checked in two places, with the same message: in CEL for the API server, and in code for local manifests.
 * The rules for updates are in rules.ts.
 */

import { z } from "zod";
import { backupNameSchema } from "../../../../node/meta/api/backup-api.ts";
import { MAX_DELAY_SECONDS } from "../../../../node/meta/api/standby-api.ts";
import {
  type ArchiveLocation,
  accessFields,
  archiveUrl,
  checkLocation,
  LOCATION_RULES,
  type StoreSettings,
  storeFlagsOf,
} from "../archive-location.ts";
import { absoluteTime, archivedClusterId, ONE_MOMENT, scratchVolume, tablePodTemplate } from "../backup.ts";
import { resourceName, type ValidationRule, withRules } from "../fields.ts";

const promote = z
  .strictObject({
    backup: backupNameSchema.optional().describe("Name of a backup of the source, at which the standby stops."),
    time: absoluteTime
      .optional()
      .describe("The source's moment at which the standby stops, with its time zone, such as 2026-12-27T09:30:00Z."),
    expiries: z
      .enum(["Keep", "Shift", "Drop"])
      .optional()
      .describe(
        "What becomes of the expiries of keys and hash fields, as in spec.restore. Keep (the default) loses what has expired since the moment.",
      ),
    acceptLoss: z
      .boolean()
      .optional()
      .describe(
        "Opens the table even if a follower lags. Without backup and time, it also opens if it cannot advance for 15 s, or if its slots stay at different moments. Writes may then be missing, and in the last case transactions may be incomplete. Defaults to false.",
      ),
  })
  .refine(({ time, backup }) => time === undefined || backup === undefined, { message: ONE_MOMENT, path: ["backup"] })
  .meta(withRules([{ rule: "!(has(self.time) && has(self.backup))", message: ONE_MOMENT }]))
  .describe(
    "Opens the table for writes. Without backup and time, all that the archive has is applied first. It cannot be removed, and can be changed until the table is promoted.",
  );

export const replicaOfSpec = z
  .strictObject({
    url: archiveUrl.describe(
      "Where the source's archive is: s3://bucket/prefix or file:///directory. It cannot be changed.",
    ),
    ...accessFields,
    table: resourceName
      .optional()
      .describe("Name of the source table in the archive. Defaults to this table's name. It cannot be changed."),
    clusterID: archivedClusterId.optional(),
    delaySeconds: z
      .int()
      .min(0)
      .max(MAX_DELAY_SECONDS)
      .optional()
      .describe("How far the standby stays behind its source. The source's retention must be longer. Defaults to 0."),
    promote: promote.optional(),
    scratch: scratchVolume
      .optional()
      .describe("A temporary volume on which the replicator keeps logs and rebuilds slots. Defaults to an emptyDir."),
    podTemplate: tablePodTemplate
      .optional()
      .describe(
        "Settings for the replicator's pod: only resources, nodeSelector, tolerations, affinity, priorityClassName and serviceAccountName. Except for resources and affinity, the pod takes what is unset from the cluster's spec.backup.podTemplate.",
      ),
  })
  .superRefine(checkLocation)
  .meta(withRules(LOCATION_RULES))
  .describe(
    "Makes the new table a standby, which follows another table's archive and refuses writes until it is promoted. It takes slots, splitKeys and leaders from its source. It can be set only when the PikaTable is created, and removed only after the promotion.",
  );
export type ReplicaOfSpec = z.infer<typeof replicaOfSpec>;

const NOT_WITH_RESTORE = "cannot be combined with spec.replicaOf, which fills the table itself: remove one";
const AFTER_PROMOTION = "set it together with spec.replicaOf.promote, or later";
const IS_NOT_CONSISTENT = `cannot be Consistent in a standby, which logs only what its source has logged: ${AFTER_PROMOTION}`;
const HAS_NO_SIZE_QUOTA = `cannot be set in a standby, which must hold all that its source has: ${AFTER_PROMOTION}`;

const MAY_WRITE = "!has(self.replicaOf) || has(self.replicaOf.promote)";

export const STANDBY_SPEC_RULES: readonly ValidationRule[] = [
  { rule: "!has(self.replicaOf) || !has(self.restore)", message: `spec.restore ${NOT_WITH_RESTORE}` },
  {
    rule: `${MAY_WRITE} || !has(self.consistency) || self.consistency != 'Consistent'`,
    message: `spec.consistency ${IS_NOT_CONSISTENT}`,
  },
  {
    rule: `${MAY_WRITE} || !has(self.quota) || !has(self.quota.maxBytes)`,
    message: `spec.quota.maxBytes ${HAS_NO_SIZE_QUOTA}`,
  },
];

/**
 * Makes the same checks as the CEL rules in `STANDBY_SPEC_RULES`. Each fault has the field's path below `spec`, and a message to
 * print after that path.
 */
export function findStandbyFaults(spec: {
  readonly replicaOf?: ReplicaOfSpec | undefined;
  readonly restore?: unknown;
  readonly consistency?: string | undefined;
  readonly quota?: { readonly maxBytes?: string | undefined } | undefined;
}): { readonly path: readonly string[]; readonly message: string }[] {
  if (!spec.replicaOf) return [];
  const follows = spec.replicaOf.promote === undefined;
  return [
    ...(spec.restore ? [{ path: ["restore"], message: NOT_WITH_RESTORE }] : []),
    ...(follows && spec.consistency === "Consistent" ? [{ path: ["consistency"], message: IS_NOT_CONSISTENT }] : []),
    ...(follows && spec.quota?.maxBytes ? [{ path: ["quota", "maxBytes"], message: HAS_NO_SIZE_QUOTA }] : []),
  ];
}

/**
 * Returns an error message if `replicaOf` points at the standby itself. The caller prefixes the message with `spec.replicaOf`.
 * No CEL rule can check this, because it depends on the PikaCluster.
 * @param own the standby's table name, and its cluster's id and archive.
 */
export function findSelfReference(
  replicaOf: ReplicaOfSpec,
  own: {
    readonly tableName: string;
    readonly clusterId?: string | undefined;
    readonly backup?: ArchiveLocation | undefined;
  },
): string | undefined {
  const { table = own.tableName, clusterID } = replicaOf;
  if (table !== own.tableName) return undefined;
  const placeOf = ({ url, endpoint = "", volumeClaimName = "" }: ArchiveLocation): string =>
    [url, endpoint, volumeClaimName].map((part) => part.replace(/\/+$/, "")).join("\n");
  const isOwnArchive = own.backup !== undefined && placeOf(own.backup) === placeOf(replicaOf);
  if (clusterID === undefined ? !isOwnArchive : clusterID !== own.clusterId) return undefined;
  const remedy =
    "name another table, or the archive of another cluster. If another cluster writes to the same url, set clusterID to its id";
  return `names table ${table} of this cluster, which is the standby itself: ${remedy}`;
}

interface ReplicatorPlace {
  readonly tableName: string;
  readonly scratchDirectory: string;
}

/** The flags of `pika replicate`, without their dashes, that name the standby, its source and the scratch directory. */
export function sourceFlagsOf(
  { table, clusterID }: Pick<ReplicaOfSpec, "table" | "clusterID">,
  { tableName, scratchDirectory }: ReplicatorPlace,
): Record<string, string | undefined> {
  return {
    table: tableName,
    "source-table": table ?? tableName,
    "source-cluster-id": clusterID,
    "scratch-dir": scratchDirectory,
  };
}

/**
 * Returns the flags of `pika replicate` for a standby.
 * They name the standby, its source table, the archive and the scratch directory.
 * `delaySeconds` and `promote` have no flags, because the replicator gets them from the managers.
 * @param place.caFile the path of the file with the CA from `caSecretRef`, if that field is set.
 */
export function replicatorFlagsOf(
  replicaOf: StoreSettings & Pick<ReplicaOfSpec, "table" | "clusterID">,
  place: ReplicatorPlace & { readonly caFile?: string | undefined },
): Record<string, string | undefined> {
  return { ...sourceFlagsOf(replicaOf, place), ...storeFlagsOf(replicaOf, place.caFile) };
}
