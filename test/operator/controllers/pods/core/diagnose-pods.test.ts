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
  /** The time since which the cluster has not been Ready. An empty string means that it is Ready. */
  readonly since?: string;
  /** The time since which the cluster has been reconciling its current spec. */
  readonly edited?: string;
  readonly strategy?: string;
  readonly seen?: number;
  readonly made?: string;
}

function diagnose({
  pods,
  pending = [],
  since = OLD,
  edited = since,
  strategy = "RollingUpdate",
  seen = 2,
  made = OLD,
}: Scene) {
  const observation = observe();
  const set = {
    metadata: { name: "demo-nodes", uid: UID, generation: 2, labels, creationTimestamp: made },
    spec: { replicas: 3, updateStrategy: { type: strategy } },
    status: { observedGeneration: seen },
  } as unknown as StatefulSet;
  const claims = pending.map((name) => ({ metadata: { name, labels }, status: { phase: "Pending" } }));
  const is = (type: string, status: string, lastTransitionTime: string) => ({
    type,
    status,
    reason: "",
    message: "",
    lastTransitionTime,
  });
  const conditions =
    since === "" ? [is("Ready", "True", OLD)] : [is("Ready", "False", since), is("Reconciling", "True", edited)];
  const live = { ...observation.live, status: { ...observation.live.status, conditions } };
  return diagnosePods({ ...observation, live: live as LiveCluster, sets: [set], pods, claims, nowMs: NOW_MS }, "node")
    ?.reason;
}

describe("missing pods", () => {
  const two = [pod("demo-nodes-0"), pod("demo-nodes-1")];

  test("are reported as PodsRefused if some or all of them stay missing", () => {
    expect(diagnose({ pods: [] })).toBe("PodsRefused");
    expect(diagnose({ pods: two })).toBe("PodsRefused");
    expect(diagnose({ pods: [...two, pod("demo-nodes-2")] })).toBeUndefined();
  });

  test("are reported as PodsRefused even right after an edit of the spec", () => {
    expect(diagnose({ pods: two, edited: "2026-01-01T00:00:59Z" })).toBe("PodsRefused");
  });

  test("are reported as PodsRefused, not WaitingForVolumes, even if their claim is pending", () => {
    expect(diagnose({ pods: two, pending: ["data-demo-nodes-2"] })).toBe("PodsRefused");
    const waiting = pod("demo-nodes-2", { status: { phase: "Pending" } });
    expect(diagnose({ pods: [...two, waiting], pending: ["data-demo-nodes-2"] })).toBe("WaitingForVolumes");
  });

  test("are not reported during a short grace period, during a rolling restart, or while another pod terminates", () => {
    expect(diagnose({ pods: two, since: "2026-01-01T00:00:55Z" })).toBeUndefined();
    expect(diagnose({ pods: two, since: "" })).toBeUndefined();
    expect(diagnose({ pods: two, made: "2026-01-01T00:00:55Z" })).toBeUndefined();
    expect(diagnose({ pods: two, strategy: "OnDelete" })).toBeUndefined();
    expect(diagnose({ pods: two, seen: 1 })).toBeUndefined();
    const ending = pod("demo-nodes-1", { deletionTimestamp: "2026-01-01T00:00:55Z" });
    expect(diagnose({ pods: [pod("demo-nodes-0"), ending] })).toBeUndefined();
  });
});

test("PodsRefused is also reported while the cluster is stalled, with Kubernetes' message if it is known", () => {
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
  expect(diagnosePods({ ...scene, sets: [set("RollingUpdate")] }, "node")?.reason).toBe("PodsRefused");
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
