import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { RestartBatchRequest } from "../../../../node/meta/api/restarts-api.ts";
import type { Pod } from "../../../../operator/controllers/core/cluster-observation.ts";
import { restartBatch } from "../../../../operator/controllers/pods/batch-restarter.ts";
import type { RestartCall } from "../../../../operator/controllers/pods/restart-call.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import type { PreparedBatch } from "../../../../operator/manager/restarts/hand-over-waits.ts";

const status = { conditions: [{ type: "Ready", status: "True" }] };
const podOf = (name: string, over: object = {}): Pod => ({ metadata: { name, uid: name, ...over }, status });
const first = podOf("n0");
const peers = ["n1", "n2", "n3"].map((name) => podOf(name));
const TERMINATING = { deletionTimestamp: "2030-01-01T00:00:00Z" };

interface Scene {
  /** The pods after the first eviction. */
  readonly pods?: readonly Pod[];
  readonly managerError?: Error;
  readonly refusedPod?: string;
  readonly prepared?: PreparedBatch;
  readonly isBudgetForeign?: boolean;
}

async function restart(scene: Scene) {
  const { pods = [podOf("n0", TERMINATING), ...peers], managerError, refusedPod, prepared } = scene;
  const calls: string[] = [];
  const events: string[] = [];
  const client = {
    merge: async ({ kind }: { kind: string }) => calls.push(`patch ${kind}`),
    listPage: async () => ({ items: pods }),
    evict: async (_: unknown, { metadata: { name } }: Pod) => {
      if (name === refusedPod) throw new ApiError("a webhook refuses", { status: 429, reason: "" });
      return calls.push(`evict ${name}`) > 0;
    },
  };
  const call = {
    runtime: {
      isLeading: true,
      client,
      events: { record: ({ message }: { message: string }) => events.push(message) },
    },
    port: {
      restartBatch: async (_: string, { candidates }: RestartBatchRequest) => {
        if (managerError) throw managerError;
        return { nodes: candidates.slice(0, 2), staying: 6, members: 9, limit: "a majority must stay (1)" };
      },
    },
    closeBudget: async () => !scene.isBudgetForeign && calls.push("close budget") > 0,
    preparedBatchOf: () => prepared,
    cluster: { metadata: { name: "demo" } },
  };
  await restartBatch(first, { candidates: peers, peers, maxUnavailable: 4 }, call as unknown as RestartCall);
  return { calls, events, evictions: calls.filter((one) => one.startsWith("evict")) };
}

test("a batch restart first closes the PodDisruptionBudget and labels the pods of the batch, and only then evicts those pods", async () => {
  expect(await restart({})).toMatchObject({
    calls: ["close budget", "patch Pod", "patch Pod", "evict n1", "evict n2"],
    events: [
      "restarting n1, n2 together with n0: 3 of at most 4 nodes are down, and 6 of 9 stay; others wait: a majority must stay (1)",
    ],
  });
});

test.each<[string, Scene]>([
  ["just elected", { managerError: new OperatingError("ManagerSettling", "just elected") }],
  ["n3 went down meanwhile", { pods: [podOf("n1"), podOf("n2"), podOf("n3", TERMINATING)] }],
  ["n3 went down meanwhile", { pods: [podOf("n1"), podOf("n2"), podOf("n3", { uid: "next" })] }],
  ["the nodes' PodDisruptionBudget cannot be closed", { isBudgetForeign: true }],
  ["it is already back", { pods: [podOf("n0", { uid: "next" }), ...peers] }],
])("an event explains why no other pod restarts together with the first pod: %s", async (why, scene) => {
  expect(await restart(scene)).toMatchObject({ evictions: [], events: [`n0 restarts alone: ${why}`] });
});

test("a refused eviction removes only that pod from the restart batch", async () => {
  const { evictions, events } = await restart({ refusedPod: "n1" });
  expect(evictions).toEqual(["evict n2"]);
  expect(events).toEqual([expect.stringContaining("n1 is left out"), expect.stringContaining("7 of 9 stay")]);
});

test("only the nodes that have handed over with the first pod restart together with it", async () => {
  expect((await restart({ prepared: { nodes: ["n3"] } })).evictions).toEqual(["evict n3"]);
  expect((await restart({ prepared: { nodes: [] } })).evictions).toEqual([]);
});
