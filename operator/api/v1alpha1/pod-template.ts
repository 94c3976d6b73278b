/**
 * The schema of `podTemplate`, the user's settings for the pods of a role. Fields with Kubernetes types are passed through
 * unchanged, and the API server validates them when the StatefulSet is written.
 */

import { z } from "zod";
import { ATOMIC_LIST, boundedMap, listMap, nameRef, withRules } from "./fields.ts";

/** A part of a Kubernetes PodSpec, passed through without validation. */
const passedOn = z.record(z.string().max(253), z.unknown());
/**
 * The schema of a list whose entries are identified by `name`, such as `env`.
 * Server-side apply then merges it entry by entry, so different tools can own different entries.
 */
const namedList = z
  .array(z.looseObject({ name: z.string().min(1).max(253) }))
  .max(64)
  .meta(listMap("name"));
const passedOnList = z.array(passedOn).max(64).meta(ATOMIC_LIST);
const stringMap = boundedMap(z.string().max(4096), 64);

/** The pods' own mounts, and the image's program and libraries. */
const OWN_PATHS = ["/app", "/archive", "/data", "/etc/pika", "/scratch", "/tmp", "/usr/lib", "/usr/local/bin"];
const PARENT_PATHS = ["", "/etc", "/usr", "/usr/local"];
/** Matches an own path, a path below one, and a path above one. */
const COVERS_OWN_PATH = `^((${OWN_PATHS.join("|")})(/.*)?|(${PARENT_PATHS.join("|")})/?)$`;
const MOUNT_FAULT = `must not be at, above or below ${OWN_PATHS.join(", ")}, which the pods use: choose a path such as /mnt/secrets`;

const volumeMount = z.looseObject({
  name: z.string().min(1).max(253).describe("Name of a volume in volumes."),
  mountPath: z
    .string()
    .max(512)
    .regex(/^(\/\.*[^/.][^/]*)*\/?$/, "must be an absolute path without //, . and ..")
    .refine((path) => !new RegExp(COVERS_OWN_PATH).test(path), MOUNT_FAULT)
    .meta(withRules([{ rule: `!self.matches('${COVERS_OWN_PATH}')`, message: MOUNT_FAULT }]))
    .describe("Absolute path in the container. The paths that the pods use themselves are refused."),
});

export const podTemplate = z
  .strictObject({
    labels: stringMap.optional().describe("Labels for the pods. They cannot override the operator's own labels."),
    annotations: stringMap
      .optional()
      .describe("Annotations for the pods. They cannot override the operator's own annotations."),
    resources: passedOn
      .optional()
      .describe("Requests and limits of the main container. They replace the small default requests."),
    nodeSelector: stringMap.optional().describe("Labels that a Kubernetes node must have."),
    tolerations: passedOnList.optional().describe("Tolerations of the pods."),
    affinity: passedOn
      .optional()
      .describe("Affinity of the pods. By default, pods of the same role prefer different Kubernetes nodes."),
    topologySpreadConstraints: passedOnList.optional().describe("Topology spread constraints of the pods."),
    priorityClassName: z.string().max(253).optional().describe("PriorityClass of the pods."),
    runtimeClassName: z.string().min(1).max(253).optional().describe("RuntimeClass of the pods."),
    imagePullSecrets: z
      .array(nameRef)
      .max(16)
      .meta(listMap("name"))
      .optional()
      .describe("Secrets for pulling the image."),
    imagePullPolicy: z.enum(["Always", "IfNotPresent", "Never"]).optional().describe("When the image is pulled."),
    securityContext: passedOn
      .optional()
      .describe("Pod security context. Each field replaces the same field of the operator's default."),
    serviceAccountName: z
      .string()
      .max(253)
      .optional()
      .describe("ServiceAccount of the pods. By default the operator creates one."),
    terminationGracePeriodSeconds: z
      .int()
      .min(0)
      .max(86_400)
      .optional()
      .describe(
        "Seconds that a pod has to shut down before it is killed. A node needs up to 20 to hand over its slots, plus time to close its database. With less than 30, it does not warm its successors after SIGTERM.",
      ),
    env: namedList.optional().describe("Environment variables added to the main container."),
    volumes: namedList.optional().describe("Volumes added to the pods, for sidecars and volumeMounts."),
    volumeMounts: z
      .array(volumeMount)
      .max(32)
      .meta(listMap("mountPath"))
      .optional()
      .describe("Mounts added to the main container, as the Secrets Store CSI driver needs."),
    sidecars: namedList.optional().describe("Containers that run beside the main one."),
  })
  .describe("Settings for the pods of this role.");
