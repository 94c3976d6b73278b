/** Applies certificate plans to Secrets in a fake API server, and reads the Secrets back, until no step is left. */

import { X509Certificate } from "node:crypto";
import { beforeEach, describe, expect, test } from "vitest";
import { applyInOrder } from "../../../../operator/controllers/child-applier.ts";
import { makeCertificates } from "../../../../operator/controllers/tls/certificate-maker.ts";
import { CertificateReader, splitPem, textsOf } from "../../../../operator/controllers/tls/certificate-reader.ts";
import { joinNames } from "../../../../operator/controllers/tls/core/certificate-facts.ts";
import { type CertificatePlan, planCertificates } from "../../../../operator/controllers/tls/core/plan-certificates.ts";
import { ChildWriter } from "../../../../operator/kube/child-writer.ts";
import type { KubeObject } from "../../../../operator/kube/core/api-object.ts";
import { KubeClient } from "../../../../operator/kube/kube-client.ts";
import { ObjectReader } from "../../../../operator/kube/object-reader.ts";
import { ObjectStore } from "../../../../operator/kube/object-store.ts";
import type { Secret } from "../../../../operator/kube/secret-reader.ts";
import { certificateNames } from "../../../../operator/resources/certificates.ts";
import { type CertificateRole, secretNames } from "../../../../operator/resources/child-names.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../../support/operator/memory-api.ts";

const DAY_MS = 86_400_000;
const PLACE = { namespace: "team", name: "demo", clusterDomain: "cluster.local" };
const ROLES: readonly CertificateRole[] = ["etcd", "manager", "node", "operator"];
const owner = { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: "demo", uid: "uid-1" };
const cluster: KubeObject = { metadata: { namespace: "team", name: "demo", uid: "uid-1" } };
const path = (name: string) => `/api/v1/namespaces/team/secrets/${name}`;

let api: MemoryApi;
let store: ObjectStore<KubeObject>;
let nowMs: number;
let reader: CertificateReader;
let writer: ChildWriter;

beforeEach(() => {
  api = new MemoryApi();
  store = new ObjectStore();
  reader = new CertificateReader();
  nowMs = Date.parse("2026-01-01T00:00:00Z");
  const options = { fieldManager: "m", hashAnnotation: "pika.io/intent-hash" };
  writer = new ChildWriter(options, makeDeps());
});

function makeDeps() {
  const client = new KubeClient(api);
  return { client, reader: new ObjectReader({ client, clock: new VirtualClock() }), fence: { isFresh: true } };
}

const stored = (name: string): Secret => api.objects.get(path(name)) as unknown as Secret;
const texts = (role: CertificateRole) => textsOf(stored(secretNames.certificate("demo", role)));
const leafOf = (role: CertificateRole) => new X509Certificate(texts(role)["tls.crt"] ?? "");

/** Reads the certificate Secrets as the cluster's observer does. */
function observeSecrets() {
  const names = [secretNames.ca("demo"), ...ROLES.map((role) => secretNames.certificate("demo", role))];
  const secrets = new Map(
    names.flatMap((name) => {
      const found = store.get("team", name) as Secret | undefined;
      return found ? [[name, found] as const] : [];
    }),
  );
  const beside = secrets.get("demo-ca");
  const observation = {
    ca: reader.ca(beside, cluster),
    roles: ROLES.map((role) =>
      reader.role(role, secrets.get(secretNames.certificate("demo", role)), { owner: cluster, beside }),
    ),
  };
  return { secrets, observation };
}

/** Runs the certificate part of one reconcile, and returns its plan. */
async function once(): Promise<CertificatePlan> {
  const { secrets, observation } = observeSecrets();
  const namesOf = (role: CertificateRole) => joinNames(certificateNames(PLACE, role));
  const plan = planCertificates({ ...observation, namesOf, isBundleLoaded: true, nowMs });
  const signal = new AbortController().signal;
  const common = { writer, owner, signal };
  const children = await makeCertificates(plan, { ...common, place: PLACE, observation, secrets, nowMs, store });
  const caches = { children: new Map([["secrets", store]]) } as never;
  await applyInOrder(children, { ...common, caches, ownerExists: async () => true });
  return plan;
}

async function settle(): Promise<CertificatePlan> {
  for (let i = 0; i < 10; i++) {
    const plan = await once();
    if (!plan.ca && plan.steps.length === 0) return plan;
  }
  throw new Error("something is always due");
}

/** Edits a Secret as a person would with kubectl. */
function edit(name: string, data: Record<string, string | undefined>): void {
  const live = stored(name);
  const encoded = Object.entries(data).map(([key, text]) => [key, text && Buffer.from(text).toString("base64")]);
  const all = { ...live.data, ...Object.fromEntries(encoded) };
  const present = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
  store.put(api.put(path(name), { ...live, data: present }));
}

function lose(name: string): void {
  const live = stored(name);
  api.objects.delete(path(name));
  store.remove(live);
}

test("a new cluster gets one CA and a certificate for each role, and later reconciles write nothing", async () => {
  expect(await settle()).toMatchObject({ result: { kind: "Complete" }, isInPlace: true });
  const ca = new X509Certificate(textsOf(stored("demo-ca"))["ca.crt"] ?? "");
  for (const role of ROLES) {
    expect(leafOf(role).verify(ca.publicKey)).toBe(true);
    expect(Object.keys(texts(role)).toSorted()).toEqual(["ca.crt", "tls.crt", "tls.key"]);
    expect(stored(`demo-tls-${role}`).type).toBe("kubernetes.io/tls");
  }
  expect(ca.validToDate.getTime() - ca.validFromDate.getTime()).toBe(3650 * DAY_MS);
  api.requests.length = 0;
  for (let i = 0; i < 3; i++) await once();
  expect(api.requests).toEqual([]);
});

describe("two concurrent operators create only one CA", () => {
  const ours = () => textsOf(stored("demo-ca"))["ca.crt"];
  const theirs = () => {
    const { metadata } = stored("demo-ca") ?? { metadata: { namespace: "team", name: "demo-ca" } };
    api.put(path("demo-ca"), { metadata, data: { "ca.crt": Buffer.from("theirs").toString("base64") } });
  };
  /** Runs `act` once, just before the next apply request. */
  const beforeNext = (act: () => void) => {
    api.before = ({ verb }) => {
      if (verb !== "apply") return;
      api.before = () => {};
      act();
    };
  };

  test("if the other operator writes the CA before this one reserves the Secret", async () => {
    beforeNext(theirs);
    await once();
    expect(ours()).toBe("theirs");
  });

  test("if the other operator fills in the empty CA Secret just before this operator does", async () => {
    await once();
    expect(stored("demo-ca").data).toEqual({});
    beforeNext(theirs);
    await once();
    expect(ours()).toBe("theirs");
  });
});

test("a certificate Secret that changed since it was read is left alone until the next reconcile", async () => {
  await settle();
  nowMs += 61 * DAY_MS;
  // Change the Secret in the API server only, so that the operator's cache is stale.
  api.put(path("demo-tls-node"), { ...stored("demo-tls-node"), data: { "tls.crt": "bmV3ZXI=" } });
  await once();
  expect(stored("demo-tls-node").data).toEqual({ "tls.crt": "bmV3ZXI=" });
});

describe("after two thirds of their lifetime", () => {
  test("certificates are reissued by the same CA, with new keys", async () => {
    await settle();
    const before = ROLES.map((role) => texts(role)["tls.key"]);
    nowMs += 61 * DAY_MS;
    await settle();
    for (const [index, role] of ROLES.entries()) {
      expect(texts(role)["tls.key"]).not.toBe(before[index]);
      expect(leafOf(role).validToDate.getTime()).toBe(nowMs - 3_600_000 + 90 * DAY_MS);
    }
  });

  test("the CA is rotated, with an overlap in which both the old and the new CA are trusted", async () => {
    await settle();
    const old = textsOf(stored("demo-ca"))["ca.crt"];
    const caBundle = () => splitPem(texts("node")["ca.crt"] ?? "").length;
    for (const [days, count, keys] of [
      [2434, 2, ["ca.crt", "ca.key", "next.crt", "next.key"]],
      [1, 2, ["ca.crt", "ca.key", "previous.crt"]],
      [90, 2, ["ca.crt", "ca.key", "previous.crt"]],
      [1, 1, ["ca.crt", "ca.key"]],
    ] as const) {
      nowMs += days * DAY_MS;
      await settle();
      const now = textsOf(stored("demo-ca"));
      expect(Object.keys(now).filter((key) => now[key] !== undefined && now[key] !== "")).toEqual(keys);
      expect(caBundle()).toBe(count);
      for (const role of ROLES) {
        const [ca] = splitPem(now["ca.crt"] ?? "").map((pem) => new X509Certificate(pem));
        expect(ca && leafOf(role).verify(ca.publicKey)).toBe(true);
      }
    }
    expect(textsOf(stored("demo-ca"))["ca.crt"]).not.toBe(old);
  });
});

describe("manual changes to the certificate Secrets", () => {
  beforeEach(async () => {
    await settle();
  });

  test.each<[string, Record<string, string | undefined>]>([
    ["a certificate that is not PEM", { "tls.crt": "rubbish" }],
    ["an invalid private key", { "tls.key": "rubbish" }],
    ["a missing private key", { "tls.key": undefined }],
    ["an empty CA bundle", { "ca.crt": "" }],
  ])("a damaged Secret is repaired: %s", async (_, data) => {
    edit("demo-tls-manager", data);
    expect(await settle()).toMatchObject({ result: { kind: "Complete" }, isInPlace: true });
    expect(leafOf("manager").checkHost("demo-manager-0.demo-manager.team.svc")).toBeDefined();
    expect(texts("manager")["ca.crt"]).toBe(textsOf(stored("demo-ca"))["ca.crt"]);
  });

  test("a private key that was copied from another role's Secret is replaced", async () => {
    edit("demo-tls-manager", { "tls.key": texts("node")["tls.key"] });
    await settle();
    expect(leafOf("manager").subject).toBe("CN=demo-manager");
    expect(texts("manager")["tls.key"]).not.toBe(texts("node")["tls.key"]);
  });

  test("removed labels are restored", async () => {
    const live = stored("demo-tls-node");
    const { labels, ...metadata } = live.metadata;
    expect(labels).toBeDefined();
    store.put(api.put(path("demo-tls-node"), { ...live, metadata }));
    await settle();
    expect(stored("demo-tls-node").metadata.labels).toEqual(labels);
  });

  test.each<[string, Record<string, string | undefined>, RegExp]>([
    ["an invalid certificate", { "ca.crt": "rubbish" }, /demo-ca: ca.crt: it has no certificate/],
    ["a missing private key", { "ca.key": undefined }, /ca.key is missing/],
    ["an invalid private key", { "ca.key": "rubbish" }, /ca.crt: /],
  ])(
    "a damaged CA Secret is reported, not replaced, and works again once it is restored: %s",
    async (_, data, message) => {
      const before = textsOf(stored("demo-ca"));
      edit("demo-ca", data);
      expect(await once()).toMatchObject({
        result: { reason: "CertificatesInvalid", message: expect.stringMatching(message) },
      });
      const [[key, text] = ["", ""]] = Object.entries(data);
      expect(textsOf(stored("demo-ca"))[key] ?? undefined).toBe(text);
      edit("demo-ca", { [key]: before[key] });
      expect(await settle()).toMatchObject({ result: { kind: "Complete" } });
    },
  );

  test("a valid private key of another CA is reported, and signs no certificate", async () => {
    const otherKey = textsOf(stored("demo-ca"))["ca.key"];
    lose("demo-ca");
    for (const role of ROLES) lose(secretNames.certificate("demo", role));
    await settle();
    const ownKey = textsOf(stored("demo-ca"))["ca.key"];
    edit("demo-ca", { "ca.key": otherKey });
    // The certificates are now due for renewal.
    nowMs += 61 * DAY_MS;
    const before = ROLES.map(texts);
    expect(await once()).toMatchObject({
      result: { reason: "CertificatesInvalid", message: expect.stringContaining("ca.key does not belong to it") },
    });
    expect(ROLES.map(texts)).toEqual(before);
    expect(textsOf(stored("demo-ca"))["ca.key"]).toBe(otherKey);
    edit("demo-ca", { "ca.key": ownKey });
    expect(await settle()).toMatchObject({ result: { kind: "Complete" } });
    expect(ROLES.map(texts)).not.toEqual(before);
  });

  test("another cluster's CA is refused", async () => {
    const mine = textsOf(stored("demo-ca"));
    const elsewhere = api;
    api = new MemoryApi();
    store = new ObjectStore();
    const options = { fieldManager: "m", hashAnnotation: "pika.io/intent-hash" };
    writer = new ChildWriter(options, makeDeps());
    await settle();
    const theirs = mine;
    edit("demo-ca", { "ca.crt": theirs["ca.crt"], "ca.key": theirs["ca.key"] });
    expect(elsewhere.objects.size).toBeGreaterThan(0);
    expect(await once()).toMatchObject({
      result: { reason: "CertificatesInvalid", message: expect.stringMatching(/did not issue the certificates/) },
    });
  });

  test("if the CA's Secret is deleted, the certificates stay and a new CA takes over a day later", async () => {
    const before = ROLES.map((role) => texts(role)["tls.crt"]);
    lose("demo-ca");
    await settle();
    expect(ROLES.map((role) => texts(role)["tls.crt"])).toEqual(before);
    expect(splitPem(texts("etcd")["ca.crt"] ?? "")).toHaveLength(2);
    nowMs += DAY_MS;
    await settle();
    const ca = new X509Certificate(textsOf(stored("demo-ca"))["ca.crt"] ?? "");
    for (const role of ROLES) expect(leafOf(role).verify(ca.publicKey)).toBe(true);
    nowMs += 91 * DAY_MS;
    await settle();
    expect(splitPem(texts("etcd")["ca.crt"] ?? "")).toHaveLength(1);
  });

  test("a role's deleted Secret is reissued by the same CA", async () => {
    lose("demo-tls-node");
    await settle();
    const ca = new X509Certificate(textsOf(stored("demo-ca"))["ca.crt"] ?? "");
    expect(leafOf("node").verify(ca.publicKey)).toBe(true);
  });
});
