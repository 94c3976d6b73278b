import { expect, test } from "vitest";
import { type Pod, trimPod } from "../../../../operator/controllers/core/cluster-observation.ts";

test("trimPod keeps only the fields that the planners use", () => {
  const metadata = { name: "demo-nodes-0", labels: { "pika.io/cluster": "demo" } };
  const status = { phase: "Running", conditions: [{ type: "Ready", status: "True" }], containerStatuses: [] };
  const pod: unknown = {
    metadata,
    spec: { nodeName: "n1", containers: [{ name: "node" }], volumes: [] },
    status: { ...status, podIP: "10.0.0.1", initContainerStatuses: undefined },
  };
  expect(trimPod(pod as Pod)).toEqual({ metadata, spec: { nodeName: "n1", containers: [{ name: "node" }] }, status });
});

test("trimPod accepts a pod without spec or status", () => {
  expect(trimPod({ metadata: { name: "demo-nodes-0" } })).toEqual({ metadata: { name: "demo-nodes-0" } });
});
