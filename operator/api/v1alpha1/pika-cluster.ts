/**
 * The schema of PikaCluster (pkc), the desired state of a cluster. The TypeScript type, the static defaults and the CRD with its
 * field descriptions all derive from it. The CEL validation rules are in cluster/rules.ts.
 */

import parseVersion from "semver/functions/parse.js";
import { z } from "zod";
import {
  DEFAULT_REPLACE_AFTER_SECONDS,
  MAX_REPLACE_AFTER_SECONDS,
  MIN_REPLACE_AFTER_SECONDS,
} from "../../../node/meta/api/replacement-api.ts";
import { MAX_NODES } from "../../../node/meta/schemas.ts";
import { STORAGE_ENGINES } from "../../../node/meta/storage-engine.ts";
import { backupSpec } from "./backup.ts";
import { announceSpec } from "./cluster/announce.ts";
import { TLS_MODES } from "./cluster/client-tls.ts";
import { extraHosts } from "./cluster/extra-hosts.ts";
import { inheritedMetadata } from "./cluster/inherited-metadata.ts";
import { MAX_SIZE_TOO_SMALL, NODE_STORAGE_RULES } from "./cluster/max-size.ts";
import { monitoringSpec } from "./cluster/monitoring.ts";
import { CLIENT_CERTIFICATES_NEED_TLS, CLUSTER_SPEC_RULES, ETCD_RULES, TLS_RULES } from "./cluster/rules.ts";
import { replaceWith, volumeAttributesClassName } from "./cluster/volume-changes.ts";
import {
  API_VERSION,
  ATOMIC_LIST,
  boundedMap,
  bytesOfQuantity,
  listMap,
  nameRef,
  objectMeta,
  quantity,
  secretKeyRef,
  withRules,
} from "./fields.ts";
import { podTemplate } from "./pod-template.ts";

/** The default size of each etcd member's volume. It applies even if the spec has no `etcd` field. */
export const DEFAULT_ETCD_SIZE = "2Gi";
const storageClassName = z
  .string()
  .max(253)
  .optional()
  .describe("StorageClass of the volumes. Defaults to the default StorageClass of Kubernetes.");

const zone = z.strictObject({
  name: z
    .string()
    .min(1)
    .max(63)
    .describe("Value of the label topology.kubernetes.io/zone on the zone's Kubernetes nodes."),
});

const nodes = z
  .strictObject({
    replicas: z
      .int()
      .min(1)
      .max(256)
      .default(3)
      .describe(
        "Number of storage nodes, or with maxReplicas the least number. Up to 100 are supported, and more cause a warning.",
      ),
    maxReplicas: z
      .int()
      .min(1)
      .max(256)
      .optional()
      .describe(
        "Lets the operator add nodes, up to this number, when disks that cannot grow are filling or threads stay busy. Lowering it removes nodes. A larger replicas wins.",
      ),
    zones: z
      .array(zone)
      .max(16)
      .meta(listMap("name"))
      .default([])
      .describe(
        "Zones to spread the nodes over, with one StatefulSet each. Without zones there is one StatefulSet. An added zone gets its share of the nodes. The nodes of a removed zone are replaced in the other zones.",
      ),
    storage: z
      .strictObject({
        size: quantity.default("10Gi").describe("Size of each node's volume. A smaller size needs replaceWith."),
        maxSize: quantity
          .optional()
          .describe(
            "Lets volumes grow by themselves, up to this size. A volume grows by half when its node has used 70 % of its usable space, or will within a day. The StorageClass must allow expansion. Lowering or removing this field shrinks no volume.",
          ),
        storageClassName,
        volumeAttributesClassName,
        replaceWith: replaceWith.describe(
          "Permits another storageClassName or a smaller size, if the same edit repeats both values here. The operator adds a spare node, and then drains one node at a time and deletes its volume. Removing this field stops that.",
        ),
        engine: z
          .enum(STORAGE_ENGINES)
          .optional()
          .describe(
            "Storage engine of the nodes. LevelDB is refused: a node converts such data to RocksDB at its start.",
          ),
        onScaleIn: z
          .enum(["Retain", "Delete"])
          .default("Retain")
          .describe("Whether to keep or delete the volume of a removed node after its replicas have moved away."),
      })
      .refine(({ size, maxSize = size }) => !(bytesOfQuantity(maxSize) < bytesOfQuantity(size)), {
        message: MAX_SIZE_TOO_SMALL,
        path: ["maxSize"],
      })
      .meta(withRules(NODE_STORAGE_RULES))
      .prefault({})
      .describe("The volume of each node."),
    podTemplate: podTemplate.optional(),
    config: boundedMap(z.union([z.int(), z.string().max(256)]), 64)
      .default({})
      .describe(
        "Node options by name, such as cacheBytes. Live options take effect without a restart. Others restart the nodes one at a time.",
      ),
  })
  .describe("The storage nodes.");

const manager = z
  .strictObject({
    replicas: z
      .union([z.literal(1), z.literal(3), z.literal(5), z.literal(7)])
      .default(3)
      .describe("Number of managers. One is the leader, and the others are standbys."),
    podTemplate: podTemplate.optional(),
  })
  .describe("The managers, which assign slots to nodes and run failovers.");

const managedEtcd = z
  .strictObject({
    replicas: z
      .union([z.literal(1), z.literal(3), z.literal(5)])
      .default(3)
      .describe("Number of members, fixed when the cluster is created."),
    storage: z
      .strictObject({
        size: quantity.default(DEFAULT_ETCD_SIZE).describe("Size of each member's volume."),
        storageClassName,
        volumeAttributesClassName,
        replaceWith: replaceWith.describe(
          "Permits another storageClassName, if the same edit repeats the class and size here. The operator replaces one member and its volume at a time. Removing this field stops that. Needs three or five members.",
        ),
      })
      .prefault({})
      .describe("The volume of each member."),
    image: z
      .string()
      .max(512)
      .default("")
      .describe(
        "Image of etcd. If empty, the cluster uses status.images.etcd, which the operator chooses when the version changes.",
      ),
    podTemplate: podTemplate.optional(),
  })
  .describe("An etcd cluster that the operator runs.");

const externalEtcd = z
  .strictObject({
    endpoints: z
      .array(z.string().min(1).max(512))
      .min(1)
      .max(16)
      .meta(ATOMIC_LIST)
      .describe("URLs of the members, such as https://etcd-0.example:2379."),
    prefix: z
      .string()
      .max(256)
      .regex(/^(\/[A-Za-z0-9_./-]+)?$/, "must begin with / and have letters, digits and _ . / - only")
      .default("")
      .describe(
        "Prefix of all keys, such as /pika/team/demo. Defaults to /pika/<namespace>/<name>. It cannot be changed.",
      ),
    tlsSecretRef: nameRef.optional().describe("Secret with ca.crt and, for a client certificate, tls.crt and tls.key."),
    authSecretRef: nameRef.optional().describe("Secret with username and password."),
  })
  .describe("An existing etcd cluster that the operator does not manage.");

const etcd = z
  .strictObject({ managed: managedEtcd.optional(), external: externalEtcd.optional() })
  .refine((value) => !(value.managed && value.external), {
    message: "at most one of managed and external may be set: remove one",
  })
  .meta(withRules(ETCD_RULES))
  .describe("Where the cluster stores its metadata. Defaults to a managed etcd with three members.");

const tls = z
  .strictObject({
    mode: z
      .enum(TLS_MODES)
      .optional()
      .describe(
        "Whether clients may or must use TLS. If unset, an existing cluster keeps its mode, and a new one gets Preferred, or Required if spec.service exposes it. Without secretRef or certManager, the operator issues the certificate, and a change to or from Disabled restarts the nodes one at a time.",
      ),
    extraHosts: extraHosts.optional(),
    secretRef: nameRef
      .optional()
      .describe(
        "Secret with tls.crt and tls.key. An optional ca.crt is copied to connection Secrets. In mode Disabled, adding or removing this field restarts the nodes one at a time.",
      ),
    certManager: z
      .strictObject({
        issuerRef: z.strictObject({
          name: z.string().min(1).max(253).describe("Name of the issuer."),
          kind: z.enum(["Issuer", "ClusterIssuer"]).default("Issuer").describe("Kind of the issuer."),
          group: z.string().max(253).default("cert-manager.io").describe("API group of the issuer."),
        }),
      })
      .optional()
      .describe(
        "Has cert-manager issue the certificate, instead of secretRef. The operator maintains the Certificate <cluster>-clients for the names of the Service and of the nodes.",
      ),
    clientCertificates: z
      .strictObject({
        caSecretRef: secretKeyRef.describe(
          "The CAs that may issue client certificates, as PEM. A change of them needs no restart.",
        ),
      })
      .optional()
      .describe(
        "Requires a certificate from every client, in addition to its password. Needs mode Required. Adding or removing this field restarts the nodes one at a time.",
      ),
  })
  .refine(({ secretRef, certManager }) => !(secretRef && certManager), {
    message: "at most one of secretRef and certManager may be set: remove one",
  })
  .refine(({ mode, clientCertificates }) => clientCertificates === undefined || mode === "Required", {
    message: CLIENT_CERTIFICATES_NEED_TLS,
    path: ["clientCertificates"],
  })
  .meta(withRules(TLS_RULES))
  .describe("Encryption between clients and nodes.");

const service = z
  .strictObject({
    type: z.enum(["ClusterIP", "NodePort", "LoadBalancer"]).default("ClusterIP").describe("Type of the Service."),
    annotations: boundedMap(z.string().max(4096), 64).optional().describe("Annotations of the Service."),
    externalTrafficPolicy: z.enum(["Cluster", "Local"]).optional().describe("As in a Kubernetes Service."),
    trafficDistribution: z
      .enum(["PreferClose", "PreferSameZone"])
      .optional()
      .describe(
        "Sends a client's connections to nodes in its own zone while one is ready there. Both values mean the same, and work on every supported Kubernetes version.",
      ),
    announce: announceSpec.optional(),
  })
  .describe("The Services that clients connect to.");

const placement = z
  .strictObject({
    rebalance: z
      .enum(["Automatic", "Manual"])
      .default("Automatic")
      .describe(
        "Whether replicas move automatically to balance the nodes, or only after `pika rebalance`. Drains and a table's placement move replicas in both modes.",
      ),
    maxConcurrentMoves: z
      .int()
      .min(1)
      .max(64)
      .default(2)
      .describe(
        "Maximum number of slots that are copied at the same time. A slot under 64 MiB counts as a fraction of one.",
      ),
    bandwidthMiBps: z
      .int()
      .min(1)
      .max(10_000)
      .default(50)
      .describe("Bandwidth limit for all moves together, in MiB per second."),
  })
  .describe("When and how fast replicas move.");

const TOO_SOON = `must be at least ${MIN_REPLACE_AFTER_SECONDS}, or 0 to never replace a node`;

const failover = z
  .strictObject({
    mode: z
      .enum(["Automatic", "Manual"])
      .default("Automatic")
      .describe(
        "Whether followers take over from a failed node automatically, or only after `pika failover`. A node that shuts down hands over its slots in both modes.",
      ),
    detectionSeconds: z
      .int()
      .min(1)
      .max(300)
      .default(2)
      .describe(
        "Seconds of silence after which a hung or unreachable node counts as failed. A crashed process is detected at once.",
      ),
    replaceAfterSeconds: z
      .int()
      .min(0)
      .max(MAX_REPLACE_AFTER_SECONDS)
      .refine((seconds) => seconds === 0 || seconds >= MIN_REPLACE_AFTER_SECONDS, { message: TOO_SOON })
      .meta(withRules([{ rule: `self == 0 || self >= ${MIN_REPLACE_AFTER_SECONDS}`, message: TOO_SOON }]))
      .optional()
      .describe(
        `Seconds after which the replicas of a node that stays down are rebuilt on the other nodes: at least ${MIN_REPLACE_AFTER_SECONDS}, or 0 for never. If its machine no longer exists, its pod also gets a new volume, provided that the chart value rbac.replaceVolumes is set. Absent: ${DEFAULT_REPLACE_AFTER_SECONDS}.`,
      ),
  })
  .describe("What happens when a leader fails.");

const update = z
  .strictObject({
    paused: z.boolean().default(false).describe("Pauses rolling updates."),
    allowInterruption: z
      .boolean()
      .default(true)
      .describe(
        "Whether a rolling update may interrupt slots that have only one replica, or no spare follower for minInSyncReplicas.",
      ),
    maxUnavailable: z
      .int()
      .min(1)
      .max(MAX_NODES)
      .optional()
      .describe(
        "The most nodes that a rolling update restarts together. They share no slot, and a majority of all nodes stays. Other evictions stay at one. If unset, 1.",
      ),
  })
  .describe("Rolling updates.");

const networkPolicy = z
  .strictObject({
    enabled: z.boolean().default(true).describe("Whether the operator creates NetworkPolicies."),
    clients: z
      .array(z.record(z.string().max(253), z.unknown()))
      .max(64)
      .meta(ATOMIC_LIST)
      .optional()
      .describe(
        "NetworkPolicy peers that may connect to the client ports. If unset, everybody may connect. An empty list allows nobody.",
      ),
  })
  .describe("Who may reach the pods.");

const VERSION_FAULT = "must be a version such as 0.9.0";

/** `spec` of a PikaCluster. */
export const clusterSpec = z
  .strictObject({
    version: z
      .string()
      .max(64)
      .regex(/^(\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?)?$/, VERSION_FAULT)
      .refine((version) => version === "" || parseVersion(version) !== null, VERSION_FAULT)
      .default("")
      .describe(
        "Version of Pika. Set it to upgrade the cluster. It cannot be newer than the operator, or older than 0.8.0. A cluster that runs an older version must be suspended first. If empty, a new cluster gets the operator's version and keeps it.",
      ),
    image: z
      .string()
      .max(512)
      .default("")
      .describe(
        "Image of nodes and managers. If empty, the cluster uses status.images.pika, which the operator chooses when the version changes.",
      ),
    featureLevel: z
      .string()
      .max(16)
      .default("")
      .describe(
        "Holds the feature level, so that an upgrade can be rolled back. If empty, the level rises automatically ten minutes after all processes run a newer version. The level never goes down. Version 0.9.0 can be held at 8 or 9.",
      ),
    inheritedMetadata: inheritedMetadata
      .optional()
      .describe(
        "Labels and annotations for every object of the cluster, including pods and volume claims. A change restarts only the archiver. Keys that the operator sets itself are ignored.",
      ),
    nodes,
    manager: manager.prefault({}),
    etcd: etcd.optional(),
    auth: z
      .strictObject({
        adminSecretRef: secretKeyRef
          .optional()
          .describe("Password of the user admin. A password under <key>-previous in the same Secret is accepted too."),
      })
      .optional()
      .describe(
        "Credentials of the administrator. By default the operator generates a password in the Secret <cluster>-admin.",
      ),
    tls: tls.prefault({}),
    service: service.prefault({}),
    placement: placement.prefault({}),
    failover: failover.prefault({}),
    backup: backupSpec.optional(),
    update: update.prefault({}),
    networkPolicy: networkPolicy.prefault({}),
    monitoring: monitoringSpec.prefault({}),
    progressDeadlineSeconds: z
      .int()
      .min(10)
      .max(86_400)
      .default(600)
      .describe("Seconds without progress after which a change counts as stalled."),
    suspend: z.boolean().default(false).describe("Stops all pods and keeps the volumes."),
    deletionPolicy: z
      .enum(["Retain", "Delete"])
      .default("Retain")
      .describe(
        "Whether to keep or delete the volumes when the PikaCluster is deleted. If the namespace is deleted, the reclaimPolicy of the StorageClass decides.",
      ),
  })
  .meta(withRules(CLUSTER_SPEC_RULES))
  .describe("Desired state of the cluster.");

export const pikaCluster = z.strictObject({
  apiVersion: z.literal(API_VERSION),
  kind: z.literal("PikaCluster"),
  metadata: objectMeta,
  spec: clusterSpec,
  status: z.unknown().optional(),
});

/** A PikaCluster with its defaults filled in. */
export type PikaCluster = z.infer<typeof pikaCluster>;
