import { expect, test } from "vitest";
import type { StatefulSet } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { fitsOnceGone, trialPod } from "../../../../../operator/controllers/pods/core/trial-pod.ts";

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

const container = (memory: string, cpu = "100m") => ({
  name: "c",
  resources: { requests: { cpu, memory }, limits: { memory } },
});
const exceeded = (requested: string, used: string, limited: string) =>
  `pods "demo-nodes-2" is forbidden: exceeded quota: team, requested: ${requested}, used: ${used}, limited: ${limited}`;

test.each([
  ["the same memory as the old pod", "limits.memory=1Gi", "limits.memory=3Gi", "limits.memory=3Gi", true],
  ["more memory than the quota has left", "limits.memory=2Gi", "limits.memory=3Gi", "limits.memory=3Gi", false],
  ["more memory, within the quota", "limits.memory=2Gi", "limits.memory=3Gi", "limits.memory=4096Mi", true],
  ["a quota that was lowered below the usage", "limits.memory=1Gi", "limits.memory=3Gi", "limits.memory=2Gi", false],
  ["a pod count at its limit", "pods=1", "pods=9", "pods=9", true],
  ["two resources, one over its limit", "memory=1Gi,pods=1", "memory=3Gi,pods=9", "memory=2Gi,pods=9", false],
  ["CPU exactly at the limit", "requests.cpu=150m", "requests.cpu=300m", "requests.cpu=350m", true],
  ["CPU just over the limit", "requests.cpu=151m", "requests.cpu=300m", "requests.cpu=350m", false],
])(
  "fitsOnceGone checks whether a replacement pod fits the ResourceQuota once the old pod is gone: %s",
  (_, requested, used, limited, fits) => {
    expect(fitsOnceGone(exceeded(requested, used, limited), { containers: [container("1Gi")] })).toBe(fits);
  },
);

test("a pod counts against a ResourceQuota with the sum of its containers, or with its largest init container if that is more", () => {
  const fits = (spec: Parameters<typeof fitsOnceGone>[1]) =>
    fitsOnceGone(exceeded("limits.memory=4Gi", "limits.memory=4Gi", "limits.memory=4Gi"), spec);
  expect(fits({ containers: [container("2Gi"), container("2Gi")] })).toBe(true);
  expect(fits({ containers: [container("2Gi")], initContainers: [container("2Gi")] })).toBe(false);
  expect(fits({ containers: [container("1Gi")], initContainers: [container("4Gi")] })).toBe(true);
});

test("fitsOnceGone is false for a Pod Security rejection, which deleting the old pod cannot resolve", () => {
  const message = 'pods "p" is forbidden: violates PodSecurity "restricted:latest": runAsNonRoot != true';
  expect(fitsOnceGone(message, { containers: [container("1Gi")] })).toBe(false);
});

const sidecar = (memory: string) => ({ ...container(memory), restartPolicy: "Always" });

test.each([
  ["the main containers", [sidecar("1Gi"), sidecar("2Gi")], 4],
  ["a later init container", [sidecar("1Gi"), container("4Gi")], 5],
  ["the main containers, but not of an earlier init container", [container("4Gi"), sidecar("1Gi")], 4],
])("for a ResourceQuota, a native sidecar's memory is added to the memory of %s", (_what, initContainers, usedGiB) => {
  const fits = (gib: number) =>
    fitsOnceGone(exceeded(`memory=${gib}Gi`, "memory=9Gi", "memory=9Gi"), {
      containers: [container("1Gi")],
      initContainers,
    });
  expect([fits(usedGiB), fits(usedGiB + 1)]).toEqual([true, false]);
});
