/** The password of a table without `passwordSecretRef`. test/kube/operator/passwords.test.ts follows it through a table's life. */

import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { listBindings } from "../../../../../operator/controllers/table/core/plan-binding.ts";
import { mayUseGenerated, planPassword } from "../../../../../operator/controllers/table/core/plan-password.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type { TableObservation } from "../../../../../operator/controllers/table/core/table-observation.ts";
import { base64, CLUSTER_ID, hashPassword, leads } from "../../../../support/operator/cluster-observations.ts";
import { seeTable, type TableScene } from "../../../../support/operator/table-observations.ts";

const IN_USE = { status: { generatedSecret: { name: "demo.orders.password", inUse: true } } };
const RESTORE = { url: "s3://bucket" };

const plan = (observation: TableObservation) => planTable(observation, hashPassword);

/** The managers have the table with these passwords, from an earlier generation of the PikaTable. */
function stored(...passwords: string[]): { readonly known: TableReply } {
  const { desired } = plan(seeTable({}));
  const spec = { ...desired?.spec, passwordHashes: passwords.map(hashPassword) };
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const known = { ...desired, name: "orders", generation: 1, spec, slots, isReady: true, findings: [] };
  return { known: known as unknown as TableReply };
}

function secretFor(uid: string, clusterId: string = CLUSTER_ID) {
  const annotations = { "pika.io/generated-for": uid, "pika.io/cluster-id": clusterId };
  return { metadata: { name: "demo.orders.password", annotations }, data: { password: base64("old") } };
}

function withManagerStatus(observation: TableObservation, over: object): TableObservation {
  const manager = { ...observation.manager, status: { ...leads(3).status, ...over } };
  return { ...observation, manager };
}

const RENEW = { kind: "Write", isRenewed: true };

test.each<[string, object, TableScene, Parameters<typeof planPassword>[1], object]>([
  ["a new table gets a password", {}, {}, undefined, RENEW],
  ["a retried creation keeps it", {}, {}, secretFor("uid"), { kind: "Use" }],
  ["a reserved Secret is filled", {}, {}, { metadata: secretFor("uid").metadata }, RENEW],
  ["an empty table in a new cluster gets another", {}, IN_USE, secretFor("uid", "earlier"), RENEW],
  ["a restore in place keeps it", { restore: RESTORE }, {}, secretFor("earlier"), { kind: "Write", isRenewed: false }],
  ["a copy of another table gets another", { restore: { ...RESTORE, table: "b" } }, {}, secretFor("earlier"), RENEW],
  ["a foreign Secret is not used", {}, {}, { metadata: {} }, { blocker: { reason: "FieldConflict" } }],
  ["an adopted table uses the Secret with its password", {}, stored("old"), secretFor("earlier"), { kind: "Use" }],
  ["a stale Secret is not used", {}, stored("own"), secretFor("uid"), { kind: "Keep" }],
  ["an edited Secret is used", {}, { ...stored("own"), ...IN_USE }, secretFor("uid"), { kind: "Use" }],
  ["a deleted Secret is not generated again", {}, { ...stored("old"), ...IN_USE }, undefined, { kind: "Keep" }],
])("%s", (_, spec, scene, secret, step) => {
  expect(planPassword(seeTable(spec, scene), secret, hashPassword)).toMatchObject(step);
});

test("no password is generated before the managers have heard a node, which may still have the table", () => {
  const observation = withManagerStatus(seeTable({}), { isSettling: true });
  for (const secret of [undefined, secretFor("earlier")])
    expect(planPassword(observation, secret, hashPassword).kind).toBe("Wait");
});

test("an existing open table gets neither a password nor a connection Secret", () => {
  const observation = seeTable({}, stored());
  expect([mayUseGenerated(observation), listBindings(observation, plan(observation))]).toEqual([false, []]);
});

test("a new standby needs a password or `access: Open`, and an existing one does not", () => {
  const spec = { replicaOf: RESTORE };
  expect(mayUseGenerated(seeTable(spec))).toBe(false);
  expect(plan(seeTable(spec))).toMatchObject({ desired: undefined, blocker: { reason: "InvalidSpec" } });
  const { desired } = plan(seeTable({ ...spec, access: "Open" }));
  const known = { ...stored().known, spec: desired?.spec, standby: { state: "Following" } } as TableReply;
  expect(plan(seeTable(spec, { known })).desired).toBeDefined();
});

test("managers of 0.7.0 get the stored hashes of a kept password, and none only with `access: Open`", () => {
  const sentTo = (spec: object, known: TableReply) =>
    plan(withManagerStatus(seeTable(spec, { known }), { featureLevel: 7, maxFeatureLevel: 7 })).desired?.spec;
  const { known } = stored("own");
  expect(sentTo({}, known)?.passwordHashes).toEqual([hashPassword("own")]);
  expect(sentTo({ access: "Open" }, { ...known, generation: 2 })?.passwordHashes).toEqual([]);
});
