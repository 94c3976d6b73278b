import { expect, test } from "vitest";
import { findExceededQuota, type Quota } from "../../../../operator/controllers/core/quotas.ts";
import { chargeOfPod, type PodSpec, predictAdmission } from "../../../../operator/controllers/pods/core/pod-charge.ts";
import { nanosOf } from "../../../../operator/kube/core/quantity.ts";

const container = (memory: string, name = "node") => ({
  name,
  resources: { requests: { memory }, limits: { memory } },
});
const sidecar = (memory: string) => ({ ...container(memory), restartPolicy: "Always" });
const pod = (memory: string, more: object = {}) => chargeOfPod({ spec: { containers: [container(memory)], ...more } });
const quota = (resource: string, [used, hard]: readonly [string, string], spec = {}): Quota => ({
  metadata: { name: "team" },
  spec,
  status: { hard: { [resource]: hard }, used: { [resource]: used } },
});

test.each([
  ["the same memory", "1Gi", quota("limits.memory", ["3Gi", "3Gi"]), true],
  ["more than is left", "2Gi", quota("memory", ["3Gi", "3Gi"]), false],
  ["exactly what is left", "2Gi", quota("requests.memory", ["3Gi", "4096Mi"]), true],
  ["one byte more than is left", `${2 ** 31 + 1}`, quota("requests.memory", ["3Gi", "4096Mi"]), false],
  ["a quota that was lowered below its usage", "1Gi", quota("limits.memory", ["3Gi", "2Gi"]), false],
  ["a pod count at its limit", "1Gi", quota("pods", ["9", "9"]), true],
  ["an exceeded resource that it does not use", "1Gi", quota("requests.storage", ["9", "1"]), true],
])("a pod that replaces one of 1Gi, with %s", (_, memory, one, fits) => {
  expect(findExceededQuota([one], { added: pod(memory), freed: pod("1Gi") }) === undefined).toBe(fits);
});

test.each([
  ["In", "high", "high", true],
  ["In", "low", "high", false],
  ["NotIn", "high", "low", false],
  ["NotIn", "high", undefined, false],
  ["NotIn", undefined, "low", true],
  ["NotIn", "low", "high", true],
  ["Exists", undefined, "low", false],
  ["DoesNotExist", "low", undefined, false],
  ["DoesNotExist", undefined, "low", true],
])("under a full quota for PriorityClass %s [high], a pod goes from %s to %s: %s", (operator, from, to, fits) => {
  const matchExpressions = [{ scopeName: "PriorityClass", operator, values: ["high"] }];
  const full = quota("pods", ["3", "3"], { scopeSelector: { matchExpressions } });
  const replacement = { freed: pod("1Gi", { priorityClassName: from }), added: pod("1Gi", { priorityClassName: to }) };
  expect(findExceededQuota([full], replacement) === undefined).toBe(fits);
});

test.each([
  ["NotBestEffort", false],
  ["BestEffort", true],
  ["NotTerminating", true],
  ["VolumeAttributesClass", true],
])("under a full quota with the scope %s, a pod gets its first requests: %s", (scope, fits) => {
  const full = quota("pods", ["3", "3"], { scopes: [scope] });
  expect(findExceededQuota([full], { freed: pod("0"), added: pod("1Gi") }) === undefined).toBe(fits);
});

test.each([
  ["the sum of its containers", { containers: [container("2Gi"), container("2Gi")] }, "4Gi"],
  ["its largest init container", { initContainers: [container("4Gi"), container("2Gi")] }, "4Gi"],
  ["its native sidecars", { initContainers: [sidecar("1Gi"), sidecar("2Gi")] }, "4Gi"],
  ["a sidecar beside a later init container", { initContainers: [sidecar("1Gi"), container("4Gi")] }, "5Gi"],
  ["no sidecar beside an earlier init container", { initContainers: [container("4Gi"), sidecar("1Gi")] }, "4Gi"],
  ["its overhead", { overhead: { memory: "1Gi" } }, "2Gi"],
])("a pod counts with %s", (_, more, memory) => {
  expect(pod("1Gi", more).amounts.get("limits.memory")).toBe(nanosOf(memory));
});

test("a new pod inherits what admission added to the old one, but not what the old template had", () => {
  const sent = { "f:spec": { "f:containers": { 'k:{"name":"node"}': {}, 'k:{"name":"removed"}': {} } } };
  const old = {
    metadata: { managedFields: [{ fieldsV1: sent }] },
    spec: {
      containers: [container("1Gi"), container("8Gi", "removed"), container("2Gi", "mesh")],
      runtimeClassName: "kata",
      overhead: { memory: "4Gi" },
      priorityClassName: "usual",
    },
  };
  const wanted: PodSpec = { containers: [{ name: "node" }], runtimeClassName: "kata" };
  const spec = predictAdmission(wanted, old, [{ type: "Container", defaultRequest: { memory: "16Gi" } }]);
  const charge = spec && chargeOfPod({ spec });
  expect([charge?.amounts.get("memory"), charge?.scopes.PriorityClass]).toEqual([nanosOf("22Gi"), ["usual"]]);
  expect(predictAdmission({ ...wanted, runtimeClassName: "other" }, old, [])).toBeUndefined();
});
