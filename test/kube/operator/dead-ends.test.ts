/** Tests on a real API server that the operator reports a user's mistakes, and that the user can undo them. */

import { describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { GROWING_CLASS } from "../ground/fake-volumes.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../ground/operator-ground.ts";

interface Claim extends KubeObject {
  readonly spec: {
    readonly storageClassName?: string;
    readonly resources: { readonly requests: { readonly storage: string } };
  };
  readonly status?: { readonly phase?: string };
}

const apiVersion = "pika.io/v1alpha1";

function cluster(nodeClass: string, etcdClass: string, members = 1): Manifest {
  const spec = {
    nodes: { replicas: 1, storage: { storageClassName: nodeClass } },
    manager: { replicas: 1 },
    etcd: { managed: { replicas: members, storage: { storageClassName: etcdClass } } },
  };
  return { apiVersion, kind: "PikaCluster", metadata: { name: "demo" }, spec };
}

function table(name: string, spec: object): Manifest {
  return {
    apiVersion,
    kind: "PikaTable",
    metadata: { name },
    spec: { clusterRef: { name: "demo" }, leaders: "Spread", ...spec },
  };
}

async function untilClaim(place: OperatorPlace, pod: string, wanted: string): Promise<void> {
  const isSo = async (): Promise<boolean> => {
    const { spec, status } = await place.api.get<Claim>(place.path("v1", "persistentvolumeclaims", `data-${pod}`));
    return `${spec.storageClassName} ${status?.phase}` === wanted;
  };
  await waitFor(isSo, { timeoutMs: 60_000, what: `the claim of ${pod} to be ${wanted}` });
}

async function untilMessage(place: OperatorPlace, type: string, wanted: RegExp): Promise<void> {
  const matches = async (): Promise<boolean> => {
    const message = conditionOf(await place.custom("pikaclusters", "demo"), type)?.message ?? "";
    if (!wanted.test(message)) throw new Error(`${type} says: ${message}`);
    return true;
  };
  await waitFor(matches, { timeoutMs: 60_000, what: `${type} to match ${wanted}` });
}

describe.runIf(hasControlPlane())("remedies that the operator reports", () => {
  const ground = useGround();

  test("a cluster with a nonexistent StorageClass recovers once the name is corrected, without anyone deleting claims by hand", async () => {
    const place = await ground.place({ hasVolumes: true });
    for (const pod of ["demo-etcd-0", "demo-etcd-1", "demo-etcd-2", "demo-nodes-0"]) place.kubelet.hold(pod);
    // Keep the manager unready too, because a real manager cannot become leader without etcd.
    place.kubelet.hold("demo-manager-0");
    await place.operator();
    await place.apply([cluster("nosuch", "typo", 3)]);
    await untilMessage(place, "Ready", /StorageClass "typo"/);
    await place.api.delete(place.path(apiVersion, "pikaclusters", "demo"));
    await waitFor(async () => (await place.list("v1", "pods")).length === 0, { timeoutMs: 60_000 });
    await place.apply([cluster("nosuch", "other")]);
    await untilMessage(place, "Ready", /StorageClass "other"/);
    await place.edit("pikaclusters", "demo", { spec: { etcd: { managed: { storage: { size: "4Gi" } } } } });
    const claimPath = place.path("v1", "persistentvolumeclaims", "data-demo-etcd-0");
    const isLarger = async () => (await place.api.get<Claim>(claimPath)).spec.resources.requests.storage === "4Gi";
    await waitFor(isLarger, { timeoutMs: 60_000, what: "the unbound claim to request the larger size" });

    await place.apply([cluster("nosuch", GROWING_CLASS)]);
    await untilClaim(place, "demo-etcd-0", "growing Bound");
    for (const pod of ["demo-etcd-0", "demo-manager-0"]) place.kubelet.release(pod);
    await untilMessage(place, "Ready", /StorageClass "nosuch"/);
    await expect(place.apply([cluster("nosuch", "late")])).rejects.toThrow("etcd.managed.storage.storageClassName");

    await place.apply([cluster(GROWING_CLASS, GROWING_CLASS)]);
    await untilClaim(place, "demo-nodes-0", "growing Bound");
    place.kubelet.release("demo-nodes-0");
    await place.ready("pikaclusters", "demo");
    await expect(place.apply([cluster("late", GROWING_CLASS)])).rejects.toThrow("nodes.storage.storageClassName");
    expect(await place.list("v1", "persistentvolumeclaims")).toHaveLength(2);
  }, 180_000);

  test("a table whose PikaTable was deleted is reported in TablesOrphaned, until a new PikaTable adopts it", async () => {
    const place = await ground.place({ hasVolumes: true });
    await place.operator();
    const remove = (name: string) => place.api.delete(place.path(apiVersion, "pikatables", name));
    const events = async (): Promise<string[]> => {
      const all = await place.list<KubeObject & { reason: string; message: string }>("v1", "events");
      return all
        .filter(({ reason }) => reason === "TablesOrphaned")
        .map(({ message }) => message.split(" has")[0] ?? "");
    };
    const tableCount = async () =>
      ((await place.custom("pikaclusters", "demo")).status?.tables as { total: number } | undefined)?.total;
    await place.apply([cluster(GROWING_CLASS, GROWING_CLASS), table("orders", { slots: 4 })]);
    await place.ready("pikatables", "orders");
    await remove("orders");
    await untilMessage(place, "TablesOrphaned", /^table orders has no PikaTable.*\{tableName: orders, slots: 4\}/);
    await place.ready("pikaclusters", "demo");

    await place.apply([table("adopter", { tableName: "orders", slots: 4, deletionPolicy: "Delete" })]);
    await place.ready("pikatables", "adopter");
    await untilMessage(place, "TablesOrphaned", /^$/);
    expect(await tableCount()).toBe(1);
    await remove("adopter");
    await waitFor(async () => (await tableCount()) === 0, { timeoutMs: 60_000, what: "the table to be deleted" });
    expect(await events()).toEqual(["table orders"]);
  }, 180_000);
});
