/**
 * Tests concurrent and stale operators on a real API server: two operators that both lead, a deleted Lease, an operator that is
 * reinstalled in another namespace, and an operator that starts with stale lists.
 */

import { describe, expect, test } from "vitest";
import type { ManagerPort } from "../../operator/controllers/manager-port.ts";
import type { KubeObject } from "../kube/control-plane/kube-api.ts";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { Deception } from "../kube/ground/deceived-operator.ts";
import { KINDS } from "../kube/ground/end-state.ts";
import { GROWING_CLASS } from "../kube/ground/fake-volumes.ts";
import { useGround } from "../kube/ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../kube/ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../kube/ground/operator-ground.ts";
import { untilRest } from "../kube/ground/rest.ts";
import { waitFor } from "../support/wait-for.ts";

const API = "pika.io/v1alpha1";
const LONG_MS = 60_000;

const cluster = (nodes: number): Manifest =>
  pikaCluster("demo", { nodes: { replicas: nodes }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } });
const table: Manifest = pikaTable("default", { access: "Open", slots: 4 });

interface Pod extends KubeObject {
  readonly spec: { readonly containers: readonly { readonly image: string }[] };
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] };
}

interface Owned {
  readonly metadata: KubeObject["metadata"] & { readonly ownerReferences?: readonly object[] };
}

/**
 * Whether the write changes a child object. Statuses, events and PodDisruptionBudgets do not count: they follow the managers'
 * live reports, which change whenever a node's heartbeat is late on a busy machine.
 */
function isOfChild(write: string): boolean {
  return !/\/status$|\/events$|poddisruptionbudgets/.test(write);
}

/** Records an operator's calls to the managers, and their outcomes. */
function noteCalls(reported: string[]): (port: ManagerPort) => ManagerPort {
  return (port) =>
    new Proxy(port, {
      get: (target, name: string) => {
        const method: unknown = Reflect.get(target, name);
        if (typeof method !== "function") return method;
        if (!/^(put|delete)/.test(name)) return (...sent: unknown[]): unknown => Reflect.apply(method, target, sent);
        return async (...sent: unknown[]) => {
          try {
            const answer: unknown = await Reflect.apply(method, target, sent);
            reported.push(`${name}: done`);
            return answer;
          } catch (error) {
            reported.push(`${name}: ${error instanceof Error ? error.message : error}`);
            throw error;
          }
        };
      },
    });
}

describe.runIf(hasControlPlane())("concurrent and stale operators", () => {
  const ground = useGround();

  const nodesOf = async (place: OperatorPlace): Promise<readonly Pod[]> => {
    const pods = await place.list<Pod>("v1", "pods");
    return pods.filter(({ metadata }) => metadata.name.startsWith("demo-nodes-"));
  };
  const uidsOf = async (place: OperatorPlace): Promise<string[]> =>
    (await place.list("v1", "pods")).map(({ metadata }) => metadata.uid).toSorted();
  const manager = async (place: OperatorPlace) => {
    const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
    const client = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
    return await client.cluster().finally(() => client.close());
  };
  const edit = (place: OperatorPlace, spec: object) => place.edit("pikaclusters", "demo", { spec });
  const renews = (image: string) => ({ image });

  test("an operator that has unknowingly lost its Lease applies no outdated spec, and then stays idle", async () => {
    const place = await ground.place();
    const deceived = new Deception();
    const reported: string[] = [];
    const old = await place.operator({
      wrapTransport: (transport) => deceived.wrap(transport),
      wrapManager: noteCalls(reported),
    });
    await place.apply([cluster(1), table]);
    await place.ready("pikatables", "default");
    await place.ready("pikaclusters", "demo");
    deceived.lies = true;
    deceived.isFrozen = true;
    await place.api.delete(place.path("coordination.k8s.io/v1", "leases", "pika-operator"));
    const next = await place.operator();
    await waitFor(() => next.operator.runtime.isLeading, { timeoutMs: LONG_MS, what: "the next one to lead" });
    const [before, reportedBefore] = [deceived.attempts.length, reported.length];
    const carriedOut = () =>
      deceived.attempts.slice(before).filter(({ write, refusal }) => refusal === "" && isOfChild(write));
    await edit(place, { ...renews("localhost/pika:next"), nodes: { replicas: 2 } });
    await place.ready("pikaclusters", "demo");
    // The old operator polls, and finds that the manager has a newer spec than its own cache.
    // It tries to report that, and the API server refuses the write with a conflict.
    const pollsBefore = old.polls();
    const isRefused = () => deceived.attempts.slice(before).some(({ refusal }) => refusal === "409");
    await waitFor(() => old.polls() >= pollsBefore + 2 && isRefused(), { timeoutMs: LONG_MS, what: "it to speak up" });
    expect(old.operator.runtime.isLeading).toBe(true);
    expect(reported.slice(reportedBefore).filter((call) => call.endsWith("done"))).toEqual([]);
    expect(carriedOut()).toEqual([]);
    expect(await manager(place)).toMatchObject({ generation: 2, spec: { nodes: 2 } });
    expect((await nodesOf(place)).map(({ spec }) => spec.containers[0]?.image)).toEqual(
      Array(2).fill("localhost/pika:next"),
    );
    // Let the old operator see the current objects again, and then find that it has lost the Lease.
    deceived.isFrozen = false;
    deceived.lies = false;
    await waitFor(() => !old.operator.runtime.isLeading, { timeoutMs: LONG_MS, what: "the old one to stand back" });
    const after = deceived.attempts.length;
    await edit(place, { nodes: { replicas: 3 } });
    await place.ready("pikaclusters", "demo");
    expect(deceived.attempts.slice(after)).toEqual([]);
  }, 300_000);

  test("two operators with separate Leases still restart one pod at a time, and then stop writing", async () => {
    const place = await ground.place();
    const elsewhere = await ground.place();
    const first = await place.operator();
    await place.apply([cluster(3), table]);
    await place.ready("pikaclusters", "demo");
    await place.ready("pikatables", "default");
    const pods = await uidsOf(place);
    const second = await place.operator({ leaseNamespace: elsewhere.namespace });
    await waitFor(() => second.polls() >= 3, { timeoutMs: LONG_MS, what: "polls of the second one" });
    expect(second.writes().filter(isOfChild)).toEqual([]);
    expect(await uidsOf(place)).toEqual(pods);
    await edit(place, renews("localhost/pika:next"));
    let least = 3;
    const isReady = ({ status, metadata }: Pod): boolean =>
      metadata.deletionTimestamp === undefined &&
      (status?.conditions ?? []).some(({ type, status: is }) => type === "Ready" && is === "True");
    const isDone = async (): Promise<boolean> => {
      const nodes = await nodesOf(place);
      const ready = nodes.filter(isReady);
      least = Math.min(least, ready.length);
      const { status, metadata } = await place.custom("pikaclusters", "demo");
      const areNew = ready.every(({ spec }) => spec.containers[0]?.image === "localhost/pika:next");
      return areNew && ready.length === 3 && status?.observedGeneration === metadata.generation;
    };
    // If both operators evict a pod at almost the same time, the PodDisruptionBudget counts the replacement pod as disrupted for
    // up to two minutes. The timeout allows for that.
    await waitFor(isDone, { timeoutMs: 280_000, what: "three new nodes" });
    expect(least).toBeGreaterThanOrEqual(2);
    await place.ready("pikaclusters", "demo");
    await untilRest(first, second);
  }, 400_000);

  test("one of two operators recreates a deleted Lease and continues reconciling", async () => {
    const place = await ground.place();
    const both = [await place.operator(), await place.operator()];
    const leading = () => both.filter(({ operator }) => operator.runtime.isLeading);
    await place.apply([cluster(1)]);
    await place.ready("pikaclusters", "demo");
    expect(leading()).toHaveLength(1);
    const path = place.path("coordination.k8s.io/v1", "leases", "pika-operator");
    await place.api.delete(path);
    const holder = async () => {
      const lease = await place.api.get<{ spec: { holderIdentity?: string } }>(path);
      return lease.spec.holderIdentity;
    };
    await waitFor(holder, { timeoutMs: LONG_MS, what: "a holder" });
    await waitFor(() => leading().length === 1, { timeoutMs: LONG_MS, what: "one to lead" });
    await edit(place, renews("localhost/pika:next"));
    await place.ready("pikaclusters", "demo");
    expect(leading()).toHaveLength(1);
    const [one] = leading();
    await one?.stop();
    await waitFor(() => leading().length === 1, { timeoutMs: LONG_MS, what: "the other to lead" });
    await edit(place, renews("localhost/pika:third"));
    await place.ready("pikaclusters", "demo");
  }, 300_000);

  test("an operator reinstalled in another namespace takes over at once from one that died holding its Lease", async () => {
    const place = await ground.place();
    const elsewhere = await ground.place();
    const deceived = new Deception();
    const died = await place.operator({ wrapTransport: (transport) => deceived.wrap(transport) });
    await place.apply([cluster(2), table]);
    await place.ready("pikaclusters", "demo");
    await place.ready("pikatables", "default");
    // Fake the responses to Lease updates.
    // The stopping operator then believes that it has released the Lease, but still holds it.
    deceived.lies = true;
    await died.stop();
    const pods = await uidsOf(place);
    const again = await place.operator({ leaseNamespace: elsewhere.namespace });
    await waitFor(() => again.polls() >= 2, { timeoutMs: LONG_MS, what: "polls" });
    expect(again.writes().filter(isOfChild)).toEqual([]);
    await edit(place, { nodes: { replicas: 3 } });
    await place.ready("pikaclusters", "demo");
    expect(await uidsOf(place)).toEqual(expect.arrayContaining(pods));
  }, 300_000);

  test("an operator that misses its cluster's deletion recreates no child, and leaves no volume behind", async () => {
    const place = await ground.place({ hasVolumes: true });
    const deceived = new Deception();
    await place.operator({ wrapTransport: (transport) => deceived.wrap(transport) });
    const storage = { storageClassName: GROWING_CLASS };
    const etcd = { managed: { replicas: 1, storage } };
    const spec = { deletionPolicy: "Delete", nodes: { replicas: 1, storage }, manager: { replicas: 1 }, etcd };
    await place.apply([{ ...cluster(1), spec }]);
    await place.ready("pikaclusters", "demo");
    const volumes = () => place.list<KubeObject & Owned>("v1", "persistentvolumeclaims");
    const areOwned = async () => (await volumes()).every(({ metadata }) => metadata.ownerReferences !== undefined);
    await waitFor(areOwned, { timeoutMs: LONG_MS, what: "volumes that are owned" });
    deceived.frozenResource = "pikaclusters";
    const [wrote, asked] = [deceived.attempts.length, deceived.asked.length];
    await place.api.delete(place.path(API, "pikaclusters", "demo"));
    const isSetGone = async () => (await place.list("apps/v1", "statefulsets")).length === 0;
    await waitFor(isSetGone, { timeoutMs: LONG_MS, what: "Kubernetes to collect the StatefulSets" });
    const made = () =>
      deceived.attempts.slice(wrote).filter(({ write, refusal }) => refusal === "" && isOfChild(write));
    // The operator sees that the children are gone, and must GET the PikaCluster, whose deletion its frozen watch did not report.
    const hasAsked = () => deceived.asked.slice(asked).filter((path) => path.endsWith("/pikaclusters/demo")).length > 1;
    await waitFor(() => hasAsked() || made().length > 0, { timeoutMs: LONG_MS, what: "it to poll" });
    expect(made()).toEqual([]);
    deceived.frozenResource = undefined;
    const areNone = async () => (await volumes()).length === 0;
    await waitFor(areNone, { timeoutMs: LONG_MS, what: "Kubernetes to collect the volumes" });
  }, 300_000);

  describe("an operator that starts with stale lists", () => {
    /** Returns the current response to each list request that an operator makes in the namespace, by path. */
    const lists = async (place: OperatorPlace): Promise<ReadonlyMap<string, string>> => {
      const read = async ([apiVersion, plural]: (typeof KINDS)[number]) => {
        const path = place.path(apiVersion, plural);
        return [path, JSON.stringify(await place.api.get(`${path}?labelSelector=${selectorOf(plural)}`))] as const;
      };
      return new Map(await Promise.all(KINDS.map(read)));
    };
    const selectorOf = (plural: string) => (plural.startsWith("pika") ? "" : "pika.io/cluster");
    const startWith = async (place: OperatorPlace, old: ReadonlyMap<string, string>) => {
      const deceived = new Deception();
      const reported: string[] = [];
      deceived.lists = old;
      deceived.isFrozen = true;
      const operator = await place.operator({
        wrapTransport: (transport) => deceived.wrap(transport),
        wrapManager: noteCalls(reported),
      });
      const done = () => deceived.attempts.filter(({ write, refusal }) => refusal === "" && isOfChild(write));
      const thaw = () => {
        deceived.isFrozen = false;
      };
      return { deceived, operator, reported, done, thaw };
    };

    test("does not replace a cluster id that was assigned after those lists were read", async () => {
      const place = await ground.place();
      await place.apply([cluster(1)]);
      const old = await lists(place);
      const first = await place.operator();
      const { status } = await place.ready("pikaclusters", "demo");
      await first.stop();
      const late = await startWith(place, old);
      await waitFor(() => late.deceived.attempts.length > 0, { timeoutMs: LONG_MS, what: "an attempt" });
      expect(late.deceived.attempts.filter(({ refusal }) => refusal === "")).toEqual([]);
      late.thaw();
      await waitFor(() => late.operator.polls() >= 2, { timeoutMs: LONG_MS, what: "polls" });
      const now = await place.ready("pikaclusters", "demo");
      expect(now.status?.clusterID).toBe(status?.clusterID);
      expect(late.done()).toEqual([]);
    }, 300_000);

    test("does not undo a more recent scale-out or update", async () => {
      const place = await ground.place();
      const first = await place.operator();
      await place.apply([cluster(2), table]);
      await place.ready("pikaclusters", "demo");
      await place.ready("pikatables", "default");
      const old = await lists(place);
      await edit(place, { ...renews("localhost/pika:next"), nodes: { replicas: 3 } });
      const { status } = await place.ready("pikaclusters", "demo");
      await first.stop();
      const pods = await uidsOf(place);
      const late = await startWith(place, old);
      await waitFor(() => late.operator.polls() >= 2, { timeoutMs: LONG_MS, what: "polls with a stale cache" });
      expect(late.reported.filter((call) => call.endsWith("done"))).toEqual([]);
      expect(late.done()).toEqual([]);
      expect(await manager(place)).toMatchObject({ generation: 2, spec: { nodes: 3 } });
      late.thaw();
      const pollsBefore = late.operator.polls();
      await waitFor(() => late.operator.polls() >= pollsBefore + 3, { timeoutMs: LONG_MS, what: "polls" });
      const now = await place.ready("pikaclusters", "demo");
      expect(now.status?.clusterID).toBe(status?.clusterID);
      expect(conditionOf(now, "Updating")).toBeUndefined();
      expect(await uidsOf(place)).toEqual(pods);
    }, 300_000);
  });
});
