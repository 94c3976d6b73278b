/** Tests what a team's Secret gets. test/kube/operator/deliveries.test.ts covers the consent and the requests. */

import { expect, test } from "vitest";
import { planDelivery } from "../../../../../operator/controllers/delivery/core/plan-delivery.ts";
import {
  findConsentFault,
  planEmptying,
  type SecretChanges,
} from "../../../../../operator/controllers/delivery/core/team-secret.ts";
import type { Login } from "../../../../../operator/controllers/table/core/plan-binding.ts";
import type { TableObservation } from "../../../../../operator/controllers/table/core/table-observation.ts";
import { seeTable } from "../../../../support/operator/table-observations.ts";

type Texts = Readonly<Record<string, string>>;

const SOURCE = "team/demo/orders";

interface Scene {
  readonly texts?: Texts;
  readonly source?: string;
  readonly ca?: string;
  /** The annotation `pika.io/password-of` of the password's Secret. */
  readonly owners?: string;
  readonly login?: Partial<Login>;
  readonly observation?: Partial<TableObservation>;
}

function apply(texts: Texts, changes: SecretChanges): Texts {
  return Object.fromEntries(Object.entries({ ...texts, ...changes }).filter(([, text]) => text !== null)) as Texts;
}

function deliver({ texts = {}, source = SOURCE, ca, owners = "demo/orders", ...over }: Scene = {}) {
  const ref = { name: "given", key: "k" };
  const login = { user: undefined, login: "orders", ref, passwords: ["p"], isSpreading: false, ...over.login };
  const passwordOwners = new Map([[login.ref?.name ?? "", owners]]);
  const observation = { ...seeTable({}), passwordOwners, ...over.observation };
  const { changes, fault } = planDelivery(observation, login, { secret: { metadata: {}, texts }, source, ca });
  return { changes, fault, texts: apply(texts, changes) };
}

const empty = (texts: Texts, source = SOURCE) => apply(texts, planEmptying({ metadata: {}, texts }, source));

test("a table's editor cannot tell a missing Secret from one that does not ask for the login", () => {
  const missing = findConsentFault(undefined, SOURCE);
  expect(missing).toEqual({ reason: "NotRequested", message: expect.stringContaining(`connection-from=${SOURCE}`) });
  for (const annotations of [{}, { "pika.io/connection-from": "team/demo/other" }]) {
    expect(findConsentFault({ metadata: { annotations }, texts: {} }, SOURCE)).toEqual(missing);
  }
});

test("a filled Secret is not written again, and an edited value is repaired", () => {
  const { texts, fault } = deliver();
  expect([fault, texts.uri]).toEqual([undefined, "redis://orders:p@demo.team.svc.cluster.local:6379"]);
  expect(deliver({ texts }).changes).toEqual({});
  expect(deliver({ texts: { ...texts, port: "1" } }).changes).toEqual({ port: "6379" });
});

test("a new CA replaces the old one, and its keys go with TLS", () => {
  const { texts } = deliver({ ca: "old" });
  expect(deliver({ texts, ca: "new" }).changes).toEqual({ "ca.crt": "new", certificates: "new" });
  expect(deliver({ texts }).texts).toEqual(deliver().texts);
});

test("the team's own keys are neither overwritten nor removed", () => {
  const own = { password: "theirs", other: "1" };
  const { texts, fault } = deliver({ texts: own });
  expect(texts).toMatchObject({ ...own, username: "orders" });
  expect(fault).toEqual({ reason: "FieldConflict", message: expect.stringMatching(/remove password$/) });
  expect(empty(texts)).toEqual(own);
});

test("a login replaces another, whose table then leaves the Secret alone", () => {
  const first = deliver({ source: "team/demo/other", ca: "ca", login: { login: "other" } });
  const { texts } = deliver({ texts: first.texts });
  expect(texts).toEqual(deliver().texts);
  expect(empty(texts, "team/demo/other")).toEqual(texts);
});

test.each<[string, Scene]>([
  ["has no annotation", { owners: "" }],
  ["is another table's", { owners: "demo/orders-2,other/orders" }],
  ["is the administrator's", { login: { ref: { name: "demo-admin", key: "password" } } }],
  ["is another table's generated one", { login: { ref: { name: "demo.other.password", key: "password" } } }],
  [
    "is a user's, beside a generated password",
    { owners: "", login: { user: "ann" }, observation: { isPasswordGenerated: true } },
  ],
])("a password is withheld, and the earlier one removed, if its Secret %s", (_, scene) => {
  expect(deliver({ ...scene, texts: deliver().texts })).toEqual({
    changes: expect.anything(),
    fault: expect.objectContaining({ reason: "PasswordNotShared" }),
    texts: {},
  });
});

test.each<[string, Scene]>([
  ["a generated password", { observation: { isPasswordGenerated: true } }],
  ["an open table", { login: { ref: undefined, passwords: [] } }],
])("%s needs no annotation", (_, scene) => {
  expect(deliver({ ...scene, owners: "" })).toMatchObject({ fault: undefined, texts: { username: "orders" } });
});

test("a Secret keeps its password until the cluster has the new one on every node", () => {
  const { texts } = deliver();
  const unstored = deliver({ texts, login: { passwords: undefined } });
  expect([unstored.changes, unstored.fault?.reason]).toEqual([{}, "Pending"]);
  const rotate = (passwords: string[], isSpreading: boolean) =>
    deliver({ texts, login: { passwords, isSpreading } }).texts.password;
  expect([rotate(["q", "p"], true), rotate(["q", "p"], false), rotate(["q"], true)]).toEqual(["p", "q", "q"]);
});

test("while the password is unknown, a filled Secret gets a new CA, and no other Secret gets anything", () => {
  const unknown = { ca: "new", login: { passwords: undefined } };
  const { texts } = deliver({ ca: "old" });
  expect(deliver({ ...unknown, texts }).changes).toEqual({ "ca.crt": "new", certificates: "new" });
  expect(deliver({ ...unknown, texts: deliver().texts }).texts).toEqual(deliver({ ca: "new" }).texts);
  const withOwnPassword = deliver({ texts: { password: "theirs" } }).texts;
  const ofOtherCluster = deliver({ source: "team/other/orders" }).texts;
  for (const other of [{}, withOwnPassword, ofOtherCluster])
    expect(deliver({ ...unknown, texts: other }).changes).toEqual({});
});
