/**
 * Tests the operator with missing RBAC permissions on a real API server. The operator must name the missing permission in the
 * affected object's status, keep doing its other work, and recover once the permission is granted.
 */

import { describe, expect, test } from "vitest";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable, SMALL } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../ground/operator-ground.ts";
import { sumOf } from "../runtime/operator-runtimes.ts";

const TIMEOUT_MS = 180_000;

const CLUSTER: Manifest = pikaCluster("demo", SMALL);
const table = (spec: object): Manifest => pikaTable("orders", { slots: 4, ...spec });
const secret = (name: string, value: string): Manifest & { readonly data: unknown } => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name },
  data: { password: Buffer.from(value).toString("base64") },
});

describe.runIf(hasControlPlane() && hasHelm())(
  "the operator with a missing permission",
  { timeout: TIMEOUT_MS },
  () => {
    const ground = useGround();

    const start = async (place: OperatorPlace, account: OperatorAccount, home = place) => {
      const { credentials, wrapTransport } = account;
      return await place.operator({ credentials, wrapTransport, leaseNamespace: home.namespace });
    };
    /**
     * Waits until Ready has the reason Forbidden and a message that matches `words`.
     * If several permissions are missing, the operator reports only the first that it runs into.
     */
    const saysForbidden = async (
      place: OperatorPlace,
      [plural, name]: readonly ["pikaclusters" | "pikatables", string],
      words: RegExp,
    ): Promise<void> => {
      let last: string | undefined;
      const isSaid = async () => {
        const found = conditionOf(await place.custom(plural, name), "Ready");
        last = found && `${found.reason}: ${found.message}`;
        return found?.reason === "Forbidden" && words.test(found.message);
      };
      await waitFor(isSaid, { timeoutMs: 60_000, what: `${name} to be Forbidden` }).catch((error: Error) => {
        throw new Error(`${error.message} by ${words}; it says ${last}`);
      });
    };
    const tablesOf = async (place: OperatorPlace): Promise<string[]> => {
      const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
      const client = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
      try {
        return (await client.tables()).map(({ name }) => name);
      } finally {
        client.close();
      }
    };
    const kinds = async (place: OperatorPlace) =>
      (await place.list<KubeObject>("apps/v1", "statefulsets")).map(({ metadata }) => metadata.name).toSorted();

    test("reads Secrets by name if it may not list them", async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place, { values: { "rbac.secrets": "get" } });
      const { operator, metrics } = await start(place, account);
      await place.apply([CLUSTER, table({ passwordSecretRef: { name: "given", key: "password" } })]);
      await place.ready("pikaclusters", "demo");
      await place.until("pikatables", "orders", { type: "Ready", status: "Unknown", reason: "SecretNotFound" });
      await place.apply([secret("given", "x")]);
      await place.ready("pikatables", "orders");
      const readyz = await fetch(`http://127.0.0.1:${operator.runtime.port}/readyz`);
      expect(readyz.status).toBe(200);
      const about = { resource: "secrets", watched_namespace: place.namespace };
      expect(await sumOf(metrics, "pika_operator_cache_is_forbidden", about)).toBe(1);
      const lists = { verb: "list", resource: "secrets", code: "403" };
      expect(await sumOf(metrics, "pika_operator_api_requests_total", lists)).toBeLessThan(60);
    });

    test("reports in a table's status that its Secret is not listed in `rbac.secretNames`, and recovers once that is fixed", async () => {
      const place = await ground.place();
      const own = ["demo-admin", "demo-secret", "demo-ca", "demo.tls-ca"];
      const roles = ["node", "manager", "etcd", "operator", "generated", "clients"].map((role) => `demo-tls-${role}`);
      const values = { "rbac.secrets": "named", "rbac.secretNames": [...own, ...roles] };
      const account = await OperatorAccount.create(place, { values });
      await start(place, account);
      await place.apply([
        CLUSTER,
        secret("given", "x"),
        table({ passwordSecretRef: { name: "given", key: "password" } }),
      ]);
      await place.ready("pikaclusters", "demo");
      // `rbac.secretNames` lacks the read-only token's Secret. That only causes an event.
      const isReported = async () =>
        /no current read-only token.*demo-read-only-token/.test(JSON.stringify(await place.list("v1", "events")));
      await waitFor(isReported, { what: "an event about the read-only token" });
      await saysForbidden(place, ["pikatables", "orders"], /cannot get resource "secrets".*given|"given"/);
      await place.api.post(place.path("rbac.authorization.k8s.io/v1", "roles"), {
        metadata: { name: "more" },
        rules: [{ apiGroups: [""], resources: ["secrets"], resourceNames: ["given"], verbs: ["get"] }],
      });
      await place.api.post(place.path("rbac.authorization.k8s.io/v1", "rolebindings"), {
        metadata: { name: "more" },
        roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: "more" },
        subjects: [{ kind: "ServiceAccount", name: "operator", namespace: place.namespace }],
      });
      await place.ready("pikatables", "orders");
    });

    test("reports Forbidden and creates nothing while it may not read Secrets, and recovers once the permission is granted", async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place, { values: { "rbac.secrets": "named" } });
      await start(place, account);
      await place.apply([CLUSTER]);
      await saysForbidden(place, ["pikaclusters", "demo"], /cannot get resource "secrets"/);
      expect(await kinds(place)).toEqual([]);
      await account.grant();
      await place.ready("pikaclusters", "demo");
    });

    test("creates no child objects and reports Forbidden if it may not list pods", async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place, { without: ["pods"] });
      const operator = await start(place, account);
      await place.apply([CLUSTER]);
      await saysForbidden(place, ["pikaclusters", "demo"], /list and watch pods.*cannot (list|watch) resource "pods"/);
      const found = conditionOf(await place.custom("pikaclusters", "demo"), "Reconciling");
      expect(found).toMatchObject({ status: "True", reason: "Forbidden" });
      expect(await kinds(place)).toEqual([]);
      expect(operator.writes().filter((write) => !write.endsWith("/status"))).toEqual([]);
      await account.grant();
      await place.ready("pikaclusters", "demo");
    });

    test("reports the kind of child object that is forbidden, and creates the other kinds", async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place, { without: ["networkpolicies"] });
      await start(place, account);
      await place.apply([CLUSTER]);
      await saysForbidden(place, ["pikaclusters", "demo"], /resource "networkpolicies"/);
      await waitFor(async () => (await kinds(place)).join() === "demo-etcd,demo-manager,demo-nodes", {
        timeoutMs: 60_000,
      });
      await account.grant();
      await place.ready("pikaclusters", "demo");
      expect(await place.list("networking.k8s.io/v1", "networkpolicies")).toHaveLength(3);
    });

    test("reports a permission that is revoked at run time, and resumes once it is granted again", async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place);
      const { metrics } = await start(place, account);
      await place.apply([CLUSTER, table({})]);
      await place.ready("pikaclusters", "demo");
      await place.ready("pikatables", "orders");
      await account.grant({ without: ["pods", "persistentvolumeclaims", "secrets"] });
      await account.untilRefused("", "pods");
      account.cutWatches();
      await saysForbidden(place, ["pikaclusters", "demo"], /list and watch pods/);
      const pods = { resource: "pods", watched_namespace: place.namespace };
      expect(await sumOf(metrics, "pika_operator_cache_is_forbidden", pods)).toBe(1);
      await account.grant();
      await place.ready("pikaclusters", "demo");
      await waitFor(async () => (await sumOf(metrics, "pika_operator_cache_is_forbidden", pods)) === 0);
    });

    test("keeps the finalizer of a table with deletionPolicy Delete while it may not list PikaClusters", async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place);
      const first = await start(place, account);
      await place.apply([CLUSTER, table({ deletionPolicy: "Delete" })]);
      await place.ready("pikatables", "orders");
      const held = await place.custom("pikatables", "orders");
      expect(held.metadata.finalizers).toEqual(["pika.io/table"]);
      expect(await tablesOf(place)).toEqual(["orders"]);
      await first.stop();
      await account.grant({ without: ["pikaclusters"] });
      await account.untilRefused("pika.io", "pikaclusters");
      const second = await start(place, account);
      await place.api.delete(place.path("pika.io/v1alpha1", "pikatables", "orders"));
      await saysForbidden(place, ["pikatables", "orders"], /list and watch pikaclusters/);
      const readyz = await fetch(`http://127.0.0.1:${second.operator.runtime.port}/readyz`);
      expect([readyz.status, await readyz.text()]).toEqual([
        503,
        expect.stringContaining("pikaclusters: permission denied"),
      ]);
      await account.grant();
      const tables = async () => (await place.list<KubeObject>("pika.io/v1alpha1", "pikatables")).length;
      await waitFor(async () => (await tables()) === 0, { timeoutMs: 90_000, what: "the table to go" });
      expect(await tablesOf(place)).toEqual([]);
    });

    test("still removes table finalizers in a terminating namespace whose Role was deleted first", async () => {
      const [place, home] = [await ground.place(), await ground.place()];
      const account = await OperatorAccount.create(place, { home });
      const tables = async () => (await place.list<KubeObject>("pika.io/v1alpha1", "pikatables")).length;
      try {
        await start(place, account, home);
        await place.apply([CLUSTER, table({ deletionPolicy: "Delete" })]);
        const held = await place.ready("pikatables", "orders");
        expect(held.metadata.finalizers).toEqual(["pika.io/table"]);
        // Simulate the deletion of the namespace, in which Kubernetes may delete the Role before the custom resources.
        await account.strip();
        await place.api.delete(place.path("pika.io/v1alpha1", "pikatables", "orders"));
        await place.api.delete(place.path("pika.io/v1alpha1", "pikaclusters", "demo"));
        await waitFor(async () => (await tables()) === 0, { timeoutMs: 45_000, what: "the table to go" });
      } finally {
        await account.revoke();
      }
    });
  },
);
