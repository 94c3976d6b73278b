import { expect, test } from "vitest";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { base64, hashPassword, leads, observe, settings } from "../../../../support/operator/cluster-observations.ts";

const fresh = { clusterId: "", clusterSecret: "", adminSecret: "" };
const plan = (observation: ClusterObservation) => planCluster({ observation, settings, fresh, hashPassword });

const generated = (previous: string) => observe({}, { manager: leads(3), previousAdminSecret: base64(previous) });
const given = (previous: string) => {
  const userSecrets = new Map([["root", { k: base64("password of admin"), "k-previous": base64(previous) }]]);
  return observe({ auth: { adminSecretRef: { name: "root", key: "k" } } }, { manager: leads(3), userSecrets });
};

test.each([
  ["generated", generated],
  ["user-provided", given],
])("the managers get both the current and the previous password from the %s admin Secret", (_, see) => {
  expect(plan(see("")).desired).toBeUndefined();
  const { desired } = plan(see("old"));
  expect(desired?.spec.adminPasswordHashes).toEqual(["hash of password of admin", "hash of old"]);
  const known = leads(3);
  const manager = { ...known, cluster: { ...known.cluster, spec: desired?.spec ?? null } };
  expect(plan({ ...see("old"), manager }).desired).toBeUndefined();
  expect(plan({ ...see(""), manager }).desired?.spec.adminPasswordHashes).toEqual(["hash of password of admin"]);
  const torn = plan(see("old\n"));
  expect([torn.desired, chooseBlocker(torn.outcomes)?.message]).toEqual([
    undefined,
    expect.stringMatching(/-previous in Secret .* has a line break/),
  ]);
});
