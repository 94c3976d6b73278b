/**
 * Detects members of the managed etcd that have lost their volumes. Pure.
 * If a member's volume is empty although the cluster has metadata, its init container reports that.
 * The managers replace such a member as long as the other members have a quorum.
 */

import { decodeReport } from "../../../manager/member/member-report.ts";
import { MEMBER_CONTAINER, nameOf } from "../../../resources/child-names.ts";
import type { ClusterObservation, Pod } from "../../core/cluster-observation.ts";
import { COMPLETE, fail, retry, type TaskResult, waitFor } from "../../core/task.ts";
import { podsOf } from "../../pods/core/node-sets.ts";
import { blockOnOtherCluster } from "./adoption.ts";
import { findManagerRefusal } from "./manager-refusal.ts";

interface LostMember {
  readonly pod: string;
  readonly message: string;
}

/** Returns the etcd members that have lost their data and are waiting to be replaced. */
function lostMembers(observation: ClusterObservation): LostMember[] {
  return podsOf(observation, "etcd").flatMap((pod) => {
    const message = whyLost(pod, observation.nowMs);
    return message === undefined ? [] : [{ pod: pod.metadata.name ?? "", message }];
  });
}

/**
 * If an etcd pod's init container runs this long, it is assumed to have an empty volume, and to be waiting for the managers to
 * replace its etcd member. With data on the volume, it exits in a second or two.
 */
const ASKING_MS = 30_000;

function whyLost(pod: Pod, nowMs: number): string | undefined {
  const { state, lastState, restartCount = 0 } = memberStatus(pod) ?? {};
  // The init container succeeded, so the member either has its data or has already been replaced.
  if (state?.terminated?.exitCode === 0) return undefined;
  const ended = state?.terminated ?? lastState?.terminated;
  const report = decodeReport(ended?.message ?? "");
  if (report) return report.message;
  // The init container reports a lost volume only once, in its termination message, and then restarts and waits.
  // That message can vanish: a kill or a reboot overwrites it, or the kubelet garbage-collects the terminated container.
  // So even without the message, assume a lost volume if the init container has failed and has then run for `ASKING_MS`.
  const hasFailed = restartCount > 0 && ended?.exitCode !== 0;
  const isAsking = hasFailed && nowMs - Date.parse(state?.running?.startedAt ?? "") >= ASKING_MS;
  return isAsking ? `the log of its container ${MEMBER_CONTAINER} says what it waits for` : undefined;
}

function memberStatus(pod: Pod) {
  return pod.status?.initContainerStatuses?.find(({ name }) => name === MEMBER_CONTAINER);
}

/**
 * Returns a blocker if an etcd member has lost its volume.
 * @param otherwise the result to return if no member has lost its volume.
 */
export function judgeMembers(observation: ClusterObservation, memberCount: number, otherwise: TaskResult): TaskResult {
  const lost = lostMembers(observation);
  const [first] = lost;
  if (first === undefined) return otherwise;
  const quorum = Math.floor(memberCount / 2) + 1;
  if (memberCount - lost.length >= quorum) {
    return waitFor(
      "EtcdMemberLost",
      `${first.pod} lost its volume, and the managers are replacing it: ${first.message}`,
    );
  }
  const names = lost.map(({ pod }) => pod);
  const cluster = observation.live.metadata.name ?? "";
  const kept = Array.from({ length: memberCount }, (_, index) => `${nameOf(cluster, "etcd")}-${index}`).filter(
    (pod) => !names.includes(pod),
  );
  const volumes = [...kept.map((pod) => `data-${pod}`), `data-${nameOf(cluster, "node")}-*`].join(", ");
  const text =
    `${lost.length} of ${memberCount} etcd members lost their volumes (${names.join(", ")}), and ${quorum} are needed: ` +
    "the cluster's metadata cannot be read or changed, and will not be re-created automatically. Nodes keep serving with the last topology; " +
    `do not change them. Restore the lost volumes, and keep ${volumes}. ` +
    "If they are gone for good, rebuild the metadata from the nodes: docs/operations/metadata.md#all-metadata-is-lost";
  return fail("EtcdQuorumLost", text);
}

const FULL_RETRY_MS = 5000;

/** Reports the problems that the managers have with their etcd, whether it is managed or external. */
export function judgeStore(observation: ClusterObservation): TaskResult {
  const { manager } = observation;
  if (manager.kind === "Leads") {
    const { storeFault } = manager.status;
    return storeFault === undefined ? COMPLETE : retry("EtcdNoSpace", storeFault, FULL_RETRY_MS);
  }
  const refusal = findManagerRefusal(observation);
  if (refusal?.refusal === "WrongCluster") return blockOnOtherCluster(observation, refusal);
  if (refusal?.refusal === "MetadataLost") return fail("MetadataLost", refusal.message);
  if (manager.code === "StoreUnavailable") return retry("EtcdUnavailable", manager.message);
  return COMPLETE;
}

/** The number of restarts of the etcd container after which its pod is recreated. */
const MAX_CRASHES = 3;

/**
 * Finds an etcd pod that crash-loops although its init container succeeded.
 * The init container checks the volume only once per pod, so it misses later damage. Recreating the pod runs the check again.
 */
export function stuckMember(observation: ClusterObservation): Pod | undefined {
  return podsOf(observation, "etcd").find((pod) => {
    if (pod.metadata.deletionTimestamp !== undefined) return false;
    if (memberStatus(pod)?.state?.terminated?.exitCode !== 0) return false;
    const etcd = pod.status?.containerStatuses?.find(({ name }) => name === "etcd");
    return etcd?.state?.waiting?.reason === "CrashLoopBackOff" && etcd.restartCount >= MAX_CRASHES;
  });
}
