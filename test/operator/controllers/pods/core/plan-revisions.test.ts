import { expect, test } from "vitest";
import type { Pod, StatefulSet } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { createdRevisionOf } from "../../../../../operator/controllers/pods/core/node-sets.ts";
import { planRevisions } from "../../../../../operator/controllers/pods/core/plan-revisions.ts";

const annotations = { "pika.io/input-hash": "h" };

function set(name: string, observedGeneration = 2): StatefulSet {
  const spec = { replicas: 1, template: { metadata: { annotations } } };
  const status = { observedGeneration, updateRevision: "r2" };
  return { metadata: { name, uid: name, generation: 2 }, spec, status } as unknown as StatefulSet;
}

function pod(owner: string, revision: string, metadata: object = {}): Pod {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: owner, uid: owner, controller: true }];
  return {
    metadata: { ownerReferences, annotations, labels: { "controller-revision-hash": revision }, ...metadata },
    status: { conditions: [{ type: "Ready", status: "True" }] },
  };
}

const [etcd, node] = [pod("etcd", "r1"), pod("nodes", "r2")];
const settled = { sets: [set("etcd"), set("nodes")], pods: [etcd, node, pod("foreign", "r1")] };

test("the revision label is updated only on the cluster's own pods that carry an earlier revision", () => {
  expect(planRevisions(settled, 0)).toEqual([{ set: set("etcd"), revision: "r2", pods: [etcd] }]);
});

test.each<[string, Partial<typeof settled>, number]>([
  ["a pod needs a restart", {}, 1],
  ["a pod of another role is missing", { pods: [etcd] }, 0],
  ["a pod of another role is not ready", { pods: [etcd, { ...node, status: {} }] }, 0],
  ["a pod's settings hash differs from its template's", { pods: [pod("etcd", "r1", { annotations: {} }), node] }, 0],
  ["a StatefulSet's status is older than its template", { sets: [set("etcd", 1), set("nodes")] }, 0],
])("no pod's revision label is updated while %s", (_, change, outdatedCount) => {
  expect(planRevisions({ ...settled, ...change }, outdatedCount)).toEqual([]);
});

test("createdRevisionOf returns a pod's original revision, even after its revision label was updated", () => {
  const relabelled = pod("etcd", "r2", { annotations: { "pika.io/created-revision": "r1" } });
  expect([etcd, relabelled].map(createdRevisionOf)).toEqual(["r1", "r1"]);
});
