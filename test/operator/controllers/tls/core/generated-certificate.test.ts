/** Runs a cluster's observer, plan and `applyChildren` against a fake API server, for the certificate that clients get. */

import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkServerIdentity } from "node:tls";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import type { PlannedCluster } from "../../../../../operator/controllers/cluster/context.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import { ClusterObserver, type ClusterObserverDeps } from "../../../../../operator/controllers/cluster/observer.ts";
import { applyChildren } from "../../../../../operator/controllers/cluster/steps/apply-children.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { splitPem, textsOf } from "../../../../../operator/controllers/tls/certificate-reader.ts";
import { ChildWriter } from "../../../../../operator/kube/child-writer.ts";
import type { KubeObject } from "../../../../../operator/kube/core/api-object.ts";
import { KubeClient } from "../../../../../operator/kube/kube-client.ts";
import { ObjectReader } from "../../../../../operator/kube/object-reader.ts";
import { ObjectStore } from "../../../../../operator/kube/object-store.ts";
import { SECRETS } from "../../../../../operator/kube/secret-reader.ts";
import { STATEFUL_SETS } from "../../../../../operator/resources/kinds.ts";
import { VirtualClock } from "../../../../support/clocks/virtual-clock.ts";
import {
  base64,
  hashPassword,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";
import { MemoryApi } from "../../../../support/operator/memory-api.ts";

const DAY_MS = 86_400_000;
const pathOf = (name: string) => `/api/v1/namespaces/team/secrets/${name}`;

let api: MemoryApi;
let store: ObjectStore<KubeObject>;
let nowMs: number;

beforeEach(() => {
  api = new MemoryApi();
  store = new ObjectStore();
  nowMs = Date.now();
});

/** Reconciles the Secrets of the cluster `demo` once. @param over replaces parts of what the observer has seen. */
async function reconcile(spec: object, over: Partial<ClusterObservation> = {}) {
  const { live, spec: parsed } = observe(spec);
  api.put("/apis/pika.io/v1alpha1/namespaces/team/pikaclusters/demo", live);
  const client = new KubeClient(api);
  const reader = new ObjectReader({ client, clock: new VirtualClock() });
  const empty = { byIndex: () => [] };
  const secrets = { get: store.get.bind(store), byKey: store.byKey.bind(store), put: store.put.bind(store) };
  const caches = { pods: empty, claims: empty, tables: empty, children: new Map([[SECRETS.plural, secrets]]) };
  const deps = { caches: { of: () => caches }, reader, clock: { wallMs: () => nowMs }, ...settings };
  const { signal } = new AbortController();
  const seen = await new ClusterObserver(deps as unknown as ClusterObserverDeps).observe(live, parsed, signal);
  const observation = { ...seen, ...over };
  const fresh = { clusterId: "", clusterSecret: base64("secret"), adminSecret: base64("admin") };
  const plan = planCluster({ observation, settings, fresh, hashPassword });
  const options = { fieldManager: "m", hashAnnotation: "pika.io/intent-hash" };
  const children = new ChildWriter(options, { client, reader, fence: { isFresh: true } });
  const runtime = { client: { get: async () => live }, children, events: { record: () => {} } };
  const onlySecrets = { ...plan, children: plan.children.filter(({ resource }) => resource === SECRETS) };
  const context = { runtime, caches, settings, live, observation, plan: onlySecrets, signal };
  expect(await applyChildren(context as unknown as PlannedCluster)).toBeUndefined();
  return plan;
}

/** Reconciles until the certificate for clients needs no further step. Returns what the nodes then mount. */
async function settle(spec: object = {}, over: Partial<ClusterObservation> = {}) {
  for (let i = 0; i < 8; i++) {
    const { generated, blueprint } = await reconcile(spec, over);
    if (generated?.ca || generated?.steps.length || !blueprint) continue;
    const { "tls.crt": pem = "", "ca.crt": ca = "" } = textsOf(stored("demo-tls-clients"));
    return { pem, ca, leaf: new X509Certificate(pem) };
  }
  throw new Error("something is always due");
}

const stored = (name: string) => store.get("team", name) as KubeObject;

function lose(name: string): void {
  api.objects.delete(pathOf(name));
  store.remove(stored(name));
}

test("no StatefulSet is planned before the certificate that its pods mount", async () => {
  const plans = [];
  for (let i = 0; i < 4; i++) plans.push(await reconcile({}));
  const hasSets = plans.map(({ children }) => children.some(({ resource }) => resource === STATEFUL_SETS));
  expect(hasSets).toEqual([false, false, false, true]);
  expect(plans[3]?.children[0]?.object.metadata.name).toBe("demo-tls-clients");
});

test("the certificate is valid for every name that clients are given, also by OpenSSL's strict rules", async () => {
  const extraHosts = ["Redis.Example.com", "*.shop.example.com", "2001:DB8:0::1", "::ffff:192.0.2.9"];
  const status = { loadBalancer: { ingress: [{ hostname: "lb.example.com", ip: "203.0.113.1" }] } };
  const services = [{ metadata: { name: "demo" }, status }];
  const { pem, ca, leaf } = await settle({ service: { type: "LoadBalancer" }, tls: { extraHosts } }, { services });
  const hosts = [
    ...["demo", "demo.team", "demo.team.svc", "demo.team.svc.cluster.local", "demo-nodes", "demo-nodes.team.svc"],
    ...["demo-nodes-0.demo-nodes.team.svc.cluster.local", "demo-nodes-ab12c-7.demo-nodes.team.svc"],
    ...["lb.example.com", "203.0.113.1", "redis.example.com", "a.shop.example.com", "other.team.svc"],
  ];
  expect(hosts.filter((host) => checkServerIdentity(host, leaf.toLegacyObject()))).toEqual(["other.team.svc"]);
  for (const ip of ["2001:db8::1", "::ffff:192.0.2.9"]) expect(leaf.checkIP(ip)).toBe(ip);
  const directory = mkdtempSync(join(tmpdir(), "pika-ca-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "ca.crt"), ca);
  const args = ["verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", join(directory, "ca.crt")];
  expect(spawnSync("openssl", args, { input: pem, encoding: "utf8" }).stdout).toBe("stdin: OK\n");
});

test("a machine's address stays in the certificate while its pod restarts", async () => {
  const spec = { service: { type: "NodePort" } };
  const pods = readyPods("node", 1).map((pod) => ({ ...pod, status: { hostIP: "192.0.2.1" } }));
  const { pem, leaf } = await settle(spec, { pods });
  expect([leaf.checkIP("192.0.2.1"), (await settle(spec)).pem]).toEqual(["192.0.2.1", pem]);
});

test("clients get the next CA half a year before it signs", async () => {
  const signerOf = ({ leaf, ca }: Awaited<ReturnType<typeof settle>>) =>
    splitPem(ca).map((pem) => leaf.verify(new X509Certificate(pem).publicKey));
  const after = async (days: number) => {
    nowMs += days * DAY_MS;
    return signerOf(await settle());
  };
  expect([await after(0), await after(2440), await after(179), await after(2), await after(92)]).toEqual([
    [true],
    [true, false],
    [true, false],
    [false, true],
    [true],
  ]);
});

test("if the CA's Secret is lost, the certificate stays while clients get a new CA", async () => {
  const before = await settle();
  lose("demo.tls-ca");
  const after = await settle();
  expect([after.pem, splitPem(after.ca).length, after.ca.includes(before.ca)]).toEqual([before.pem, 2, true]);
});

test.each([
  ["with the cluster's label is used", { "pika.io/cluster": "demo" }, undefined],
  ["without that label is left alone", {}, "FieldConflict"],
])("an existing CA %s", async (_what, labels, reason) => {
  const { ca } = await settle();
  const copy = { ...stored("demo.tls-ca"), metadata: { namespace: "team", name: "demo.tls-ca", labels } };
  for (const name of ["demo.tls-ca", "demo-tls-generated", "demo-tls-clients"]) lose(name);
  store.put(api.put(pathOf("demo.tls-ca"), copy));
  if (reason === undefined) return expect((await settle()).ca).toBe(ca);
  const { outcomes, children } = await reconcile({});
  expect([chooseBlocker(outcomes)?.reason, children]).toEqual([reason, []]);
});
