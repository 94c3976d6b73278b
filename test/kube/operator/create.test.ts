/** Tests on a real API server that the operator turns manifests into a cluster in which every slot has a leader. */

import { describe, expect, test } from "vitest";
import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { conditionOf, readExample } from "../ground/operator-ground.ts";
import { untilRest } from "../ground/rest.ts";

interface StatefulSet extends KubeObject {
  readonly spec: { readonly replicas: number };
}

interface KubeEvent extends KubeObject {
  readonly reason: string;
  readonly reportingComponent: string;
  readonly lastTimestamp: string | null;
}

describe.runIf(hasControlPlane())("creating a cluster", () => {
  const ground = useGround();

  test("the quickstart example becomes Ready without failure events, and the operator then stops writing to the API", async () => {
    const place = await ground.place({ isPatient: true });
    const operator = await place.operator();
    // The first reason in an object's status emits no event. To get a WaitingForManagers event, the tables are created before
    // their cluster, and the manager pods stay unready until that event has appeared.
    await place.apply(readExample("quickstart.yaml").filter(({ kind }) => kind !== "PikaCluster"));
    await place.until("pikatables", "default", { type: "Ready", status: "Unknown", reason: "ClusterNotFound" });
    const managers = [0, 1, 2].map((index) => `demo-manager-${index}`);
    for (const pod of managers) place.kubelet.hold(pod);
    await place.apply(readExample("quickstart.yaml"));
    const isWaiting = async () =>
      (await place.list<KubeEvent>("v1", "events")).some(({ reason }) => reason === "WaitingForManagers");
    await waitFor(isWaiting, { timeoutMs: 60_000, what: "the operator to wait for managers" });
    for (const pod of managers) place.kubelet.release(pod);
    const cluster = await place.ready("pikaclusters", "demo");
    expect(place.judge.count).toBeGreaterThan(0);
    for (const table of ["default", "orders"]) await place.ready("pikatables", table);
    expect(conditionOf(await place.custom("pikatables", "default"), "Placed")?.status).toBe("True");
    const sets = await place.list<StatefulSet>("apps/v1", "statefulsets");
    expect(Object.fromEntries(sets.map(({ metadata, spec }) => [metadata.name, spec.replicas]))).toEqual({
      "demo-etcd": 3,
      "demo-manager": 3,
      "demo-nodes": 3,
    });
    expect(operator.writes()[0]).toMatch(/pikaclusters\/demo\/status$|pikatables/);
    const firstChild = operator.writes().findIndex((write) => !/\/(status|events)$/.test(write));
    expect(
      operator
        .writes()
        .slice(0, firstChild)
        .some((write) => write.includes("pikaclusters/demo/status")),
    ).toBe(true);
    expect(cluster.status).toMatchObject({ nodes: { summary: "3/3" }, version: THIS_RELEASE.version });
    const progress = async () => {
      const now = await place.custom("pikaclusters", "demo");
      return [(now.status?.slots as { summary?: string } | undefined)?.summary, conditionOf(now, "Reconciling")];
    };
    await expect.poll(progress).toEqual(["80/80", undefined]);
    await untilRest(operator);
    // A cluster that is starting for the first time must emit no failure events. Every event needs a `lastTimestamp` for sorting.
    const events = await place.list<KubeEvent>("v1", "events");
    const reported = events.filter(({ reportingComponent }) => reportingComponent === "pika.io/operator");
    expect(
      reported.filter(({ reason }) =>
        /Unavailable|WithoutLeader|Behind|Failed|NotReady|Refused|FeatureLevel/.test(reason),
      ),
    ).toEqual([]);
    expect(reported.filter(({ lastTimestamp }) => !lastTimestamp)).toEqual([]);
    expect(reported.map(({ reason }) => reason)).toEqual(
      expect.arrayContaining(["Created", "WaitingForManagers", "Ready"]),
    );
  }, 120_000);
});
