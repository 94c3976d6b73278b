/**
 * Tests the operator on a real API server with name collisions and deletions: foreign objects that have its children's names, a
 * cluster that is recreated while the old one is being deleted, and a namespace that is deleted during a cluster's creation.
 */

import { describe, expect, test } from "vitest";
import type { KubeObject } from "../kube/control-plane/kube-api.ts";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { useGround } from "../kube/ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../kube/ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../kube/ground/operator-ground.ts";
import { waitFor } from "../support/wait-for.ts";

const API = "pika.io/v1alpha1";
const GONE_MS = 90_000;

const cluster = (spec: object = {}): Manifest =>
  pikaCluster("demo", {
    nodes: { replicas: 2 },
    manager: { replicas: 1 },
    etcd: { managed: { replicas: 1 } },
    ...spec,
  });
const table: Manifest = pikaTable("default", { access: "Open", slots: 4, deletionPolicy: "Delete" });

interface Foreign extends KubeObject {
  readonly kind: string;
}

const selector = { matchLabels: { app: "theirs" } };
const template = { metadata: { labels: { app: "theirs" } }, spec: { containers: [{ name: "c", image: "i" }] } };
/** Foreign objects whose names the operator needs for its own children, in the order in which it creates those children. */
const FOREIGN: readonly (readonly [apiVersion: string, kind: string, plural: string, name: string, fields: object])[] =
  [
    ["v1", "Secret", "secrets", "demo-secret", { data: { secret: "dGhlaXJz" } }],
    ["v1", "Secret", "secrets", "demo-admin", { data: { password: "dGhlaXJz" } }],
    ["v1", "ConfigMap", "configmaps", "demo-manager", { data: { theirs: "yes" } }],
    ["v1", "ServiceAccount", "serviceaccounts", "demo-etcd", { automountServiceAccountToken: true }],
    ["v1", "Service", "services", "demo", { spec: { ports: [{ port: 1 }], selector: { app: "theirs" } } }],
    ["networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", "demo-nodes", { spec: { podSelector: selector } }],
    [
      "policy/v1",
      "PodDisruptionBudget",
      "poddisruptionbudgets",
      "demo-nodes",
      { spec: { maxUnavailable: 7, selector } },
    ],
    [
      "apps/v1",
      "StatefulSet",
      "statefulsets",
      "demo-etcd",
      { spec: { replicas: 0, serviceName: "x", selector, template } },
    ],
  ];

describe.runIf(hasControlPlane())("name collisions and deletions", () => {
  const ground = useGround();

  const uidOf = async (place: OperatorPlace): Promise<string> =>
    (await place.custom("pikaclusters", "demo")).metadata.uid;

  test("foreign objects with the children's names are reported and left alone, and block the cluster until deleted", async () => {
    const place = await ground.place();
    for (const [apiVersion, kind, plural, name, fields] of FOREIGN) {
      // Give the foreign object our label too. Neither the label nor the name may make the operator adopt the object.
      const metadata = { name, labels: { "pika.io/cluster": "demo" } };
      await place.api.post(place.path(apiVersion, plural), { apiVersion, kind, metadata, ...fields });
    }
    const read = (from: number) =>
      Promise.all(FOREIGN.slice(from).map((each) => place.api.get<Foreign>(place.path(each[0], each[2], each[3]))));
    const spared = (objects: readonly Foreign[]) =>
      objects.map(({ metadata: { uid, labels, annotations }, ...rest }) => {
        return { uid, labels, annotations, ...rest, status: undefined };
      });
    const before = spared(await read(0));
    await place.operator();
    await place.apply([cluster()]);
    for (const [index, [apiVersion, kind, plural, name]] of FOREIGN.entries()) {
      const words = `${kind} ${place.namespace}/${name} was created by somebody else`;
      const isNamed = async (): Promise<boolean> => {
        const said = conditionOf(await place.custom("pikaclusters", "demo"), "Reconciling");
        return said?.reason === "FieldConflict" && said.message.includes(words);
      };
      await waitFor(isNamed, { timeoutMs: 60_000, what: words });
      expect(spared(await read(index))).toEqual(before.slice(index));
      await place.api.delete(place.path(apiVersion, plural, name));
    }
    await place.ready("pikaclusters", "demo");
    const { data } = await place.api.get<KubeObject & { data: { password: string } }>(
      place.path("v1", "secrets", "demo-admin"),
    );
    expect(data.password).not.toBe("dGhlaXJz");
  }, 180_000);

  test.each(["Background", "Foreground"])(
    "a cluster can be recreated at once while the old one is being deleted (%s)",
    async (propagationPolicy) => {
      const place = await ground.place();
      await place.operator();
      await place.apply([cluster(), table]);
      await place.ready("pikatables", "default");
      const before = { uid: await uidOf(place), status: (await place.custom("pikaclusters", "demo")).status };
      await place.api.delete(place.path(API, "pikaclusters", "demo"), { propagationPolicy });
      // The name stays taken while the old cluster is being deleted, so retry until the apply creates a new object.
      const isMade = () =>
        place
          .apply([cluster()])
          .then(() => uidOf(place))
          .then(
            (uid) => uid !== before.uid,
            () => false,
          );
      await waitFor(isMade, { timeoutMs: GONE_MS, what: "the name to be free" });
      const again = await place.ready("pikaclusters", "demo");
      expect(again.status?.clusterID).toBe(before.status?.clusterID);
      await place.ready("pikatables", "default");
      // Every child must be owned by the new cluster alone.
      for (const [apiVersion, plural] of [
        ["apps/v1", "statefulsets"],
        ["v1", "services"],
        ["v1", "secrets"],
      ] as const) {
        for (const { metadata } of await place.list<Owned>(apiVersion, plural)) {
          // These belong to the table, or stay with the volumes.
          if (metadata.name.startsWith("default-") || metadata.name === "demo.tls-ca") continue;
          expect(metadata.ownerReferences?.map(({ uid }) => uid)).toEqual([again.metadata.uid]);
        }
      }
    },
    180_000,
  );

  test("a cluster with deletionPolicy Delete that is recreated at once is a new, empty cluster", async () => {
    const place = await ground.place();
    await place.operator();
    await place.apply([cluster({ deletionPolicy: "Delete" })]);
    const before = { status: (await place.ready("pikaclusters", "demo")).status, uid: await uidOf(place) };
    const volumesOf = async () =>
      (await place.list<Owned>("v1", "persistentvolumeclaims")).map(({ metadata }) => metadata);
    const isOwned = async () =>
      (await volumesOf()).every(({ ownerReferences }) => ownerReferences?.[0]?.uid === before.uid);
    await waitFor(isOwned, { timeoutMs: GONE_MS, what: "volumes that go with the cluster" });
    const old = new Set((await volumesOf()).map(({ uid }) => uid));
    expect(old.size).toBeGreaterThan(0);
    await place.api.delete(place.path(API, "pikaclusters", "demo"), { propagationPolicy: "Background" });
    await place.apply([cluster({ deletionPolicy: "Delete" })]);
    const again = await place.ready("pikaclusters", "demo");
    expect(again.status?.clusterID).not.toBe(before.status?.clusterID);
    expect((await volumesOf()).filter(({ uid }) => old.has(uid))).toEqual([]);
  }, 180_000);

  test.each([0, 4, 12, 20])(
    "a namespace can be deleted while its cluster is being created: after %i operator writes",
    async (count) => {
      const place = await ground.place();
      const home = await ground.place();
      const operator = await place.operator({ leaseNamespace: home.namespace });
      await place.apply([cluster({ deletionPolicy: "Delete" }), table]);
      await waitFor(() => operator.writes().length >= count, { timeoutMs: 60_000, what: "writes" });
      const path = `/api/v1/namespaces/${place.namespace}`;
      await place.api.delete(path);
      const isGone = () =>
        place.api.get(path).then(
          () => false,
          () => true,
        );
      await waitFor(isGone, { timeoutMs: GONE_MS, what: "the namespace to go" });
    },
    180_000,
  );

  test("a namespace that holds the operator's Lease can be deleted", async () => {
    const place = await ground.place();
    await place.operator();
    await place.apply([cluster(), table]);
    await place.ready("pikatables", "default");
    const path = `/api/v1/namespaces/${place.namespace}`;
    await place.api.delete(path);
    const isGone = () =>
      place.api.get(path).then(
        () => false,
        () => true,
      );
    await waitFor(isGone, { timeoutMs: GONE_MS, what: "the namespace to go" });
  }, 180_000);
});

interface Owned extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly ownerReferences?: readonly { readonly uid: string }[] };
}
