import { expect, test, vi } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { PlannedCluster } from "../../../../operator/controllers/cluster/context.ts";
import { updateRevisions } from "../../../../operator/controllers/cluster/steps/update-revisions.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";

const set = {
  metadata: { name: "etcd", uid: "etcd", generation: 2 },
  spec: { replicas: 1, template: { metadata: {}, spec: { containers: [] } } },
  status: { observedGeneration: 2, updateRevision: "r2" },
};
const pod = {
  metadata: { name: "etcd-0", ownerReferences: [{ uid: "etcd", controller: true }] },
  status: { conditions: [{ type: "Ready", status: "True" }] },
};

test.each([
  new ApiError("too many requests", { status: 429, reason: "" }),
  new ApiError("unavailable", { status: 503, reason: "" }),
  new OperatingError("ApiUnreachable", "no answer"),
])("if the dry run of a pod fails, updating the pod's revision label is retried later: $message", async (error) => {
  const client = { create: vi.fn().mockRejectedValueOnce(error), merge: vi.fn() };
  const record = vi.fn();
  let nowMs = 0;
  const context = {
    runtime: { client, isLeading: true, events: { record } },
    caches: { children: { get: () => ({ latest: () => set }) }, pods: { put: vi.fn() } },
    clock: { monotonicMs: () => nowMs },
    signal: new AbortController().signal,
    cluster: { metadata: {} },
    memory: { revisionsDueMs: 0 },
    observation: { sets: [set], pods: [pod] },
    plan: { update: { outdatedCount: 0 } },
    areChildrenApplied: true,
  } as unknown as PlannedCluster;
  await updateRevisions(context);
  await updateRevisions(context);
  expect(record).toHaveBeenCalledOnce();
  expect(client.merge).not.toHaveBeenCalled();
  nowMs = 60_000;
  await updateRevisions(context);
  expect(client.merge).toHaveBeenCalledOnce();
});
