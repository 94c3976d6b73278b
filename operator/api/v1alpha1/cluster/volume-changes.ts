/**
 * The schemas for changing existing volumes: the spec fields `volumeAttributesClassName` and `replaceWith`, and `status.volumes`.
 * The nodes and etcd use the same schemas.
 */

import { z } from "zod";
import { boundedMap, listMap, quantity } from "../fields.ts";

const className = z
  .string()
  .max(253)
  .regex(
    /^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$/,
    "must be the name of a class: lower-case letters, digits, '-' and '.'",
  );

export const volumeAttributesClassName = className
  .min(1)
  .optional()
  .describe(
    "VolumeAttributesClass that is set on every bound claim, without a restart. If unset, the claims keep theirs. Needs Kubernetes 1.34 and a CSI driver that can modify volumes.",
  );

export const replaceWith = z
  .strictObject({
    storageClassName: className.optional().describe("The same as storage.storageClassName, or unset if that is unset."),
    size: quantity.describe("The same as storage.size."),
  })
  .optional();

/**
 * The maximum number of StatefulSets that the status can record while they are being recreated.
 * It is higher than the maximum number of zones, because a zone's StatefulSet remains after the zone is removed.
 */
export const MAX_SAVED_SETS = 64;

const savedSet = z.strictObject({
  name: z.string().max(253).describe("Name of the StatefulSet."),
  zone: z.string().max(63).optional().describe("Zone of its pods."),
  annotations: boundedMap(z.string().max(253), 16).describe("The annotations in which the operator keeps state."),
});

const replacement = z.strictObject({
  remaining: z.int().min(0).describe("Number of volumes that are still to be replaced."),
  isJoint: z
    .boolean()
    .optional()
    .describe("Whether the replacements of nodes and etcd overlap, so that the progress counts both."),
  spare: z.string().max(253).optional().describe("The pod of the spare node."),
  provenFor: z.string().max(300).optional().describe("The class and size with which etcd's trial volume was mounted."),
  current: z
    .strictObject({
      pod: z.string().max(253).describe("Name of the pod."),
      claimUID: z.string().max(64).describe("UID of its old claim."),
    })
    .optional()
    .describe("The volume that is being replaced. It is recorded before its claim is deleted."),
  savedSets: z
    .array(savedSet)
    .max(MAX_SAVED_SETS)
    .meta(listMap("name"))
    .optional()
    .describe("The StatefulSets that are being created again. They are recorded before they are deleted."),
});

const volumeState = z.strictObject({
  wasBound: z
    .boolean()
    .optional()
    .describe("Whether a claim was ever bound. While this is false, storageClassName can be changed."),
  storageClassName: z.string().max(253).optional().describe("The StorageClass in use; absent for the default one."),
  size: z
    .string()
    .max(32)
    .optional()
    .describe("The size in use. A replacement changes the class and size here with its first new volume."),
  wasReplaced: z.boolean().optional().describe("Whether replaceWith has ever replaced a volume."),
  finishedFor: z
    .string()
    .max(300)
    .optional()
    .describe("The class and size of the current replaceWith, once it is finished."),
  replacement: replacement.optional().describe("Present while volumes are being replaced."),
});

export const volumesStatus = z
  .strictObject({
    nodes: volumeState.optional().describe("The volumes of the nodes."),
    etcd: volumeState.optional().describe("The volumes of a managed etcd."),
    replaced: z.string().max(32).optional().describe("Progress of storage.replaceWith, such as 2/6 volumes."),
  })
  .describe("The class and size of the volumes, and their replacement.");

export type VolumesStatus = z.infer<typeof volumesStatus>;
export type VolumeState = z.infer<typeof volumeState>;
export type ReplacementRecord = z.infer<typeof replacement>;
export type SavedSet = z.infer<typeof savedSet>;
