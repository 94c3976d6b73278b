/** Tests generated and kept passwords on a real API server. The operator has the chart's RBAC permissions. */

import { describe, expect, test } from "vitest";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { textsOf } from "../../../operator/controllers/tls/certificate-reader.ts";
import type { Secret } from "../../../operator/kube/secret-reader.ts";
import { listOwnSecrets } from "../../../operator/resources/child-names.ts";
import { hasHelm } from "../../chart/helm.ts";
import { base64 } from "../../support/operator/cluster-observations.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable, SMALL, secretWith } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, type OperatorPlace } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

const API = "pika.io/v1alpha1";
const GENERATED = "demo.orders.password";
const INSTANCE = "app.kubernetes.io/instance";
const KINDS = [
  ...["secrets", "configmaps", "services", "serviceaccounts", "pods", "persistentvolumeclaims"].map(
    (plural) => ["v1", plural] as const,
  ),
  ["apps/v1", "statefulsets"],
  ["policy/v1", "poddisruptionbudgets"],
  ["networking.k8s.io/v1", "networkpolicies"],
] as const;
const POLL = { timeout: 60_000 };

const orders = (name: string, spec: object = {}) => pikaTable(name, { tableName: "orders", slots: 1, ...spec });

function inspect(place: OperatorPlace) {
  const secret = async (name: string) =>
    (await place.list<KubeObject & Pick<Secret, "data">>("v1", "secrets")).find(
      ({ metadata }) => metadata.name === name,
    );
  return {
    secret,
    password: (name: string) => secret(name).then((found) => found && textsOf(found as Secret).password),
    /** The hashes that the node has for the table `orders`. */
    hashes: () =>
      [...(place.kubelet.topologies().get("demo-nodes-0")?.tables.values() ?? [])].find(({ name }) => name === "orders")
        ?.passwordHashes,
    remove: async (name: string) => {
      await place.api.delete(place.path(API, "pikatables", name));
      const list = async () => (await place.list(API, "pikatables")).map(({ metadata }) => metadata.name);
      await expect.poll(list, POLL).not.toContain(name);
    },
  };
}

describe.runIf(hasControlPlane() && hasHelm())("a table's password", { timeout: 240_000 }, () => {
  const ground = useGround();

  test("is generated, rotates, survives a rename and a restore in place, and is new for an empty table", async () => {
    const place = await ground.place();
    const operator = await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    const { secret, password, hashes, remove } = inspect(place);
    await place.apply([pikaCluster("demo", SMALL), orders("orders")]);
    expect((await place.ready("pikatables", "orders")).status).toMatchObject({
      generatedSecret: { name: GENERATED, inUse: true },
      binding: { name: "orders-connection" },
    });
    const first = (await password(GENERATED)) ?? "";
    expect(first).toMatch(/^[0-9a-f]{32}$/);
    expect([hashes(), await password("orders-connection")]).toEqual([[sha256(first)], first]);

    const data = { password: base64("second"), "password-previous": base64(first) };
    await place.api.patch(place.path("v1", "secrets", GENERATED), { data });
    await expect.poll(() => password("orders-connection"), POLL).toBe("second");
    const rotating = [sha256("second"), sha256(first)];
    expect(hashes()).toEqual(rotating);

    await remove("orders");
    await place.apply([orders("renamed", { deletionPolicy: "Delete" })]);
    await place.ready("pikatables", "renamed");
    expect([hashes(), await password("renamed-connection")]).toEqual([rotating, "second"]);

    await remove("renamed");
    await expect.poll(hashes, POLL).toBeUndefined();
    await place.apply([orders("restored", { deletionPolicy: "Delete", restore: { url: "s3://bucket" } })]);
    await expect.poll(hashes, POLL).toEqual(rotating);
    await expect.poll(async () => JSON.stringify(await place.list("batch/v1", "jobs")), POLL).toContain(GENERATED);

    await remove("restored");
    await place.apply([orders("empty", { connectionSecret: "" })]);
    expect((await place.ready("pikatables", "empty")).status?.binding).toBeUndefined();
    const third = (await password(GENERATED)) ?? "";
    expect([first, "second"]).not.toContain(third);
    expect(hashes()).toEqual([sha256(third)]);

    // The Secret follows the cluster's claims, even when no PikaTable declares its table.
    await remove("empty");
    const owners = async () => ((await secret(GENERATED))?.metadata.ownerReferences ?? []).length;
    expect(await owners()).toBe(0);
    await place.edit("pikaclusters", "demo", { spec: { deletionPolicy: "Delete" } });
    await expect.poll(owners, POLL).toBe(1);
    await place.edit("pikaclusters", "demo", { spec: { deletionPolicy: "Retain" } });
    await expect.poll(owners, POLL).toBe(0);
    await untilRest(operator);
  });

  test("is out of the reach of Argo CD's pruning, and its loss does not freeze the connection Secret's CA", async () => {
    const place = await ground.place();
    const operator = await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    const { secret, password } = inspect(place);
    const labels = { [INSTANCE]: "demo" };
    await place.apply([pikaCluster("demo", { ...SMALL, inheritedMetadata: { labels } }), orders("orders")]);
    await place.ready("pikatables", "orders");
    const listPrunable = async () => {
      const lists = await Promise.all(KINDS.map(([version, plural]) => place.list(version, plural)));
      const labelled = lists.flat().filter(({ metadata }) => metadata.labels?.[INSTANCE] === "demo");
      return labelled.filter(({ metadata }) => !metadata.ownerReferences?.length).map(({ metadata }) => metadata.name);
    };
    expect(await listPrunable()).toEqual([]);
    // As 0.8.0 has left them.
    for (const name of [GENERATED, "demo.tls-ca"])
      await place.api.patch(place.path("v1", "secrets", name), { metadata: { labels } });
    await expect.poll(listPrunable, POLL).toEqual([]);

    const kept = await password(GENERATED);
    const caOf = async (name: string) => (await secret(name))?.data?.["ca.crt"];
    const oldCa = await caOf("orders-connection");
    await place.api.delete(place.path("v1", "secrets", GENERATED));
    await place.until("pikatables", "orders", { type: "PasswordUnknown", status: "True" });
    await place.api.delete(place.path("v1", "secrets", "demo.tls-ca"));
    await expect.poll(() => caOf("demo-tls-clients"), POLL).not.toBe(oldCa);
    await expect.poll(() => caOf("orders-connection"), POLL).toBe(await caOf("demo-tls-clients"));
    expect(await password("orders-connection")).toBe(kept);
    await untilRest(operator);
  });

  test("stays when its field goes, and only `access: Open` removes it", async () => {
    const place = await ground.place();
    const values = { "rbac.secrets": "get" };
    await place.operator({ credentials: (await OperatorAccount.create(place, { values })).credentials });
    const { password, hashes, remove } = inspect(place);
    const edit = async (spec: object) => {
      await place.edit("pikatables", "orders", { spec });
      return conditionOf(await place.ready("pikatables", "orders"), "PasswordUnknown")?.status;
    };
    await place.apply([pikaCluster("demo", SMALL), secretWith("own", { k: "mine" }), orders("orders")]);
    await place.ready("pikatables", "orders");
    expect(await edit({ passwordSecretRef: { name: "own", key: "k" } })).toBeUndefined();
    // The generated Secret still exists, but its password has been replaced and must not return.
    expect(await edit({ passwordSecretRef: null })).toBe("True");
    expect([hashes(), await password("orders-connection")]).toEqual([[sha256("mine")], "mine"]);

    await remove("orders");
    await place.apply([orders("orders")]);
    expect(conditionOf(await place.ready("pikatables", "orders"), "PasswordUnknown")?.status).toBe("True");
    expect(hashes()).toEqual([sha256("mine")]);

    expect([await edit({ access: "Open" }), hashes()]).toEqual([undefined, []]);
    await edit({ access: null });
    expect(hashes()).toEqual([sha256((await password(GENERATED)) ?? "")]);
  });

  test("is not generated without the right to its Secret, and no other PikaTable can copy or replace it", async () => {
    const place = await ground.place();
    const named = (...names: string[]) => ({
      values: { "rbac.secrets": "named", "rbac.secretNames": [...listOwnSecrets("demo"), ...names] },
    });
    const account = await OperatorAccount.create(place, named());
    await place.operator({ credentials: account.credentials });
    const { secret, password, hashes } = inspect(place);
    await place.apply([pikaCluster("demo", SMALL), orders("orders")]);
    const waiting = await place.until("pikatables", "orders", {
      type: "Reconciling",
      status: "True",
      reason: "Forbidden",
    });
    expect([conditionOf(waiting, "Ready")?.message, hashes()]).toEqual([expect.stringContaining(GENERATED), undefined]);
    await account.grant(named(GENERATED, "orders-connection", "copy"));
    await place.ready("pikatables", "orders");
    const generated = await password(GENERATED);

    const from = (name: string) => ({ passwordSecretRef: { name, key: "password" }, connectionSecret: "copy" });
    for (const spec of [from(GENERATED), from("orders-connection"), { access: "Open", connectionSecret: GENERATED }]) {
      await place.apply([pikaTable("other", { slots: 1, ...spec })]);
      await place.until("pikatables", "other", { type: "Stalled", status: "True", reason: "InvalidSpec" });
      expect([await secret("copy"), await password(GENERATED)]).toEqual([undefined, generated]);
    }
  });
});
