/**
 * The input from which a cluster's objects are built: the spec with its defaults,
 * and the values that the operator has resolved for it.
 * Builders are pure: the same blueprint gives the same objects.
 */

import type { TlsMode } from "../api/v1alpha1/cluster/client-tls.ts";
import type { PikaCluster } from "../api/v1alpha1/pika-cluster.ts";
import type { Retention } from "../kube/child-writer.ts";
import type { KubeObject, Resource } from "../kube/core/api-object.ts";
import type { LimitItem } from "./limit-ranges.ts";

export interface ClusterBlueprint {
  readonly namespace: string;
  readonly name: string;
  readonly spec: PikaCluster["spec"];
  /** The TLS mode if the spec names none. `clientTlsOf` combines the two. */
  readonly defaultTlsMode?: TlsMode | undefined;
  readonly clusterId: string;
  /** Whether the cluster's metadata have ever been written to etcd. If so, the managers must refuse an empty etcd. */
  readonly isBootstrapped: boolean;
  /** Whether a user has asked the managers to rebuild their metadata from the nodes, because etcd has lost its data. */
  readonly isRebuilding?: boolean;
  /** Whether a restore runs or is due, so that its Job must reach the client port. */
  readonly hasRestores?: boolean | undefined;
  /** Whether a PikaTable is a standby, so that its replicator must reach the managers and the peer port. */
  readonly hasStandbys?: boolean | undefined;
  /** Whether the cluster's main Service targets the nodes' port for external clients. */
  readonly isServiceExternal?: boolean;
  /** The version to run. Unlike `spec.version`, it is never empty. */
  readonly version: string;
  readonly image: string;
  readonly etcdImage: string;
  readonly clusterDomain: string;
  /** Whether the external etcd's Secret has a client certificate in addition to the CAs. */
  readonly hasEtcdCertificate: boolean;
  /** The managers' user name for the external etcd, in base64; absent if that etcd needs no login. */
  readonly etcdUser?: string | undefined;
  /** The fingerprints of the CAs in etcd's `ca.crt`; undefined if it cannot be read. */
  readonly etcdCas: readonly string[] | undefined;
  /** The volume size from which etcd's quota is derived. Defaults to the size in the spec. */
  readonly etcdQuotaSize?: string | undefined;
  /** The memory limit of a node's container, unless the spec sets its memory. Undefined means no limit, as in older clusters. */
  readonly nodeMemoryBytes?: number | undefined;
  /** Whether the cluster was created before nodes had a default memory limit. */
  readonly predatesMemoryLimit?: boolean;
  /** Whether a pod without `resources` in its template gets the requests of default-requests.ts. */
  readonly hasDefaultRequests?: boolean | undefined;
  /** The entries of the namespace's LimitRanges, to which default requests are fitted. */
  readonly limits?: readonly LimitItem[] | undefined;
  /** Whether pod specs omit the user and group ids, so that the platform can assign them. OpenShift requires this. */
  readonly omitsUserIds?: boolean | undefined;
  /** Node options that need a restart, by flag name. */
  readonly nodeFlags: Readonly<Record<string, string>>;
}

/** The desired state of a child object, with only the fields that the operator manages. */
export type ChildIntent = KubeObject & { readonly [field: string]: unknown };

export interface PlannedChild {
  readonly resource: Resource;
  readonly object: ChildIntent;
  /** If set, the child is written only if it still has this resourceVersion. */
  readonly resourceVersion?: string | undefined;
  /** Set for a child that stays or goes with the cluster's volumes. */
  readonly retention?: Retention | undefined;
}

/** Builds the `metadata` of an object that the operator creates in the cluster's namespace. */
export function childMetadata(
  blueprint: Pick<ClusterBlueprint, "namespace">,
  name: string,
  labels: Readonly<Record<string, string>>,
): { namespace: string; name: string; labels: { [key: string]: string } } {
  return { namespace: blueprint.namespace, name, labels: { ...labels } };
}

/** Whether the operator runs the cluster's etcd. */
export function etcdIsManaged({ spec }: Pick<ClusterBlueprint, "spec">): boolean {
  return spec.etcd?.external === undefined;
}
