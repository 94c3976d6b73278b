/**
 * Builds the trial Job, which tests a new StorageClass before etcd's volumes are moved to it. Pure.
 * Its pod mounts a volume of that class on a machine where etcd could run, and exits.
 * The volume is a generic ephemeral volume. So the operator needs no permission to create claims, and Kubernetes deletes the
 * claim with the Job.
 */

import { sha256 } from "../../node/base/auth/mac.ts";
import { dropAbsent } from "../../node/base/plain-data.ts";
import { DEFAULT_ETCD_SIZE } from "../api/v1alpha1/pika-cluster.ts";
import { canonicalJson } from "../kube/core/intent.ts";
import { INPUT_HASH, labelsOf, nameOf } from "./child-names.ts";
import { type ChildIntent, childMetadata } from "./cluster-blueprint.ts";
import { JOB_PROBES } from "./platforms.ts";
import { type PodParts, type PodPlace, restrictedPod } from "./pods.ts";
import { SCRATCH_FOLDER, scratchVolume } from "./table-pods.ts";

/**
 * Builds the Job that tests etcd's new StorageClass. A Job's pod template is immutable, so a changed Job must be recreated.
 * The annotation `pika.io/input-hash` lets the operator detect such a change.
 */
export function volumeTrialJob(place: PodPlace): ChildIntent {
  const { storage, podTemplate = {} } = place.spec.etcd?.managed ?? {};
  // Use etcd's pod template, but without its pod affinities and spread constraints.
  // They could make the trial pod unschedulable, because the etcd members may occupy all machines that they allow.
  const {
    sidecars: _sidecars,
    volumes: _volumes,
    volumeMounts: _mounts,
    topologySpreadConstraints: _spread,
    affinity,
    ...rest
  } = podTemplate;
  const parts: PodParts = {
    role: "volume-trial",
    template: {
      serviceAccountName: nameOf(place.name, "etcd"),
      ...rest,
      affinity: dropAbsent({ nodeAffinity: affinity?.nodeAffinity }),
    },
    image: place.image,
    args: ["--version"],
    probes: JOB_PROBES,
    mounts: [{ name: "scratch", mountPath: SCRATCH_FOLDER }],
    volumes: [scratchVolume({ scratch: storage ?? { size: DEFAULT_ETCD_SIZE } }, undefined)],
    graceSeconds: 1,
  };
  const pod = restrictedPod(place, parts);
  return {
    metadata: {
      ...childMetadata(place, nameOf(place.name, parts.role), labelsOf(place.name, parts.role)),
      annotations: { [INPUT_HASH]: sha256(canonicalJson(parts)) },
    },
    spec: { template: { ...pod, spec: { ...pod.spec, restartPolicy: "OnFailure" } } },
  };
}
