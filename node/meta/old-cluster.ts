/** The error of the command-line tools for a cluster that this release does not support. Pure. */

import isOlder from "semver/functions/lt.js";
import readVersion from "semver/functions/valid.js";
import { OperatingError } from "../base/errors.ts";
import { PREVIOUS_RELEASE, type Release } from "../base/transitions.ts";

/**
 * Checks that the tools of this release can work with a cluster.
 * @param cluster its feature level, or else the version of a node, since INFO shows no level.
 * @param subject how the message names the cluster, such as "the source".
 * @throws OperatingError `ClusterTooOld`.
 */
export function refuseOldCluster(
  cluster: Pick<Release, "featureLevel"> | Pick<Release, "version">,
  subject: string,
): void {
  const { version, featureLevel } = PREVIOUS_RELEASE;
  const isOld =
    "version" in cluster
      ? readVersion(cluster.version) !== null && isOlder(cluster.version, `${version}-0`)
      : cluster.featureLevel < featureLevel;
  if (!isOld) return;
  const state =
    "version" in cluster ? `runs version ${cluster.version}` : `is at feature level ${cluster.featureLevel}`;
  const problem = `${subject} ${state}, and this program needs ${version} or later at feature level ${featureLevel} or above`;
  const remedy = "use the tools of the cluster's own version, or upgrade the cluster (docs/operations/upgrade.md)";
  throw new OperatingError("ClusterTooOld", `${problem}: ${remedy}`);
}
