/** Tests `spec.inheritedMetadata` on a real API server. The operator has the chart's RBAC permissions. */

import { describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import type { OperatorPlace } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";
import { untilRolledOut } from "../ground/revisions.ts";

const KINDS = [
  ["v1", "pods"],
  ["v1", "persistentvolumeclaims"],
  ["v1", "secrets"],
  ["v1", "configmaps"],
  ["v1", "services"],
  ["v1", "serviceaccounts"],
  ["apps/v1", "statefulsets"],
  ["policy/v1", "poddisruptionbudgets"],
  ["networking.k8s.io/v1", "networkpolicies"],
] as const;

function cluster(inheritedMetadata: object) {
  const manager = { replicas: 1, podTemplate: { labels: { team: "managers" } } };
  const spec = { nodes: { replicas: 2 }, manager, etcd: { managed: { replicas: 1 } }, inheritedMetadata };
  return { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec };
}

/** The metadata of the cluster's objects, by `plural/name`. */
async function objectsOf(place: OperatorPlace): Promise<Map<string, KubeObject["metadata"]>> {
  const found = new Map<string, KubeObject["metadata"]>();
  for (const [apiVersion, plural] of KINDS) {
    const path = `${place.path(apiVersion, plural)}?labelSelector=pika.io/cluster=demo`;
    const objects = await place.api.list<KubeObject>(path);
    expect(objects, plural).not.toEqual([]);
    for (const { metadata } of objects) found.set(`${plural}/${metadata.name}`, metadata);
  }
  return found;
}

describe.runIf(hasControlPlane())("inheritedMetadata", () => {
  const ground = useGround();

  test("is added, changed and removed on every object, and restarts no pod", async () => {
    const place = await ground.place();
    const operator = await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    /** Waits until every object has these values for the labels `team` and `tier` and the annotation `owner`. */
    const untilAllHave = async (team?: string, tier?: string, owner?: string) => {
      const findWrong = async () =>
        [...(await objectsOf(place))].filter(([name, { labels, annotations }]) => {
          const ownTeam = name === "pods/demo-manager-0" ? "managers" : team;
          return labels?.team !== ownTeam || labels?.tier !== tier || annotations?.["example.com/owner"] !== owner;
        });
      const isDone = async () => (await findWrong()).length === 0;
      await waitFor(isDone, { timeoutMs: 60_000, what: "the metadata" }).catch(() => undefined);
      expect(await findWrong()).toEqual([]);
    };
    const podIds = async () => (await place.list("v1", "pods")).map(({ metadata }) => metadata.uid);
    const table = { clusterRef: { name: "demo" }, slots: 1, connectionSecret: "app" };
    await place.apply([
      cluster({ labels: { team: "shop", tier: "gold" }, annotations: { "example.com/owner": "Ann" } }),
      { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "orders" }, spec: table },
    ]);
    await place.ready("pikatables", "orders");
    await place.ready("pikaclusters", "demo");
    await untilAllHave("shop", "gold", "Ann");
    expect((await objectsOf(place)).has("secrets/app")).toBe(true);
    const pods = await podIds();
    await place.api.patch(place.path("v1", "pods", "demo-nodes-0"), { metadata: { labels: { foreign: "x" } } });

    const reserved = {
      "pika.io/cluster": "other",
      "app.kubernetes.io/component": "x",
      "controller-revision-hash": "x",
    };
    const restart = { "kubectl.kubernetes.io/restartedAt": "now", "pika.io/input-hash": "x" };
    await place.apply([cluster({ labels: { team: "search", ...reserved }, annotations: restart })]);
    await untilAllHave("search");
    await place.ready("pikaclusters", "demo");
    await untilRolledOut(place);
    await untilRest(operator);
    for (const set of await place.list("apps/v1", "statefulsets")) {
      const team = set.metadata.name === "demo-manager" ? "managers" : "search";
      expect(set).toMatchObject({ spec: { template: { metadata: { labels: { team } } } } });
    }
    expect(await podIds()).toEqual(pods);

    await place.api.delete(place.path("v1", "pods", "demo-nodes-1"));
    const isNew = async () => (await podIds()).filter((uid) => !pods.includes(uid)).length === 1;
    await waitFor(isNew, { timeoutMs: 60_000, what: "the new pod" });
    await untilAllHave("search");

    await place.edit("pikaclusters", "demo", { spec: { inheritedMetadata: null } });
    await untilAllHave();
    await untilRolledOut(place);
    const objects = await objectsOf(place);
    expect(JSON.stringify([...objects.values()].map(({ annotations }) => annotations))).not.toContain("inherited");
    expect(objects.get("pods/demo-nodes-0")?.labels).toMatchObject({
      foreign: "x",
      "app.kubernetes.io/component": "node",
    });
  }, 240_000);

  test.each([
    [{ labels: { "two words": "x" } }, /inheritedMetadata.labels.*each key must be a name/],
    [{ annotations: { "a/b/c": "x" } }, /inheritedMetadata.annotations.*each key must be a name/],
    [{ labels: { team: "two words" } }, /inheritedMetadata.labels.team/],
  ])("the API server refuses an invalid label or annotation: %j", async (inherited, words) => {
    const place = await ground.place();
    await expect(place.apply([cluster(inherited)])).rejects.toThrow(words);
  });
});
