import { describe, expect, test } from "vitest";
import { affinityOf } from "../../../operator/resources/affinity.ts";

const inA = { key: "topology.kubernetes.io/zone", operator: "In", values: ["a"] };
const onSsd = { key: "disk", operator: "In", values: ["ssd"] };
const onArm = { key: "kubernetes.io/arch", operator: "In", values: ["arm64"] };

function nodeAffinityOf(nodeAffinity: unknown): unknown {
  return affinityOf("demo", { role: "node", zone: "a", affinity: { nodeAffinity } }).nodeAffinity;
}

const required = (...nodeSelectorTerms: readonly unknown[]) => ({
  requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms },
});

describe("the user's affinity", () => {
  test("is used unchanged if there are no zones", () => {
    const affinity = { nodeAffinity: required({ matchExpressions: [onSsd] }) };
    expect(affinityOf("demo", { role: "etcd", affinity })).toEqual(affinity);
  });

  test("replaces the default pod anti-affinity, and keeps the zone requirement", () => {
    const podAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [] };
    expect(affinityOf("demo", { role: "node", zone: "a", affinity: { podAffinity } })).toEqual({
      podAffinity,
      nodeAffinity: required({ matchExpressions: [inA] }),
    });
  });

  test("gets the zone requirement added to each of its nodeSelectorTerms", () => {
    const byName = { matchFields: [{ key: "metadata.name", operator: "In", values: ["n1"] }] };
    const preferred = [{ weight: 1, preference: { matchExpressions: [onArm] } }];
    expect(
      nodeAffinityOf({
        ...required({ matchExpressions: [onSsd] }, byName),
        preferredDuringSchedulingIgnoredDuringExecution: preferred,
      }),
    ).toEqual({
      ...required({ matchExpressions: [onSsd, inA] }, { ...byName, matchExpressions: [inA] }),
      preferredDuringSchedulingIgnoredDuringExecution: preferred,
    });
    expect(nodeAffinityOf({ preferredDuringSchedulingIgnoredDuringExecution: preferred })).toEqual({
      ...required({ matchExpressions: [inA] }),
      preferredDuringSchedulingIgnoredDuringExecution: preferred,
    });
  });

  test.each([
    ["nodeAffinity is a string", "none"],
    [
      "nodeSelectorTerms is not a list",
      { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: "all" } },
    ],
    ["nodeSelectorTerms is missing", { requiredDuringSchedulingIgnoredDuringExecution: {} }],
    ["a term is a string", required("all")],
    ["matchExpressions is not a list", required({ matchExpressions: "all" })],
  ])("is left unchanged if it is malformed, so that the API server rejects it: %s", (_, nodeAffinity) => {
    expect(nodeAffinityOf(nodeAffinity)).toEqual(nodeAffinity);
  });
});
