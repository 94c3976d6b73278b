/**
 * The archiver of a cluster: a Deployment of `pika backup run`, and its ServiceAccount. The archiver keeps its state in
 * the archive, so its pod can be replaced at any time. It authenticates as a node does. Pure.
 */

import type { BackupSpec } from "../api/v1alpha1/backup.ts";
import { managerUrls } from "./addresses.ts";
import { backupTemplateOf, withArchive } from "./archive-access.ts";
import { labelsOf, nameOf, PORTS, secretNames, selectorOf } from "./child-names.ts";
import { type ClusterBlueprint, childMetadata, type PlannedChild } from "./cluster-blueprint.ts";
import { withQuickReplacement } from "./disruptions.ts";
import { DEPLOYMENTS, SERVICE_ACCOUNTS } from "./kinds.ts";
import {
  asArguments,
  httpProbe,
  LEAVING_SECONDS,
  LIVENESS,
  type PodParts,
  type PodPlace,
  READINESS,
  restrictedPod,
  SECRET_FILES,
  secretVolume,
  TLS_FOLDER,
  tlsMount,
} from "./pods.ts";

/**
 * The archiver's shutdown timing. The archiver must still be running when the nodes get SIGTERM.
 * Its preStop sleep is therefore 5 s longer than a node's, because deleting a namespace deletes the pods a few seconds apart.
 */
const ORDERLY_STOP = { graceSeconds: 60, preStopSeconds: LEAVING_SECONDS + 5 };

/**
 * A Deployment strategy that creates the new pod as soon as the old pod is asked to stop.
 * Two archivers may overlap briefly, which is harmless. The alternatives can hang:
 * - `Recreate` waits for the old pod to end, which a pod on a dead machine never does.
 * - With `maxSurge` above 0, the new pod waits for a ReadWriteOnce volume that the old pod still holds.
 */
export const REPLACE_AT_ONCE = { type: "RollingUpdate", rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } };

type ArchiverPlace = PodPlace & Pick<ClusterBlueprint, "version">;

export function archiverChildren(place: ArchiverPlace, backup: BackupSpec, credentialsHash: string): PlannedChild[] {
  const { name, spec } = place;
  const metadata = childMetadata(place, nameOf(name, "archiver"), labelsOf(name, "archiver"));
  const deployment = {
    replicas: spec.suspend ? 0 : 1,
    strategy: REPLACE_AT_ONCE,
    revisionHistoryLimit: 1,
    selector: { matchLabels: selectorOf(name, "archiver") },
    template: restrictedPod(place, withArchive(partsOf(place, backup), { location: backup, credentialsHash })),
  };
  return [
    { resource: SERVICE_ACCOUNTS, object: { metadata, automountServiceAccountToken: false } },
    { resource: DEPLOYMENTS, object: { metadata, spec: deployment } },
  ];
}

function partsOf(place: ArchiverPlace, { schedule, retentionDays, verifyPeriodHours }: BackupSpec): PodParts {
  const { flags: ofPeer, ...parts } = peerParts(place);
  const flags = {
    ...ofPeer,
    schedule,
    "retention-days": retentionDays,
    "verify-period-hours": verifyPeriodHours,
  };
  return {
    role: "archiver",
    template: withQuickReplacement(backupTemplateOf(place)),
    image: place.image,
    args: ["backup", "run", ...asArguments(flags)],
    ...parts,
    ...ORDERLY_STOP,
  };
}

/**
 * Returns the pod settings that the archiver and replicators share, for reaching the managers and nodes and for serving health
 * checks and metrics.
 */
export function peerParts(place: PodPlace) {
  const tls = tlsMount(place, "node");
  return {
    flags: {
      managers: managerUrls(place).join(","),
      "secret-file": `${SECRET_FILES}/secret`,
      "inner-tls-dir": TLS_FOLDER,
      // An empty host listens on every IPv4 and IPv6 address.
      host: "",
      "http-port": PORTS.archiverHttp,
    },
    ports: [{ name: "http", containerPort: PORTS.archiverHttp }],
    probes: {
      readiness: httpProbe("/readyz", PORTS.archiverHttp, READINESS),
      liveness: httpProbe("/healthz", PORTS.archiverHttp, LIVENESS),
    },
    mounts: [{ name: "secret", mountPath: SECRET_FILES, readOnly: true }, ...tls.mounts],
    volumes: [secretVolume("secret", secretNames.cluster(place.name)), ...tls.volumes],
  };
}
