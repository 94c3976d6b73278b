/**
 * Reports why a process of the cluster was killed: out of memory, a disk error or a crash.
 * Kubernetes restarts the container and soon shows no trace of the kill, so the operator reports it for a day. Pure.
 */

import { COMPONENT_LABEL } from "../../../resources/child-names.ts";
import type { Pod } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import type { Report } from "../../core/health/notices.ts";
import type { ConditionReason } from "../../core/reasons/condition-types.ts";

export interface ProcessEnd {
  readonly reason: ConditionReason;
  readonly message: string;
  readonly pod: string;
  /** When the process was killed, in ms since 1970. */
  readonly atMs: number;
}

type ContainerStatus = NonNullable<NonNullable<Pod["status"]>["containerStatuses"]>[number];
type Terminated = NonNullable<NonNullable<ContainerStatus["state"]>["terminated"]>;

/** How long a killed process is reported. */
const REPORTED_FOR_MS = 24 * 3_600_000;

/** The reported signals, by exit code (128 plus the signal's number). Signals of an orderly shutdown are not reported. */
const SIGNALS: Readonly<Record<number, readonly [reason: ConditionReason, words: string]>> = {
  134: ["Aborted", "by SIGABRT: its log has the cause, such as a full heap"],
  135: [
    "DiskReadError",
    "by SIGBUS: the disk returned a read error, or a file was truncated. Check the disk of its Kubernetes node",
  ],
  137: ["Killed", "by SIGKILL: it failed its liveness probe, did not stop in time, or was killed by hand"],
  139: ["Crashed", "by SIGSEGV: a bug in the program, or faulty memory"],
};

/** Builds the condition `ProcessEnded`. Each kill causes one event. */
export function reportLastEnd(pods: readonly Pod[], nowMs: number): Report {
  const end = lastEnd(pods, nowMs);
  if (end === undefined) return { conditions: [] };
  const { reason, message, pod, atMs } = end;
  const notice = { condition: "ProcessEnded", reason, message, subjects: [`${pod} ${new Date(atMs).toISOString()}`] };
  return { conditions: [makeCondition("ProcessEnded", true, end)], notices: [notice] };
}

/** The most recent kill of any pod's main container within `REPORTED_FOR_MS`. */
function lastEnd(pods: readonly Pod[], nowMs: number): ProcessEnd | undefined {
  const ends = pods.flatMap((pod) => {
    const status = mainStatus(pod);
    const end = status && endOf(pod, status);
    return end && nowMs - end.atMs < REPORTED_FOR_MS ? [end] : [];
  });
  return ends.toSorted((a, b) => b.atMs - a.atMs)[0];
}

function mainStatus({ metadata, status }: Pod): ContainerStatus | undefined {
  return status?.containerStatuses?.find(({ name }) => name === metadata.labels?.[COMPONENT_LABEL]);
}

/** Describes how a container was last killed. Returns undefined if it exited by itself or has never terminated. */
export function endOf(pod: Pod, { name, state, lastState }: ContainerStatus): ProcessEnd | undefined {
  const terminated = state?.terminated ?? lastState?.terminated;
  const words = terminated && describe(pod, name, terminated);
  if (!terminated || !words) return undefined;
  const [reason, how] = words;
  const at = terminated.finishedAt ?? "";
  return {
    reason,
    pod: pod.metadata.name ?? "",
    message: `${pod.metadata.name} was killed at ${at} ${how}`,
    atMs: Date.parse(String(at)),
  };
}

function describe(
  pod: Pod,
  container: string,
  { reason, exitCode }: Terminated,
): readonly [ConditionReason, string] | undefined {
  if (reason !== "OOMKilled") return SIGNALS[exitCode];
  const limits = pod.spec?.containers?.find(({ name }) => name === container)?.resources?.limits;
  const limit = (limits as Readonly<Record<string, string>> | undefined)?.memory;
  const template =
    { node: "nodes", manager: "manager", etcd: "etcd.managed", archiver: "backup", replicator: "replicaOf" }[
      container
    ] ?? container;
  const raise = `raise spec.${template}.podTemplate.resources.limits.memory`;
  const remedy = container === "node" ? `${raise}, or lower spec.nodes.config.cacheBytes` : raise;
  const cause =
    limit === undefined
      ? "because its Kubernetes node ran out of memory"
      : `because it exceeded its memory limit of ${limit}`;
  return ["OOMKilled", `${cause} (OOMKilled): ${limit === undefined ? "give it a request and a limit" : remedy}`];
}
