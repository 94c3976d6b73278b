import { expect, test } from "vitest";
import type { StatefulSet } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { trialPod } from "../../../../../operator/controllers/pods/core/trial-pod.ts";

test("the dry-run pod equals the pod that the StatefulSet would create", () => {
  const set = {
    metadata: { namespace: "team", name: "demo-nodes", uid: "s" },
    spec: {
      serviceName: "demo-nodes",
      template: {
        metadata: { labels: { a: "b" }, annotations: { c: "d" } },
        // A claim template replaces the volume of the same name, because Kubernetes refuses duplicate volume names.
        spec: {
          containers: [{ name: "node" }],
          volumes: [
            { name: "tmp", emptyDir: {} },
            { name: "data", emptyDir: {} },
          ],
        },
      },
      volumeClaimTemplates: [{ metadata: { name: "data" } }],
    },
    status: { updateRevision: "r2" },
  } as unknown as StatefulSet;
  expect(trialPod(set, "demo-nodes-11")).toEqual({
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      namespace: "team",
      name: "demo-nodes-11",
      labels: {
        a: "b",
        "statefulset.kubernetes.io/pod-name": "demo-nodes-11",
        "apps.kubernetes.io/pod-index": "11",
        "controller-revision-hash": "r2",
      },
      annotations: { c: "d" },
      ownerReferences: [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "demo-nodes", uid: "s", controller: true }],
    },
    spec: {
      containers: [{ name: "node" }],
      hostname: "demo-nodes-11",
      subdomain: "demo-nodes",
      volumes: [
        { name: "tmp", emptyDir: {} },
        { name: "data", persistentVolumeClaim: { claimName: "data-demo-nodes-11" } },
      ],
    },
  });
});
