/**
 * Plans `spec.restore` of a PikaTable. Pure.
 * The plan decides whether the table may be created, when the restore Job is created or deleted, and what progress is shown.
 * A restore counts as complete once the managers or the PikaTable's status record its completion, whatever the Job's state.
 * A completed restore never runs again.
 */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import { formatMoment } from "../../../../node/base/text/format-time.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { findSourceFault, type RestoreSource } from "../../../../node/meta/tables/restore-source.ts";
import { archiveOfRestore, NO_ARCHIVE_FAULT, timeMsOfRestore } from "../../../api/v1alpha1/backup.ts";
import { specInForce } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { sourceOfRestore } from "../../../api/v1alpha1/table/restore-source.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import { INPUT_HASH } from "../../../resources/child-names.ts";
import { findUnusableLimit } from "../../core/memory-limits.ts";
import { isTooOld } from "../../core/old-version.ts";
import { type Blocker, fail, retry } from "../../core/task.ts";
import { isStuckEnding } from "../../pods/core/diagnose-pods.ts";
import {
  awaitsRestore,
  type LiveTable,
  type TableObservation,
  type TableStatus,
  tableNameOf,
} from "../../table/core/table-observation.ts";
import { hasEnded, type JobFacts, PROGRESS_POLL_MS, RESTORE_FAILED, RESTORING } from "./judge-restore.ts";

/** The Job is kept this long after the restore, so that users can read its log. */
const KEEP_JOB_MS = 600_000;
/**
 * After a Job has ended, the operator waits this long for the managers to report the restore as complete.
 * If they do not, it replaces the Job.
 */
const ENDED_JOB_MS = 30_000;

/** Whether the operator has to run a restore, or go on running it. */
export function isRestoreDue({ live }: TableObservation, known: TableReply | undefined): boolean {
  return awaitsRestore(live) && known?.restore?.state !== "restored";
}

/**
 * Returns `{ restore: true }` if the table spec for the managers needs that flag, and `{}` otherwise.
 * The flag makes the managers keep a new table closed to clients until its restore completes.
 * If the table has to be created again after a completed restore, it gets no flag, so that clients can use it.
 */
export function restoreMarkOf(
  { live, spec }: TableObservation,
  known: TableReply | undefined,
): { readonly restore?: true } {
  const isMarked = known
    ? spec.restore !== undefined && (known.spec.restore === true || isRebuilt(live, known))
    : awaitsRestore(live);
  return isMarked ? { restore: true } : {};
}

/**
 * Returns the record of where the table is restored from, if it has yet to be sent to the managers.
 * The managers of a cluster that is too old may drop it, so a table that lacks it there would never count as applied.
 */
export function findUnsentSource(
  { live, spec, cluster }: TableObservation,
  known: TableReply | undefined,
): RestoreSource | undefined {
  const source = spec.restore && sourceOfRestore(spec.restore, tableNameOf(live));
  if (!known) return source;
  const isFixed = known.restoreSource !== undefined && known.restore?.state === "restored";
  const canStore = known.restoreSource !== undefined || !isTooOld(cluster);
  return canStore && !isFixed && !isSameData(source, known.restoreSource) ? source : undefined;
}

/** Whether the managers lost their metadata after the restore had begun, and then rediscovered the table on the nodes. */
function isRebuilt({ status }: LiveTable, known: TableReply): boolean {
  return known.owner === "" && status?.restore !== undefined;
}

/** Checks `spec.restore`. If an error is returned, the table's spec must not be sent to the managers. */
export function findRestoreFault(observation: TableObservation, known: TableReply | undefined): Blocker | undefined {
  const { live, spec, cluster } = observation;
  if (!spec.restore || !awaitsRestore(live)) return undefined;
  const done = known?.restore?.state === "restored" ? known.restoreSource : undefined;
  const otherSource = findSourceFault(tableNameOf(live), done, sourceOfRestore(spec.restore, tableNameOf(live)));
  if (otherSource !== undefined) return fail("Immutable", otherSource);
  if (known && done === undefined && isOtherTable(observation, known)) {
    const message = `spec.restore: the cluster already has a table ${known.name}, and a restore only fills a new one: use another table name, or remove spec.restore to adopt the table as it is`;
    return fail("Immutable", message);
  }
  const parsed = specInForce(cluster);
  if (!parsed || !isRestoreDue(observation, known)) return undefined;
  const unusable = findUnusableLimit(spec, "restore");
  if (unusable) return fail("InvalidSpec", unusable);
  return archiveOfRestore(spec.restore, parsed.backup)
    ? undefined
    : fail("InvalidSpec", `spec.restore.url ${NO_ARCHIVE_FAULT}`);
}

/**
 * Whether the existing table was not created by this `spec.restore`, but in some other way.
 * This is an estimate, for when the managers have no record of where the table was restored from.
 * Returns false if an earlier PikaTable with the same manifest restored the table, so that a recreated PikaTable can adopt it.
 */
function isOtherTable({ live, spec }: TableObservation, known: TableReply): boolean {
  if (known.restore === undefined) return known.spec.restore !== true && !isRebuilt(live, known);
  if (known.restore.state === "restoring" || known.owner === live.metadata.uid) return false;
  // With `clock: Store`, the requested time is by the object store's clock, while the restored time is by the table's log.
  // The two differ even for the same restore, so do not compare them.
  const timeMs = spec.restore?.clock === "Store" ? undefined : timeMsOfRestore(spec.restore ?? {});
  const restoredMs = known.restore.progress?.timeMs;
  if (timeMs !== undefined && restoredMs !== undefined) return timeMs !== restoredMs;
  // The requested and restored times cannot be compared. Fall back to the table spec that the managers have stored.
  // If it lacks the `restore` flag, the table was declared by a different manifest, which had no `spec.restore`.
  return known.spec.restore !== true && !isRebuilt(live, known);
}

export function planJob({ job, pods }: JobFacts, wanted: KubeObject, nowMs: number): "create" | "remove" | undefined {
  // Wait for the pods of an earlier Job to end, because they would lock the new pod out of the restore's journal.
  if (!job) return pods.every((pod) => hasEnded(pod) || isStuckEnding(pod, nowMs)) ? "create" : undefined;
  if (job.metadata.annotations?.[INPUT_HASH] !== wanted.metadata.annotations?.[INPUT_HASH]) return "remove";
  const end = job.status?.conditions?.find(({ type, status }) => /^(Complete|Failed)$/.test(type) && status === "True");
  return end && nowMs - Date.parse(end.lastTransitionTime ?? "") > ENDED_JOB_MS ? "remove" : undefined;
}

/** Whether the restore Job can be deleted: `spec.restore` has been removed, or the restore completed more than `KEEP_JOB_MS` ago. */
export function isJobSpent({ live, spec, nowMs }: TableObservation): boolean {
  return !spec.restore || nowMs - Date.parse(live.status?.restore?.completionTime ?? "") > KEEP_JOB_MS;
}

/** Returns a blocker while a manually started `pika restore` keeps the table closed. */
export function findOtherRestore(known: TableReply | undefined): Blocker | undefined {
  if (known?.restore?.state !== "restoring") return undefined;
  const message = "the table is closed until a `pika restore` that the operator does not run has completed";
  return retry(RESTORING, message, PROGRESS_POLL_MS);
}

/**
 * Computes `status.restore`.
 * @param known the managers' record of this PikaTable's table, if they have one.
 */
export function restorePartOf(
  { live, spec, nowMs }: TableObservation,
  known: TableReply | undefined,
  blocker: Blocker | undefined,
): Pick<TableStatus, "restore"> {
  const before = live.status?.restore;
  if (before?.completionTime !== undefined) return { restore: before };
  if (!spec.restore) return {};
  if (!known?.restore) return dropAbsent({ restore: before });
  const { state, progress, finishedMs = nowMs } = known.restore;
  const time = progress?.timeMs === undefined ? before?.time : new Date(progress.timeMs).toISOString();
  const keys = progress?.keyCount ?? before?.keys;
  if (state === "restored") {
    return {
      restore: dropAbsent({
        phase: "Completed",
        time,
        percent: 100,
        keys,
        completionTime: formatMoment(finishedMs),
      } as const),
    };
  }
  const isFailing = blocker?.reason === RESTORE_FAILED;
  const isRunning = !isFailing && progress?.timeMs !== undefined && progress.problem === undefined;
  const percent = progress?.totalBytes
    ? Math.min(99, Math.floor((100 * progress.doneBytes) / progress.totalBytes))
    : before?.percent;
  const rate = isRunning && { bytesPerSecond: progress.bytesPerSecond, secondsLeft: progress.secondsLeft };
  const phase = isFailing ? "Failing" : isRunning ? "Running" : "Pending";
  return { restore: dropAbsent({ phase, time, percent, keys, ...rate } as const) };
}
