/** Tests the default TLS mode and the operator's certificate for clients on a real API server, with the chart's RBAC permissions. */

import { X509Certificate } from "node:crypto";
import { describe, expect, test } from "vitest";
import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import { textsOf } from "../../../operator/controllers/tls/certificate-reader.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable, SMALL, secretWith } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import type { OperatorPlace } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

const POLL = { timeout: 60_000, interval: 100 };
const TABLE = [
  secretWith("password", { k: "p" }),
  pikaTable("orders", { slots: 1, passwordSecretRef: { name: "password", key: "k" }, connectionSecret: "app" }),
];

function readSecret(place: OperatorPlace, name: string): Promise<KubeObject | undefined> {
  return place.api.get<KubeObject>(place.path("v1", "secrets", name)).catch(() => undefined);
}

async function readTexts(place: OperatorPlace, name: string) {
  const secret = await readSecret(place, name);
  return secret && textsOf(secret as never);
}

function modesOf(place: OperatorPlace): unknown[] {
  return [...place.kubelet.topologies().values()].map((topology) => topology?.nodeConfig.tlsMode);
}

describe.runIf(hasControlPlane())("a cluster without spec.tls", () => {
  const ground = useGround();

  test("offers TLS from its first connection Secret on, and its successor keeps the mode and the CA", async () => {
    const place = await ground.place();
    const operator = await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    const edit = (spec: object) => place.edit("pikaclusters", "demo", { spec });
    await place.apply([pikaCluster("demo", SMALL), ...TABLE]);
    const first = await waitFor(() => readTexts(place, "app"), { timeoutMs: 60_000, what: "the connection Secret" });
    const ca = (await readTexts(place, "demo.tls-ca"))?.["ca.crt"];
    const address = `orders:p@demo.${place.namespace}.svc.cluster.local:6379`;
    expect(first).toMatchObject({ uri: `rediss://${address}`, "plain-uri": `redis://${address}`, "ca.crt": ca });
    expect(ca).not.toBe((await readTexts(place, "demo-ca"))?.["ca.crt"]);
    await place.ready("pikaclusters", "demo");
    expect(modesOf(place)).toEqual(["preferred"]);

    const owners = async () => (await readSecret(place, "demo.tls-ca"))?.metadata.ownerReferences?.length ?? 0;
    expect(await owners()).toBe(0);
    await edit({ deletionPolicy: "Delete", tls: { mode: "Required" } });
    await expect.poll(owners, POLL).toBe(1);
    await expect.poll(() => readTexts(place, "app"), POLL).not.toHaveProperty("plain-uri");
    await edit({ deletionPolicy: "Retain", tls: null });
    await expect.poll(owners, POLL).toBe(0);
    expect((await place.ready("pikaclusters", "demo")).status?.tls).toMatchObject({ mode: "Required" });
    await untilRest(operator);
    const claims = await place.list("v1", "persistentvolumeclaims");
    const record = { "pika.io/tls-mode": "Required", "pika.io/version": THIS_RELEASE.version };
    expect(claims.map(({ metadata }) => metadata.annotations)).toMatchObject([record, record]);

    await place.api.delete(place.path("pika.io/v1alpha1", "pikaclusters", "demo"));
    await expect.poll(() => place.list("v1", "pods"), POLL).toEqual([]);
    await place.apply([pikaCluster("demo", SMALL)]);
    const { status } = await place.ready("pikaclusters", "demo");
    expect([status?.tls, modesOf(place)]).toMatchObject([{ clients: { mode: "Required" } }, ["required"]]);
    expect((await readTexts(place, "demo-tls-clients"))?.["ca.crt"]).toBe(ca);
  }, 240_000);

  test("requires TLS if it is created with a load balancer, and its certificate gets that address", async () => {
    const place = await ground.place();
    const operator = await place.operator();
    await place.apply([pikaCluster("demo", { ...SMALL, service: { type: "LoadBalancer" } }), ...TABLE]);
    const first = await waitFor(() => readTexts(place, "app"), { timeoutMs: 60_000, what: "the connection Secret" });
    expect([first.ssl, first["plain-uri"]]).toEqual(["true", undefined]);
    await place.ready("pikaclusters", "demo");
    expect(modesOf(place)).toEqual(["required"]);
    const ingress = [{ ip: "2001:db8::a" }, { hostname: "lb.example.com" }];
    await place.api.patch(place.path("v1", "services", "demo/status"), { status: { loadBalancer: { ingress } } });
    const covered = async () => {
      const leaf = new X509Certificate((await readTexts(place, "demo-tls-clients"))?.["tls.crt"] ?? "");
      return [leaf.checkIP("2001:db8::a"), leaf.checkHost("lb.example.com")];
    };
    await expect.poll(covered, POLL).toEqual(["2001:db8::a", "lb.example.com"]);
    // As before a downgrade of the operator.
    await place.edit("pikaclusters", "demo", { spec: { tls: { secretRef: { name: "demo-tls-generated" } } } });
    await place.ready("pikaclusters", "demo");
    await untilRest(operator);
    expect(await readSecret(place, "demo-tls-generated")).toBeDefined();
  }, 240_000);
});
