/** Tests users, their Secrets, quotas and cert-manager Certificates on a real API server, with the chart's RBAC permissions. */

import { describe, expect, test } from "vitest";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { textsOf } from "../../../operator/controllers/tls/certificate-reader.ts";
import { listOwnSecrets } from "../../../operator/resources/child-names.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaResource, pikaTable, SMALL, secretWith } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { type Custom, conditionOf, type OperatorPlace, readExample } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

const CERTIFICATE_CRD = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/certificates.cert-manager.io";

/** A minimal stand-in for cert-manager's CRD, which is enough to store a Certificate and its status. */
const CERTIFICATE_DEFINITION = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "certificates.cert-manager.io" },
  spec: {
    group: "cert-manager.io",
    scope: "Namespaced",
    names: { kind: "Certificate", plural: "certificates" },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        subresources: { status: {} },
        schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
      },
    ],
  },
};

const user = (name: string, rules = "+@read ~*") => ({
  name,
  rules,
  passwordSecretRef: { name, key: "k" },
  connectionSecret: `${name}-app`,
});

async function readSecret(place: OperatorPlace, name: string) {
  const found = (await place.list("v1", "secrets")).find(({ metadata }) => metadata.name === name);
  return found && textsOf(found as never);
}

/** Polls until `read` returns `value`. */
function becomes(read: () => unknown, value: unknown): Promise<void> {
  return expect.poll(read, { timeout: 60_000, interval: 100 }).toEqual(value);
}

describe.runIf(hasControlPlane())("users and certificates", () => {
  const ground = useGround();

  test("the users in spec.users reach the nodes, get connection Secrets, and can be removed", async () => {
    const place = await ground.place();
    const { credentials } = await OperatorAccount.create(place);
    const operator = await place.operator({ credentials });
    const topology = () => place.kubelet.topologies().get("demo-nodes-0");
    const table = () => [...(topology()?.tables.values() ?? [])].find(({ name }) => name === "orders");
    const hashes = () => Object.fromEntries(table()?.users?.map((each) => [each.name, each.passwordHashes]) ?? []);
    const login = async (name: string) => (await readSecret(place, name))?.uri?.replace(/@.*/, "");
    const spec = {
      clusterRef: { name: "demo" },
      slots: 1,
      passwordSecretRef: { name: "orders", key: "k" },
      connectionSecret: "app",
    };
    await place.apply([
      ...[secretWith("orders", { k: "t" }), secretWith("ann", { k: "a" }), secretWith("bob", { k: "b" })],
      pikaCluster("demo", SMALL),
      pikaResource("PikaTable", "orders", {
        ...spec,
        users: [user("ann"), { ...user("bob"), readFrom: "Local" }],
        quota: { maxBytes: "1G" },
        clientRouting: "Standalone",
      }),
    ]);
    const { status } = await place.ready("pikatables", "orders");
    expect(status).toMatchObject({
      binding: { name: "app" },
      userBindings: [{ name: "ann-app" }, { name: "bob-app" }],
    });
    expect(table()).toMatchObject({ quota: { maxBytes: 1e9 }, clientRouting: "Standalone" });
    expect([hashes(), await login("bob-app")]).toEqual([
      { ann: [sha256("a")], bob: [sha256("b")] },
      "rediss://orders_bob:b",
    ]);

    await place.apply([
      secretWith("ann", { k: "a2", "k-previous": "a" }),
      secretWith("orders", { k: "t2", "k-previous": "t" }),
    ]);
    await becomes(() => login("ann-app"), "rediss://orders_ann:a2");
    expect((await readSecret(place, "ann-app"))?.["combined-password"]).toBe("pika~orders_ann~a2");
    expect(table()?.users?.map(({ readFrom }) => readFrom)).toEqual([undefined, "Local"]);
    expect(hashes().ann).toEqual([sha256("a2"), sha256("a")]);
    await becomes(() => login("app"), "rediss://orders:t2");
    expect(table()?.passwordHashes).toEqual([sha256("t2"), sha256("t")]);
    const { password = "" } = (await readSecret(place, "demo-admin")) ?? {};
    await place.api.patch(place.path("v1", "secrets", "demo-admin"), {
      stringData: { password: "root", "password-previous": password },
    });
    await becomes(() => topology()?.adminPasswordHashes, [sha256("root"), sha256(password)]);

    await place.api.delete(place.path("v1", "secrets", "ann"));
    await place.until("pikatables", "orders", { type: "FieldsRefused", status: "True", reason: "SecretNotFound" });
    await place.edit("pikatables", "orders", { spec: { users: [user("ann", "+nosuch")] } });
    const refused = await place.until("pikatables", "orders", {
      type: "Stalled",
      status: "True",
      reason: "InvalidSpec",
    });
    expect(conditionOf(refused, "FieldsRefused")?.message).toMatch(
      /^spec.users\[0\].rules: .*\nspec.users\[0\].passwordSecretRef: /,
    );
    await becomes(hashes, { ann: [sha256("a2"), sha256("a")] });
    expect([await login("bob-app"), await login("ann-app")]).toEqual([undefined, "rediss://orders_ann:a2"]);
    expect(refused.status?.userBindings).toEqual([{ name: "ann-app" }]);
    await becomes(
      async () =>
        /"reason":"InvalidSpec","message":"spec.users\[0\].rules/.test(
          JSON.stringify(await place.list("v1", "events")),
        ),
      true,
    );
    const events = async () => JSON.stringify(await place.list("v1", "events"));
    await expect.poll(events).toMatch(/"reason":"UsersChanged","message":"[^"]*removed user bob/);
    expect(await events()).not.toContain(sha256("a2"));
    await untilRest(operator);
    expect((await readSecret(place, "demo-admin"))?.["password-previous"]).toBe(password);
  }, 240_000);

  test("a quota that would evict most of a table waits for a confirming annotation, and the eviction emits an event", async () => {
    const place = await ground.place();
    await place.operator();
    place.kubelet.load = (topology) => {
      const tables = [...(topology?.tables.values() ?? [])];
      const state = { isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 7 };
      return {
        tables: tables.map(({ id }) => [id, 1000, 2 ** 32]),
        quotas: tables.flatMap(({ id, quota }) => (quota?.maxBytes ? [{ table: id, ...state }] : [])),
      };
    };
    const quotaOf = () => [...(place.kubelet.topologies().get("demo-nodes-0")?.tables.values() ?? [])][0]?.quota;
    await place.apply([
      pikaCluster("demo", { ...SMALL, nodes: { replicas: 1, storage: { size: "1.5Gi" } } }),
      pikaTable("orders", { slots: 1 }),
    ]);
    await place.ready("pikatables", "orders");
    const quota = { maxBytes: "1.5Gi", evictionPolicy: "allkeys-lru", maxOpsPerSecond: 9 };
    await place.edit("pikatables", "orders", { spec: { quota } });
    await place.until("pikatables", "orders", { type: "Ready", status: "False", reason: "EvictionNotConfirmed" });
    await becomes(quotaOf, { maxOpsPerSecond: 9 });
    await place.edit("pikatables", "orders", { metadata: { annotations: { "pika.io/confirm-eviction": "1.5Gi" } } });
    await becomes(quotaOf, { ...quota, maxBytes: 1.5 * 2 ** 30 });
    await becomes(
      async () =>
        JSON.stringify(await place.list("v1", "events"))
          .match(/(?<="reason":")Eviction\w+/g)
          ?.toSorted(),
      ["EvictionNotConfirmed", "EvictionStarted"],
    );
  }, 240_000);

  test("invalid fields in a cluster's spec block neither its valid changes nor the removal of a table's user", async () => {
    const place = await ground.place();
    await place.operator();
    const table = () => [...(place.kubelet.topologies().get("demo-nodes-0")?.tables.values() ?? [])][0];
    await place.apply([
      ...[secretWith("ann", { k: "a" }), secretWith("bob", { k: "b" })],
      // Nodes that already have a certificate would keep it, and the missing Secret would not be a fault of the spec.
      pikaCluster("demo", { ...SMALL, tls: { mode: "Disabled" }, backup: { url: "s3://b", schedule: "0 3 * * *" } }),
      pikaTable("orders", { slots: 1, users: [user("ann"), user("bob")] }),
    ]);
    await place.ready("pikatables", "orders");
    await place.ready("pikaclusters", "demo");
    const tls = { mode: "Preferred", secretRef: { name: "typo" } };
    const backup = { schedule: "0 25 * * *", retentionDays: 3 };
    await place.edit("pikaclusters", "demo", { spec: { backup, tls, nodes: { replicas: 2 } } });
    const stalled = await place.until("pikaclusters", "demo", {
      type: "Stalled",
      status: "True",
      reason: "InvalidSpec",
    });
    expect(conditionOf(stalled, "Stalled")?.message).toMatch(/^spec.backup.schedule: .*hour.*spec.tls.secretRef: /);
    await place.edit("pikatables", "orders", { spec: { users: [user("ann")] } });
    await becomes(() => table()?.users?.map(({ name }) => name), ["ann"]);
    await place.ready("pikatables", "orders");
    await becomes(() => place.kubelet.topologies().size, 2);
    const archiver = JSON.stringify(await place.list("apps/v1", "deployments"));
    expect(archiver).toMatch(/schedule\W+0 3 \* \* \*.*retention-days\W+3/);
    await place.edit("pikaclusters", "demo", { spec: { backup: { schedule: "0 4 * * *" }, tls: null } });
    await place.ready("pikaclusters", "demo");
  }, 240_000);

  test("with rbac.secrets=named, a forbidden Secret blocks only the user that needs it", async () => {
    const place = await ground.place();
    const own = listOwnSecrets("demo");
    const values = { "rbac.secrets": "named", "rbac.secretNames": [...own, "bob", "bob-app"] };
    await place.operator({
      credentials: (await OperatorAccount.create(place, { values })).credentials,
    });
    const spec = { clusterRef: { name: "demo" }, slots: 1, access: "Open", users: [user("ann"), user("bob")] };
    await place.apply([
      secretWith("ann", { k: "a" }),
      secretWith("bob", { k: "b" }),
      pikaCluster("demo", SMALL),
      pikaResource("PikaTable", "orders", spec),
    ]);
    await becomes(async () => (await readSecret(place, "bob-app"))?.username, "orders_bob");
    const refused = await place.until("pikatables", "orders", {
      type: "Reconciling",
      status: "True",
      reason: "Forbidden",
    });
    expect(conditionOf(refused, "Ready")?.message).toMatch(/^spec.users\[0\].passwordSecretRef: .*"ann" is forbidden/);
    // The managers refuse this user list as too large. The user bob is not in it, and must be removed anyway.
    const large = Array.from({ length: 100 }, (_, i) => ({
      name: `u${i}`,
      rules: `~${"k".repeat(3000)}`,
      passwordSecretRef: { name: "bob", key: "k" },
    }));
    await place.edit("pikatables", "orders", { spec: { users: large } });
    await becomes(() => readSecret(place, "bob-app"), undefined);
    await becomes(
      () =>
        [...(place.kubelet.topologies().get("demo-nodes-0")?.tables.values() ?? [])].map(
          ({ users = [] }) => users.length,
        ),
      [0],
    );
    await place.until("pikatables", "orders", { type: "Reconciling", status: "True", reason: "NotSupported" });
    await place.edit("pikatables", "orders", { spec: { users: null } });
    expect((await place.ready("pikatables", "orders")).status?.userBindings).toBeUndefined();
  }, 240_000);

  test("on a new cluster, the quickstart's table `default` becomes Ready with redisVersion 7.4", async () => {
    const place = await ground.place();
    await place.operator();
    await place.apply(readExample("quickstart.yaml"));
    await place.ready("pikatables", "default");
    expect((await place.ready("pikaclusters", "demo")).status?.featureLevel).toBe(String(MAX_FEATURE_LEVEL));
    const tables = [...(place.kubelet.topologies().get("demo-nodes-0")?.tables.values() ?? [])];
    expect(tables.find(({ name }) => name === "default")?.redisVersion).toBe("7.4");
  }, 240_000);

  test("a restore needs a client certificate if the cluster requires client certificates", async () => {
    const place = await ground.place();
    await place.operator();
    const { ca, cert, key } = await (await TestCa.create("ca")).identity("demo", { untilDays: 90 });
    const caSecretRef = { name: "cert", key: "ca.crt" };
    const tls = { mode: "Required", secretRef: { name: "cert" }, clientCertificates: { caSecretRef } };
    await place.apply([
      secretWith("cert", { "ca.crt": ca, "tls.crt": cert, "tls.key": key }),
      pikaCluster("demo", { ...SMALL, tls }),
      pikaTable("orders", { slots: 1, restore: { url: "s3://bucket" } }),
    ]);
    const refused = await place.until("pikatables", "orders", {
      type: "Stalled",
      status: "True",
      reason: "InvalidSpec",
    });
    expect(conditionOf(refused, "Ready")?.message).toMatch(/^spec.restore.clientCertificateSecretRef is needed/);
    await place.edit("pikatables", "orders", { spec: { restore: { clientCertificateSecretRef: { name: "own" } } } });
    await place.until("pikatables", "orders", { type: "Reconciling", status: "True", reason: "SecretNotFound" });
    const jobs = async () => JSON.stringify(await place.list("batch/v1", "jobs"));
    expect(await jobs()).toBe("[]");
    await place.apply([secretWith("own", { "tls.crt": cert, "tls.key": key })]);
    await becomes(jobs, expect.stringContaining("--target-cert-file"));
  }, 240_000);

  // Skipped if KUBECONFIG is set, because the test would overwrite that cluster's real cert-manager CRD.
  test.runIf(!process.env.KUBECONFIG)(
    "a cert-manager Certificate is created, awaited, reconciled and deleted",
    async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place);
      await place.operator({ credentials: account.credentials });
      const waitsFor = async (reason: string) =>
        conditionOf(await place.until("pikaclusters", "demo", { type: "Reconciling", status: "True", reason }), "Ready")
          ?.message;
      // The operator polls only every few seconds. Editing an annotation on the cluster makes it reconcile at once.
      let edits = 0;
      const wake = () => place.edit("pikaclusters", "demo", { metadata: { annotations: { edit: `${++edits}` } } });
      const clients = await TestCa.create("clients");
      const tls = {
        mode: "Required",
        certManager: { issuerRef: { name: "ca" } },
        clientCertificates: { caSecretRef: { name: "clients", key: "ca" } },
      };
      await place.api.delete(CERTIFICATE_CRD).catch(() => undefined);
      await place.apply([secretWith("clients", { ca: clients.ca }), pikaCluster("demo", { ...SMALL, tls })]);
      expect(await waitsFor("Forbidden")).toMatch(/^spec.tls.certManager: .*rbac.certManager/);
      await account.grant({ values: { "rbac.certManager": true } });
      await wake();
      expect(await waitsFor("CertManagerMissing")).toContain("install cert-manager");
      await place.api.apply(CERTIFICATE_CRD, CERTIFICATE_DEFINITION);
      await wake();
      expect(await waitsFor("CertificateNotReady")).toContain("Certificate demo-clients is not ready");
      expect(await place.list("apps/v1", "statefulsets")).toEqual([]);

      const path = place.path("cert-manager.io/v1", "certificates", "demo-clients");
      const { spec } = await place.api.get<Custom>(path);
      const names = spec.dnsNames as string[];
      expect(spec).toMatchObject({
        secretName: "demo-tls-issued",
        issuerRef: { name: "ca", kind: "Issuer", group: "cert-manager.io" },
      });
      expect(names).toEqual(
        expect.arrayContaining([`demo.${place.namespace}.svc`, `*.demo-nodes.${place.namespace}.svc.cluster.local`]),
      );
      const { ca, cert, key } = await (await TestCa.create("ca")).identity("demo", { names, untilDays: 90 });
      await place.api.patch(`${path}/status`, {
        status: { conditions: [{ type: "Ready", status: "True", observedGeneration: 1 }] },
      });
      await place.apply([secretWith("demo-tls-issued", { "ca.crt": ca, "tls.crt": cert, "tls.key": key })]);
      expect((await place.ready("pikaclusters", "demo")).status?.tls).toMatchObject({
        certificateName: "demo-clients",
        clients: { mode: "Required", host: `demo.${place.namespace}.svc.cluster.local`, requiresCertificate: true },
      });
      expect(await readSecret(place, "demo-tls-clients")).toMatchObject({
        "tls.crt": cert,
        "client-ca.crt": `${clients.ca}\n`,
      });
      expect(JSON.stringify(await place.api.get(place.path("v1", "pods", "demo-nodes-0")))).toContain(
        "--tls-client-ca-file",
      );

      await place.api.patch(path, { spec: { dnsNames: ["other"] } });
      await wake();
      await becomes(async () => (await place.api.get<Custom>(path)).spec.dnsNames, names);
      await place.edit("pikaclusters", "demo", {
        spec: { tls: { certManager: null, secretRef: { name: "demo-tls-issued" } } },
      });
      await waitFor(async () => (await place.list("cert-manager.io/v1", "certificates")).length === 0, {
        timeoutMs: 60_000,
      });
      expect((await place.ready("pikaclusters", "demo")).status?.tls).not.toHaveProperty("certificateName");
    },
    240_000,
  );
});
