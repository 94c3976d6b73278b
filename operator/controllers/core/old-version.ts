/**
 * Recognizes a cluster that runs a version before the previous release (docs/operator.md, "Versions"). Pure.
 * The operator does not know which flags such an image accepts, so it builds no pod for that cluster or its tables.
 */

import isOlder from "semver/functions/lt.js";
import { PREVIOUS_RELEASE } from "../../../node/base/transitions.ts";
import type { ClusterObservation, LiveCluster } from "./cluster-observation.ts";
import { type Blocker, fail, type TaskResult } from "./task.ts";

/** Whether the operator cannot build pods for this version. A pre-release counts as its release. */
export function isUnsupported(version: string): boolean {
  return isOlder(version, `${PREVIOUS_RELEASE.version}-0`);
}

/** Returns the version that the cluster runs, or undefined if it has never had a leading manager. */
export function runningVersionOf(cluster: LiveCluster | undefined): string | undefined {
  return cluster?.status?.epoch === undefined ? undefined : cluster.status.version;
}

export function isTooOld(cluster: LiveCluster | undefined): boolean {
  const version = runningVersionOf(cluster);
  return version !== undefined && isUnsupported(version);
}

/** Whether no pod of the cluster's StatefulSets exists, and Kubernetes will create none. Any upgrade is safe then. */
export function isStopped({ pods, sets }: Pick<ClusterObservation, "pods" | "sets">): boolean {
  return pods.length === 0 && sets.every(({ spec }) => spec?.replicas === 0);
}

/** Names the steps of an upgrade to `version` that needs no rolling update. */
export function describeStoppedUpgrade(version: string): string {
  return `set spec.suspend to true, set spec.version to ${version}, and set spec.suspend to false once the pods are gone`;
}

/**
 * Returns the blocker of a PikaCluster that is too old.
 * @param version the operator's own version.
 * @param faults the results of validating the spec. Their messages are appended, because they may block the upgrade.
 */
export function blockOnOldVersion(
  observation: ClusterObservation,
  version: string,
  faults: readonly TaskResult[],
): Blocker {
  const problem = `version ${runningVersionOf(observation.live)} is too old for this operator, which changes the cluster's pods only to stop them`;
  const remedy = isStopped(observation)
    ? `they have stopped, so set spec.version to ${version} and spec.suspend to false`
    : describeStoppedUpgrade(version);
  const others = faults.flatMap((one) =>
    one.kind === "Complete" || one.reason === "VersionTooOld" ? [] : one.message,
  );
  return fail("VersionTooOld", [`${problem}: ${remedy}`, ...others].join("; "));
}

/** Returns the blocker of a PikaTable whose cluster is too old. `effect` says what that means for the table. */
export function blockOnOldCluster(effect: string): Blocker {
  const remedy = "suspend the PikaCluster, set its spec.version, and resume it";
  return fail("VersionTooOld", `the cluster's version is too old for this operator, so ${effect}: ${remedy}`);
}
