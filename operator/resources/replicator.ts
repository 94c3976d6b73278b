/**
 * Builds a standby's replicator: a Deployment of `pika replicate`, which the PikaTable owns. Pure.
 * The replicator authenticates like a node. It keeps all its state in the table's slots, so its pod can be replaced at any time.
 * It gets `replicaOf.delaySeconds` and `replicaOf.promote` from the managers, so changing them does not restart the pod.
 */

import { type ReplicaOfSpec, sourceFlagsOf } from "../api/v1alpha1/table/replica-of.ts";
import { type ArchiveAccess, withArchive } from "./archive-access.ts";
import { peerParts, REPLACE_AT_ONCE } from "./archiver.ts";
import { labelsOf, selectorOf, TABLE_LABEL } from "./child-names.ts";
import { type ChildIntent, childMetadata } from "./cluster-blueprint.ts";
import { withQuickReplacement } from "./disruptions.ts";
import { asArguments, type PodParts, type PodPlace, restrictedPod } from "./pods.ts";
import { findEphemeral, SCRATCH_FOLDER, scratchVolume, tableTemplateOf, withScratchRequest } from "./table-pods.ts";

export interface ReplicatorBlueprint extends ArchiveAccess {
  /** `metadata.name` of the PikaTable. */
  readonly objectName: string;
  readonly tableName: string;
  readonly replicaOf: ReplicaOfSpec;
}

export function replicatorName(objectName: string): string {
  return `${objectName}-replicator`;
}

export function replicatorDeployment(place: PodPlace, blueprint: ReplicatorBlueprint): ChildIntent {
  const ofTable = { [TABLE_LABEL]: blueprint.objectName };
  const labels = { ...labelsOf(place.name, "replicator"), ...ofTable };
  return {
    metadata: childMetadata(place, replicatorName(blueprint.objectName), labels),
    spec: {
      replicas: 1,
      // Overlapping pods are safe, because the slots obey only the replicator with the highest claim number.
      strategy: REPLACE_AT_ONCE,
      revisionHistoryLimit: 1,
      selector: { matchLabels: { ...selectorOf(place.name, "replicator"), ...ofTable } },
      template: restrictedPod(place, withArchive({ ...partsOf(place, blueprint), labels: ofTable }, blueprint)),
    },
  };
}

function partsOf(place: PodPlace, { tableName, replicaOf }: ReplicatorBlueprint): PodParts {
  const { flags, mounts, volumes, ...served } = peerParts(place);
  const template = tableTemplateOf(place, replicaOf, replicaOf);
  const source = sourceFlagsOf(replicaOf, { tableName, scratchDirectory: SCRATCH_FOLDER });
  return {
    role: "replicator",
    template: withQuickReplacement(replicaOf.scratch ? template : withScratchRequest(template, place)),
    image: place.image,
    args: ["replicate", ...asArguments({ ...source, ...flags })],
    ...served,
    mounts: [...mounts, { name: "scratch", mountPath: SCRATCH_FOLDER }],
    volumes: [...volumes, scratchVolume(replicaOf, findEphemeral(template, "limits"))],
    graceSeconds: 30,
  };
}
