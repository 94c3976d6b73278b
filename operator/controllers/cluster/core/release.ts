/**
 * Resolves the release that a cluster runs: its version and images. Pure.
 * - The release is pinned in the status, and changes only with `spec.version`. Upgrading the operator does not change it.
 * - Pinning begins when the cluster first has a leading manager. Until then, a wrong default image can be fixed in the operator.
 * - `spec.version` cannot be raised above the operator's version, because the operator does not know what a newer version needs.
 * - A cluster that already runs a newer version keeps it, for example after a rollback of the operator.
 */

import { releaseOfLevel } from "../../../../node/meta/protocol-version.ts";
import { isNewer } from "../../../resources/version-order.ts";
import type { ClusterObservation, LiveCluster } from "../../core/cluster-observation.ts";
import type { OperatorSettings } from "../../core/settings.ts";

export interface Release {
  readonly version: string;
  /** The images to use if the spec names none. */
  readonly images: { readonly pika: string; readonly etcd: string };
}

type Observed = Pick<ClusterObservation, "live" | "spec">;

export function releaseOf({ live, spec }: Observed, settings: OperatorSettings): Release {
  const { status } = live;
  const led = status?.epoch === undefined ? undefined : status;
  const version = spec.version || led?.version || settings.programVersion;
  const kept = version === led?.version ? led.images : undefined;
  const images = {
    pika: kept?.pika ?? imageOfVersion(settings, version),
    etcd: kept?.etcd ?? etcdImageOf(status, settings),
  };
  return { version, images };
}

/** Whether the cluster's version is `since` or newer. */
export function hasSince(observed: Observed, settings: OperatorSettings, since: string): boolean {
  return !isNewer(since, releaseOf(observed, settings).version);
}

/**
 * Returns the default etcd image. The image is never downgraded once etcd has data, because etcd cannot start on the data of a
 * newer version. etcd is assumed to have data once the status has an epoch.
 */
function etcdImageOf(status: LiveCluster["status"], { etcdImage }: OperatorSettings): string {
  const had = status?.epoch === undefined ? undefined : status.images?.etcd;
  if (had === undefined) return etcdImage;
  const [before, next] = [had, etcdImage].map((image) => /:v?(\d+[.]\d+[^@:/]*)(@|$)/.exec(image)?.[1]);
  return before !== undefined && next !== undefined && isNewer(before, next) ? had : etcdImage;
}

/** Returns the reason why the cluster cannot change to `spec.version`. Returns undefined if it can. */
export function findVersionFault({ live, spec }: Observed, { programVersion }: OperatorSettings): string | undefined {
  const { version } = spec;
  if (version === "" || version === live.status?.version) return undefined;
  const level = Number(live.status?.featureLevel ?? 1);
  const oldest = releaseOfLevel(level);
  // Refuse a version that is older than `oldest`, the first release that supports the cluster's feature level.
  // If `oldest` is undefined, the level is newer than this operator. Then even the operator's own version is too old.
  if (level > 1 && (oldest === undefined ? !isNewer(version, programVersion) : isNewer(oldest, version))) {
    return `spec.version: ${version} cannot run a cluster at feature level ${live.status?.featureLevel}, and the level cannot be lowered: remove this field`;
  }
  if (!isNewer(version, programVersion)) return undefined;
  return (
    `spec.version: ${version} is newer than this operator, which is ${programVersion}: ` +
    `upgrade the operator first, remove this field, or set a version up to ${programVersion}`
  );
}

/** Returns the image for a Pika version: the repository of the operator's default image, with the version as its tag. */
function imageOfVersion(settings: OperatorSettings, version: string): string {
  if (version === settings.programVersion) return settings.image;
  const [name = ""] = settings.image.split("@");
  const colon = name.lastIndexOf(":");
  const repository = colon > name.lastIndexOf("/") ? name.slice(0, colon) : name;
  return `${repository}:${version}`;
}
