/**
 * Finds that a cluster on Kubernetes has only one manager or one etcd member. Pure.
 * The operator and `kubectl pika` run this rule on the spec, because the managers do not know how many of them are desired.
 */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { makeFinding } from "../finding.ts";

/** A cluster of one node gets no finding, because more managers would not keep its tables available. */
export function findSingleControlPlane(spec: PikaCluster["spec"] | undefined): Finding[] {
  if (spec === undefined || spec.nodes.replicas === 1) return [];
  const effect = "if its machine is drained or fails, a node there cannot hand over, and its slots fail until";
  const manager = makeFinding("SingleManager", {
    title: "The cluster has only one manager",
    text: `the cluster has only one manager: ${effect} the manager is back`,
    remedy: "set spec.manager.replicas of the PikaCluster to 3",
  });
  const etcd = makeFinding("SingleEtcdMember", {
    title: "etcd has only one member",
    text: `etcd has only one member: ${effect} etcd is back`,
    remedy: "that number is fixed, so move the tables to a new cluster with spec.etcd.managed.replicas: 3",
  });
  return [...(spec.manager.replicas === 1 ? [manager] : []), ...(spec.etcd?.managed?.replicas === 1 ? [etcd] : [])];
}
