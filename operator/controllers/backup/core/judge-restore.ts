/**
 * Determines what a pending restore is waiting for, from its progress reports and its pods. Pure.
 * An evicted or preempted pod does not fail the restore: the Job replaces the pod, and the new pod resumes the restore.
 */

import type { V1Job } from "@kubernetes/client-node";
import type { RestoreStatus } from "../../../../node/meta/api/backup-api.ts";
import type { KubeObject, Wire } from "../../../kube/core/api-object.ts";
import { CLUSTER_LABEL } from "../../../resources/child-names.ts";
import type { Pod } from "../../core/cluster-observation.ts";
import { type Blocker, fail, retry } from "../../core/task.ts";
import { diagnosePod, findUnreachable, lastLineOf, MISSING_MS } from "../../pods/core/diagnose-pods.ts";
import { endOf } from "../../pods/core/pod-ends.ts";

export type Job = KubeObject & Pick<Wire<V1Job>, "status">;

export interface JobFacts {
  readonly job: Job | undefined;
  /** The restore's pods, including terminated pods and pods of an earlier Job. */
  readonly pods: readonly Pod[];
  /** The name of the table in its cluster, for the commands that messages suggest. */
  readonly tableName?: string;
}

export const RESTORING = "Restoring";
export const RESTORE_FAILED = "RestoreFailed";
/** The exit code with which `pika restore` signals that retrying the same command cannot succeed. */
const PERMANENT_FAILURE = 2;
/** The reason that a restore reports when it gets SIGTERM. */
const STOPPED = "Stopped";
/** The poll interval during a restore. Each poll may write the progress to the status. */
export const PROGRESS_POLL_MS = 2000;
/** A restore reports every second. After this long without a report, it no longer counts as working. */
const SILENT_MS = 10_000;
const SCRATCH_REMEDY = "set spec.restore.scratch.size to give the restore a volume of its own";

export function hasEnded({ status }: Pod): boolean {
  return status?.phase === "Succeeded" || status?.phase === "Failed";
}

function createdMsOf({ metadata }: KubeObject): number {
  return Date.parse(metadata.creationTimestamp ?? "") || 0;
}

function running(message: string): Blocker {
  return retry(RESTORING, message, PROGRESS_POLL_MS);
}

/** Returns what to do on Kubernetes about a problem whose own message gives the advice for `pika restore`. */
function findRemedy(reason: string | undefined, { metadata }: Job, tableName: string | undefined): string | undefined {
  if (reason === "ScratchFull") return SCRATCH_REMEDY;
  if (reason !== "KeyRefused" || tableName === undefined) return undefined;
  const place = `-n ${metadata.namespace} --cluster ${metadata.labels?.[CLUSTER_LABEL]}`;
  return `\`kubectl pika restore ${tableName} --accept-missing ${place}\` opens the table`;
}

export function judgeRestore(reported: RestoreStatus | undefined, facts: JobFacts, nowMs: number): Blocker {
  const { job, pods, tableName } = facts;
  if (!job) {
    const earlier = pods.find((pod) => !hasEnded(pod));
    return running(earlier ? `waiting for the earlier pod ${earlier.metadata.name} to stop` : "creating the Job");
  }
  const { name } = job.metadata;
  const own = pods
    .filter((pod) => !hasEnded(pod) || createdMsOf(pod) >= createdMsOf(job))
    .toSorted((a, b) => createdMsOf(a) - createdMsOf(b));
  const pod = own.findLast((one) => !hasEnded(one) && one.metadata.deletionTimestamp === undefined);
  // Ignore progress reports that are older than the current Job or pod.
  // They may describe the failure of a pod that has since been replaced.
  const sinceMs = Math.max(createdMsOf(job), pod ? createdMsOf(pod) : 0);
  const { progress, reportedMs = 0 } =
    reported && (reported.reportedMs ?? 0) >= sinceMs ? reported : ({} as Partial<RestoreStatus>);
  const problem = progress?.problem?.reason === STOPPED ? undefined : progress?.problem;
  const isWorking = progress !== undefined && progress.problem === undefined && nowMs - reportedMs < SILENT_MS;
  const lost = isWorking ? undefined : findLostPod(pod, own, nowMs);
  if (lost) return lost;

  const { state, lastState } = mainStatusOf(pod) ?? {};
  const ended = state?.terminated ?? lastState?.terminated;
  // Ignore a container's failed exit if the restore has reported progress since then.
  // The report may even come from an earlier pod that is cut off from Kubernetes but still restoring.
  // While that pod works, the current pod keeps exiting, although the restore has not failed.
  const mayReport = state?.running !== undefined || own.some((one) => one !== pod && !hasEnded(one));
  const hasResumed = mayReport && reportedMs > Date.parse(ended?.finishedAt ?? "") + 1000;
  const failure = pod && ended && ended.exitCode !== 0 && !hasResumed ? describeEnd(pod, ended.message) : undefined;
  const advice = findRemedy(problem?.reason, job, tableName);
  const remedy = advice === undefined ? "" : `; on Kubernetes, ${advice}`;
  const cause = problem ? `${problem.message}${remedy}` : (failure ?? (isWorking ? undefined : findOverflow(own)));
  if (cause !== undefined) {
    const message = `Job ${name} failed and is retried: ${cause}`;
    return ended?.exitCode === PERMANENT_FAILURE
      ? fail(RESTORE_FAILED, message)
      : retry(RESTORE_FAILED, message, PROGRESS_POLL_MS);
  }
  const diagnosis = pod && diagnosePod(pod);
  if (diagnosis && !isWorking) {
    const more = diagnosis.reason === "PodUnschedulable" ? "; see podTemplate and scratch in spec.restore" : "";
    return retry(diagnosis.reason, `${diagnosis.message}${more}`, PROGRESS_POLL_MS);
  }
  const last = own.at(-1);
  if (!pod && last && last.status?.phase !== "Succeeded") {
    const why = last.status?.message ?? findDisruption(last)?.message ?? "it was deleted";
    return running(`Job ${name} is replacing its pod ${last.metadata.name}, and the restore then resumes: ${why}`);
  }
  if (own.length === 0 && !progress && nowMs - createdMsOf(job) > MISSING_MS) {
    // A Job that has had a pod is normally just replacing it.
    const { active, failed, terminating } = job.status ?? {};
    if (active || failed || terminating)
      return running(`Job ${name} is replacing its pod: if this lasts, read kubectl describe job ${name}`);
    return retry("PodsRefused", `Job ${name} has no pod: kubectl describe job ${name} says why`, PROGRESS_POLL_MS);
  }
  if (progress?.timeMs === undefined || progress.problem) return running(`Job ${name} is starting`);
  return running(`restoring the moment ${new Date(progress.timeMs).toISOString()}; status.restore shows the progress`);
}

/**
 * Returns a blocker if a pod of the restore is on a dead machine.
 * While the newest pod, `current`, is missing or merely Pending, the earlier pods are checked too.
 */
function findLostPod(current: Pod | undefined, pods: readonly Pod[], nowMs: number): Blocker | undefined {
  const isReplaced =
    current !== undefined && (current.status?.phase !== "Pending" || diagnosePod(current) !== undefined);
  const remedy = "the Job replaces it once Kubernetes evicts it, and the restore then resumes";
  const lost = (isReplaced ? [current] : pods.filter((pod) => !hasEnded(pod)))
    .map((pod) => findUnreachable(pod, nowMs, remedy))
    .find((diagnosis) => diagnosis !== undefined);
  return lost && retry(lost.reason, lost.message, PROGRESS_POLL_MS);
}

function findDisruption({ status }: Pod): { readonly message?: string | undefined } | undefined {
  return status?.conditions?.find((condition) => condition.type === "DisruptionTarget" && condition.status === "True");
}

/**
 * Returns an error message if the last restore pod was evicted for exceeding its own storage limit.
 * Unlike other evictions, this is a failure, because the next pod will hit the same limit.
 * The kubelet marks the other evictions with the `DisruptionTarget` condition.
 */
function findOverflow(pods: readonly Pod[]): string | undefined {
  const pod = pods.findLast(hasEnded);
  if (pod?.status?.reason !== "Evicted" || findDisruption(pod)) return undefined;
  return `${pod.metadata.name} was evicted (${pod.status.message?.trim()}); ${SCRATCH_REMEDY}`;
}

function mainStatusOf(pod: Pod | undefined) {
  return pod?.status?.containerStatuses?.find(({ name }) => name === "restore");
}

function describeEnd(pod: Pod, output = ""): string {
  const status = mainStatusOf(pod);
  return (status && endOf(pod, status)?.message) || lastLineOf(output) || `the log of ${pod.metadata.name} says why`;
}
