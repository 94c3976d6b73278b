/** Renders every object that the operator creates for a cluster `demo` with a restore and a standby. */

import assert from "node:assert/strict";
import { THIS_RELEASE } from "../../node/base/transitions.ts";
import * as clusters from "../../operator/api/v1alpha1/pika-cluster.ts";
import * as tables from "../../operator/api/v1alpha1/pika-table.ts";
import * as archiver from "../../operator/resources/archiver.ts";
import * as children from "../../operator/resources/children.ts";
import * as monitoring from "../../operator/resources/monitoring/monitoring-children.ts";
import * as replicator from "../../operator/resources/replicator.ts";
import * as restores from "../../operator/resources/restore-job.ts";
import type { Rendered } from "../chart/helm.ts";
import type { ProgramCopy } from "../releases/program-copy.ts";

const TODAY = { ...clusters, ...tables, ...archiver, ...children, ...monitoring, ...replicator, ...restores };

/** Imports the builder functions of an earlier release. */
export async function importBuilders(copy: ProgramCopy): Promise<Partial<typeof TODAY>> {
  const files = ["resources/children", "resources/archiver", "resources/replicator", "resources/restore-job"];
  const paths = [...files, "api/v1alpha1/pika-cluster"].map((file) => copy.path(`operator/${file}.ts`));
  return Object.assign({}, ...(await Promise.all(paths.map((path) => import(path)))));
}

/** @param released builder functions from an earlier release, to use instead of the current ones. */
export function renderChildren(
  written: unknown,
  version: string = THIS_RELEASE.version,
  released: Partial<typeof TODAY> = {},
): Rendered[] {
  const builders = { ...TODAY, ...released };
  const spec = builders.clusterSpec.parse(written);
  const blueprint = {
    namespace: "team",
    name: "demo",
    spec,
    version,
    clusterId: "0".repeat(32),
    isBootstrapped: true,
    hasRestores: true,
    hasStandbys: true,
    image: `localhost/pika:${version}`,
    etcdImage: "localhost/etcd:test",
    clusterDomain: "cluster.local",
    etcdCas: ["a1"],
    // Only the builders of earlier releases read these two fields.
    etcdAuthorities: ["a1"],
    reportsMachine: true,
    hasEtcdCertificate: true,
    nodeFlags: {},
  };
  const zones = spec.nodes.zones.length === 0 ? [""] : spec.nodes.zones.map(({ name }) => name);
  const planned = [
    ...builders.clusterChildren(blueprint, {
      secrets: { cluster: { value: "YQ==" }, admin: { value: "Yg==" } },
      etcd: { replicas: 3 },
      manager: { replicas: 3 },
      nodes: new Map(zones.map((zone) => [zone, { replicas: 2 }])),
      announced: zones.flatMap((zone) => [0, 1].map((ordinal) => ({ zone, ordinal }))),
      memberCounts: { etcd: 3, manager: 3, node: 2 * zones.length },
      mayLoseNode: true,
    }),
    ...(spec.backup ? builders.archiverChildren(blueprint, spec.backup, "") : []),
    ...builders
      .monitoringChildren(blueprint, "")
      .flatMap(({ resource, build }) => (build ? [{ resource, object: build() }] : [])),
  ];
  const source = { url: "s3://source" };
  const { restore } = builders.tableSpec.parse({ clusterRef: { name: "demo" }, restore: source });
  const { replicaOf } = builders.tableSpec.parse({ clusterRef: { name: "demo" }, replicaOf: source });
  assert(restore && replicaOf);
  const table = { objectName: "orders", tableName: "orders", location: replicaOf, credentialsHash: "" };
  return [
    ...planned.map(({ resource, object }) => ({ ...object, kind: resource.kind })),
    { ...builders.restoreJob(blueprint, { ...table, restore, password: undefined, tls: undefined }), kind: "Job" },
    { ...builders.replicatorDeployment(blueprint, { ...table, replicaOf }), kind: "Deployment" },
  ] as Rendered[];
}
