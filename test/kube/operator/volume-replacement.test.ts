/**
 * Tests `storage.replaceWith` and `volumeAttributesClassName` on a real API server, with the chart's default RBAC permissions.
 */

import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { GROWING_CLASS } from "../ground/fake-volumes.ts";
import { replacing } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, OperatorGround, type OperatorPlace, type RunningOperator } from "../ground/operator-ground.ts";

interface Claim extends KubeObject {
  readonly spec: {
    readonly storageClassName: string;
    readonly volumeAttributesClassName?: string;
    readonly resources: { readonly requests: { readonly storage: string } };
  };
}

interface StatefulSet extends KubeObject {
  readonly spec: { readonly volumeClaimTemplates?: readonly Claim[] };
}

const apiVersion = "pika.io/v1alpha1";
const POLLING = { timeout: 60_000, interval: 200 };
const FAST = `${GROWING_CLASS}-fast`;
const FAST_CLAIMS = `${FAST}.storageclass.storage.k8s.io/persistentvolumeclaims`;
const original = (size: string) => ({ storage: { storageClassName: GROWING_CLASS, size, replaceWith: null } });
const REVERT = { nodes: original("10Gi"), etcd: { managed: original("2Gi") } };

const edit = (place: OperatorPlace, spec: object) => place.edit("pikaclusters", "demo", { spec });
const listClaims = (place: OperatorPlace) => place.list<Claim>("v1", "persistentvolumeclaims");
const shapeOf = ({ spec }: Claim) => `${spec.storageClassName} ${spec.resources.requests.storage}`;

async function untilMessage(place: OperatorPlace, wanted: RegExp): Promise<void> {
  const readMessage = async () => conditionOf(await place.custom("pikaclusters", "demo"), "Ready")?.message;
  await vi.waitFor(async () => expect(await readMessage()).toMatch(wanted), POLLING);
}

/** Creates a completed pod that mounts the PVC, which blocks the PVC's deletion. Returns the pod's API path. */
async function holdClaim(place: OperatorPlace, claimName: string): Promise<string> {
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName } }];
  const spec = { nodeName: "fake", containers: [{ name: "debug", image: "localhost/debug" }], volumes };
  await place.api.post(place.path("v1", "pods"), { apiVersion: "v1", kind: "Pod", metadata: { name: "debug" }, spec });
  await place.api.patch(place.path("v1", "pods", "debug/status"), { status: { phase: "Succeeded" } });
  return place.path("v1", "pods", "debug");
}

async function setQuota(place: OperatorPlace, name: string, hard: Record<string, string>): Promise<void> {
  const path = place.path("v1", "resourcequotas", name);
  await place.api.apply(path, { apiVersion: "v1", kind: "ResourceQuota", metadata: { name }, spec: { hard } });
  await vi.waitFor(async () => expect(await place.api.get(path)).toMatchObject({ status: { hard } }), POLLING);
}

/** Returns the state of the pods, PVCs and StatefulSets that must be unchanged after a volume replacement is reverted. */
async function readState(place: OperatorPlace) {
  const sets = await place.list<StatefulSet>("apps/v1", "statefulsets");
  return {
    pods: (await place.list("v1", "pods")).map(({ metadata }) => metadata.uid),
    claims: (await listClaims(place)).map((claim) => `${claim.metadata.uid} ${shapeOf(claim)}`),
    templates: sets.flatMap(({ spec }) => spec.volumeClaimTemplates?.map(shapeOf) ?? []),
    annotations: sets.map(({ metadata }) => ({ ...metadata.annotations, "pika.io/intent-hash": "" })),
  };
}

describe.runIf(hasControlPlane() && hasHelm())("changing volumes", { concurrent: true, timeout: 300_000 }, () => {
  let ground: OperatorGround;
  const operators = new Map<OperatorPlace, RunningOperator>();
  const accounts: OperatorAccount[] = [];
  beforeAll(async () => {
    ground = await OperatorGround.open();
  }, 60_000);
  afterAll(async () => {
    for (const account of accounts) await account.revoke();
    await ground?.close();
  }, 60_000);

  /** Starts a cluster with a single node, which holds the only replicas of a table and reports 2 GiB of data. */
  async function start(): Promise<OperatorPlace> {
    const place = await ground.place({ hasVolumes: true });
    place.kubelet.awaitsVolumes = true;
    place.kubelet.machineOf = (pod) => `machine-of-${pod}`;
    place.kubelet.load = () => ({ diskBytes: 2 * 1024 ** 3 });
    const account = await OperatorAccount.create(place);
    accounts.push(account);
    operators.set(place, await place.operator({ credentials: account.credentials }));
    const storage = { storageClassName: GROWING_CLASS };
    const spec = { nodes: { replicas: 1, storage }, manager: { replicas: 1 }, etcd: { managed: { storage } } };
    const table = { clusterRef: { name: "demo" }, slots: 4, replicas: 1, leaders: "Spread" };
    await place.apply([
      { apiVersion, kind: "PikaCluster", metadata: { name: "demo" }, spec },
      { apiVersion, kind: "PikaTable", metadata: { name: "default" }, spec: table },
    ]);
    await place.ready("pikatables", "default");
    await place.ready("pikaclusters", "demo");
    return place;
  }

  async function expectHarmless(place: OperatorPlace, spec: object, cause: RegExp): Promise<void> {
    const before = await readState(place);
    await edit(place, spec);
    await untilMessage(place, cause);
    await edit(place, REVERT);
    expect(conditionOf(await place.ready("pikaclusters", "demo"), "ReplacingVolumes")).toBeUndefined();
    await vi.waitFor(async () => expect(await readState(place)).toEqual(before), POLLING);
  }

  test("one edit replaces the volumes of nodes and etcd, and no volume is deleted while its replicas move", async () => {
    const place = await start();
    const before = await readState(place);
    place.kubelet.holdsCopies = true;
    await edit(place, { nodes: replacing(FAST, "5Gi"), etcd: { managed: replacing(FAST, "2Gi") } });
    await untilMessage(place, /^0\/4 volumes are replaced: moving the replicas off demo-nodes-0/);
    expect((await place.custom("pikaclusters", "demo")).status?.volumes).toMatchObject({ replaced: "0/4" });
    const { pods, claims } = await readState(place);
    expect([...pods, ...claims]).toEqual(expect.arrayContaining([...before.pods, ...before.claims]));
    place.kubelet.holdsCopies = false;
    const { status } = await place.ready("pikaclusters", "demo");
    expect(status).toMatchObject({ nodes: { current: 1 }, slots: { withLeader: 4, underReplicated: 0 } });
    expect((await listClaims(place)).map(shapeOf)).toEqual([...Array(3).fill(`${FAST} 2Gi`), `${FAST} 5Gi`]);
    expect((await readState(place)).annotations).toEqual(before.annotations);
    const prefersFormerMachine = async (path: string) =>
      JSON.stringify(await place.api.get(path)).includes('["machine-of-demo-nodes-0"]');
    expect(await prefersFormerMachine(place.path("v1", "pods", "demo-nodes-0"))).toBe(true);
    expect(await prefersFormerMachine(place.path("apps/v1", "statefulsets", "demo-nodes"))).toBe(false);
    const writes = operators.get(place)?.writes() ?? [];
    const evicted = writes.flatMap((write) => /pods\/demo-(.*)\/eviction/.exec(write)?.[1] ?? []);
    expect([...new Set(evicted)]).toEqual(["nodes-0", "etcd-0", "etcd-1", "etcd-2"]);
    await expect(edit(place, REVERT)).rejects.toThrow("storageClassName cannot be changed");
  });

  test("pods go with a PikaCluster that is deleted while their StatefulSet is missing", async () => {
    const place = await start();
    await setQuota(place, "sets", { "count/statefulsets.apps": "2" });
    await edit(place, { nodes: replacing(FAST, "10Gi") });
    await waitFor(async () => (await place.list("apps/v1", "statefulsets")).length === 2, { timeoutMs: 60_000 });
    await place.api.delete(place.path(apiVersion, "pikaclusters", "demo"));
    await vi.waitFor(async () => expect(await place.list("v1", "pods")).toEqual([]), POLLING);
  });

  test("a claim stays until the quotas admit its successor, and a new claim that its pod cannot use is replaced", async () => {
    const place = await start();
    const before = await readState(place);
    await setQuota(place, "all", { persistentvolumeclaims: "5" });
    await setQuota(place, "fast", { [FAST_CLAIMS]: "1" });
    await edit(place, { nodes: replacing(FAST, "10Gi") });
    await untilMessage(place, /^demo-nodes-0 keeps its volume, because .* exceeded quota: fast/);
    expect((await readState(place)).claims).toEqual(expect.arrayContaining(before.claims));
    const pod = await place.api.get<KubeObject>(place.path("v1", "pods", "demo-nodes-0"));
    expect(pod.metadata.annotations?.["argocd.argoproj.io/sync-options"]).toBe("Prune=false");

    const untilClass = (storageClassName: string) =>
      vi.waitFor(async () => {
        const claim = await place.api.get(place.path("v1", "persistentvolumeclaims", "data-demo-nodes-0"));
        expect(claim).toMatchObject({ spec: { storageClassName }, status: { phase: "Bound" } });
      }, POLLING);
    place.kubelet.hold("demo-nodes-0");
    await setQuota(place, "fast", { [FAST_CLAIMS]: "2" });
    await untilClass(FAST);
    await edit(place, { nodes: replacing(`${FAST}-near`, "10Gi") });
    await untilClass(`${FAST}-near`);
    place.kubelet.release("demo-nodes-0");
    await place.ready("pikaclusters", "demo");
  });

  test("a claim that a completed pod holds is not deleted, and a StatefulSet that it blocks recovers after its removal", async () => {
    const place = await start();
    const before = await readState(place);
    const holder = await holdClaim(place, "data-demo-etcd-0");
    await edit(place, { etcd: { managed: replacing(FAST, "2Gi") } });
    await untilMessage(place, /^demo-etcd-0 keeps its volume, because the pod debug holds the claim data-demo-etcd-0/);
    expect((await readState(place)).claims).toEqual(expect.arrayContaining(before.claims));

    await place.api.delete(place.path("v1", "persistentvolumeclaims", "data-demo-etcd-0"));
    await place.api.delete(place.path("v1", "pods", "demo-etcd-0"));
    const listPods = async () => (await place.list("v1", "pods")).map(({ metadata }) => metadata.name);
    await vi.waitFor(async () => expect(await listPods()).not.toContain("demo-etcd-0"), POLLING);
    // Each patch makes the StatefulSet controller fail again and double its backoff, until the backoff
    // exceeds this test's timeouts.
    for (let attempt = 0; attempt < 20; attempt++)
      await place.api.patch(place.path("apps/v1", "statefulsets", "demo-etcd"), {
        metadata: { annotations: { attempt: `${attempt}` } },
      });
    await untilMessage(place, /^StatefulSet demo-etcd cannot create its pods: the pod debug holds the claim/);
    await place.api.delete(holder);
    await vi.waitFor(() => place.api.get(place.path("v1", "pods", "demo-etcd-0")), POLLING);
    await place.ready("pikaclusters", "demo");
  });

  test("a nonexistent StorageClass, or a size too small for the data, deletes no volume, and the edit can be reverted", async () => {
    const place = await start();
    await expectHarmless(place, { nodes: replacing("nosuch", "20Gi") }, /spare node.*StorageClass "nosuch"/);
    await expectHarmless(place, { nodes: replacing(GROWING_CLASS, "2Gi") }, /do not fit into 2Gi.* 3584Mi or more/);
    const both = { nodes: replacing(FAST, "10Gi"), etcd: { managed: replacing("nosuch", "4Gi") } };
    await expectHarmless(place, both, /trial volume of StorageClass "nosuch" yet: /);
  });

  test("no volume is deleted while the spare node is unschedulable, and setting a VolumeAttributesClass restarts no pod", async () => {
    const place = await start();
    place.kubelet.hold("demo-nodes-1");
    await expectHarmless(place, { nodes: replacing(FAST, "10Gi") }, /spare node demo-nodes-1 has not joined.*no nodes/);

    const before = await readState(place);
    const path = place.path("v1", "persistentvolumeclaims", "data-demo-nodes-0");
    const readClass = async () => (await place.api.get<Claim>(path)).spec.volumeAttributesClassName;
    await edit(place, { nodes: { storage: { volumeAttributesClassName: "gold" } } });
    await place.until("pikaclusters", "demo", { type: "Ready", status: "False", reason: "ModifyingVolumes" });
    await waitFor(readClass, { what: "the claim to name the class" });
    await place.api.patch(`${path}/status`, { status: { currentVolumeAttributesClassName: "gold" } });
    await place.ready("pikaclusters", "demo");
    await edit(place, { nodes: { storage: { volumeAttributesClassName: null } } });
    await place.ready("pikaclusters", "demo");
    expect(await readClass()).toBe("gold");
    expect(await readState(place)).toEqual(before);
  });
});
