import { beforeAll, expect, test } from "vitest";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { ClientCertificateReader } from "../../../../../operator/controllers/tls/client-certificate-reader.ts";
import { findUnusedCopy, tlsConfigOf } from "../../../../../operator/controllers/tls/core/client-tls.ts";
import { findIssuanceFault } from "../../../../../operator/controllers/tls/core/issuance.ts";
import type { Secret } from "../../../../../operator/kube/secret-reader.ts";
import { inputHash } from "../../../../../operator/resources/pod-inputs.ts";
import { clientTlsParts } from "../../../../../operator/resources/pods.ts";
import { TestCa, type TestLeaf } from "../../../../support/network/certificates.ts";
import {
  base64,
  hashPassword,
  leads,
  NOW_MS,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";
import { clusterStatusOf } from "../../../../support/operator/reconciles.ts";

const NEW = { ...settings, programVersion: "0.2.0" };
const PLACE = { namespace: "team", name: "demo", clusterDomain: "cluster.local" };
const secretRef = { name: "cert" };

let authority: TestCa;
let good: Secret;
beforeAll(async () => {
  authority = await TestCa.create("authority");
  good = await issue();
});

async function issue(leaf: TestLeaf = {}, over: Readonly<Record<string, string>> = {}): Promise<Secret> {
  // `fromDays` and `untilDays` count from NOW_MS, the time of the observations, so convert them to the real clock.
  const [fromDays, untilDays] = [leaf.fromDays ?? -1, leaf.untilDays ?? 90].map(
    (days) => days + (NOW_MS - Date.now()) / 86_400_000,
  ) as [number, number];
  const { ca, cert, key } = await authority.identity("demo", { names: ["*.team.svc"], ...leaf, fromDays, untilDays });
  const texts = Object.entries({ "ca.crt": ca, "tls.crt": cert, "tls.key": key, ...over });
  return { metadata: {}, data: Object.fromEntries(texts.map(([name, text]) => [name, base64(text)])) };
}

function seen(
  tls: object,
  secrets: { given?: Secret | undefined; kept?: Secret },
  over: Partial<ClusterObservation> = {},
) {
  const read = (secret: Secret) => new ClientCertificateReader().read(secret, PLACE);
  const { given, kept } = secrets;
  const clientTls = { given: given && read(given), kept: kept && { secret: kept, certificate: read(kept) } };
  return observe({ tls }, { clientTls, ...over });
}

function reconcile(observation: ClusterObservation, programVersion = NEW.programVersion) {
  const settings = { ...NEW, programVersion };
  const fresh = { clusterId: "", clusterSecret: "", adminSecret: "" };
  const plan = planCluster({ observation, settings, fresh, hashPassword });
  const blocker = chooseBlocker(plan.outcomes);
  const status = clusterStatusOf({ observation, plan, settings, blocker });
  const copy = plan.children.find(({ object }) => object.metadata.name === "demo-tls-clients")?.object.data;
  const condition = (type: string) => status.conditions?.find((each) => each.type === type);
  return { plan, blocker, status, copy, condition };
}

test("the client TLS certificate is copied for the nodes, and the status shows the Service name that it covers", () => {
  const { copy, status, condition } = reconcile(seen({ mode: "Required", secretRef }, { given: good }));
  expect(copy).toEqual(good.data);
  expect(status.tls?.clients).toMatchObject({ mode: "Required", host: "demo.team.svc" });
  expect(condition("CertificateAtRisk")).toBeUndefined();
});

test.each<[string, () => Promise<Secret | undefined>]>([
  ["there is no Secret cert", async () => undefined],
  ["no value for the key tls.key", () => issue({}, { "tls.key": "" })],
  ["tls.crt is not PEM", () => issue({}, { "tls.crt": "x" })],
  ["tls.key is not the key of tls.crt", async () => issue({}, { "tls.key": await authority.key() })],
  ["tls.crt was not issued by a CA in", async () => issue({}, { "ca.crt": (await TestCa.create("other")).ca })],
  ["tls.crt has expired", () => issue({ fromDays: -3, untilDays: -2 })],
  ["tls.crt is not valid before", () => issue({ fromDays: 2 })],
])(
  "an unusable TLS Secret blocks a new cluster, while a running cluster keeps its old certificate: %s",
  async (words, make) => {
    const given = await make();
    const atFirst = reconcile(seen({ mode: "Required", secretRef }, { given }));
    expect(atFirst.plan.children).toEqual([]);
    expect(atFirst.blocker).toMatchObject({ kind: "Wait", message: expect.stringContaining(words) });
    const later = reconcile(seen({ mode: "Required", secretRef }, { given, kept: good }));
    expect(later.copy).toEqual(good.data);
    expect(later.plan.blueprint).toBeDefined();
    expect(later.condition("CertificatesValid")).toMatchObject({
      status: "False",
      message: expect.stringMatching(`${words}.*the nodes keep`),
    });
  },
);

test.each<[TestLeaf, string | undefined]>([
  [{ fromDays: -80, untilDays: 10 }, "CertificateExpiring"],
  [{ fromDays: -2, untilDays: 1 }, undefined],
  [{ names: ["example.com"] }, "CertificateNameMismatch"],
])(
  "a certificate that expires soon or has the wrong name is still used, but sets CertificateAtRisk: %j gives %s",
  async (leaf, reason) => {
    const given = await issue(leaf, { "ca.crt": "" });
    const { copy, condition } = reconcile(seen({ mode: "Preferred", secretRef }, { given }));
    expect([copy, condition("CertificateAtRisk")?.reason]).toEqual([given.data, reason]);
  },
);

test("nodes restart when a client TLS certificate is first added or is removed, but not when the mode or Secret name changes", () => {
  const hashOf = (tls: object) => inputHash(reconcile(seen(tls, { given: good })).plan.blueprint as never, "node");
  const specs = [{ secretRef }, { mode: "Preferred", secretRef }, { mode: "Required", secretRef: { name: "b" } }];
  expect(new Set(specs.map(hashOf)).size).toBe(1);
  expect(hashOf({})).not.toBe(hashOf({ secretRef }));
});

const podsWith = (count: number) =>
  readyPods("node", 3).map((pod, i) =>
    i < count ? { ...pod, metadata: { ...pod.metadata, annotations: { "pika.io/client-tls": "true" } } } : pod,
  );

test.each([
  ["Disabled", "Required", 2, "preferred", "preferred", "Disabled"],
  ["Disabled", "Preferred", 2, "preferred", "preferred", "Disabled"],
  ["Disabled", "Required", 3, "preferred", "required", "Disabled"],
  ["Disabled", "Required", 3, "required", "required", "Required"],
  ["Required", "Required", 2, "required", "required", "Required"],
  ["Required", "Disabled", 3, "required", "disabled", "Disabled"],
] as const)(
  "TLS is required only after all nodes restart: %s → %s, %i of 3 restarted (managers have %s, are sent %s, status shows %s)",
  (...row) => {
    const [before, mode, count, tlsMode, reported, shown] = row;
    const { cluster, ...leading } = leads(3);
    const manager = {
      ...leading,
      cluster: { ...cluster, spec: { nodes: 3, adminPasswordHashes: [], nodeConfig: { tlsMode } } },
    };
    const base = seen({ mode, secretRef }, { given: good, kept: good }, { pods: podsWith(count), manager });
    const status = { ...base.live.status, tls: { clients: { mode: before } } };
    const observation = { ...base, live: { ...base.live, status } };
    expect([tlsConfigOf(observation).tlsMode, reconcile(observation).status.tls?.clients?.mode]).toEqual([
      reported,
      shown,
    ]);
  },
);

test("the operator's copy of the TLS Secret is deleted once neither the spec nor a pod uses it", () => {
  const unused = (tls: object, count: number) => findUnusedCopy(seen(tls, { kept: good }, { pods: podsWith(count) }));
  expect([unused({}, 1), unused({ secretRef }, 0), unused({}, 0)]).toEqual([undefined, undefined, good]);
});

const caSecretRef = { name: "clients", key: "ca.crt" };
const MUTUAL = { mode: "Required", secretRef, clientCertificates: { caSecretRef } };

/**
 * Returns an observation of a cluster that uses client certificates.
 * @param ca the value in the Secret of `caSecretRef`, or undefined if that Secret does not exist.
 * @param kept the client CAs that the nodes currently use.
 */
function seenMutual(tls: object, { ca, kept }: { readonly ca?: string; readonly kept?: string }): ClusterObservation {
  const copy = { ...good, data: { ...good.data, "client-ca.crt": base64(kept ?? "") } };
  const annotations = { "pika.io/client-tls": "true", ...(kept && { "pika.io/client-certificates": "true" }) };
  const pods = readyPods("node", 3).map((pod) => ({ ...pod, metadata: { ...pod.metadata, annotations } }));
  const observation = seen(tls, { given: good, kept: copy }, { pods });
  const secret = ca === undefined ? undefined : { metadata: {}, data: { "ca.crt": base64(ca) } };
  const caBundle =
    observation.spec.tls.clientCertificates && new ClientCertificateReader().readCas(secret, caSecretRef);
  return { ...observation, clientTls: { given: undefined, kept: undefined, ...observation.clientTls, caBundle } };
}

const clientCaOf = (copy: unknown) =>
  Buffer.from((copy as Record<string, string>)["client-ca.crt"] ?? "", "base64")
    .toString()
    .trim();

test("enabling client certificates restarts the nodes with --tls-client-ca-file", () => {
  const observation = seenMutual(MUTUAL, { ca: authority.ca });
  const { plan, copy, status } = reconcile(observation);
  expect(clientCaOf(copy)).toBe(authority.ca);
  expect(status.tls?.clients?.requiresCertificate).toBeUndefined();
  const without = reconcile(seenMutual({ mode: "Required", secretRef }, {})).plan;
  const flags = [plan, without].map(
    ({ blueprint }) => blueprint && clientTlsParts(blueprint).flags["tls-client-ca-file"],
  );
  expect(flags).toEqual(["/etc/pika/client-tls/client-ca.crt", undefined]);
  const [one, other] = [plan, without].map(({ blueprint }) => blueprint && inputHash(blueprint, "node"));
  expect(one).not.toBe(other);
});

test.each([
  [undefined, "SecretNotFound"],
  ["torn", "SecretInvalid"],
])(
  "a missing or invalid client CA blocks a new cluster, while a running cluster keeps its old CA: %s",
  (ca, reason) => {
    const given = ca === undefined ? {} : { ca };
    const first = reconcile(seenMutual(MUTUAL, given));
    expect([first.blocker?.reason, first.plan.blueprint]).toEqual([reason, undefined]);
    const { copy, condition, status } = reconcile(seenMutual(MUTUAL, { ...given, kept: authority.ca }));
    expect([clientCaOf(copy), status.tls?.clients?.requiresCertificate]).toEqual([authority.ca, true]);
    expect(condition("CertificatesValid")).toMatchObject({
      reason,
      message: expect.stringMatching(/^spec.tls.clientCertificates.caSecretRef: .*keep their current CAs$/),
    });
  },
);

test("after `clientCertificates` is removed, client-ca.crt stays in the operator's TLS Secret until no pod needs it", () => {
  const plain = { mode: "Required", secretRef };
  const observation = seenMutual(plain, { kept: authority.ca });
  expect(clientCaOf(reconcile(observation).copy)).toBe(authority.ca);
  expect(reconcile({ ...observation, pods: [] }).copy).toMatchObject({ "client-ca.crt": "" });
});

test("an unready cert-manager Certificate blocks a new cluster, while a running cluster keeps its old certificate", () => {
  const tls = { mode: "Required", certManager: { issuerRef: { name: "ca" } } };
  const faultOf = (...conditions: object[]) =>
    findIssuanceFault({ metadata: { name: "demo-clients", generation: 2 }, status: { conditions } });
  const waiting = { type: "Ready", status: "False", message: "the Secret does not exist", observedGeneration: 2 };
  expect(faultOf({ ...waiting, status: "True" })).toBeUndefined();
  expect(faultOf({ ...waiting, status: "True", observedGeneration: 1 })?.message).toContain("has not processed it yet");
  expect(faultOf(waiting, { type: "Issuing", status: "False", message: "denied" })?.message).toContain(
    "is not ready: denied;",
  );
  const issuance = { name: "demo-clients", fault: faultOf(waiting) };
  const first = reconcile(seen(tls, {}, { issuance }));
  expect([first.blocker?.reason, first.plan.children, first.status.tls?.certificateName]).toEqual([
    "CertificateNotReady",
    [],
    "demo-clients",
  ]);
  const later = reconcile(seen(tls, { given: good, kept: good }, { issuance }));
  expect([later.copy, later.condition("CertificatesValid")?.reason]).toEqual([good.data, "CertificateNotReady"]);
});
