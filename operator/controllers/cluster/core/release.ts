/**
 * Resolves the release that a cluster runs: its version and images. Pure.
 * - The release is pinned in the status, and changes only with `spec.version`. Upgrading the operator does not change it.
 * - A cluster that adopts volumes keeps the version that is recorded on them.
 * - Pinning begins when the cluster first has a leading manager. Until then, a wrong default image can be fixed in the operator.
 * - `spec.version` cannot be raised above the operator's version, because the operator does not know what a newer version needs.
 * - A cluster that already runs a newer version keeps it, for example after a rollback of the operator.
 * - A running cluster gets this release only from the previous one at its highest level. A stopped cluster gets it from any.
 */

import coerce from "semver/functions/coerce.js";
import isNewer from "semver/functions/gt.js";
import { hasTransition, matchRelease, PREVIOUS_RELEASE } from "../../../../node/base/transitions.ts";
import type { ClusterObservation, LiveCluster } from "../../core/cluster-observation.ts";
import {
  describeStoppedUpgrade,
  isStopped,
  isTooOld,
  isUnsupported,
  runningVersionOf,
} from "../../core/old-version.ts";
import type { OperatorSettings } from "../../core/settings.ts";
import { type Blocker, fail } from "../../core/task.ts";
import { type AdoptionFacts, readAdoptionRecord } from "./adoption-record.ts";

export interface Release {
  readonly version: string;
  /** The images to use if the spec names none. */
  readonly images: { readonly pika: string; readonly etcd: string };
}

type Observed = Pick<ClusterObservation, "live" | "spec">;

export function releaseOf(observed: Observed & AdoptionFacts, settings: OperatorSettings): Release {
  const { live, spec } = observed;
  const { status } = live;
  const led = status?.epoch === undefined ? undefined : status;
  const version = spec.version || led?.version || readAdoptionRecord(observed).version || settings.programVersion;
  const kept = version === led?.version ? led.images : undefined;
  const images = {
    pika: kept?.pika ?? imageOfVersion(settings, version),
    etcd: kept?.etcd ?? etcdImageOf(status, settings),
  };
  return { version, images };
}

/**
 * Returns the default etcd image. The image is never downgraded once etcd has data, because etcd cannot start on the data of a
 * newer version. etcd is assumed to have data once the status has an epoch.
 */
function etcdImageOf(status: LiveCluster["status"], { etcdImage }: OperatorSettings): string {
  const had = status?.epoch === undefined ? undefined : status.images?.etcd;
  if (had === undefined) return etcdImage;
  const [before, next] = [had, etcdImage].map((image) => coerce(/:v?(\d+[.]\d+[^@:/]*)(@|$)/.exec(image)?.[1]));
  return before && next && isNewer(before, next) ? had : etcdImage;
}

/** Returns the reason why the cluster cannot change to `spec.version`. Returns undefined if it can. */
export function findVersionFault({ live, spec }: Observed, { programVersion }: OperatorSettings): string | undefined {
  const { version } = spec;
  if (version === "" || version === runningVersionOf(live)) return undefined;
  if (isUnsupported(version))
    return `spec.version: ${version} is too old for this operator: set a version from ${PREVIOUS_RELEASE.version} to ${programVersion}, or remove this field`;
  if (isNewer(version, programVersion) && version !== live.status?.version) {
    return (
      `spec.version: ${version} is newer than this operator, which is ${programVersion}: ` +
      `upgrade the operator first, remove this field, or set a version up to ${programVersion}`
    );
  }
  const level = live.status?.featureLevel;
  if (level === undefined || Number(level) <= matchRelease({ version }).featureLevel) return undefined;
  return `spec.version: ${version} cannot run a cluster at feature level ${level}, and the level cannot be lowered: remove this field`;
}

/**
 * Returns the reason why the cluster cannot roll to `spec.version`. Returns undefined if it can, or if it is stopped.
 * The level comes from the status, so that the answer stays the same while a manager restarts.
 */
export function findRollingFault(observation: ClusterObservation): Blocker | undefined {
  const { live, spec } = observation;
  const { version } = spec;
  const running = runningVersionOf(live);
  if (running === undefined || version === "" || version === running || isStopped(observation)) return undefined;
  const refusal = `spec.version: a running cluster cannot go from ${running} to ${version}`;
  const stopped = describeStoppedUpgrade(version);
  if (isTooOld(live)) return fail("VersionTooOld", `${refusal}: ${stopped}`);
  const isUpgrade = hasTransition({ version }, "minimumLevel") && !hasTransition({ version: running }, "minimumLevel");
  const level = live.status?.featureLevel;
  if (!isUpgrade || level === undefined || Number(level) >= PREVIOUS_RELEASE.featureLevel) return undefined;
  const remedy = `wait for level ${PREVIOUS_RELEASE.featureLevel}. If spec.featureLevel held a lower one, raise it while spec.version is ${running}`;
  return fail("UnsupportedVersion", `${refusal} at feature level ${level}: ${remedy}. Or ${stopped}`);
}

/** Returns the image for a Pika version: the repository of the operator's default image, with the version as its tag. */
function imageOfVersion(settings: OperatorSettings, version: string): string {
  if (version === settings.programVersion) return settings.image;
  const [name = ""] = settings.image.split("@");
  const colon = name.lastIndexOf(":");
  const repository = colon > name.lastIndexOf("/") ? name.slice(0, colon) : name;
  return `${repository}:${version}`;
}
