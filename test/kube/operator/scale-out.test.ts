/** Tests on a real API server that the operator adds nodes automatically, up to `maxReplicas`. */

import { describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { conditionOf } from "../ground/operator-ground.ts";

const GIB = 2 ** 30;
const SPEC = { nodes: { replicas: 2, maxReplicas: 3 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
const TABLE = { clusterRef: { name: "demo" }, slots: 8, replicas: 1, leaders: "Spread" };

describe.runIf(hasControlPlane())("maxReplicas", () => {
  const ground = useGround();

  test("a node is added when disks fill up, and stays until a user changes the node count", async () => {
    const place = await ground.place({ isPatient: true });
    const disk = { state: "Ok", sizeBytes: 10 * GIB, availableBytes: 2.5 * GIB };
    place.kubelet.load = () => ({ disk, diskBytes: 7.5 * GIB, roomBytes: 2.5 * GIB });
    const first = await place.operator();
    await place.apply([
      { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec: SPEC },
      { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "default" }, spec: TABLE },
    ]);
    const limit = { type: "ScaleOutBlocked", status: "True", reason: "MaxReplicasReached" };
    const grown = await place.until("pikaclusters", "demo", limit);
    expect(grown).toMatchObject({ metadata: { generation: 1 }, status: { nodes: { desired: 3, added: 1, ready: 3 } } });
    expect(conditionOf(grown, limit.type)?.message).toContain("raise spec.nodes.maxReplicas to 4 or more");
    const scale = await place.api.get(`${place.path("pika.io/v1alpha1", "pikaclusters", "demo")}/scale`);
    expect(scale).toMatchObject({ spec: { replicas: 2 }, status: { replicas: 3 } });
    const added = await waitFor(async () => {
      const events = await place.list<KubeObject & { reason: string; note: string }>("events.k8s.io/v1", "events");
      return events.find(({ reason }) => reason === "NodesAdded");
    });
    expect(added.note).toMatch(/^2 → 3 nodes \(at most 3\), because disks are filling .* \(75 %\)$/);

    const nodesAfter = async (nodes: object) => {
      await place.edit("pikaclusters", "demo", { spec: { nodes } });
      return (await place.ready("pikaclusters", "demo")).status;
    };
    await first.stop();
    await place.operator();
    expect(await nodesAfter({ maxReplicas: null })).toMatchObject({ nodes: { desired: 3, current: 3 } });
    expect(await nodesAfter({ maxReplicas: 2 })).toMatchObject({ nodes: { desired: 2, current: 2 } });
  }, 180_000);
});
