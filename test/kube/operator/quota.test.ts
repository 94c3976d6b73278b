/**
 * Tests the operator on a real API server whose ResourceQuota rejects pods. The operator must detect an impossible update before
 * it deletes a running pod, and must show Kubernetes' error message in the status.
 */

import { describe, expect, test } from "vitest";
import { CREATED_REVISION } from "../../../operator/resources/child-names.ts";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../ground/operator-ground.ts";

/** The resource that the quota limits. Unlike with CPU or memory, such a quota still admits pods that do not request it. */
const DISK = "ephemeral-storage";
const asking = (size: string) => ({ podTemplate: { resources: { requests: { [DISK]: size } } } });
const one = { replicas: 1 };
const cluster = (nodes: object): Manifest =>
  pikaCluster("shop", { nodes: { ...one, ...nodes }, manager: one, etcd: { managed: one } });

describe.runIf(hasControlPlane() && hasHelm())("the operator under ResourceQuotas and LimitRanges", () => {
  const ground = useGround();
  let place: OperatorPlace;

  const setQuota = async (name: string, spec: { readonly hard: object; readonly scopeSelector?: object }) => {
    const path = place.path("v1", "resourcequotas", name);
    await place.api.apply(path, { apiVersion: "v1", kind: "ResourceQuota", metadata: { name }, spec });
    const isCounted = async () => {
      const { status } = await place.api.get<{ readonly status?: { readonly hard?: object } }>(path);
      return JSON.stringify(status?.hard) === JSON.stringify(spec.hard);
    };
    await waitFor(isCounted, { timeoutMs: 30_000, what: "the quota to count" });
  };
  const limit = (size: string) => setQuota("team", { hard: { [`requests.${DISK}`]: size } });
  const setRange = (item: object) => {
    const spec = { limits: [{ type: "Container", ...item }] };
    return place.apply([{ apiVersion: "v1", kind: "LimitRange", metadata: { name: "team" }, spec }]);
  };
  const uidOfNode = async () =>
    (await place.list("v1", "pods")).find(({ metadata }) => metadata.name === "shop-nodes-0")?.metadata.uid;
  const refused = { type: "Ready", reason: "PodsRefused" } as const;

  test("postpones a pod's restart until its replacement fits every quota, with all that admission adds", async () => {
    place = await ground.place();
    const runtimeClassName = place.namespace;
    await place.api.post("/apis/node.k8s.io/v1/runtimeclasses", {
      ...{ apiVersion: "node.k8s.io/v1", kind: "RuntimeClass", metadata: { name: runtimeClassName } },
      ...{ handler: "sandbox", overhead: { podFixed: { cpu: "30m" } } },
    });
    await setRange({ defaultRequest: { cpu: "70m" } });
    const scopeSelector = { matchExpressions: [{ scopeName: "PriorityClass", operator: "NotIn", values: ["high"] }] };
    await setQuota("all", { hard: { "requests.cpu": "600m" } });
    await setQuota("usual", { hard: { "requests.cpu": "599m" }, scopeSelector });
    const nodes = (cpu: string, name: string) => ({
      podTemplate: { runtimeClassName, resources: { requests: { cpu } }, sidecars: [{ name, image: "localhost/a" }] },
    });
    await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    await place.apply([cluster(nodes("100m", "old"))]);
    await place.ready("pikaclusters", "shop");
    const before = await uidOfNode();
    // With the sidecar's default, the overhead, the manager and etcd, that is 600m. Beside the old pod, it exceeds both quotas.
    await place.edit("pikaclusters", "shop", { spec: { nodes: nodes("400m", "new") } });
    const reported = await place.until("pikaclusters", "shop", { ...refused, status: "False" });
    expect(conditionOf(reported, "Ready")?.message).toMatch(
      /^shop-nodes-0 is not restarted, .*exceeded quota: usual has too little requests.cpu/,
    );
    expect(await uidOfNode()).toBe(before);
    await setQuota("usual", { hard: { "requests.cpu": "600m" }, scopeSelector });
    await place.ready("pikaclusters", "shop");
    expect(await uidOfNode()).not.toBe(before);
  }, 200_000);

  test("starts every role under a LimitRange that refuses the default requests, and restarts no member if it changes", async () => {
    place = await ground.place({ isPatient: true });
    const ratios = { default: { cpu: "1", memory: "4Gi" }, maxLimitRequestRatio: { cpu: "4", memory: "4" } };
    await setRange({ min: { cpu: "100m" }, ...ratios });
    await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    const [clusterRef, url] = [{ name: "shop" }, "s3://archive/other"];
    await place.apply([
      pikaCluster("shop", { nodes: one, manager: one, etcd: { managed: one }, backup: { url: "s3://archive/shop" } }),
      pikaTable("restored", { clusterRef, access: "Open", restore: { url } }),
      pikaTable("standby", { clusterRef, access: "Open", replicaOf: { url } }),
    ]);
    const listRoles = async () =>
      (await place.list("v1", "pods")).map(({ metadata }) => metadata.labels?.["app.kubernetes.io/component"]).sort();
    const roles = ["archiver", "etcd", "manager", "node", "replicator", "restore"];
    await expect.poll(listRoles, { timeout: 60_000 }).toEqual(roles);
    await place.ready("pikaclusters", "shop");

    const before = await uidOfNode();
    await setRange({ min: { cpu: "300m" }, ...ratios });
    // A pod is labeled with a newer revision only once the operator has decided that it needs no restart.
    const isRelabeled = async () =>
      (await place.api.get<KubeObject>(place.path("v1", "pods", "shop-nodes-0"))).metadata.annotations?.[
        CREATED_REVISION
      ];
    await waitFor(isRelabeled, { timeoutMs: 60_000, what: "the node to get the new revision" });
    expect(await uidOfNode()).toBe(before);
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
