import { expect, test } from "vitest";
import { planInheritance } from "../../../../../operator/controllers/cluster/core/plan-inheritance.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { CLUSTER_ID, observe } from "../../../../support/operator/cluster-observations.ts";

const inheritedMetadata = { labels: { team: "shop" } };

function pod(name: string, uid: string, more: object = {}) {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "set", uid, controller: true }];
  return { metadata: { name, labels: { "app.kubernetes.io/component": "node" }, ownerReferences, ...more } };
}

function claim(name: string, clusterId: string) {
  return { metadata: { name, annotations: { "pika.io/cluster-id": clusterId } } };
}

const OBJECTS: Partial<ClusterObservation> = {
  sets: [{ metadata: { name: "demo-nodes", uid: "ours" } }],
  pods: [pod("own", "ours"), pod("foreign", "theirs"), pod("ending", "ours", { deletionTimestamp: "2026-01-02" })],
  claims: [claim("data-own", CLUSTER_ID), claim("data-earlier", "f".repeat(32))],
};

function patchedBy(spec: object): unknown[] {
  const changes = planInheritance(observe(spec, OBJECTS), CLUSTER_ID);
  return changes.map(({ object, patch }) => [object.metadata.name, patch.labels]);
}

test("inheritedMetadata is patched only onto the cluster's own pods and claims", () => {
  expect(patchedBy({ inheritedMetadata })).toEqual([
    ["own", { team: "shop" }],
    ["data-own", { team: "shop" }],
  ]);
});

test("a label in podTemplate takes precedence over inheritedMetadata", () => {
  const nodes = { podTemplate: { labels: { team: "nodes" } } };
  expect(patchedBy({ inheritedMetadata, nodes })).toEqual([["data-own", { team: "shop" }]]);
});

test("nothing is patched without inheritedMetadata, so the operator needs no permission to patch pods", () => {
  expect(patchedBy({})).toEqual([]);
});
