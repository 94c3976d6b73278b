import { expect, test } from "vitest";
import { tableSpec } from "../../../../operator/api/v1alpha1/pika-table.ts";
import { failOnSchema } from "../../../../operator/controllers/core/spec-fault.ts";

test.each<[string, object, RegExp]>([
  ["a top-level field", { later: 1 }, /^spec: .*"later"; the CRD comes from a newer operator: upgrade/],
  ["a nested field", { clusterRef: { name: "demo", zone: "a" } }, /^spec\.clusterRef: .*"zone"; /],
  ["an enum value", { clientRouting: "Auto" }, /^spec\.clientRouting: .*"Forward"\|"Redirect"\|"Standalone"; /],
])("an unknown part of a spec is reported with its path and the remedy: %s", (_, over, message) => {
  const parsed = tableSpec.safeParse({ clusterRef: { name: "demo" }, slots: 4, ...over });
  if (parsed.success) throw new Error("it is understood");
  expect(failOnSchema(parsed.error)).toMatchObject({ kind: "Fail", reason: "InvalidSpec" });
  expect(failOnSchema(parsed.error).message).toMatch(message);
});
