/** Builds the pod template and the scratch volume for a PikaTable's restore pod and replicator pod. Pure. */

import { dropAbsent } from "../../node/base/plain-data.ts";
import type { ArchiveLocation } from "../api/v1alpha1/archive-location.ts";
import type { RestoreSpec } from "../api/v1alpha1/backup.ts";
import { besideArchiver } from "./affinity.ts";
import { backupTemplateOf } from "./archive-access.ts";
import { nameOf } from "./child-names.ts";
import { fitRequests } from "./limit-ranges.ts";
import type { PodParts, PodPlace, UserTemplate } from "./pods.ts";

export const SCRATCH_FOLDER = "/scratch";
const DEFAULT_REQUESTS = { memory: "512Mi" };
const CREDENTIAL_VOLUMES = ["projected", "secret", "configMap", "csi"];
const EPHEMERAL = "ephemeral-storage";
/**
 * The default `ephemeral-storage` request of a restore or replicator pod.
 * The operator cannot know how much scratch space the pod needs, so this value only keeps it off a machine whose disk is full.
 */
const DEFAULT_SCRATCH_REQUEST = "1Gi";

/**
 * Returns the pod settings of a restore or a replicator.
 * @param own the PikaTable's `spec.restore` or `spec.replicaOf`. Without `own.url`, the pod reads the cluster's own archive.
 */
export function tableTemplateOf(
  place: PodPlace,
  own: Pick<RestoreSpec, "url" | "podTemplate">,
  location: ArchiveLocation,
): UserTemplate {
  const { backup } = place.spec;
  const {
    sidecars: _sidecars,
    volumes,
    volumeMounts,
    topologySpreadConstraints: _spread,
    ...inherited
  } = backupTemplateOf(place);
  const sharesVolume = location.volumeClaimName !== undefined && location.volumeClaimName === backup?.volumeClaimName;
  const isOwnArchive = backup !== undefined && own.url === undefined;
  // The archiver's mounts may hold its credentials, such as a projected token to which its variables refer.
  // Other volumes are left out, because a claim may be usable by only one pod.
  const isMountOf = (volume: { readonly name: string }) => volumeMounts?.some(({ name }) => name === volume.name);
  const kept =
    volumes?.filter((volume) => isMountOf(volume) && CREDENTIAL_VOLUMES.some((kind) => kind in volume)) ?? [];
  const keptMounts = volumeMounts?.filter((mount) => kept.some(({ name }) => name === mount.name));
  return {
    serviceAccountName: nameOf(place.name, isOwnArchive ? "archiver" : "node"),
    ...inherited,
    ...(isOwnArchive && kept.length > 0 ? { volumes: kept, volumeMounts: keptMounts } : {}),
    resources: { requests: fitRequests(DEFAULT_REQUESTS, place.limits) },
    affinity: sharesVolume ? besideArchiver(place.name) : undefined,
    ...own.podTemplate,
  };
}

export function findEphemeral(template: UserTemplate, kind: "requests" | "limits"): string | undefined {
  const amount = (template?.resources?.[kind] as Readonly<Record<string, unknown>> | undefined)?.[EPHEMERAL];
  return amount === undefined ? undefined : String(amount);
}

/**
 * Adds the default ephemeral-storage request, unless the user has set a request or a limit.
 * If the user sets only a limit, Kubernetes uses it as the request too.
 */
export function withScratchRequest(template: UserTemplate, { limits }: PodPlace): UserTemplate {
  if (findEphemeral(template, "requests") ?? findEphemeral(template, "limits")) return template;
  const scratch = fitRequests({ [EPHEMERAL]: DEFAULT_SCRATCH_REQUEST }, limits);
  const requests = { ...(template?.resources?.requests as object | undefined), ...scratch };
  return { ...template, resources: { ...template?.resources, requests } };
}

export function scratchVolume(
  { scratch }: Pick<RestoreSpec, "scratch">,
  sizeLimit: string | undefined,
): PodParts["volumes"][number] {
  if (!scratch) return { name: "scratch", emptyDir: dropAbsent({ sizeLimit }) };
  const { size, storageClassName } = scratch;
  const spec = {
    accessModes: ["ReadWriteOnce"],
    ...dropAbsent({ storageClassName }),
    resources: { requests: { storage: size } },
  };
  // Do not give the scratch claim the cluster label. The operator would mistake it for one of the cluster's data claims.
  return { name: "scratch", ephemeral: { volumeClaimTemplate: { spec } } };
}
