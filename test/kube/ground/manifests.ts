/** Builds the manifests that tests apply. */

import { base64 } from "../../support/operator/cluster-observations.ts";
import { withNamedLeaders } from "../../support/processes/named-leaders.ts";

/** The spec of a cluster with one node, one manager and one etcd member. */
export const SMALL = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };

/** A PikaTable is Spread by default here. */
export function pikaResource<Spec extends object>(kind: string, name: string, stated: Spec) {
  const spec = kind === "PikaTable" ? withNamedLeaders(stated) : stated;
  return { apiVersion: "pika.io/v1alpha1", kind, metadata: { name }, spec };
}

export function pikaCluster<Spec extends object>(name: string, spec: Spec) {
  return pikaResource("PikaCluster", name, spec);
}

/** A table of the cluster `demo`, unless the spec names another. */
export function pikaTable<Spec extends object>(name: string, spec: Spec) {
  return pikaResource("PikaTable", name, { clusterRef: { name: "demo" }, ...spec });
}

export function secretWith(name: string, texts: Readonly<Record<string, string>>) {
  const data = Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, base64(text)]));
  return { apiVersion: "v1", kind: "Secret", metadata: { name }, data };
}

/** Returns the settings of nodes whose volumes are to be replaced with volumes of this class and size. */
export function replacing(storageClassName: string, size: string): object {
  return { storage: { storageClassName, size, replaceWith: { storageClassName, size } } };
}
