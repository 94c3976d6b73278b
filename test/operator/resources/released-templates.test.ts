/**
 * For a cluster that stays at a released version, today's operator renders the StatefulSets that release 0.2.0 rendered.
 * Equal input hashes are not enough: a pod that cannot start is replaced as soon as its template differs.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import * as api from "../../../operator/api/v1alpha1/pika-cluster.ts";
import * as resources from "../../../operator/resources/children.ts";
import { renderChildren } from "../../platforms/children.ts";
import { hasCommit, ProgramCopy } from "../../releases/program-copy.ts";

type Builders = Pick<typeof api, "clusterSpec"> & Pick<typeof resources, "clusterChildren">;

const RELEASE = "40b0731";
const podTemplate = {
  labels: { team: "x" },
  annotations: { note: "y" },
  env: [{ name: "A", value: "b" }],
  securityContext: { runAsUser: 1000 },
  sidecars: [{ name: "s", image: "side:1" }],
};
const SPECS: Readonly<Record<string, object>> = {
  defaults: { nodes: {} },
  "pod templates": { nodes: { podTemplate }, manager: { podTemplate }, etcd: { managed: { podTemplate } } },
  "zones and TLS": {
    nodes: { zones: [{ name: "a" }], storage: { storageClassName: "fast" } },
    tls: { mode: "Required", secretRef: { name: "certificate" } },
  },
  "external etcd": {
    nodes: {},
    etcd: { external: { endpoints: ["https://e:2379"], tlsSecretRef: { name: "t" }, authSecretRef: { name: "l" } } },
  },
};

function statefulSetsOf({ clusterSpec, clusterChildren }: Builders, written: object, version: string) {
  const spec = clusterSpec.parse(written);
  const blueprint = {
    namespace: "team",
    name: "demo",
    spec,
    version,
    clusterId: "0".repeat(32),
    isBootstrapped: true,
    image: `localhost/pika:${version}`,
    etcdImage: "localhost/etcd:test",
    clusterDomain: "cluster.local",
    etcdCas: ["a1"],
    // The builders of releases up to 0.5.0 call this field `etcdAuthorities` instead of `etcdCas`.
    etcdAuthorities: ["a1"],
    hasEtcdCertificate: true,
    nodeMemoryBytes: 2 ** 30,
    nodeFlags: {},
  };
  const children = clusterChildren(blueprint, {
    secrets: { cluster: { value: "YQ==" }, admin: { value: "Yg==" } },
    etcd: { replicas: 3 },
    manager: { replicas: 3 },
    nodes: new Map([[spec.nodes.zones[0]?.name ?? "", { replicas: 3 }]]),
    memberCounts: { etcd: 3, manager: 3, node: 3 },
    mayLoseNode: true,
  });
  return children.filter(({ resource }) => resource.kind === "StatefulSet").map(({ object }) => object);
}

describe.runIf(hasCommit(RELEASE, "the pod templates of release 0.2.0"))("an operator upgrade", () => {
  const today: Builders = { ...api, ...resources };
  let copy: ProgramCopy;
  let released: Builders;
  beforeAll(async () => {
    copy = new ProgramCopy(RELEASE);
    released = {
      ...((await import(copy.path("operator/api/v1alpha1/pika-cluster.ts"))) as typeof api),
      ...((await import(copy.path("operator/resources/children.ts"))) as typeof resources),
    };
  }, 60_000);
  afterAll(() => copy?.remove());

  test.each(Object.entries(SPECS))("changes no StatefulSet of 0.1.0 or 0.2.0: %s", (_what, spec) => {
    for (const version of ["0.1.0", "0.2.0"]) {
      expect(statefulSetsOf(today, spec, version)).toEqual(statefulSetsOf(released, spec, version));
    }
    expect(statefulSetsOf(today, spec, "0.3.0")).not.toEqual(statefulSetsOf(released, spec, "0.3.0"));
  });
});

for (const [commit, version, next] of [
  ["1636d83f", "0.5.0", "0.6.0"],
  ["f98ead51", "0.6.0", "0.7.0"],
] as const) {
  test.runIf(hasCommit(commit, `the objects of release ${version}`))(
    `an operator upgrade changes no workload, Service or NetworkPolicy of ${version}`,
    async ({ onTestFinished }) => {
      const copy = new ProgramCopy(commit);
      onTestFinished(() => copy.remove());
      const files = ["children", "archiver", "replicator", "restore-job"];
      const released = Object.assign(
        {},
        ...(await Promise.all(files.map((file) => import(copy.path(`operator/resources/${file}.ts`))))),
      );
      for (const base of Object.values(SPECS)) {
        const spec = { ...base, backup: { url: "s3://bucket" } };
        expect(renderChildren(spec, version)).toEqual(renderChildren(spec, version, released));
        expect(renderChildren(spec, next)).not.toEqual(renderChildren(spec, next, released));
      }
    },
    60_000,
  );
}
