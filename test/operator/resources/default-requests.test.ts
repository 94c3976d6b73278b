import { expect, test } from "vitest";
import { planCluster } from "../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { StatefulSet } from "../../../operator/controllers/core/cluster-observation.ts";
import { STATEFUL_SETS } from "../../../operator/resources/kinds.ts";
import { CLUSTER_ID, hashPassword, leads, observe, settings } from "../../support/operator/cluster-observations.ts";

function planSets(spec: object = {}, sets: StatefulSet[] = []): StatefulSet[] {
  const observation = observe(spec, { sets, manager: leads(3) });
  const fresh = { clusterId: CLUSTER_ID, clusterSecret: "", adminSecret: "" };
  const { children } = planCluster({ observation, settings, fresh, hashPassword });
  return children.flatMap(({ resource, object }) => (resource === STATEFUL_SETS ? object : []));
}

const resourcesOf = (sets: StatefulSet[]) => sets.map(({ spec }) => spec?.template.spec?.containers[0]?.resources);

test("every role of a new cluster has requests, and keeps them in later reconciles", () => {
  const sets = planSets();
  const requests = { cpu: expect.any(String), memory: expect.any(String) };
  expect(resourcesOf(sets)).toMatchObject(Array(3).fill({ requests }));
  expect(resourcesOf(planSets({}, sets.slice(0, 1)))).toEqual(resourcesOf(sets));
});

test("a user's resources replace the default requests", () => {
  const resources = { limits: { cpu: "10m" } };
  expect(resourcesOf(planSets({ manager: { podTemplate: { resources } } }))[1]).toEqual(resources);
});

test("a cluster that an earlier release created gets no requests, even after its upgrade", () => {
  const sets = planSets().map((set) => ({ ...set, metadata: { ...set.metadata, annotations: {} } }));
  expect(resourcesOf(planSets({}, sets)).slice(0, 2)).toEqual([undefined, undefined]);
});
