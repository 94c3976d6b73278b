/**
 * The names, labels and ports of a cluster's children (docs/operator.md, "Names and labels"). Pure.
 * They must not change, because selectors are immutable and users' scripts depend on the names and ports.
 */

import { sha256 } from "../../node/base/auth/mac.ts";

export type Role = "node" | "manager" | "etcd";
/** Every kind of pod that the operator runs. Only nodes, managers and etcd (the `Role`s) take part in rolling updates. */
export type Component = Role | "archiver" | "restore" | "replicator" | "volume-trial";
/** The holders of internal certificates. The operator uses its certificate to call the managers. */
export type InternalRole = Role | "operator";
/** The certificates that the operator issues: the internal ones, and the generated certificate for clients. */
export type CertificateRole = InternalRole | "generated";

export const PORTS = {
  client: 6379,
  /** The port for clients outside Kubernetes. Nodes listen on it only with `spec.service.announce`. */
  external: 9224,
  peer: 9222,
  nodeHttp: 9223,
  manager: 9230,
  /** The managers' port for health checks and metrics. It does not serve their API. */
  managerHttp: 9231,
  etcdClient: 2379,
  etcdPeer: 2380,
  /** etcd's port for health checks and metrics. It requires no client certificate. */
  etcdHttp: 2381,
  /** The port on which the archiver and the replicators serve health checks and metrics. */
  archiverHttp: 9250,
} as const;

export const CLUSTER_LABEL = "pika.io/cluster";
export const COMPONENT_LABEL = "app.kubernetes.io/component";
export const INSTANCE_LABEL = "app.kubernetes.io/instance";
export const ZONE_LABEL = "pika.io/zone";
/** Labels a node's pod that restarts as part of a batch. The nodes' PodDisruptionBudget excludes such pods. */
export const RESTARTING_LABEL = "pika.io/restarting";
/** The label of a per-node Service. Its value is the name of the node's pod. */
export const NODE_LABEL = "pika.io/node";
/** The label of a restore's Job, a replicator's Deployment and their pods. Its value is the name of their PikaTable. */
export const TABLE_LABEL = "pika.io/table";
/** Annotation on pods that access an archive: a hash of the object store's credentials, so that changing them restarts the pod. */
export const CREDENTIALS_HASH = "pika.io/credentials-hash";
/**
 * An annotation that a user sets on a PikaCluster after etcd has lost its data. Its value must be the cluster's id.
 * The managers then rebuild their metadata from the nodes.
 */
export const REBUILD_METADATA = "pika.io/rebuild-metadata";
/** An annotation that a user sets on a new PikaCluster. Its value is the id of the cluster whose metadata the managers have found. */
export const ADOPT = "pika.io/adopt";
export const INPUT_HASH = "pika.io/input-hash";
/** The label in which Kubernetes records the revision of each StatefulSet pod. */
export const REVISION_LABEL = "controller-revision-hash";
/** The revision from which a pod was created. The operator sets this annotation when it changes `REVISION_LABEL`. */
export const CREATED_REVISION = "pika.io/created-revision";
/** Annotation on a pod template and its pods: the machines that a pod with a new volume prefers (pod-placement.ts). */
export const PLACEMENT = "pika.io/placement";
/** Annotation on a Secret with a generated password: the UID of the PikaTable for which it was last written. */
export const GENERATED_FOR = "pika.io/generated-for";
/** Annotation on volume claims, StatefulSets and generated passwords: the id of the cluster that they belong to. */
export const CLUSTER_ID = "pika.io/cluster-id";
/**
 * Annotation on StatefulSets and on etcd's volume claims: the StatefulSet's desired number of pods.
 * Unlike `replicas`, it does not drop to 0 while the cluster is suspended.
 */
export const MEMBERS = "pika.io/members";
/**
 * Marks the StatefulSet of a zone that has yet to get its share of the nodes.
 * Either the zone was added and its nodes have not joined yet, or the spec does not list the zone at present.
 */
export const UNFILLED = "pika.io/unfilled";
/** Annotation on etcd's StatefulSet: the volume size from which etcd's quota was derived, as it was written in the spec. */
export const QUOTA_SIZE = "pika.io/quota-size";
/** Annotation on a volume claim that is to be deleted with its retiring node: the id of that node. */
export const RETIRING_NODE = "pika.io/retiring-node";
/**
 * Marks a StatefulSet of nodes whose memory limit is derived from their cache size.
 * Clusters that earlier operators created lack this annotation, and their managers' ConfigMap has it with the value `false`.
 */
export const MEMORY_LIMITED = "pika.io/memory-limited";
/**
 * Marks the StatefulSets of a cluster whose pods have default requests. Clusters that were created before 0.7.0 lack it.
 * The managers' ConfigMap has it too, in case all StatefulSets are deleted.
 */
export const DEFAULT_REQUESTS = "pika.io/default-requests";
/** Annotation on a StatefulSet: when the operator last made Kubernetes retry the creation of a missing pod. */
export const RETRIED_AT = "pika.io/retried-at";
/**
 * The time of the last `kubectl rollout restart`. kubectl sets this annotation on a StatefulSet's pod template,
 * and new pods inherit it.
 */
export const RESTARTED_AT = "kubectl.kubernetes.io/restartedAt";
/**
 * Annotation on StatefulSets: the timestamp of a `kubectl rollout restart` (`RESTARTED_AT`) that must be ignored.
 * Earlier operators did not support that command, so a StatefulSet may still carry an old request.
 * The operator copies it here when it first sees the StatefulSet, so that upgrading the operator restarts no pods.
 */
export const RESTARTS_SINCE = "pika.io/restarts-since";
/**
 * The annotations in which the operator stores state on a StatefulSet.
 * They are preserved when the StatefulSet is recreated to change its claim template.
 */
export const SET_STATE: readonly string[] = [
  MEMBERS,
  UNFILLED,
  QUOTA_SIZE,
  MEMORY_LIMITED,
  DEFAULT_REQUESTS,
  RESTARTS_SINCE,
];
/**
 * Annotation that a volume replacement puts on the new claim template. Claims inherit it from the template.
 * Its value is the template's StorageClass and size in bytes, such as `fast/10737418240`.
 */
export const CREATED_FOR = "pika.io/created-for";
/**
 * Annotation on a node's claim that matches `storage.replaceWith`. Its value is the requested StorageClass and size.
 * It keeps the claim from being replaced as too large if it is expanded later.
 */
export const SATISFIES = "pika.io/satisfies";
/** Annotations on volume claims that a PikaCluster reads when it adopts them: the earlier cluster's version and TLS mode. */
export const RECORDED_VERSION = "pika.io/version";
export const RECORDED_TLS_MODE = "pika.io/tls-mode";
/** Annotation on volume claims: whether the cluster's Services could be reached from outside Kubernetes. */
export const RECORDED_EXPOSURE = "pika.io/exposed";
/** Marks the node pods that mount the certificate for client TLS. */
export const CLIENT_TLS = "pika.io/client-tls";
/** Marks the node pods that require client certificates. */
export const CLIENT_CERTIFICATES = "pika.io/client-certificates";
/** The name of the init container in etcd's pods. */
export const MEMBER_CONTAINER = "member";
/** Annotation on certificate Secrets: when the set of CAs in `ca.crt` last changed. */
export const CA_BUNDLE_SINCE = "pika.io/authorities-since";
/** Annotation on the CA's Secret: the time by which all certificates from the previous CA have expired. */
export const PREVIOUS_UNTIL = "pika.io/previous-until";
/** The name of the volume claim template. A pod's PersistentVolumeClaim is named `data-<pod>`. */
export const DATA_CLAIM = "data";

const SUFFIX: Readonly<Record<Component, string>> = {
  node: "nodes",
  manager: "manager",
  etcd: "etcd",
  archiver: "archiver",
  restore: "restore",
  replicator: "replicator",
  "volume-trial": "volume-trial",
};

/** The label selector for a role's pods, as used in Services, StatefulSets and NetworkPolicies. It must never change. */
export function selectorOf(cluster: string, role: Component): Readonly<Record<string, string>> {
  return { [CLUSTER_LABEL]: cluster, [COMPONENT_LABEL]: role };
}

/** A constant label on node pods. Every release has set it, so a Service that selects it also matches pods of older versions. */
export const NODE_POOL = { "pika.io/pool": "default" };

/** The labels of a child object. An object that belongs to a role also gets the component label. */
export function labelsOf(cluster: string, role?: Component): Readonly<Record<string, string>> {
  return {
    "app.kubernetes.io/name": "pika",
    [INSTANCE_LABEL]: cluster,
    "app.kubernetes.io/managed-by": "pika-operator",
    [CLUSTER_LABEL]: cluster,
    ...(role === undefined ? {} : { [COMPONENT_LABEL]: role }),
    ...(role === "node" ? NODE_POOL : {}),
  };
}

/**
 * The labels of a Secret that can outlive its cluster, and so has no owner. It lacks `INSTANCE_LABEL`, as claims do.
 * An Argo CD application that tracks by label and is named like the cluster would otherwise prune it.
 */
export function retainedLabelsOf(cluster: string): Readonly<Record<string, string>> {
  const { [INSTANCE_LABEL]: _instance, ...labels } = labelsOf(cluster);
  return labels;
}

/**
 * The name of a role's Service, StatefulSet, NetworkPolicy, PodDisruptionBudget and ServiceAccount, such as `<cluster>-nodes`,
 * `<cluster>-manager` or `<cluster>-etcd`.
 */
export function nameOf(cluster: string, role: Component): string {
  return `${cluster}-${SUFFIX[role]}`;
}

/** The name of a zone's StatefulSet. `zone` is "" in a cluster without zones. */
export function nodeSetName(cluster: string, zone: string): string {
  return zone === "" ? nameOf(cluster, "node") : `${nameOf(cluster, "node")}-${keyOfZone(zone)}`;
}

function keyOfZone(zone: string): string {
  return sha256(zone).slice(0, 5);
}

/** The DNS name of a StatefulSet's pod: `<pod>.<service>.<namespace>.svc.<domain>`. */
export function podHost(
  pod: string,
  service: string,
  place: { readonly namespace: string; readonly clusterDomain: string },
): string {
  return `${pod}.${service}.${place.namespace}.svc.${place.clusterDomain}`;
}

export const secretNames = {
  /** The password of the user `admin`, if the operator generates it. */
  admin: (cluster: string) => `${cluster}-admin`,
  /** The cluster secret, with which nodes, managers and the operator authenticate each other. */
  cluster: (cluster: string) => `${cluster}-secret`,
  /** The read-only token and the internal CA's certificate, for people who watch the cluster. No pod mounts it. */
  readOnlyToken: (cluster: string) => `${cluster}-read-only-token`,
  /** The internal CA with its key. No pod mounts it. */
  ca: (cluster: string) => `${cluster}-ca`,
  /**
   * The CA that issues the generated certificate for clients, with its key. It outlives the cluster. No pod mounts it.
   * With a dash, it would have the name of the internal CA of a cluster `<cluster>-tls`. Names of clusters have no dots.
   */
  clientsCa: (cluster: string) => `${cluster}.tls-ca`,
  /** A role's internal certificate, or the generated certificate for clients. */
  certificate: (cluster: string, role: CertificateRole) => `${cluster}-tls-${role}`,
  /** The operator's copy of the last valid certificate that nodes present to clients, and of the CAs that verify clients. */
  clients: (cluster: string) => `${cluster}-tls-clients`,
  /** The Secret that cert-manager writes for `spec.tls.certManager`. */
  issued: (cluster: string) => `${cluster}-tls-issued`,
} as const;

/** All names of Secrets that a cluster may need. */
export function listOwnSecrets(cluster: string): string[] {
  const { certificate, ...others } = secretNames;
  const roles = ["etcd", "manager", "node", "operator", "generated"] as const;
  return [
    ...Object.values(others).map((nameFor) => nameFor(cluster)),
    ...roles.map((role) => certificate(cluster, role)),
  ];
}
