/**
 * Tests a rolling update whose first pod never becomes ready.
 * The update must stop there, and all other pods must keep the old revision even if they are recreated.
 * After the next edit, the update must resume with the broken pod first, without errors for writing clients.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasKubernetes } from "../kube/cluster/needs.ts";
import { Shop } from "../kube/stage/shop.ts";
import type { Stage } from "../kube/stage/stage.ts";
import type { StagePod } from "../kube/stage/stage-namespace.ts";
import { waitFor } from "../support/wait-for.ts";

const NOWHERE = { "example.com/disk": "none" };

function isReadyPod({ metadata, status }: StagePod): boolean {
  if (metadata.deletionTimestamp !== undefined) return false;
  return status.conditions?.some(({ type, status: is }) => type === "Ready" && is === "True") ?? false;
}

describe.runIf(hasKubernetes())("a rolling update", () => {
  let shop: Shop<Stage>;
  beforeAll(async () => {
    shop = await Shop.openAnywhere();
  });
  afterAll(() => shop?.close());

  const nodes = async (): Promise<ReadonlyMap<string, StagePod>> =>
    new Map((await shop.namespace.pods("node")).map((pod) => [pod.metadata.name, pod]));
  const hashOf = (pod: StagePod | undefined): string | undefined => pod?.metadata.annotations?.["pika.io/input-hash"];

  test("stops at an unschedulable pod, and restarts that pod first once the spec is corrected", async () => {
    const { namespace, client } = shop;
    const before = await nodes();
    await namespace.edit("demo", { nodes: { podTemplate: { nodeSelector: NOWHERE } } });
    const { message } = await namespace.until("demo", { status: "False", reason: "PodUnschedulable" });
    expect(message).toContain("demo-nodes-2: ");
    const stopped = await nodes();
    expect(stopped.get("demo-nodes-2")?.spec.nodeSelector).toMatchObject(NOWHERE);
    for (const name of ["demo-nodes-0", "demo-nodes-1"]) {
      expect(stopped.get(name)?.metadata.uid, name).toBe(before.get(name)?.metadata.uid);
    }

    await namespace.kubectl(["delete", "pod", "demo-nodes-0"]);
    const again = await waitFor(
      async () => {
        const pod = (await nodes()).get("demo-nodes-0");
        return pod && isReadyPod(pod) && pod.metadata.uid !== before.get("demo-nodes-0")?.metadata.uid
          ? pod
          : undefined;
      },
      { timeoutMs: 200_000, what: "the deleted pod to be back" },
    );
    expect(hashOf(again)).toBe(hashOf(before.get("demo-nodes-0")));
    expect(again.spec.nodeSelector).toBeUndefined();
    expect((await nodes()).get("demo-nodes-1")?.metadata.uid).toBe(before.get("demo-nodes-1")?.metadata.uid);

    const load = await client.load("goes-on");
    await namespace.edit("demo", { nodes: { podTemplate: { nodeSelector: null, labels: { edition: "2" } } } });
    const repaired = await waitFor(
      async () => {
        const pod = (await nodes()).get("demo-nodes-2");
        return pod && isReadyPod(pod) ? pod : undefined;
      },
      { timeoutMs: 200_000, what: "the broken pod to be renewed" },
    );
    await namespace.ready("demo", ["default", "orders"]);
    const after = await nodes();
    expect([...after.values()].map(({ metadata }) => metadata.labels?.edition)).toEqual(["2", "2", "2"]);
    for (const name of ["demo-nodes-0", "demo-nodes-1"]) {
      const renewedAt = after.get(name)?.metadata.creationTimestamp ?? "";
      expect(renewedAt >= repaired.metadata.creationTimestamp, name).toBe(true);
    }
    const report = await load.stop();
    expect(await client.faults(report)).toEqual([]);
    expect(report.errorReplies).toEqual({});
  }, 480_000);
});
