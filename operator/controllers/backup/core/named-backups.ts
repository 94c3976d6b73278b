/** Decides which PikaBackups the managers must protect from retention, and computes the status of each PikaBackup. Pure. */

import type { z } from "zod";
import { isSameData } from "../../../../node/base/plain-data.ts";
import {
  type BackupRequest,
  type HeldBackup,
  MAX_NAMED_BACKUPS,
  type NamedBackup,
  type NamedBackupsReply,
} from "../../../../node/meta/api/backup-api.ts";
import { namedBackupSpec, type namedBackupStatus } from "../../../api/v1alpha1/pika-backup.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { LiveCluster } from "../../core/cluster-observation.ts";
import { progressConditions } from "../../core/conditions.ts";
import { blockOnMissingCluster } from "../../core/missing-cluster.ts";
import { failOnSchema } from "../../core/spec-fault.ts";
import { type Blocker, fail, retry, waitFor } from "../../core/task.ts";
import { sizeText } from "../../status/core/usage.ts";
import { BACKUP_HEALTHY } from "./backup-status.ts";

type BackupStatus = Omit<z.infer<typeof namedBackupStatus>, "conditions"> & {
  readonly conditions?: readonly Condition[];
};

export interface LiveBackup extends KubeObject {
  readonly spec: { readonly clusterRef?: { readonly name?: string }; readonly tables?: string[] };
  readonly status?: BackupStatus;
}

/**
 * A backup counts as late if it was taken more than this long after the PikaBackup was created.
 * The tolerance is needed because Kubernetes stores creation times in whole seconds.
 */
const PROMPT_MS = 1000;

/**
 * Whether the backup belongs to an earlier cluster of the same name.
 * Such a backup is safe without being held, because nothing prunes the earlier cluster's archive any more.
 */
export function isOfOtherCluster({ status }: LiveBackup, cluster: LiveCluster | undefined): boolean {
  return status?.clusterID !== undefined && status.clusterID !== cluster?.status?.clusterID;
}

/** Returns the PikaBackups that retention must keep. If there are more than the managers accept, the oldest are chosen. */
function listHeld(backups: readonly LiveBackup[], cluster: LiveCluster): LiveBackup[] {
  const ageOf = ({ metadata }: LiveBackup): string => `${metadata.creationTimestamp} ${metadata.uid}`;
  return backups
    .filter((backup) => !isOfOtherCluster(backup, cluster))
    .toSorted((a, b) => (ageOf(a) < ageOf(b) ? -1 : 1))
    .slice(0, MAX_NAMED_BACKUPS);
}

/** Returns the complete list of held backups to send to the managers, or undefined if they already have this list. */
export function planHolds(
  backups: readonly LiveBackup[],
  cluster: LiveCluster,
  known: NamedBackupsReply,
): HeldBackup[] | undefined {
  const wanted = listHeld(backups, cluster).map(({ metadata: { uid = "", name = "" }, spec: { tables }, status }) => {
    // Include the time that the PikaBackup's status records. The managers may have forgotten this backup, if their metadata were
    // restored from an older copy. Without the time, they would treat the backup as new and give it a later time.
    const time = status?.time ?? status?.recordedTime;
    return { id: uid, name, ...(tables && { tables }), ...(time && { timeMs: Date.parse(time) }) };
  });
  const idsOf = (list: readonly BackupRequest[]): string[] => list.map(({ id }) => id).toSorted();
  const isDeclared =
    known.isHeldKnown && isSameData(idsOf(wanted), idsOf(known.backups.filter(({ isHeld }) => isHeld)));
  return isDeclared ? undefined : wanted;
}

export interface BackupObservation {
  readonly live: LiveBackup;
  readonly cluster: LiveCluster | undefined;
  /** The PikaBackups of the cluster, including this one. */
  readonly siblings: readonly LiveBackup[];
  /** The managers' record of this backup. Undefined if they do not answer or do not know the backup. */
  readonly known: NamedBackup | undefined;
  readonly deadlineMs: number;
  readonly nowMs: number;
}

export function backupStatusOf(observation: BackupObservation): BackupStatus {
  const { live, cluster, known, deadlineMs, nowMs } = observation;
  const { conditions: before, observedGeneration: _, problem: _problem, ...previous } = live.status ?? {};
  const generation = live.metadata.generation ?? 0;
  const { state, timeMs, sizeBytes = 0 } = known ?? {};
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString();
  const recorded = { ...previous, ...(time && { recordedTime: time, clusterID: cluster?.status?.clusterID }) };
  const facts = state === "ready" && time ? { ...recorded, time, sizeBytes, size: sizeText(sizeBytes) } : recorded;
  // A backup is finished once `facts.time` is set. It is then in the archive, so it stays ready even while its cluster is down.
  // It fails only if the archiver reports it as lost.
  const blocker = findFailure(observation) ?? (facts.time === undefined ? findWait(observation) : undefined);
  const done = { reason: "Ready", message: describeReady(observation, facts.time) } as const;
  // The duration of the first base copy depends on the data size, so it does not count against the deadline.
  const isCopying = findHealth(cluster)?.reason === "FirstBaseCopy";
  const progress = { before, generation, blocker, nowMs, deadlineMs, progressedMs: isCopying ? nowMs : 0, done };
  const problem = blocker?.reason === "WaitingForArchive" ? findProblem(observation) : undefined;
  return {
    observedGeneration: generation,
    ...facts,
    ...(problem && { problem }),
    conditions: progressConditions(progress),
  };
}

/**
 * Returns `status.problem`: the reason why archiving fails, if it does. `Ready` cannot show this, because its reason is
 * `WaitingForArchive` both for a broken archive and for a slightly lagging one.
 */
function findProblem({ cluster, known }: BackupObservation): string | undefined {
  const health = findHealth(cluster);
  if (health?.status === "Unknown") return undefined;
  return health?.status === "False" ? health.reason : known?.problem?.reason;
}

/**
 * Returns the `Ready` message of a finished backup. The message warns if tables are missing from the backup, or if it was taken
 * some time after the PikaBackup was created.
 */
function describeReady({ live, known }: BackupObservation, time = ""): string {
  const earlier = live.status?.conditions?.find(({ type, status }) => type === "Ready" && status === "True");
  if (earlier !== undefined && live.status?.time === time) return earlier.message;
  const lateMs = Date.parse(time) - Date.parse(live.metadata.creationTimestamp ?? time);
  const late = `it is ${Math.round(lateMs / 1000)} s after the creation of this PikaBackup`;
  const omitted = `it lacks the tables that were being restored: ${known?.omittedTables?.slice(0, 20).join(", ")}`;
  const caveats = [...(lateMs > PROMPT_MS ? [late] : []), ...(known?.omittedTables ? [omitted] : [])];
  return [`the moment ${time} can be restored`, ...caveats].join("; ");
}

function findHealth(cluster: LiveCluster | undefined): Condition | undefined {
  return cluster?.status?.conditions?.find(({ type }) => type === BACKUP_HEALTHY);
}

function findFailure({ live, cluster, known }: BackupObservation): Blocker | undefined {
  const parsed = namedBackupSpec.safeParse(live.spec);
  if (!parsed.success) return failOnSchema(parsed.error);
  if (known?.state === "failed") return fail("BackupFailed", known.problem?.message ?? "the archiver's log says why");
  if (live.status?.time === undefined && cluster?.status?.clusterID !== undefined && isOfOtherCluster(live, cluster))
    return fail("BackupFailed", "its cluster was deleted before the backup was ready; see `pika backup list`");
  const earlier = live.status?.conditions?.find(({ reason }) => reason === "BackupFailed");
  return earlier && known?.state !== "ready" ? fail("BackupFailed", earlier.message) : undefined;
}

function findWait({ live, cluster, siblings, known }: BackupObservation): Blocker {
  const name = live.spec.clusterRef?.name;
  if (!cluster) return blockOnMissingCluster("PikaBackup", live, name ?? "");
  if ((cluster.spec as { readonly backup?: unknown }).backup === undefined) {
    return waitFor(
      "BackupNotConfigured",
      `PikaCluster ${name} has no spec.backup: set it, so that there is an archive`,
    );
  }
  if (!listHeld(siblings, cluster).some(({ metadata }) => metadata.uid === live.metadata.uid)) {
    return waitFor("TooManyBackups", `a cluster can have ${MAX_NAMED_BACKUPS} PikaBackups: delete older ones`);
  }
  const health = findHealth(cluster);
  const cause = known?.problem?.message ?? (health && health.status !== "True" ? health.message : undefined);
  return retry("WaitingForArchive", cause ?? "waiting for the archive to reach this moment");
}
