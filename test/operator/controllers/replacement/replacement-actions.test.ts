import { expect, test } from "vitest";
import { memberOf } from "../../../../operator/controllers/replacement/core/survey.ts";
import { carryOut } from "../../../../operator/controllers/replacement/replacement-actions.ts";
import { VolumeWorld } from "../../../support/operator/volume-world.ts";

/** How the API server and the manager differ from the caches on which the action was planned. */
interface Change {
  readonly node?: object;
  readonly generation?: number;
  readonly missingPod?: string;
  readonly isLeading?: boolean;
  readonly isEvictionRefused?: boolean;
  readonly isHeld?: boolean;
}

const observation = new VolumeWorld(1).observe();

/** Runs one action of a volume replacement, and returns whether it sent its write. */
async function attempt(kind: string, name: string, change: Change): Promise<boolean> {
  const member = memberOf(observation, name, "");
  const claim = { ...member.claim, metadata: { ...member.claim?.metadata, resourceVersion: "1" } };
  const { live: cluster, pods } = observation;
  const objects = [{ metadata: { ...cluster.metadata, generation: change.generation ?? 1 } }, ...pods];
  let isSent = false;
  const client = {
    get: async (_: unknown, scope: { name: string }) =>
      objects.find(({ metadata }) => metadata.name === scope.name && scope.name !== change.missingPod),
    create: async () => undefined,
    listPage: async () => {
      const spec = { nodeName: "m", volumes: [{ persistentVolumeClaim: { claimName: claim.metadata.name } }] };
      return { items: change.isHeld ? [{ metadata: { name: "debug" }, spec }] : [] };
    },
    delete: async () => (isSent = true),
    evict: async (_: unknown, __: unknown, { isDryRun }: { isDryRun: boolean }) => {
      if (change.isEvictionRefused) throw new Error("refused");
      isSent ||= !isDryRun;
      return true;
    },
  };
  const node = { name, state: "draining", replicas: 0, ...change.node };
  const port = { node: async () => node, nodes: async () => [node], restartSafety: async () => ({ isSafe: true }) };
  const runtime = { client, isLeading: change.isLeading ?? true, events: { record: () => undefined } };
  const call = { runtime, port, cluster, observation, caches: { claims: { remove: () => undefined } } };
  const action = { kind, role: member.node ? "node" : "etcd", member, claim, pod: member.pod };
  await carryOut(action as never, call as never);
  return isSent;
}

test.each(["deleteClaim", "evictPod"])(
  "a volume replacement step rechecks its preconditions just before it runs: %s",
  async (kind) => {
    for (const name of ["demo-nodes-0", "demo-etcd-0"]) expect(await attempt(kind, name, {})).toBe(true);
    const nodes = [
      { state: "active" },
      { state: "retired" },
      { replicas: 1, isDiskDispensable: true },
      { isSettling: true },
    ];
    for (const change of [...nodes.map((node) => ({ node })), { generation: 2 }, { isLeading: false }])
      expect(await attempt(kind, "demo-nodes-0", change), JSON.stringify(change)).toBe(false);
    expect(await attempt(kind, "demo-etcd-0", { missingPod: "demo-etcd-2" })).toBe(false);
  },
);

test("a PVC is not deleted if another pod has mounted it", async () => {
  const spare = { missingPod: "demo-nodes-0", node: { state: "retired" } };
  expect(await attempt("deleteClaim", "demo-etcd-0", { isHeld: true })).toBe(false);
  expect(await attempt("deleteSpareClaim", "demo-nodes-0", { ...spare, isHeld: true })).toBe(false);
});

test("a new PVC is not deleted as unused if its pod has been scheduled meanwhile", async () => {
  expect(await attempt("deleteUnusedClaim", "demo-nodes-0", {})).toBe(false);
});

test("a PVC is not deleted if the eviction of its pod is refused", async () => {
  expect(await attempt("deleteClaim", "demo-nodes-0", { isEvictionRefused: true })).toBe(false);
});

test("the spare node's PVC is deleted only after the pod is gone and the node is retired", async () => {
  const [missingPod, node] = ["demo-nodes-0", { state: "retired" }];
  expect(await attempt("deleteSpareClaim", missingPod, { missingPod })).toBe(false);
  expect(await attempt("deleteSpareClaim", missingPod, { node })).toBe(false);
  expect(await attempt("deleteSpareClaim", missingPod, { missingPod, node })).toBe(true);
});
