/**
 * Tests `spec.nodes.storage.engine` for a cluster of 0.7.0, on a real API server.
 * A fake node reports the engine in its pod's `--engine` flag, or LevelDB without one.
 */

import { describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import type { Pod } from "../ground/fake-kubelet.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";

const API = "pika.io/v1alpha1";
const RELEASE = { programVersion: "0.7.0", image: "localhost/pika:test", etcdImage: "localhost/etcd:test" };

function asksForRocks({ spec }: Pod): boolean {
  return spec.containers?.[0]?.args?.join(" ").includes("--engine rocksdb") ?? false;
}

describe.runIf(hasControlPlane())("the operator", () => {
  const ground = useLastingGround();

  test("converts nodes to RocksDB one at a time", async () => {
    const place = await ground.place();
    place.kubelet.storageOf = (pod) => ({ engine: asksForRocks(pod) ? "RocksDB" : "LevelDB" });
    await place.operator({ release: RELEASE });
    const spec = { nodes: { replicas: 2 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
    const table = { clusterRef: { name: "shop" }, slots: 4, replicas: 1, leaders: "Spread" };
    await place.apply([
      { apiVersion: API, kind: "PikaCluster", metadata: { name: "shop" }, spec },
      { apiVersion: API, kind: "PikaTable", metadata: { name: "orders" }, spec: table },
    ]);
    await place.ready("pikatables", "orders");
    await place.ready("pikaclusters", "shop");

    place.kubelet.hold("shop-nodes-1");
    await place.edit("pikaclusters", "shop", { spec: { nodes: { storage: { engine: "RocksDB" } } } });
    const flagged = async (): Promise<string[]> =>
      (await place.list<Pod>("v1", "pods")).filter(asksForRocks).map(({ metadata }) => metadata.name);
    await waitFor(async () => (await flagged()).length > 0, { timeoutMs: 60_000, what: "a pod with the flag" });
    await place.kubelet.markStarting("shop-nodes-1");
    const waiting = { type: "Reconciling", status: "True", reason: "ConvertingEngine" };
    await place.until("pikaclusters", "shop", waiting);
    expect(await flagged()).toEqual(["shop-nodes-1"]);

    place.kubelet.release("shop-nodes-1");
    await place.until("pikaclusters", "shop", { type: "EngineApplied", status: "True" });
    const cluster = await place.ready("pikaclusters", "shop");
    expect(cluster.status).toMatchObject({ nodes: { updated: 2, engines: { rocksDB: 2, levelDB: 0 } } });
    expect(JSON.stringify(await place.list("v1", "events"))).not.toContain("EvictionBlocked");
  }, 200_000);
});
