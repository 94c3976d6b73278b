/** Tests whether `networkPolicy.clients` admits a namespace. */

import { expect, test } from "vitest";
import { judgeAdmission } from "../../../../../operator/controllers/delivery/core/client-admission.ts";

const labelled = (matchLabels: object) => ({ namespaceSelector: { matchLabels } });
const named = (name: string) => labelled({ "kubernetes.io/metadata.name": name });
const tier = (operator: string, values?: string[]) => ({
  namespaceSelector: { matchExpressions: [{ key: "tier", operator, values }] },
});
const BLOCK = { ipBlock: { cidr: "10.0.0.0/8" } };

test.each([
  [[], undefined, "Excluded"],
  [[{ podSelector: {} }], undefined, "Excluded"],
  [[{ namespaceSelector: {} }], undefined, "Admitted"],
  [[named("bank"), { ...named("shop"), podSelector: { matchLabels: { app: "a" } } }], undefined, "Admitted"],
  [[named("bank")], undefined, "Excluded"],
  [[named("bank"), BLOCK], undefined, "OnlyByAddress"],
  [[labelled({ tier: "web" }), BLOCK], undefined, "NeedsLabels"],
  [[labelled({ tier: "web", "kubernetes.io/metadata.name": "bank" })], undefined, "Excluded"],
  [[labelled({ tier: "web" })], { tier: "web" }, "Admitted"],
  [[labelled({ tier: "web", team: "a" })], { tier: "web" }, "Excluded"],
  [[tier("NotIn", ["web"])], {}, "Admitted"],
  [[tier("NotIn", ["web"])], { tier: "web" }, "Excluded"],
  [[tier("Exists")], {}, "Excluded"],
  [[tier("DoesNotExist")], {}, "Admitted"],
])("the clients %j and the namespace shop with the labels %j: %s", (clients, labels, admission) => {
  expect(judgeAdmission(clients, "databases", { name: "shop", labels })).toBe(admission);
});

test("a peer without a namespaceSelector admits the cluster's own namespace", () => {
  expect(judgeAdmission([{ podSelector: {} }], "databases", { name: "databases" })).toBe("Admitted");
});
