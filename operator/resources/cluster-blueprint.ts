/**
 * What the builders make a cluster's objects from: the spec with its defaults, and what was resolved for it.
 * Builders are pure: the same blueprint gives the same objects.
 */

import type { PikaCluster } from "../api/v1alpha1/pika-cluster.ts";
import type { KubeObject, Resource } from "../kube/core/api-object.ts";
import { isNewer } from "./version-order.ts";

export interface ClusterBlueprint {
  readonly namespace: string;
  readonly name: string;
  readonly spec: PikaCluster["spec"];
  readonly clusterId: string;
  /** Whether the metadata exist already: managers then refuse an empty store. */
  readonly isBootstrapped: boolean;
  /** Whether a person has asked to fill an empty store from the nodes. */
  readonly isRebuilding?: boolean;
  /** Whether a PikaTable is being restored, so that its Job must reach the client port. */
  readonly hasRestores?: boolean | undefined;
  /** Whether a PikaTable is a standby, so that its replicator must reach the managers and the peer port. */
  readonly hasStandbys?: boolean | undefined;
  /** Whether the cluster's own Service leads to the port for external clients. */
  readonly isServiceExternal?: boolean;
  /** Resolved: never empty. */
  readonly version: string;
  readonly image: string;
  readonly etcdImage: string;
  readonly clusterDomain: string;
  /** Whether the external etcd's Secret has a client certificate beside the authorities. */
  readonly hasEtcdCertificate: boolean;
  /** Whom managers log in to the external etcd as, in base64; absent where it has no users. */
  readonly etcdUser?: string | undefined;
  /** Fingerprints of the authorities that etcd's `ca.crt` has; undefined where it cannot be read. */
  readonly etcdAuthorities: readonly string[] | undefined;
  /** The size that etcd's quota is a share of; undefined: that in the spec. */
  readonly etcdQuotaSize?: string | undefined;
  /** What a node's container may use where the spec says nothing of memory; undefined: no limit, as in older clusters. */
  readonly nodeMemoryBytes?: number | undefined;
  /** Whether pods leave their user and groups to the platform, as OpenShift requires. */
  readonly omitsUserIds?: boolean | undefined;
  /** Whether nodes are given the name of their Kubernetes node, which releases before 0.3.0 do not use. */
  readonly reportsMachine?: boolean;
  /** The engine that nodes convert their data to at startup; undefined: they keep theirs. */
  readonly engine?: PikaCluster["spec"]["nodes"]["storage"]["engine"];
  /** Node options that need a restart, by flag name. */
  readonly nodeFlags: Readonly<Record<string, string>>;
}

/** The fields of a child that we mean. */
export type ChildIntent = KubeObject & { readonly [field: string]: unknown };

export interface PlannedChild {
  readonly resource: Resource;
  readonly object: ChildIntent;
  /** Written only if nobody changed it since this version. */
  readonly resourceVersion?: string | undefined;
}

/** `metadata` of a child. */
export function childMetadata(
  blueprint: Pick<ClusterBlueprint, "namespace">,
  name: string,
  labels: Readonly<Record<string, string>>,
): { namespace: string; name: string; labels: { [key: string]: string } } {
  return { namespace: blueprint.namespace, name, labels: { ...labels } };
}

/** Whether etcd is ours to run. */
export function etcdIsManaged({ spec }: Pick<ClusterBlueprint, "spec">): boolean {
  return spec.etcd?.external === undefined;
}

/** Whether the cluster runs `since` or a later version. The pod templates of earlier versions must stay as they were released. */
export function runsAtLeast({ version }: Pick<ClusterBlueprint, "version">, since: string): boolean {
  return !isNewer(since, version);
}
