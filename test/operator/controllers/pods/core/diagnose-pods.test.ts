import { describe, expect, test } from "vitest";
import type { LiveCluster, Pod, StatefulSet } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { diagnosePods } from "../../../../../operator/controllers/pods/core/diagnose-pods.ts";
import { observe } from "../../../../support/operator/cluster-observations.ts";

const NOW_MS = Date.parse("2026-01-01T00:01:00Z");
const OLD = "2026-01-01T00:00:00Z";
const UID = "of-the-set";
const labels = { "app.kubernetes.io/component": "node" };

function pod(name: string, parts: { readonly status?: object; readonly deletionTimestamp?: string } = {}): Pod {
  const { status = { conditions: [{ type: "Ready", status: "True" }] }, ...metadata } = parts;
  return {
    metadata: { name, labels, ownerReferences: [{ uid: UID, controller: true }], ...metadata },
    status,
  } as unknown as Pod;
}

interface Scene {
  readonly pods: readonly Pod[];
  /** Names of volumes that are not bound. */
  readonly pending?: readonly string[];
  readonly refusal?: string;
}

/** The cluster has not been Ready for a long time. */
function diagnose({ pods, pending = [], refusal }: Scene) {
  const observation = observe();
  const set = {
    metadata: { name: "demo-nodes", uid: UID, generation: 2, labels, creationTimestamp: OLD },
    spec: { replicas: 3, updateStrategy: { type: "RollingUpdate" } },
    status: { observedGeneration: 2 },
  } as unknown as StatefulSet;
  const claims = pending.map((name) => ({ metadata: { name, labels }, status: { phase: "Pending" } }));
  const is = (type: string, status: string, lastTransitionTime: string) => ({
    type,
    status,
    reason: "",
    message: "",
    lastTransitionTime,
  });
  const conditions = [is("Ready", "False", OLD), is("Reconciling", "True", OLD)];
  const refusals = new Map(refusal === undefined ? [] : [["demo-nodes", refusal]]);
  const live = { ...observation.live, status: { ...observation.live.status, conditions } };
  return diagnosePods(
    { ...observation, live: live as LiveCluster, sets: [set], pods, claims, refusals, nowMs: NOW_MS },
    "node",
  )?.reason;
}

describe("missing pods", () => {
  const two = [pod("demo-nodes-0"), pod("demo-nodes-1")];

  const refusal = "exceeded quota";

  test("are reported as PodsRefused only if something was refused, however long the cluster has not been Ready", () => {
    expect(diagnose({ pods: [], refusal })).toBe("PodsRefused");
    expect(diagnose({ pods: two, refusal })).toBe("PodsRefused");
    expect(diagnose({ pods: two })).toBeUndefined();
  });

  test("are reported as PodsRefused, not WaitingForVolumes, even if their claim is pending", () => {
    expect(diagnose({ pods: two, refusal, pending: ["data-demo-nodes-2"] })).toBe("PodsRefused");
    const waiting = pod("demo-nodes-2", { status: { phase: "Pending" } });
    expect(diagnose({ pods: [...two, waiting], pending: ["data-demo-nodes-2"] })).toBe("WaitingForVolumes");
  });
});

test("PodsRefused is also reported while the cluster is stalled, with Kubernetes' message", () => {
  const { live, ...rest } = observe();
  const since = { status: "False", reason: "", message: "", lastTransitionTime: OLD } as const;
  const conditions = [
    { ...since, type: "Ready" },
    { ...since, type: "Stalled", status: "True" as const },
  ];
  const set = (type: string) =>
    ({
      metadata: { name: "demo-nodes", uid: UID, generation: 2, labels, creationTimestamp: OLD },
      spec: { replicas: 3, updateStrategy: { type } },
      status: { observedGeneration: 2 },
    }) as unknown as StatefulSet;
  const scene = { ...rest, live: { ...live, status: { ...live.status, conditions } }, nowMs: NOW_MS };
  expect(diagnosePods({ ...scene, sets: [set("RollingUpdate")] }, "node")).toBeUndefined();
  const refusals = new Map([["demo-nodes", "exceeded quota: team"]]);
  expect(diagnosePods({ ...scene, refusals, sets: [set("OnDelete")] }, "node")).toEqual({
    reason: "PodsRefused",
    message: "StatefulSet demo-nodes cannot create its pods: exceeded quota: team",
  });
});

const notReady = { type: "Ready", status: "False" };
const containersReady = { type: "ContainersReady", status: "True" };

test.each([
  [{ conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }] }, "PodUnschedulable"],
  [{ containerStatuses: [{ image: "a:1", state: { waiting: { reason: "ErrImagePull" } } }] }, "ImagePullFailed"],
  [{ containerStatuses: [{ image: "a:1", state: { waiting: { reason: "CrashLoopBackOff" } } }] }, "PodCrashing"],
  [{ containerStatuses: [{ image: "a:1", state: { running: {} } }] }, undefined],
  [{ conditions: [notReady, containersReady] }, "PodUnreachable"],
  [{ conditions: [{ ...notReady, reason: "ReadinessGatesNotReady" }, containersReady] }, undefined],
  [{ conditions: [notReady] }, undefined],
])("a pod's problem is diagnosed from its status: %j gives %s", (status, reason) => {
  const others = [pod("demo-nodes-0"), pod("demo-nodes-1")];
  expect(diagnose({ pods: [...others, pod("demo-nodes-2", { status })] })).toBe(reason);
});

test("a pod that is still terminating 30 seconds after its grace period is PodUnreachable", () => {
  const others = [pod("demo-nodes-0"), pod("demo-nodes-1")];
  const ending = (deletionTimestamp: string) =>
    diagnose({ pods: [...others, pod("demo-nodes-2", { deletionTimestamp })] });
  expect(ending("2026-01-01T00:00:40Z")).toBeUndefined();
  expect(ending("2026-01-01T00:00:29Z")).toBe("PodUnreachable");
});
