import { expect, test } from "vitest";
import type {
  Claim,
  ClusterObservation,
  Pod,
  StatefulSet,
} from "../../../../../operator/controllers/core/cluster-observation.ts";
import { diagnosePods } from "../../../../../operator/controllers/pods/core/diagnose-pods.ts";
import { findSmallUnbound } from "../../../../../operator/controllers/volumes/core/plan-claims.ts";
import { planUnbound, volumesStatusOf } from "../../../../../operator/controllers/volumes/core/unbound-claims.ts";
import { CLUSTER_ID, observe } from "../../../../support/operator/cluster-observations.ts";

const labels = { "app.kubernetes.io/component": "node" };
const at = (second: number): string => `2026-01-02T03:04:${10 + second}Z`;

function claim(storageClassName: string, over: { phase?: string; second?: number; spec?: object } = {}): Claim {
  const annotations = { "pika.io/cluster-id": CLUSTER_ID };
  return {
    metadata: { name: "data-demo-nodes-0", labels, annotations, creationTimestamp: at(over.second ?? 1) },
    spec: { storageClassName, ...over.spec },
    status: { phase: over.phase ?? "Pending" },
  };
}

function set(storageClassName: string | undefined, second = 0): StatefulSet {
  const spec = { volumeClaimTemplates: [{ spec: { storageClassName } }] };
  return { metadata: { name: "demo-nodes", creationTimestamp: at(second) }, spec } as StatefulSet;
}

/** Observes a cluster whose spec has `storageClassName`, while its status still records the storage class `typo`. */
function edited(storageClassName: string | undefined, over: Partial<ClusterObservation>, wasBound = false) {
  const seen = observe({ nodes: { storage: { storageClassName } } }, over);
  const volumes = { nodes: { wasBound, storageClassName: "typo" } };
  return { ...seen, live: { ...seen.live, status: { ...seen.live.status, volumes } } };
}

const running: Pod = { metadata: { name: "demo-nodes-0", labels }, status: { phase: "Running" } };

test.each<[string, ClusterObservation, string]>([
  ["the StatefulSet is deleted first", edited("good", { sets: [set("typo")], claims: [claim("typo")] }), "Retry 1 0"],
  ["the PVCs are deleted once the StatefulSet is gone", edited("good", { claims: [claim("typo")] }), "Retry 0 1"],
  ["a switch to the default class deletes the PVCs too", edited(undefined, { claims: [claim("typo")] }), "Retry 0 1"],
  [
    "a leftover PVC of the old class is deleted",
    edited("good", { sets: [set("good")], claims: [claim("typo")] }),
    "Retry 0 1",
  ],
  [
    "a PVC that got the default class is kept",
    edited(undefined, { sets: [set(undefined)], claims: [claim("standard")] }),
    "Complete 0 0",
  ],
  [
    "a PVC whose class a webhook has set is kept",
    edited("typo", { sets: [set("forced")], claims: [claim("forced", { second: 30 })] }),
    "Complete 0 0",
  ],
  [
    "nothing is deleted if one PVC is bound",
    edited("good", { sets: [set("typo")], claims: [claim("typo"), claim("typo", { phase: "Bound" })] }),
    "Fail 0 0",
  ],
  [
    "nothing is deleted if a PVC names an existing volume",
    edited("good", { sets: [set("typo")], claims: [claim("typo", { spec: { volumeName: "v" } })] }),
    "Fail 0 0",
  ],
  ["nothing is deleted if a pod is running", edited("good", { sets: [set("typo")], pods: [running] }), "Fail 0 0"],
  [
    "nothing is deleted if a PVC was ever bound",
    edited("good", { sets: [set("typo")], claims: [claim("typo")] }, true),
    "Fail 0 0",
  ],
])(
  "after a StorageClass change, planUnbound decides which StatefulSets and unbound claims to delete: %s",
  (_, observation, expected) => {
    const { result, sets, claims } = planUnbound(observation);
    expect(`${result.kind} ${sets.length} ${claims.length}`).toBe(expected);
  },
);

test("a StorageClass edit after the volumes are bound can be reverted, because the status keeps the class in use", () => {
  const observation = edited("good", { sets: [set("typo")], claims: [claim("typo", { phase: "Bound" })] });
  expect(volumesStatusOf(observation).nodes).toEqual({ wasBound: true, storageClassName: "typo", size: "10Gi" });
  expect(planUnbound(observation).result).toMatchObject({ message: expect.stringContaining('set it back to "typo"') });
});

test("if the scheduler says only that a pod has unbound PVCs, the diagnosis names the StorageClass that does not exist", () => {
  const message = "0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims.";
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message }];
  const pods = [{ ...running, status: { phase: "Pending", conditions } }];
  expect(diagnosePods(edited("typo", { pods, claims: [claim("typo")] }), "node")).toEqual({
    reason: "WaitingForVolumes",
    message: expect.stringMatching(/StorageClass "typo" does not exist.*spec.nodes.storage.storageClassName can still/),
  });
});

test("an unbound PVC that is too small is recreated in a new cluster, but only reported once any volume has been bound", () => {
  const claims = [claim("typo", { spec: { resources: { requests: { storage: "2Gi" } } } })];
  expect(planUnbound(edited("typo", { claims })).claims).toEqual(claims);
  const late = edited("typo", { claims }, true);
  expect(planUnbound(late).claims).toEqual([]);
  expect(findSmallUnbound(late, CLUSTER_ID, new Map([["", 1]]))?.message).toContain("requests 2Gi, 10Gi is wanted");
});
