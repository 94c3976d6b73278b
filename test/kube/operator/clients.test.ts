/**
 * Tests client TLS and the applications' connection Secrets on a real API server.
 * The operator has the chart's RBAC permissions.
 */

import { describe, expect, test } from "vitest";
import { textsOf } from "../../../operator/controllers/tls/certificate-reader.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { base64 } from "../../support/operator/cluster-observations.ts";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaResource, SMALL, secretWith } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

const TABLE = { clusterRef: { name: "demo" }, slots: 1, passwordSecretRef: { name: "password", key: "k" } };

describe.runIf(hasControlPlane())("for applications", () => {
  const ground = useGround();

  test("a table's connection Secret is updated when the password, the certificate or the TLS mode changes", async () => {
    const place = await ground.place();
    const { credentials } = await OperatorAccount.create(place);
    const operator = await place.operator({ credentials });
    const read = async (name: string) => {
      const found = (await place.list("v1", "secrets")).find(({ metadata }) => metadata.name === name);
      return found && textsOf(found as never);
    };
    const has = (name: string, key: string, value: string | undefined) =>
      waitFor(async () => (await read(name))?.[key] === value, {
        timeoutMs: 60_000,
        what: `${key} of ${name}: ${value}`,
      });
    const certify = async () => {
      const names = [`demo.${place.namespace}.svc`];
      const { ca, cert, key } = await (await TestCa.create("ca")).identity("demo", { names, untilDays: 90 });
      await place.apply([secretWith("cert", { "ca.crt": ca, "tls.crt": cert, "tls.key": key })]);
      return ca;
    };
    const editTls = (tls: object) => place.edit("pikaclusters", "demo", { spec: { tls } });
    const podIds = async () => (await place.list("v1", "pods")).map(({ metadata }) => metadata.uid);
    const modes = () => [...place.kubelet.topologies().values()].map((topology) => topology?.nodeConfig.tlsMode);
    await place.apply([
      secretWith("password", { k: "p@ss/1" }),
      secretWith("theirs", { a: "b" }),
      pikaCluster("demo", { ...SMALL, tls: { mode: "Required", secretRef: { name: "cert" } } }),
      pikaResource("PikaTable", "orders", { ...TABLE, connectionSecret: "app" }),
    ]);
    await place.until("pikaclusters", "demo", { type: "Reconciling", status: "True", reason: "SecretNotFound" });
    const ca = await certify();
    const host = `demo.${place.namespace}.svc`;
    expect(await waitFor(() => read("app"), { timeoutMs: 60_000, what: "the first Secret" })).toEqual({
      type: "redis",
      provider: "pika",
      host,
      port: "6379",
      username: "orders",
      password: "p@ss/1",
      "combined-password": "pika~orders~p@ss/1",
      ssl: "true",
      uri: `rediss://orders:p%40ss%2F1@${host}:6379`,
      "ca.crt": ca,
      url: `rediss://orders:p%40ss%2F1@${host}:6379`,
      certificates: ca,
    });
    expect((await place.ready("pikatables", "orders")).status?.binding).toEqual({ name: "app" });
    await place.ready("pikaclusters", "demo");
    expect(modes()).toEqual(["required"]);
    const pods = await podIds();

    await place.api.patch(place.path("v1", "secrets", "cert"), { data: { "ca.crt": base64("torn") } });
    await place.until("pikaclusters", "demo", { type: "CertificatesValid", status: "False", reason: "SecretInvalid" });
    expect((await read("demo-tls-clients"))?.["ca.crt"]).toBe(ca);
    await place.api.delete(place.path("v1", "secrets", "cert"));
    await has("app", "ca.crt", await certify());
    await place.apply([secretWith("password", { k: "next" })]);
    await has("app", "password", "next");
    // Simulate a Secret written by version 0.2.0, which lacks these two keys. The operator must add them.
    await place.api.patch(place.path("v1", "secrets", "app"), { data: { url: null, certificates: null } });
    await has("app", "url", `rediss://orders:next@${host}:6379`);
    expect((await read("app"))?.certificates).toMatch(/^-----BEGIN CERTIFICATE/);
    await untilRest(operator);

    await editTls({ mode: "Disabled" });
    await has("app", "ca.crt", undefined);
    await has("app", "certificates", undefined);
    expect((await read("app"))?.uri).toBe(`redis://orders:next@${host}.cluster.local:6379`);
    await place.ready("pikaclusters", "demo");
    expect([modes(), await podIds()]).toEqual([["disabled"], pods]);
    await editTls({ secretRef: null });
    await place.api.delete(place.path("v1", "secrets", "app"));
    await has("app", "password", "next");

    await place.edit("pikatables", "orders", { spec: { connectionSecret: "theirs" } });
    const refused = await place.until("pikatables", "orders", {
      type: "Ready",
      status: "False",
      reason: "FieldConflict",
    });
    expect(conditionOf(refused, "Ready")?.message).toMatch(
      /^spec\.connectionSecret: .*theirs was created by somebody else/,
    );
    expect([await read("app"), refused.status?.binding]).toEqual([undefined, undefined]);
    await place.edit("pikatables", "orders", { spec: { connectionSecret: "other" } });
    await has("other", "password", "next");
    await place.edit("pikatables", "orders", { spec: { connectionSecret: null } });
    await has("other", "password", undefined);
    expect(await read("theirs")).toEqual({ a: "b" });
    await has("demo-tls-clients", "tls.key", undefined);

    await place.edit("pikatables", "orders", { spec: { connectionSecret: "app" } });
    await has("app", "ssl", "false");
    await editTls({ mode: "Preferred", secretRef: { name: "cert" } });
    await has("app", "ssl", "true");
    await place.edit("pikatables", "orders", { spec: { connectionSecretOmitsSsl: true } });
    await has("app", "ssl", undefined);
    await has("app", "password", "next");
    const node = (await place.list("v1", "pods")).find(({ metadata }) => metadata.name === "demo-nodes-0");
    expect(node?.metadata.annotations).toHaveProperty(["pika.io/client-tls"]);
  }, 240_000);
});
