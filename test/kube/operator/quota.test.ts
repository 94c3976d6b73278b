/**
 * Tests the operator on a real API server whose ResourceQuota rejects pods. The operator must detect an impossible update before
 * it deletes a running pod, and must show Kubernetes' error message in the status.
 */

import { describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster } from "../ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../ground/operator-ground.ts";

/** The resource that the quota limits. Unlike with CPU or memory, such a quota still admits pods that do not request it. */
const DISK = "ephemeral-storage";
const asking = (size: string) => ({ podTemplate: { resources: { requests: { [DISK]: size } } } });
const one = { replicas: 1 };
const cluster = (nodes: object): Manifest =>
  pikaCluster("shop", { nodes: { ...one, ...nodes }, manager: one, etcd: { managed: one } });

describe.runIf(hasControlPlane())("the operator under a ResourceQuota that rejects pods", () => {
  const ground = useGround();
  let place: OperatorPlace;

  const limit = async (size: string): Promise<void> => {
    const path = place.path("v1", "resourcequotas", "team");
    const spec = { hard: { [`requests.${DISK}`]: size } };
    await place.api.apply(path, { apiVersion: "v1", kind: "ResourceQuota", metadata: { name: "team" }, spec });
    const isCounted = async () => {
      const { status } = await place.api.get<{ readonly status?: { readonly hard?: object } }>(path);
      return JSON.stringify(status?.hard) === JSON.stringify(spec.hard);
    };
    await waitFor(isCounted, { timeoutMs: 30_000, what: "the quota to count" });
  };
  const uidOfNode = async () =>
    (await place.list("v1", "pods")).find(({ metadata }) => metadata.name === "shop-nodes-0")?.metadata.uid;
  const refused = { type: "Ready", reason: "PodsRefused" } as const;

  test("postpones a pod's restart until the replacement pod fits the quota, and reports the quota error meanwhile", async () => {
    place = await ground.place();
    await limit("2Gi");
    await place.operator();
    await place.apply([cluster(asking("1Gi"))]);
    await place.ready("pikaclusters", "shop");
    const before = await uidOfNode();
    await place.edit("pikaclusters", "shop", { spec: { nodes: asking("3Gi") } });
    const reported = await place.until("pikaclusters", "shop", { ...refused, status: "False" });
    expect(conditionOf(reported, "Ready")?.message).toMatch(
      /^shop-nodes-0 is not restarted, .*exceeded quota: team, requested: requests.ephemeral-storage=3Gi/,
    );
    expect(await uidOfNode()).toBe(before);
    // 2Gi exceeds the free quota while the old pod exists, but fits once that pod is deleted.
    await place.edit("pikaclusters", "shop", { spec: { nodes: asking("2Gi") } });
    await place.ready("pikaclusters", "shop");
    expect(await uidOfNode()).not.toBe(before);
  }, 200_000);

  test("reports the quota's error message if a new cluster gets no pods", async () => {
    place = await ground.place();
    await limit("2Gi");
    await place.operator();
    await place.apply([cluster(asking("3Gi"))]);
    const reported = await place.until("pikaclusters", "shop", { ...refused, status: "Unknown" });
    const isInWords = async () => {
      const now = conditionOf(await place.custom("pikaclusters", "shop"), "Ready")?.message ?? "";
      return /cannot create its pods: .*exceeded quota: team/.test(now);
    };
    await waitFor(isInWords, { timeoutMs: 60_000, what: "the words of the quota" });
    expect(conditionOf(reported, "Stalled")).toBeUndefined();
  }, 200_000);
});
