/** Tests volume expansion on a real API server, including with a StorageClass that forbids it. */

import { randomBytes } from "node:crypto";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { GROWING_CLASS } from "../ground/fake-volumes.ts";
import { pikaCluster } from "../ground/manifests.ts";
import { conditionOf, OperatorGround } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

interface Claim extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly ownerReferences?: readonly { readonly kind: string }[] };
  readonly spec: { readonly resources: { readonly requests: { readonly storage: string } } };
}

const CLASSES = "/apis/storage.k8s.io/v1/storageclasses";

describe.runIf(hasControlPlane())("the operator's volumes", () => {
  const storageClassName = `${GROWING_CLASS}-not-${randomBytes(4).toString("hex")}`;
  let ground: OperatorGround;
  beforeAll(async () => {
    ground = await OperatorGround.open();
    await ground.api.post(CLASSES, {
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: storageClassName },
      provisioner: "pika.io/fake-volumes",
    });
  }, 60_000);
  afterEach(() => ground.end(), 60_000);
  afterAll(async () => {
    await ground?.api.delete(`${CLASSES}/${storageClassName}`);
    await ground?.close();
  });

  test("report a size increase that their StorageClass forbids, and grow once the class allows expansion", async () => {
    const place = await ground.place({ hasVolumes: true });
    await place.operator();
    const storage = { size: "1Gi", storageClassName };
    await place.apply([
      pikaCluster("demo", {
        nodes: { replicas: 1, storage },
        manager: { replicas: 1 },
        etcd: { managed: { replicas: 1, storage: { size: "1Gi", storageClassName: GROWING_CLASS } } },
      }),
    ]);
    await place.ready("pikaclusters", "demo");
    const claim = () => place.api.get<Claim>(place.path("v1", "persistentvolumeclaims", "data-demo-nodes-0"));
    await place.edit("pikaclusters", "demo", {
      spec: { nodes: { storage: { size: "2Gi" } }, deletionPolicy: "Delete" },
    });
    const refused = await place.until("pikaclusters", "demo", {
      type: "Ready",
      status: "False",
      reason: "VolumeNotResized",
    });
    const { message = "" } = conditionOf(refused, "Ready") ?? {};
    expect(message).toContain(`the volume data-demo-nodes-0 of StorageClass ${storageClassName} cannot be expanded`);
    await waitFor(async () => (await claim()).metadata.ownerReferences?.[0]?.kind === "PikaCluster");
    expect((await claim()).spec.resources.requests.storage).toBe("1Gi");
    await ground.api.patch(`${CLASSES}/${storageClassName}`, { allowVolumeExpansion: true });
    await place.ready("pikaclusters", "demo");
    expect((await claim()).spec.resources.requests.storage).toBe("2Gi");
    // The StatefulSet's volumeClaimTemplates are immutable and keep the old size.
    // The operator must still use that size when the StatefulSet has lost its label and is missing from the cache.
    const set = place.path("apps/v1", "statefulsets", "demo-nodes");
    await place.api.patch(set, { metadata: { labels: { "pika.io/cluster": null } } });
    const isBack = async () => (await place.api.get<KubeObject>(set)).metadata.labels?.["pika.io/cluster"] === "demo";
    await waitFor(isBack, { timeoutMs: 40_000, what: "the label to be back" });
    await place.ready("pikaclusters", "demo");
  }, 180_000);

  test("grow automatically in steps up to maxSize, once their StorageClass allows expansion", async () => {
    await ground.api.patch(`${CLASSES}/${storageClassName}`, { allowVolumeExpansion: false });
    const place = await ground.place({ hasVolumes: true });
    const report = (sizeMi: number) => {
      const [sizeBytes, roomBytes] = [sizeMi * 2 ** 20, sizeMi * 2 ** 18];
      place.kubelet.load = () => ({ roomBytes, disk: { state: "Ok", sizeBytes, availableBytes: roomBytes } });
    };
    report(200);
    const operator = await place.operator();
    await place.apply([
      pikaCluster("demo", {
        nodes: { replicas: 1, storage: { size: "200Mi", maxSize: "400Mi", storageClassName } },
        manager: { replicas: 1 },
        etcd: { managed: { replicas: 1, storage: { size: "1Gi", storageClassName: GROWING_CLASS } } },
      }),
    ]);
    const blocked = (reason: string) =>
      place.until("pikaclusters", "demo", { type: "VolumeGrowthBlocked", status: "True", reason });
    const claim = () => place.api.get<Claim>(place.path("v1", "persistentvolumeclaims", "data-demo-nodes-0"));
    const size = async () => (await claim()).spec.resources.requests.storage;
    expect(conditionOf(await blocked("ExpansionRefused"), "VolumeGrowthBlocked")?.message).toContain(
      "set allowVolumeExpansion: true",
    );
    await place.ready("pikaclusters", "demo");

    await ground.api.patch(`${CLASSES}/${storageClassName}`, { allowVolumeExpansion: true });
    await waitFor(async () => (await size()) === "300Mi", { timeoutMs: 40_000, what: "the first step" });
    await untilRest(operator);
    expect(await size()).toBe("300Mi");

    report(300);
    await waitFor(async () => (await size()) === "400Mi", { timeoutMs: 40_000, what: "the second step" });
    report(400);
    await blocked("MaxSizeReached");
    const events = await place.list<KubeObject & { reason: string; message: string }>("v1", "events");
    expect(events.filter(({ reason }) => reason === "VolumeGrown").map(({ message }) => message)).toContain(
      "expanding the volume data-demo-nodes-0 from 200Mi to 300Mi (maxSize 400Mi): demo-nodes-0 has used 150 MiB of 200 MiB (75 %)",
    );

    await place.edit("pikaclusters", "demo", { spec: { nodes: { storage: { maxSize: null } } } });
    expect(conditionOf(await place.ready("pikaclusters", "demo"), "VolumeGrowthBlocked")).toBeUndefined();
    expect(await size()).toBe("400Mi");
  }, 180_000);

  test("that fill up cause a scale-out only if their StorageClass forbids expansion", async () => {
    const allow = (allowVolumeExpansion: boolean) =>
      ground.api.patch(`${CLASSES}/${storageClassName}`, { allowVolumeExpansion });
    await allow(false);
    const place = await ground.place({ hasVolumes: true, isPatient: true });
    const [sizeBytes, roomBytes] = [200 * 2 ** 20, 50 * 2 ** 20];
    const disk = { state: "Ok", sizeBytes, availableBytes: roomBytes };
    place.kubelet.load = () => ({ roomBytes, diskBytes: sizeBytes - roomBytes, disk });
    const first = await place.operator();
    const spec = {
      nodes: { replicas: 1, maxReplicas: 2, storage: { size: "200Mi", maxSize: "400Mi", storageClassName } },
      manager: { replicas: 1 },
      etcd: { managed: { replicas: 1, storage: { size: "1Gi", storageClassName: GROWING_CLASS } } },
    };
    const table = { clusterRef: { name: "demo" }, slots: 8, replicas: 1, leaders: "Spread" };
    await place.apply([
      { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec },
      { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "default" }, spec: table },
    ]);
    const limit = { type: "ScaleOutBlocked", status: "True", reason: "MaxReplicasReached" };
    expect((await place.until("pikaclusters", "demo", limit)).status).toMatchObject({ nodes: { desired: 2 } });

    // The next operator starts with the recorded expansion failures, a StorageClass that now allows expansion, and room for
    // another node. It must expand the volumes instead of adding a node.
    await first.stop();
    await allow(true);
    await place.edit("pikaclusters", "demo", { spec: { nodes: { maxReplicas: 3 } } });
    await place.operator();
    for (const name of ["data-demo-nodes-0", "data-demo-nodes-1"]) {
      const claim = () => place.api.get<Claim>(place.path("v1", "persistentvolumeclaims", name));
      const hasGrown = async () => (await claim()).spec.resources.requests.storage === "300Mi";
      await waitFor(hasGrown, { timeoutMs: 60_000, what: `${name} to grow` });
    }
    expect((await place.ready("pikaclusters", "demo")).status).toMatchObject({ nodes: { desired: 2 } });
  }, 180_000);
});
