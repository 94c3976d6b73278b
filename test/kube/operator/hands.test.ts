/**
 * Tests manual changes to the operator's objects on a real API server. The operator must revert each field that it manages, and
 * recreate each deleted child. Doing so must not restart a pod or lose a volume.
 */

import { beforeAll, describe, expect, test } from "vitest";
import { secretIdOf } from "../../../node/base/auth/cluster-secret.ts";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import { pikaCluster } from "../ground/manifests.ts";
import type { Owned, Values } from "../ground/object-shapes.ts";
import type { Manifest, OperatorPlace } from "../ground/operator-ground.ts";

const cluster: Manifest = pikaCluster("demo", {
  nodes: { replicas: 2 },
  manager: { replicas: 1 },
  etcd: { managed: { replicas: 1 } },
});

interface StatefulSet extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly generation: number };
  readonly spec: { readonly replicas: number };
  readonly status?: {
    readonly observedGeneration?: number;
    readonly readyReplicas?: number;
    readonly currentRevision?: string;
    readonly updateRevision?: string;
  };
}

interface Pod extends KubeObject {
  readonly metadata: KubeObject["metadata"] & {
    readonly labels: Readonly<Record<string, string>>;
    readonly deletionTimestamp?: string;
  };
}

const isDone = ({ metadata, spec, status }: StatefulSet): boolean =>
  status?.observedGeneration === metadata.generation &&
  (status.readyReplicas ?? 0) === spec.replicas &&
  status.currentRevision === status.updateRevision;

type Child = readonly [apiVersion: string, plural: string, name: string];

const SERVICE: Child = ["v1", "services", "demo"];
const HEADLESS: Child = ["v1", "services", "demo-nodes"];
const ACCOUNT: Child = ["v1", "serviceaccounts", "demo-nodes"];
const CONFIG: Child = ["v1", "configmaps", "demo-manager"];
const ADMIN: Child = ["v1", "secrets", "demo-admin"];
const POLICY: Child = ["networking.k8s.io/v1", "networkpolicies", "demo-manager"];
const BUDGET: Child = ["policy/v1", "poddisruptionbudgets", "demo-nodes"];
const NODES: Child = ["apps/v1", "statefulsets", "demo-nodes"];
const MANAGERS: Child = ["apps/v1", "statefulsets", "demo-manager"];
const ETCD: Child = ["apps/v1", "statefulsets", "demo-etcd"];
const ETCD_SERVICE: Child = ["v1", "services", "demo-etcd"];
const MANAGER_SERVICE: Child = ["v1", "services", "demo-manager"];
const SECRET: Child = ["v1", "secrets", "demo-secret"];
const OPERATOR_CERTIFICATE: Child = ["v1", "secrets", "demo-tls-operator"];

const inPod = (spec: object) => ({ spec: { template: { spec } } });

const EDITS: readonly (readonly [what: string, child: Child, change: object])[] = [
  ["a label", SERVICE, { metadata: { labels: { "app.kubernetes.io/name": "mine" } } }],
  ["removing the pika.io/cluster label", CONFIG, { metadata: { labels: { "pika.io/cluster": null } } }],
  ["another cluster's label", ACCOUNT, { metadata: { labels: { "pika.io/cluster": "other" } } }],
  ["editing the cluster-id annotation", NODES, { metadata: { annotations: { "pika.io/cluster-id": "0".repeat(32) } } }],
  ["all annotations", BUDGET, { metadata: { annotations: null } }],
  ["a Service's selector", SERVICE, { spec: { selector: { "pika.io/cluster": "other" } } }],
  ["a Service's selector by one more", SERVICE, { spec: { selector: { "example.com/canary": "yes" } } }],
  ["a Service's port", SERVICE, { spec: { ports: [{ name: "redis", port: 6379, targetPort: 1, protocol: "TCP" }] } }],
  ["a Service's type", SERVICE, { spec: { type: "NodePort" } }],
  ["turning off publishNotReadyAddresses", HEADLESS, { spec: { publishNotReadyAddresses: false } }],
  ["a ServiceAccount's token", ACCOUNT, { automountServiceAccountToken: true }],
  ["a ConfigMap's value", CONFIG, { data: { PIKA_CLUSTER_ID: "0".repeat(32) } }],
  ["a ConfigMap's key", CONFIG, { data: { PIKA_CLUSTER_ID: null } }],
  ["a Secret's labels", ADMIN, { metadata: { labels: null } }],
  ["a policy's peers", POLICY, { spec: { ingress: [{}] } }],
  ["a policy's pods", POLICY, { spec: { podSelector: { matchLabels: { "pika.io/cluster": "other" } } } }],
  ["a budget", BUDGET, { spec: { maxUnavailable: 2 } }],
  ["a budget's words for broken pods", BUDGET, { spec: { unhealthyPodEvictionPolicy: "IfHealthyBudget" } }],
  ["a set's number of pods, up", NODES, { spec: { replicas: 3 } }],
  ["a set's number of pods, down", NODES, { spec: { replicas: 1 } }],
  ["a set's number of pods, to none", MANAGERS, { spec: { replicas: 0 } }],
  ["a set's count of members", NODES, { metadata: { annotations: { "pika.io/members": "7" } } }],
  ["a set's partition", NODES, { spec: { updateStrategy: { rollingUpdate: { partition: 9 } } } }],
  ["a set's strategy", ETCD, { spec: { updateStrategy: { type: "OnDelete", rollingUpdate: null } } }],
  [
    "editing a StatefulSet's PVC retention policy",
    ETCD,
    { spec: { persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" } } },
  ],
  [
    "a pod's image",
    MANAGERS,
    inPod({ containers: [{ name: "manager", image: "localhost/other", imagePullPolicy: "IfNotPresent" }] }),
  ],
  ["a pod's grace", ETCD, inPod({ terminationGracePeriodSeconds: 1 })],
  ["a pod's security", NODES, inPod({ securityContext: { runAsNonRoot: false } })],
  ["a pod's account", NODES, inPod({ serviceAccountName: "default" })],
];

describe.runIf(hasControlPlane())("manual changes to the operator's objects", () => {
  const ground = useLastingGround();
  let place: OperatorPlace;
  beforeAll(async () => {
    place = await ground.place();
    await place.operator();
    await place.apply([cluster]);
    await place.ready("pikaclusters", "demo");
  }, 120_000);

  const read = <T extends KubeObject>(child: Child): Promise<T> => place.api.get<T>(place.path(...child));
  /** Reads a child without its status, and without any metadata other than labels and annotations. */
  const meant = async (child: Child): Promise<unknown> => {
    const { metadata, status: _status, ...rest } = await read<KubeObject & { readonly status?: unknown }>(child);
    return { labels: metadata.labels, annotations: metadata.annotations, ...rest };
  };
  const uids = async (plural: "pods" | "persistentvolumeclaims"): Promise<unknown> => {
    const objects = await place.list("v1", plural);
    return objects.map(({ metadata }) => [metadata.name, metadata.uid]).toSorted();
  };
  /** Waits until the cluster is Ready and all StatefulSets and pods have settled. Ready alone may predate the manual change. */
  const atRest = async () => {
    await place.ready("pikaclusters", "demo");
    const isSettled = async () => {
      const sets = await place.list<StatefulSet>("apps/v1", "statefulsets");
      const revisions = sets.flatMap(({ spec, status }) => Array(spec.replicas).fill(status?.updateRevision));
      const pods = await place.list<Pod>("v1", "pods");
      const running = pods.map(({ metadata }) => metadata.labels["controller-revision-hash"]);
      const areLeaving = pods.some(({ metadata }) => metadata.deletionTimestamp !== undefined);
      return sets.every(isDone) && !areLeaving && `${running.toSorted()}` === `${revisions.toSorted()}`;
    };
    await waitFor(isSettled, { timeoutMs: 60_000, what: "sets and pods to be at rest" });
    await place.ready("pikaclusters", "demo");
  };

  /** Patches a child object, and waits until the operator has reverted the change. */
  const heal = async (child: Child, change: object): Promise<void> => {
    const before = await meant(child);
    await place.api.patch(place.path(...child), change);
    await waitFor(async () => JSON.stringify(await meant(child)) === JSON.stringify(before), {
      timeoutMs: 40_000,
    }).catch(async () => expect(await meant(child)).toEqual(before));
  };

  test.each(EDITS)(
    "a change is reverted: %s",
    async (_what, child, change) => {
      await heal(child, change);
      await atRest();
    },
    120_000,
  );

  test("a removed pika.io/cluster label is restored, although the operator's caches only see objects with that label", async () => {
    for (const child of [MANAGERS, OPERATOR_CERTIFICATE]) {
      await heal(child, { metadata: { labels: { "pika.io/cluster": null } } });
    }
    const pods = await uids("pods");
    const annotations = { "example.com/edit": "1" };
    await place.edit("pikaclusters", "demo", { spec: { manager: { podTemplate: { annotations } } } });
    // A restart shows that the operator sees both objects again. It would not restart the pods of an uncached StatefulSet, and
    // without its certificate it could not reach a manager or report Ready.
    const areNew = async () => JSON.stringify(await uids("pods")) !== JSON.stringify(pods);
    await waitFor(areNew, { timeoutMs: 40_000, what: "the manager to be renewed" });
    await atRest();
  }, 120_000);

  const nodes = async (): Promise<readonly NodeReply[]> => {
    const { data } = await read<KubeObject & { data: { secret: string } }>(SECRET);
    const client = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
    const all = await client.nodes().finally(() => client.close());
    // Skip retired nodes.
    // An earlier case scaled the StatefulSet up by hand, and the extra pod may have registered and been retired.
    return all.filter(({ state }) => state !== "retired");
  };
  const identities = async (): Promise<unknown> =>
    (await nodes()).map(({ id, name, state }) => [name, id, state]).toSorted();

  test.each<Child>([SERVICE, HEADLESS, ETCD_SERVICE, MANAGER_SERVICE, ACCOUNT, CONFIG, ADMIN, POLICY, BUDGET])(
    "a deleted object is recreated without restarting a pod: %s %s %s",
    async (...child) => {
      const before = await read(child);
      const pods = await uids("pods");
      await place.api.delete(place.path(...child));
      const isBack = async () => (await read(child)).metadata.uid !== before.metadata.uid;
      await waitFor(isBack, { timeoutMs: 40_000, what: "a new one" });
      await atRest();
      expect(await uids("pods")).toEqual(pods);
    },
    120_000,
  );

  test("a StatefulSet that is deleted without its pods is recreated and adopts them", async () => {
    const pods = await uids("pods");
    const { uid } = (await read(NODES)).metadata;
    await place.api.delete(place.path(...NODES), { propagationPolicy: "Orphan" });
    await waitFor(async () => (await read(NODES)).metadata.uid !== uid, { timeoutMs: 40_000, what: "a new set" });
    const owners = async (): Promise<boolean> => {
      const now = (await read(NODES)).metadata.uid;
      const nodes = (await place.list<Owned>("v1", "pods")).filter(({ metadata }) =>
        metadata.name.startsWith("demo-nodes"),
      );
      return nodes.every(({ metadata }) => metadata.ownerReferences?.some((owner) => owner.uid === now));
    };
    await waitFor(owners, { timeoutMs: 40_000, what: "the pods to be its own" });
    await atRest();
    expect(await uids("pods")).toEqual(pods);
  }, 120_000);

  test.each<Child>([NODES, MANAGERS, ETCD])(
    "after a StatefulSet is deleted with its pods, they return with the same volumes and node ids: %s %s %s",
    async (...set) => {
      const [before, volumes, pods] = [await identities(), await uids("persistentvolumeclaims"), await uids("pods")];
      await place.api.delete(place.path(...set), { propagationPolicy: "Foreground" });
      const areNew = async () => JSON.stringify(await uids("pods")) !== JSON.stringify(pods);
      await waitFor(areNew, { timeoutMs: 40_000, what: "the pods to go" });
      await place.until("pikaclusters", "demo", { type: "Ready", status: "True" });
      await waitFor(async () => (await place.list("v1", "pods")).length === 4, { timeoutMs: 40_000, what: "pods" });
      await atRest();
      expect(await identities()).toEqual(before);
      expect(await uids("persistentvolumeclaims")).toEqual(volumes);
    },
    120_000,
  );

  test("a deleted cluster secret is regenerated, and all processes adopt it without a restart", async () => {
    const [before, pods, known] = [await read<Values>(SECRET), await uids("pods"), await identities()];
    await place.api.delete(place.path(...SECRET));
    const next = await waitFor(
      async () => {
        const found = await read<Values>(SECRET).catch(() => undefined);
        return found?.data?.secret === undefined || found.metadata.uid === before.metadata.uid ? undefined : found;
      },
      { timeoutMs: 40_000, what: "another Secret" },
    );
    expect(next.data?.secret).not.toBe(before.data?.secret);
    const id = secretIdOf(
      Buffer.from(next.data?.secret ?? "", "base64")
        .toString()
        .trim(),
    );
    const haveIt = async () => (await nodes()).every(({ isAlive, secretIds }) => isAlive && secretIds?.join() === id);
    await waitFor(haveIt, { timeoutMs: 60_000, what: "the managers to hear of all nodes by it" }).catch(
      async (error) => {
        throw new Error(`${error.message}, ${id}: ${JSON.stringify(await nodes())}`);
      },
    );
    await place.until("pikaclusters", "demo", { type: "CredentialsApplied", status: "True" });
    await atRest();
    expect(await identities()).toEqual(known);
    expect(await uids("pods")).toEqual(pods);
  }, 200_000);
});
