/**
 * Tests on a real API server that the operator issues, renews and repairs the internal TLS certificates,
 * and reports invalid ones.
 */

import { X509Certificate } from "node:crypto";
import { describe, expect, test } from "vitest";
import { LateClock } from "../../support/clocks/late-clock.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { Deception } from "../ground/deceived-operator.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { conditionOf, readSpreadQuickstart } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

const DAY_MS = 86_400_000;
const ROLES = ["etcd", "manager", "node", "operator"] as const;
const names = ROLES.map((role) => `demo-tls-${role}`);

interface Secret extends KubeObject {
  readonly type: string;
  readonly data?: Readonly<Record<string, string>>;
}

interface StatefulSet extends KubeObject {
  readonly spec: { readonly template: { readonly metadata: { readonly annotations: Record<string, string> } } };
}

describe.runIf(hasControlPlane())("the operator's internal certificates", () => {
  const ground = useGround();

  /** Starts the quickstart's cluster, waits until it is Ready, and returns helpers for its certificates. */
  const open = async () => {
    const place = await ground.place();
    const clock = new LateClock();
    const operator = await place.operator({ clock });
    await place.apply(readSpreadQuickstart());
    await place.ready("pikaclusters", "demo");
    const secret = (name: string) => place.api.get<Secret>(place.path("v1", "secrets", name));
    const textOf = async (name: string, key: string): Promise<string> =>
      Buffer.from((await secret(name)).data?.[key] ?? "", "base64").toString();
    const certificate = async (name: string, key = "tls.crt") => new X509Certificate(await textOf(name, key));
    const edit = async (name: string, data: Record<string, string | null>) => {
      const encoded = Object.entries(data).map(([key, text]) => [key, text && Buffer.from(text).toString("base64")]);
      await place.api.patch(place.path("v1", "secrets", name), { data: Object.fromEntries(encoded) });
    };
    const remove = (name: string) => place.api.delete(place.path("v1", "secrets", name));
    const valid = (status: "True" | "False", reason: string) =>
      place.until("pikaclusters", "demo", { type: "CertificatesValid", status, reason });
    const goOn = async (days: number) => {
      clock.aheadMs += days * DAY_MS;
    };
    /** Waits until every role's certificate has a different serial number than in `serials`. */
    const renewed = (serials: readonly string[]) =>
      waitFor(
        async () => {
          const now = await Promise.all(names.map((name) => certificate(name)));
          return now.every(({ serialNumber }, i) => serialNumber !== serials[i]) ? now : undefined;
        },
        { timeoutMs: 60_000, what: "new certificates" },
      );
    const serials = async () =>
      (await Promise.all(names.map((name) => certificate(name)))).map(({ serialNumber }) => serialNumber);
    return { place, operator, clock, secret, textOf, certificate, edit, remove, valid, goOn, renewed, serials };
  };

  test("are issued by one CA for every role, and are rewritten only after two thirds of their lifetime", async () => {
    const { place, operator, secret, certificate, valid, goOn, renewed, serials } = await open();
    const authority = await certificate("demo-ca", "ca.crt");
    for (const name of names) {
      expect((await certificate(name)).verify(authority.publicKey)).toBe(true);
      expect((await secret(name)).type).toBe("kubernetes.io/tls");
    }
    const cluster = await valid("True", "CertificatesValid");
    const ends = await Promise.all(names.map(async (name) => (await certificate(name)).validToDate.getTime()));
    expect(Date.parse((cluster.status as { tls: { notAfter: string } }).tls.notAfter)).toBe(Math.min(...ends));
    expect(await operator.metrics.text()).toContain(
      `pika_operator_certificate_expiry_timestamp_seconds{cluster_namespace="${place.namespace}",cluster="demo"} `,
    );
    const sets = async () =>
      (await place.list<StatefulSet>("apps/v1", "statefulsets")).map(
        ({ spec }) => spec.template.metadata.annotations["pika.io/input-hash"],
      );
    for (const table of ["default", "orders"]) await place.ready("pikatables", table);
    const [before, hashes] = [await serials(), await sets()];
    await untilRest(operator);
    await goOn(61);
    await renewed(before);
    expect((await certificate("demo-ca", "ca.crt")).serialNumber).toBe(authority.serialNumber);
    // A renewed certificate must not restart any pod or make the cluster unready.
    const pollsBefore = operator.polls();
    await waitFor(() => operator.polls() >= pollsBefore + 2, { timeoutMs: 60_000, what: "more polls" });
    expect(await sets()).toEqual(hashes);
    expect(conditionOf(await place.custom("pikaclusters", "demo"), "Ready")?.status).toBe("True");
    const events = () => place.list<KubeObject & { reason: string; note: string }>("events.k8s.io/v1", "events");
    const notes = async () =>
      (await events()).flatMap(({ reason, note }) => (reason === "CertificatesRenewed" ? note : []));
    const renewalOf = (roles: string) =>
      expect.stringMatching(
        `^issued certificates for ${roles}, valid until 20.*: two thirds of its lifetime had passed$`,
      );
    await expect
      .poll(notes, { timeout: 30_000 })
      .toEqual(expect.arrayContaining(["etcd, manager, node, operator", "clients"].map(renewalOf)));
  }, 200_000);

  test("are reissued if they are deleted, corrupt or expired", async () => {
    const { certificate, edit, remove, textOf, goOn, renewed, serials, valid } = await open();
    const authority = await certificate("demo-ca", "ca.crt");
    const before = await serials();
    await remove("demo-tls-etcd");
    await edit("demo-tls-manager", { "tls.crt": "rubbish" });
    await edit("demo-tls-node", { "ca.crt": null, "tls.key": "" });
    await edit("demo-tls-operator", { "tls.key": await textOf("demo-ca", "ca.key") });
    const now = await renewed(before);
    for (const one of now) expect(one.verify(authority.publicKey)).toBe(true);
    const all = await serials();
    for (const name of names) await remove(name);
    await renewed(all);
    const then = await serials();
    await goOn(95);
    await renewed(then);
    await valid("True", "CertificatesValid");
  }, 200_000);

  test("a malformed or expired CA is reported, not replaced, until its Secret is restored or deleted", async () => {
    const { place, edit, textOf, valid, secret, remove } = await open();
    const [certificate, key] = [await textOf("demo-ca", "ca.crt"), await textOf("demo-ca", "ca.key")];
    await edit("demo-ca", { "ca.crt": "rubbish" });
    const cluster = await valid("False", "CertificatesInvalid");
    expect(conditionOf(cluster, "Ready")).toMatchObject({ status: "False", reason: "CertificatesInvalid" });
    expect(conditionOf(cluster, "Reconciling")?.message).toMatch(/Secret .*\/demo-ca: ca.crt: .*restore the Secret/);
    expect(Buffer.from((await secret("demo-ca")).data?.["ca.crt"] ?? "", "base64").toString()).toBe("rubbish");
    await edit("demo-ca", { "ca.crt": certificate, "ca.key": key });
    await valid("True", "CertificatesValid");
    await place.ready("pikaclusters", "demo");

    const expired = await TestCa.create("demo", { fromDays: -9, untilDays: -2 });
    await edit("demo-ca", { "ca.crt": expired.ca, "ca.key": await expired.key() });
    const ended = await valid("False", "CertificatesInvalid");
    expect(conditionOf(ended, "Ready")).toMatchObject({ status: "False", reason: "CertificatesInvalid" });
    expect(conditionOf(ended, "Reconciling")?.message).toMatch(
      /the CA expired at 20\S+: delete the Secret to get a new CA/,
    );
    expect(await textOf("demo-ca", "ca.crt")).toBe(expired.ca);
    await remove("demo-ca");
    await valid("True", "CertificatesValid");
    await place.ready("pikaclusters", "demo");
  }, 200_000);

  test("are not issued for a cluster that is being deleted, even if the cache is stale", async () => {
    const place = await ground.place();
    const deceived = new Deception();
    await place.operator({ wrapTransport: (transport) => deceived.wrap(transport) });
    await place.apply(readSpreadQuickstart().filter(({ kind }) => kind === "PikaCluster"));
    await place.ready("pikaclusters", "demo");
    // The finalizer keeps Kubernetes from garbage-collecting the cluster's children, so only the CA's Secret will be missing.
    const path = place.path("pika.io/v1alpha1", "pikaclusters", "demo");
    await place.api.patch(path, { metadata: { finalizers: ["example.com/hold"] } });
    deceived.frozenResource = "pikaclusters";
    await place.api.delete(path);
    const [wrote, asked] = [deceived.attempts.length, deceived.asked.length];
    await place.api.delete(place.path("v1", "secrets", "demo-ca"));
    const written = () => deceived.attempts.slice(wrote).filter(({ write }) => write.includes("/secrets"));
    const hasAskedTwice = () => deceived.asked.slice(asked).filter((one) => one === path).length > 1;
    await waitFor(() => hasAskedTwice() || written().length > 0, { timeoutMs: 30_000, what: "the operator to poll" });
    const made = written();
    deceived.frozenResource = undefined;
    await place.api.patch(path, { metadata: { finalizers: null } });
    expect(made).toEqual([]);
  }, 200_000);

  test("a foreign Secret with the name of the CA's Secret is left alone", async () => {
    const place = await ground.place();
    await place.api.post(place.path("v1", "secrets"), {
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "demo-ca" },
      data: { mine: "bWluZQ==" },
    } as never);
    await place.operator();
    await place.apply(readSpreadQuickstart());
    await place.until("pikaclusters", "demo", { type: "CertificatesValid", status: "False", reason: "FieldConflict" });
    expect(await place.list("apps/v1", "statefulsets")).toEqual([]);
    await place.api.delete(place.path("v1", "secrets", "demo-ca"));
    await place.ready("pikaclusters", "demo");
  }, 200_000);

  test("the CA is rotated when due, and only etcd is restarted to load it", async () => {
    const { place, certificate, textOf, goOn, valid } = await open();
    const old = await certificate("demo-ca", "ca.crt");
    const sets = async () =>
      Object.fromEntries(
        (await place.list<StatefulSet>("apps/v1", "statefulsets")).map(({ metadata, spec }) => [
          metadata.name,
          spec.template.metadata.annotations["pika.io/input-hash"],
        ]),
      );
    const before = await sets();
    const authorities = async () => ((await textOf("demo-tls-etcd", "ca.crt")).match(/BEGIN/g) ?? []).length;
    const etcdRuns = async (hash: string | undefined) => {
      const pods = await place.list<KubeObject>("v1", "pods");
      const own = pods.filter(({ metadata }) => metadata.name.startsWith("demo-etcd-"));
      const hashes = own.map(({ metadata }) => (metadata as { annotations?: Record<string, string> }).annotations);
      return own.length === 3 && hashes.every((annotations) => annotations?.["pika.io/input-hash"] === hash);
    };
    await goOn(2440);
    await waitFor(async () => (await authorities()) === 2, { timeoutMs: 30_000, what: "the next authority" });
    const staged = await waitFor(async () => {
      const now = await sets();
      return now["demo-etcd"] === before["demo-etcd"] ? undefined : now;
    });
    expect(staged).toEqual({ ...before, "demo-etcd": staged["demo-etcd"] });
    expect((await certificate("demo-ca", "ca.crt")).serialNumber).toBe(old.serialNumber);
    await waitFor(() => etcdRuns(staged["demo-etcd"]), { timeoutMs: 150_000, what: "etcd to be renewed" });
    await goOn(1.01);
    await waitFor(async () => (await certificate("demo-ca", "ca.crt")).serialNumber !== old.serialNumber, {
      timeoutMs: 30_000,
      what: "the next authority to take over",
    });
    await goOn(92);
    await waitFor(async () => (await authorities()) === 1, { timeoutMs: 30_000, what: "the old one to be dropped" });
    const now = await certificate("demo-ca", "ca.crt");
    for (const name of names) expect((await certificate(name)).verify(now.publicKey)).toBe(true);
    await valid("True", "CertificatesValid");
  }, 400_000);
});
