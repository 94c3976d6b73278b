/**
 * An operator upgrade changes no object of a cluster that stays at the previous release.
 * Equal input hashes are not enough: a pod that cannot start is replaced as soon as its template differs.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PREVIOUS_RELEASE } from "../../../node/base/transitions.ts";
import * as api from "../../../operator/api/v1alpha1/pika-cluster.ts";
import * as planning from "../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation, StatefulSet } from "../../../operator/controllers/core/cluster-observation.ts";
import { DEFAULT_REQUESTS, MEMORY_LIMITED } from "../../../operator/resources/child-names.ts";
import { importBuilders, renderChildren } from "../../platforms/children.ts";
import { hasCommit, ProgramCopy } from "../../releases/program-copy.ts";
import { NEWEST_RELEASE } from "../../releases/releases.ts";
import { CLUSTER_ID, hashPassword, leads, observe, settings } from "../../support/operator/cluster-observations.ts";

type Planner = Pick<typeof api, "clusterSpec"> & Pick<typeof planning, "planCluster">;

const { version } = PREVIOUS_RELEASE;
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
  "fractional sizes": { nodes: { config: { cacheBytes: "1.5Gi" } }, etcd: { managed: { storage: { size: "1.5Gi" } } } },
  "a held level, and an engine": { featureLevel: "7", nodes: { storage: { engine: "RocksDB" } } },
  zones: { nodes: { zones: [{ name: "a" }], storage: { storageClassName: "fast" } } },
};
const SPECS_WITH_SECRETS: Readonly<Record<string, object>> = {
  TLS: { nodes: {}, tls: { mode: "Required", secretRef: { name: "certificate" } } },
  "external etcd": {
    nodes: {},
    etcd: { external: { endpoints: ["https://e:2379"], tlsSecretRef: { name: "t" }, authSecretRef: { name: "l" } } },
  },
};
/** The annotations by which the StatefulSets record the release that created the cluster. */
const ORIGINS = {
  "0.1.0": {},
  "0.5.0": { [MEMORY_LIMITED]: "true" },
  "0.7.0": { [MEMORY_LIMITED]: "true", [DEFAULT_REQUESTS]: "true" },
};

/** Plans the children of a running cluster of the previous release, whose StatefulSets have these annotations. */
function planChildren({ clusterSpec, planCluster }: Planner, written: object, annotations: Record<string, string>) {
  const sets: StatefulSet[] = ["etcd", "manager", "nodes"].map((role) => ({
    metadata: { name: `demo-${role}`, annotations },
  }));
  const seen = observe(written, { sets, manager: leads(3, { featureLevel: 7, maxFeatureLevel: 8 }) });
  const images = { pika: `localhost/pika:${version}`, etcd: "localhost/etcd:earlier" };
  const status = { clusterID: CLUSTER_ID, version, images, epoch: 7, featureLevel: "7" };
  const observation: ClusterObservation = { ...seen, spec: clusterSpec.parse(written), live: { ...seen.live, status } };
  const fresh = { clusterId: CLUSTER_ID, clusterSecret: "", adminSecret: "" };
  const { children, desired } = planCluster({ observation, settings, fresh, hashPassword });
  return { children, desired };
}

describe.runIf(hasCommit(NEWEST_RELEASE, `the objects of release ${version}`))(
  `an operator upgrade leaves a cluster of ${version} alone`,
  () => {
    let copy: ProgramCopy;
    let released: Planner & NonNullable<Parameters<typeof renderChildren>[2]>;
    beforeAll(async () => {
      copy = new ProgramCopy(NEWEST_RELEASE);
      const planner = await import(copy.path("operator/controllers/cluster/core/plan-cluster.ts"));
      released = { ...(await importBuilders(copy)), ...planner };
    }, 60_000);
    afterAll(() => copy?.remove());

    test.each(Object.entries(SPECS))(
      "its plan is the same, whichever release created the cluster: %s",
      (_what, spec) => {
        for (const annotations of Object.values(ORIGINS)) {
          const planned = planChildren({ ...api, ...planning }, spec, annotations);
          expect(planned.children.filter(({ resource }) => resource.kind === "StatefulSet").length).toBeGreaterThan(2);
          expect(planned).toEqual(planChildren(released, spec, annotations));
        }
      },
    );

    test.each(Object.entries({ ...SPECS, ...SPECS_WITH_SECRETS }))(
      "its workloads, Services and NetworkPolicies are the same: %s",
      (_what, base) => {
        const spec = { ...base, backup: { url: "s3://bucket" } };
        expect(renderChildren(spec, version)).toEqual(renderChildren(spec, version, released));
      },
    );
  },
);
