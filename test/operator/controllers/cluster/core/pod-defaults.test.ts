import { expect, test } from "vitest";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation, StatefulSet } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { CONFIG_MAPS, STATEFUL_SETS } from "../../../../../operator/resources/kinds.ts";
import {
  CLUSTER_ID,
  hashPassword,
  leads,
  observe,
  settings,
} from "../../../../support/operator/cluster-observations.ts";

type Children = Pick<ClusterObservation, "sets" | "managerAnnotations">;

/** Plans a new cluster. With `children`, plans a cluster that has already started and has these children. */
function plan(programVersion: string, children?: Children): Children {
  const base = observe({}, { manager: leads(3), ...children });
  const status = { ...base.live.status, version: programVersion, ...(children && { epoch: 1 }) };
  const observation = { ...base, live: { ...base.live, status } };
  const fresh = { clusterId: CLUSTER_ID, clusterSecret: "", adminSecret: "" };
  const planned = planCluster({ observation, settings: { ...settings, programVersion }, fresh, hashPassword }).children;
  return {
    sets: planned.flatMap(({ resource, object }): StatefulSet[] => (resource === STATEFUL_SETS ? [object] : [])),
    managerAnnotations: planned.find(({ resource }) => resource === CONFIG_MAPS)?.object.metadata.annotations,
  };
}

const resourcesOf = ({ sets }: Children) => sets.map(({ spec }) => spec?.template.spec?.containers[0]?.resources);
const recreate = (children: Children) => plan("0.8.0", { ...children, sets: [] });

test.each(["0.6.0", "0.8.0"])(
  "a cluster created by %s keeps its pods' resources if all StatefulSets are deleted",
  (version) => {
    const created = plan(version);
    // Earlier operators put no annotation on the ConfigMap.
    const upgraded = plan("0.8.0", { sets: created.sets });
    expect(resourcesOf(upgraded)).toEqual(resourcesOf(created));
    expect(resourcesOf(recreate(upgraded))).toEqual(resourcesOf(created));
    expect(resourcesOf(recreate(recreate(created)))).toEqual(resourcesOf(created));
  },
);

test("nodes without a memory limit get none if their StatefulSets are deleted", () => {
  const sets = plan("0.6.0").sets.map((set) => ({ ...set, metadata: { ...set.metadata, annotations: {} } }));
  expect(resourcesOf(recreate(plan("0.8.0", { sets })))).toEqual([undefined, undefined, undefined]);
});
