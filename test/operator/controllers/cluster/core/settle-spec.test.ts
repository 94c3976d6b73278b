/** A mistake in one part of a PikaCluster's spec fails only that part. */

import { describe, expect, test } from "vitest";
import { specInForce, withValueAt } from "../../../../../operator/api/v1alpha1/cluster/stored-spec.ts";
import { redactData } from "../../../../../operator/cli/report/redaction.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import {
  type SettledSpec,
  settleSpec,
  settleWithout,
} from "../../../../../operator/controllers/cluster/core/settle-spec.ts";
import { findObservedFault } from "../../../../../operator/controllers/cluster/core/validate-cluster.ts";
import type { ClusterObservation, LiveCluster } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import * as scenes from "../../../../support/operator/cluster-observations.ts";
import { clusterStatusOf } from "../../../../support/operator/reconciles.ts";

const { base64, hashPassword, leads, observe, readyPods } = scenes;
const { settings } = scenes;
const fresh = { clusterId: "f".repeat(32), clusterSecret: base64("s"), adminSecret: base64("p") };
const GOOD = { nodes: { config: { cacheBytes: "1Gi" } }, backup: { url: "s3://b", schedule: "0 3 * * *" } };

function cluster(spec: object, accepted: object | undefined): LiveCluster {
  const { live } = observe();
  const status = { ...live.status, epoch: 7, version: "0.9.0", acceptedSpec: accepted && JSON.stringify(accepted) };
  return { ...live, spec, status };
}

function settle(spec: object, accepted: object | undefined): SettledSpec {
  const settled = settleSpec(cluster(spec, accepted), settings);
  if (!("spec" in settled)) throw new Error(settled.message);
  return settled;
}

function reconcile(settled: SettledSpec, over: Partial<ClusterObservation> = {}) {
  const pods = [...readyPods("etcd", 3), ...readyPods("manager", 3), ...readyPods("node", 3)];
  const observation = observe({}, { ...settled, pods, manager: leads(3), ...over });
  const plan = planCluster({ observation, settings, fresh, hashPassword });
  const status = clusterStatusOf({ observation, plan, settings, blocker: chooseBlocker(plan.outcomes) });
  const condition = (type: string) => status.conditions?.find((each) => each.type === type);
  return { observation, plan, status, condition };
}

const SCALED = { ...GOOD, nodes: { ...GOOD.nodes, replicas: 5 } };

test.each<[string, string, object]>([
  ["spec.backup.schedule", "InvalidSpec", { backup: { url: "s3://b", schedule: "0 25 * * *" } }],
  ["spec.backup.url", "InvalidSpec", { backup: { url: "s3://b/a\u00a0b" } }],
  ["spec.nodes.config.cacheBites", "InvalidSpec", { nodes: { replicas: 5, config: { cacheBites: "1Gi" } } }],
  ["spec.nodes.config.fsync", "InvalidSpec", { nodes: { replicas: 5, config: { fsync: "x".repeat(300) } } }],
  ["spec.version", "UnsupportedVersion", { version: "9.0.0", image: "pika:9.0.0" }],
  ["spec.featureLevel", "NotSupported", { featureLevel: "02", version: "0.9.0" }],
  ["spec.tls.extraHosts", "InvalidSpec", { tls: { extraHosts: ["a:1"] }, service: { type: "LoadBalancer" } }],
  ["spec.service.announce.type", "InvalidSpec", { service: { announce: {} } }],
])(
  "a refused field keeps its last accepted value, while a scale-out in the same edit still applies: %s",
  (field, reason, edit) => {
    const { plan, status, condition } = reconcile(settle({ ...SCALED, ...edit }, GOOD));
    expect(plan.desired?.spec.nodes).toBe(5);
    const { service = {}, ...accepted } = JSON.parse(status.acceptedSpec ?? "");
    expect([accepted, service]).toEqual([SCALED, {}]);
    expect(condition("Stalled")).toMatchObject({ reason, message: expect.stringMatching(`^${field}`) });
    expect(condition("Stalled")?.message).not.toContain("CRD");
    expect(condition("BackupHealthy")?.reason === "InvalidSpec").toBe(field.includes("backup"));
    // A second reconcile starts from the `acceptedSpec` that the first one recorded, and must produce the same status.
    expect(reconcile(settle({ ...SCALED, ...edit }, JSON.parse(status.acceptedSpec ?? ""))).status).toEqual(status);
  },
);

test("the Stalled condition lists all refused fields", () => {
  const spec = {
    nodes: { config: { nosuch: 1 } },
    version: "9.0.0",
    backup: { url: "s3://b", schedule: "61 * * * *" },
  };
  expect(reconcile(settle(spec, GOOD)).condition("Stalled")?.message).toMatch(
    /^spec.backup.schedule: .*; spec.version: .*; spec.nodes.config.nosuch .*; the change of spec.backup.schedule, spec.version, spec.nodes.config is not applied/,
  );
});

test("in a cluster's first spec, an invalid backup schedule is ignored, but an invalid node option blocks the cluster", () => {
  const backup = { url: "s3://b", schedule: "0 25 * * *" };
  expect(settle({ nodes: {}, backup }, undefined).spec.backup).toEqual({ url: "s3://b" });
  expect(reconcile(settle({ nodes: { config: { nosuch: 1 } } }, undefined)).plan.blueprint).toBeUndefined();
});

test("a field that names a missing Secret is refused, and the rest of the edit applies", () => {
  const settled = settle({ ...SCALED, tls: { mode: "Required", secretRef: { name: "typo" } } }, GOOD);
  const fault = findObservedFault(reconcile(settled).observation);
  const next = fault && settleWithout(settled, fault, settings);
  if (!next) throw new Error("there is no fallback");
  const { plan, condition } = reconcile(next);
  expect([plan.desired?.spec.nodes, plan.blueprint?.spec.tls.mode]).toEqual([5, undefined]);
  expect(["Reconciling", "CertificatesValid"].map((type) => condition(type)?.reason)).toEqual([
    "SecretNotFound",
    "SecretNotFound",
  ]);
});

test("if the admin Secret is missing, spec changes still reach the managers, with the old admin password", () => {
  const spec = { ...SCALED, auth: { adminSecretRef: { name: "deleted", key: "k" } } };
  const { plan, condition } = reconcile(settle(spec, spec));
  expect(plan.desired?.spec).toMatchObject({ nodes: 5, adminPasswordHashes: ["hash of password of admin"] });
  expect(condition("Reconciling")?.reason).toBe("SecretNotFound");
});

test("a new admin password is sent to the managers even if the rest of the spec is refused", () => {
  const sets = [{ metadata: { name: "demo-manager" } }];
  const { plan } = reconcile(settle({ ...SCALED, featureLevel: "99" }, undefined), {
    sets,
    adminSecret: base64("new"),
  });
  expect(plan.desired?.spec).toEqual({ nodes: 3, adminPasswordHashes: ["hash of new"] });
});

test("a cluster spec with fields from a newer CRD is refused, but specInForce still returns its known fields", () => {
  const spec = { nodes: { replicas: 5, later: 1, zones: [{ name: "a", later: 1 }] }, tls: { mode: "Later" } };
  expect(settleSpec(cluster(spec, GOOD), settings)).toMatchObject({ message: expect.stringContaining("newer") });
  expect(specInForce(cluster(spec, spec))?.nodes.replicas).toBe(5);
});

test("specInForce returns the last accepted cluster spec, or the live spec if the operator has not yet processed the edit", () => {
  const live = cluster({ ...GOOD, image: "refused" }, GOOD);
  const edited = { ...live, metadata: { ...live.metadata, generation: 2 } };
  expect([live, edited].map((each) => specInForce(each)?.image)).toEqual(["", "refused"]);
});

test("once an invalid first spec is corrected, the cluster starts like any new cluster", () => {
  const settled = settle({ nodes: {} }, undefined);
  const conditions = ["Ready", "Stalled"].map((type) => ({
    type,
    reason: "InvalidSpec",
    message: "",
    status: type === "Ready" ? ("False" as const) : ("True" as const),
  }));
  const live = { ...settled.live, status: { clusterID: scenes.CLUSTER_ID, conditions } };
  expect(reconcile({ ...settled, live }, { pods: [], manager: observe().manager }).condition("Ready")).toMatchObject({
    status: "Unknown",
    reason: "WaitingForEtcd",
  });
});

test("a bug report redacts the environment variables in the accepted spec", () => {
  const spec = { nodes: { podTemplate: { env: [{ name: "TOKEN", value: "hunter2" }] } } };
  expect(JSON.stringify(redactData(cluster(spec, spec)))).not.toContain("hunter2");
});

const limited = (spec: object, field: string, memory: unknown) =>
  withValueAt(spec, `${field}.podTemplate.resources.limits.memory`.split("."), memory) as object;

describe.each([
  ["nodes", "64Mi"],
  ["nodes", "512m"],
  ["manager", 512],
  ["etcd.managed", "16Mi"],
  ["backup", "32M"],
])("a memory limit for %s of %s", (field, memory) => {
  const message = expect.stringContaining(`spec.${field}.podTemplate.resources.limits.memory is ${memory},`);

  test("is refused when it is added to a running cluster, but a new node count in the same edit is applied", () => {
    const { plan, condition } = reconcile(settle(limited(SCALED, field, memory), GOOD));
    expect(condition("Stalled")).toMatchObject({ reason: "InvalidSpec", message });
    expect(plan.blueprint?.spec).toEqual(settle(SCALED, GOOD).spec);
  });

  test("is refused in a new cluster", () => {
    const { live, spec } = observe(limited(GOOD, field, memory));
    const { plan, condition } = reconcile({ live, spec, refused: [] });
    expect(condition("Stalled")).toMatchObject({ reason: "InvalidSpec", message });
    expect(plan.blueprint).toBeUndefined();
  });

  test("causes a warning instead of a refusal if an older operator version has already applied it", () => {
    for (const accepted of [limited(GOOD, field, memory), undefined]) {
      const { plan, condition } = reconcile(settle(limited(SCALED, field, memory), accepted));
      expect([plan.desired?.spec.nodes, condition("Stalled")]).toEqual([5, undefined]);
      expect(condition("MemoryAtRisk")).toMatchObject({ message });
    }
  });
});

test.each(["nodes", "manager", "etcd.managed", "backup"])(
  "a low memory limit is accepted with a MemoryLimitLow warning, and a limit of 0 means unlimited: %s",
  (field) => {
    const reasons = (memory: string) => {
      const { condition } = reconcile(settle(limited({ ...GOOD, nodes: {} }, field, memory), GOOD));
      return condition("Stalled")?.reason ?? condition("MemoryAtRisk")?.reason;
    };
    expect(["120Mi", "256Mi", "0"].map(reasons)).toEqual(["MemoryLimitLow", undefined, undefined]);
  },
);
