/** Tests connection Secrets for other namespaces on a real API server, with the chart's RBAC permissions. */

import { randomBytes } from "node:crypto";
import { describe, expect, test } from "vitest";
import { textsOf } from "../../../operator/controllers/tls/certificate-reader.ts";
import type { Secret } from "../../../operator/kube/secret-reader.ts";
import { hasHelm } from "../../chart/helm.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable, SMALL, secretWith } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, type OperatorPlace } from "../ground/operator-ground.ts";

const RBAC = "rbac.authorization.k8s.io/v1";
const FROM = "pika.io/connection-from";

function becomes(read: () => unknown, value: unknown): Promise<void> {
  return expect.poll(read, { timeout: 60_000, interval: 200 }).toEqual(value);
}

/** A team's namespace, as the team uses it. */
class Team {
  readonly namespace = `team-${randomBytes(4).toString("hex")}`;
  readonly #place: OperatorPlace;

  constructor(place: OperatorPlace) {
    this.#place = place;
  }

  async create(labels: object = {}): Promise<this> {
    await this.#place.api.post("/api/v1/namespaces", { metadata: { name: this.namespace, labels } });
    return this;
  }

  target(name: string) {
    return { namespace: this.namespace, name };
  }

  path(name: string): string {
    return `/api/v1/namespaces/${this.namespace}/secrets/${name}`;
  }

  /** Applies the team's manifest of a Secret. `login` is `<table>` or `<table>/<user>`. */
  async ask(name: string, login: string | undefined, texts: Readonly<Record<string, string>> = {}): Promise<void> {
    const annotations = login === undefined ? {} : { [FROM]: `${this.#place.namespace}/demo/${login}` };
    await this.#place.api.apply(
      this.path(name),
      { ...secretWith(name, texts), metadata: { name, annotations } },
      "team",
    );
  }

  async read(name: string) {
    return textsOf(await this.#place.api.get<Secret>(this.path(name)));
  }

  async grant(verbs: readonly string[]): Promise<void> {
    const { api, namespace } = this.#place;
    const root = `/apis/${RBAC}/namespaces/${this.namespace}`;
    const metadata = { name: "pika" };
    const rules = [{ apiGroups: [""], resources: ["secrets"], resourceNames: ["orders"], verbs }];
    await api.apply(`${root}/roles/pika`, { apiVersion: RBAC, kind: "Role", metadata, rules });
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: "pika" };
    const subjects = [{ kind: "ServiceAccount", name: "operator", namespace }];
    await api.apply(`${root}/rolebindings/pika`, {
      apiVersion: RBAC,
      kind: "RoleBinding",
      metadata,
      roleRef,
      subjects,
    });
  }
}

async function untilDelivery(place: OperatorPlace, reason: string, table = "orders"): Promise<string> {
  const status = ["Delivered", "NotEmptied"].includes(reason) ? "True" : "False";
  const found = await place.until("pikatables", table, { type: "SecretsDelivered", status, reason });
  return conditionOf(found, "SecretsDelivered")?.message ?? "";
}

const readOwn = async (place: OperatorPlace, name: string) =>
  textsOf(await place.api.get<Secret>(place.path("v1", "secrets", name)));
const listTables = async (place: OperatorPlace) =>
  (await place.list("pika.io/v1alpha1", "pikatables")).map(({ metadata }) => metadata.name);
const deleteTable = (place: OperatorPlace, name: string) =>
  place.api.delete(place.path("pika.io/v1alpha1", "pikatables", name));

describe.runIf(hasControlPlane() && hasHelm())("Secrets in other namespaces", { timeout: 240_000 }, () => {
  const ground = useGround();

  test("a Secret holds the current login while both sides consent, and keeps the team's own keys", async () => {
    const place = await ground.place({ isPatient: true });
    const team = await new Team(place).create({ tier: "web" });
    const operator = await place.operator({ alsoWatches: [team.namespace] });
    const deliverTo = [team.target("orders")];
    const reader = { name: "reader", rules: "+@read ~*", deliverTo: [team.target("reader")] };
    const users = [{ ...reader, passwordSecretRef: { name: "reader", key: "k" } }];
    const admit = (tier: string) => ({
      networkPolicy: { clients: [{ namespaceSelector: { matchLabels: { tier } } }] },
    });
    await place.apply([
      pikaCluster("demo", { ...SMALL, ...admit("web") }),
      secretWith("reader", { k: "r" }),
      pikaTable("orders", { slots: 1, deliverTo, users }),
    ]);
    await place.ready("pikatables", "orders");
    expect(await untilDelivery(place, "NotRequested")).toContain(`${FROM}=${place.namespace}/demo/orders/reader`);
    expect(operator.writes().filter((write) => write.includes(team.namespace))).toEqual([]);

    await team.ask("orders", "orders", { own: "1" });
    await team.ask("reader", "orders/reader");
    expect(await untilDelivery(place, "PasswordNotShared")).toContain("pika.io/password-of=demo/orders");
    expect(await team.read("reader")).toEqual({});
    const annotations = { "pika.io/password-of": "demo/other, demo/orders" };
    await place.api.patch(place.path("v1", "secrets", "reader"), { metadata: { annotations } });
    await untilDelivery(place, "Delivered");
    expect(await team.read("reader")).toMatchObject({ username: "orders_reader", password: "r" });
    const connection = await readOwn(place, "orders-connection");
    expect(await team.read("orders")).toMatchObject({ ...connection, own: "1" });

    // The team's sync changes nothing.
    const before = await place.api.get<Secret>(team.path("orders"));
    await team.ask("orders", "orders", { own: "1" });
    expect((await place.api.get<Secret>(team.path("orders"))).data).toEqual(before.data);

    await place.api.patch(place.path("v1", "secrets", "demo.orders.password"), { stringData: { password: "new" } });
    await becomes(async () => (await team.read("orders")).password, "new");

    // Without its Secret, the operator makes a new CA for clients.
    const { "ca.crt": ca } = await team.read("orders");
    expect(ca).toContain("BEGIN CERTIFICATE");
    await place.api.delete(place.path("v1", "secrets", "demo.tls-ca"));
    await expect.poll(async () => (await team.read("orders"))["ca.crt"], { timeout: 60_000 }).not.toBe(ca);
    await becomes(
      async () => (await team.read("orders"))["ca.crt"],
      (await readOwn(place, "demo-tls-clients"))["ca.crt"],
    );

    await place.edit("pikaclusters", "demo", { spec: admit("batch") });
    expect(await untilDelivery(place, "BlockedByNetworkPolicy")).toContain(`excludes the namespace ${team.namespace}`);

    // The edit names a Secret of another application.
    await place.apply([secretWith("postgres", { k: "unrelated" })]);
    const spec = { users: [{ ...reader, passwordSecretRef: { name: "postgres", key: "k" } }] };
    await place.edit("pikatables", "orders", { spec });
    await untilDelivery(place, "PasswordNotShared");
    expect(await team.read("reader")).toEqual({});

    await team.ask("orders", undefined, { own: "1" });
    await untilDelivery(place, "NotRequested");
    expect(await team.read("orders")).toEqual({ own: "1" });
  });

  test("only the table's owner fills a Secret, a rename leaves no gap, and an absent operator empties it later", async () => {
    const place = await ground.place({ isPatient: true });
    const team = await new Team(place).create();
    const first = await place.operator();
    const [kept, dropped, extra] = [team.target("kept"), team.target("dropped"), team.target("extra")];
    for (const { name } of [kept, dropped, extra]) await team.ask(name, "orders");
    await place.apply([pikaCluster("demo", SMALL), pikaTable("orders", { slots: 1, deliverTo: [kept, dropped] })]);
    await untilDelivery(place, "Delivered");
    const filled = await place.api.get<Secret>(team.path("kept"));

    await place.apply([
      pikaTable("other", { slots: 1, deliverTo: [extra] }),
      pikaTable("renamed", { slots: 1, tableName: "orders", deliverTo: [kept, extra] }),
    ]);
    await untilDelivery(place, "NotRequested", "other");
    const recorded = async () => (await place.custom("pikatables", "renamed")).status?.deliveries;
    await becomes(recorded, [kept, extra]);
    const pending = () => untilDelivery(place, "Pending", "renamed");
    await becomes(
      pending,
      expect.stringContaining("extra: the cluster does not have this password from this PikaTable"),
    );
    expect(await team.read("extra")).toEqual({});

    await deleteTable(place, "orders");
    await untilDelivery(place, "Delivered", "renamed");
    expect(await team.read("dropped")).toEqual({});
    expect(await place.api.get(team.path("kept"))).toEqual(filled);

    await first.stop();
    await place.edit("pikatables", "renamed", { spec: { deliverTo: [kept] } });
    await deleteTable(place, "renamed");
    await place.operator();
    await becomes(() => listTables(place), ["other"]);
    expect([await team.read("kept"), await team.read("extra")]).toEqual([{}, {}]);
  });

  test("an operator with few rights names the missing one, works with a team's Role, and lets go with the cluster", async () => {
    const place = await ground.place({ isPatient: true });
    const team = await new Team(place).create();
    const { credentials } = await OperatorAccount.create(place, { values: { "rbac.secrets": "get" } });
    await place.operator({ credentials });
    const deliverTo = [team.target("orders")];
    await team.ask("orders", "orders");
    await place.apply([pikaCluster("demo", SMALL), pikaTable("orders", { slots: 1, deliverTo })]);
    await place.ready("pikatables", "orders");
    expect(await untilDelivery(place, "Forbidden")).toMatch(/needs get and patch.*operator.*cannot get/);
    await team.grant(["get", "patch"]);
    await untilDelivery(place, "Delivered");

    await place.api.patch(place.path("v1", "secrets", "demo.orders.password"), { stringData: { password: "new" } });
    await becomes(async () => (await team.read("orders")).password, "new");

    await team.grant(["get"]);
    await place.edit("pikatables", "orders", { spec: { deliverTo: null } });
    expect(await untilDelivery(place, "NotEmptied")).toContain("cannot patch");
    await team.grant(["get", "patch"]);
    await becomes(() => team.read("orders"), {});
    const finalizers = async () => (await place.custom("pikatables", "orders")).metadata.finalizers;
    await becomes(finalizers, undefined);

    await place.edit("pikatables", "orders", { spec: { deliverTo } });
    await untilDelivery(place, "Delivered");
    expect(await finalizers()).toEqual(["pika.io/table"]);
    await place.api.delete(place.path("pika.io/v1alpha1", "pikaclusters", "demo"));
    await becomes(finalizers, undefined);
    expect(await team.read("orders")).toEqual({});
  });
});
