import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { clusterSpec } from "../../../../operator/api/v1alpha1/pika-cluster.ts";
import type { Blocker } from "../../../../operator/controllers/core/task.ts";
import { findRestartBlocker, restartPod } from "../../../../operator/controllers/pods/pod-restarter.ts";
import type { RestartCall } from "../../../../operator/controllers/pods/restart-call.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import type { Resource } from "../../../../operator/kube/core/api-object.ts";
import { REPLAY_WAIT_MS, ReplayWaits } from "../../../../operator/manager/restarts/core/replay-wait.ts";

const pod = { metadata: { namespace: "team", name: "demo-nodes-1", uid: "p" } };
const blocker = { table: "t", slot: 3, reason: "it is the only replica" };

interface Scene {
  readonly isSafe: boolean;
  readonly allowInterruption: boolean;
  readonly isLeading?: boolean;
  readonly refusal?: Error;
  /** If set, the call to the managers throws this error. */
  readonly silence?: Error;
  /** The PikaCluster's generation, as the API server returns it. */
  readonly generation?: number;
  /** The pod as the API server returns it. An explicit undefined means that the pod is gone. */
  readonly found?: object | undefined;
}

function open(scene: Scene) {
  const { isSafe, allowInterruption, isLeading = true, refusal, silence, generation = 2 } = scene;
  const found = "found" in scene ? scene.found : pod;
  const evicted: string[] = [];
  const reported: string[] = [];
  const call = {
    runtime: {
      isLeading,
      client: {
        get: async ({ kind }: Resource) => (kind === "Pod" ? found : { metadata: { uid: "c", generation } }),
        evict: async (_pods: unknown, _pod: unknown, { isDryRun }: { isDryRun: boolean }) => {
          if (refusal) throw refusal;
          if (!isDryRun) evicted.push(pod.metadata.name);
          return true;
        },
      },
      events: { record: ({ message }: { message: string }) => reported.push(message) },
    },
    port: {
      restartSafety: async () => {
        if (silence) throw silence;
        return { isSafe, blockers: isSafe ? [] : [blocker], blockerCount: isSafe ? 0 : 1 };
      },
    },
    cluster: { metadata: { name: "demo", uid: "c", generation: 2 } },
    spec: clusterSpec.parse({ nodes: {}, update: { allowInterruption } }),
    signal: new AbortController().signal,
  };
  return { call: call as unknown as RestartCall, evicted, reported };
}

const reasonOf = (held: Blocker | undefined) => (held?.kind === "Retry" ? held.reason : undefined);

async function renew(scene: Scene, isBroken = false) {
  const { call, evicted, reported } = open(scene);
  const step = { pod, role: "node", isBroken } as const;
  const asked = reasonOf(await findRestartBlocker(step, call));
  expect([evicted, reported]).toEqual([[], []]);
  const reason = reasonOf(await restartPod(step, call));
  // `findRestartBlocker` must predict these refusals, so that a StatefulSet is not switched to OnDelete for a blocked restart.
  if (reason === "RestartUnsafe" || reason === "EvictionBlocked") expect(asked).toBe(reason);
  return { evicted: evicted.length, reason, reported: reported.join() };
}

test("a healthy node whose restart would interrupt slots is evicted only with allowInterruption, and with a warning", async () => {
  expect(await renew({ isSafe: true, allowInterruption: false })).toMatchObject({ evicted: 1, reason: undefined });
  expect(await renew({ isSafe: false, allowInterruption: false })).toMatchObject({
    evicted: 0,
    reason: "RestartUnsafe",
  });
  const interrupted = await renew({ isSafe: false, allowInterruption: true });
  expect(interrupted).toMatchObject({ evicted: 1, reported: expect.stringContaining("1 slot without") });
  expect(await renew({ isSafe: false, allowInterruption: false }, true)).toMatchObject({ evicted: 1 });
});

test("a restart waits for its successors' replay even with allowInterruption, but not for over ten minutes", async () => {
  const { call, evicted } = open({ isSafe: true, allowInterruption: true });
  const safety = { isSafe: true, blockers: [], blockerCount: 0, slowSuccessors: { slots: 2, replayMs: 9000 } };
  const waits = new ReplayWaits();
  const at = (nowMs: number): RestartCall => ({
    ...call,
    port: { restartSafety: async () => safety } as never,
    holdForReplay: (restart) => waits.hold(restart, nowMs),
  });
  const step = { pod, role: "node", isBroken: false } as const;
  expect(await findRestartBlocker({ ...step, isBroken: true }, at(0))).toBeUndefined();
  expect(reasonOf(await findRestartBlocker(step, at(0)))).toBe("WaitingForReplay");
  expect([reasonOf(await restartPod(step, at(REPLAY_WAIT_MS - 1))), evicted]).toEqual(["WaitingForReplay", []]);
  expect([await restartPod(step, at(REPLAY_WAIT_MS)), evicted]).toEqual([undefined, [pod.metadata.name]]);
});

test("a node restarts only after a manager has answered the safety check, even with `allowInterruption`", async () => {
  for (const code of ["ManagerSettling", "NoLeader", "ManagerUnavailable"]) {
    const silence = new OperatingError(code, "just elected");
    const held = await renew({ isSafe: false, allowInterruption: true, silence });
    expect(held).toMatchObject({ evicted: 0, reason: "Updating" });
  }
  const unknown = new OperatingError("NotFound", "there is no node demo-nodes-1");
  expect(await renew({ isSafe: false, allowInterruption: false, silence: unknown })).toMatchObject({ evicted: 1 });
  const silence = new OperatingError("ManagerUnproven", "who is that?");
  await expect(renew({ isSafe: true, allowInterruption: true, silence })).rejects.toThrow("who is that?");
});

test("only the leading operator evicts a pod, and it reports a PodDisruptionBudget's refusal as EvictionBlocked", async () => {
  expect(await renew({ isSafe: true, allowInterruption: true, isLeading: false })).toMatchObject({ evicted: 0 });
  const refusal = new ApiError("budget", { status: 429, reason: "TooManyRequests" });
  expect(await renew({ isSafe: true, allowInterruption: true, refusal })).toMatchObject({ reason: "EvictionBlocked" });
});

test("a refused eviction is reported as EvictionBlocked, unless the cluster's own PodDisruptionBudget refused it", async () => {
  const judge = async (words: string, hasBudget: boolean): Promise<string | undefined> => {
    const refusal = new ApiError(words, { status: 429, reason: "TooManyRequests" });
    const { call } = open({ isSafe: true, allowInterruption: true, refusal });
    return reasonOf(await findRestartBlocker({ pod, role: "node", isBroken: false, hasBudget }, call));
  };
  const budget = "Cannot evict pod as it would violate the pod's disruption budget.";
  expect(await judge(budget, true)).toBe("Updating");
  expect(await judge(budget, false)).toBe("EvictionBlocked");
  expect(await judge('admission webhook "w" denied the request', true)).toBe("EvictionBlocked");
});

test.each([
  ["two PodDisruptionBudgets for one pod", 500, "This pod has more than one PodDisruptionBudget", "EvictionBlocked"],
  ["a denial by a webhook", 403, 'admission webhook "w" denied the request', "EvictionBlocked"],
  ["no permission to evict", 403, 'User "u" cannot create resource "pods/eviction"', "Forbidden"],
])(
  "a refused eviction blocks the restart, and the blocker quotes the API server: %s",
  async (_, status, words, reason) => {
    const scene = { isSafe: true, allowInterruption: true, refusal: new ApiError(words, { status, reason: "" }) };
    expect(await renew(scene)).toMatchObject({ evicted: 0, reason });
    const held = await findRestartBlocker({ pod, role: "node", isBroken: false }, open(scene).call);
    expect(held).toMatchObject({ reason, message: expect.stringContaining(words) });
  },
);

test.each([
  ["a ResourceQuota would reject its replacement", "exceeded quota: team, requested: limits.memory=9Gi", "PodsRefused"],
  ["the operator may not test its replacement", 'User "o" cannot create resource "pods"', "Forbidden"],
])("a pod is not evicted if %s", async (_, words, reason) => {
  const { call, evicted } = open({ isSafe: true, allowInterruption: true });
  const create = async () => {
    throw new ApiError(words, { status: 403, reason: "Forbidden" });
  };
  const get = async () => ({ ...pod, spec: { containers: [] } });
  const client = { ...call.runtime.client, create, get, listPage: async () => ({ items: [] }) };
  const set = { metadata: { namespace: "team", name: "demo-nodes" } };
  const asking = { ...call, runtime: { ...call.runtime, client } } as unknown as RestartCall;
  const held = await findRestartBlocker({ pod, role: "node", isBroken: false, set }, asking);
  expect(held).toMatchObject({ reason, message: expect.stringContaining(words) });
  expect(evicted).toEqual([]);
});

test("a failed pre-restart check blocks that pod's restart without failing the rest of the reconcile", async () => {
  const unsaid = { silence: new OperatingError("ManagerUnproven", "who is that?") };
  for (const failure of [unsaid, { refusal: new OperatingError("ApiUnreachable", "no answer") }]) {
    const { call } = open({ isSafe: true, allowInterruption: true, ...failure });
    expect(await findRestartBlocker({ pod, role: "node", isBroken: false }, call)).toMatchObject({ reason: "Failed" });
  }
});

test("no pod is evicted if the spec was edited after the restart was planned", async () => {
  const held = await renew({ isSafe: true, allowInterruption: true, generation: 3 });
  expect(held).toMatchObject({ evicted: 0, reason: "Updating" });
});

test.each([
  ["deleted", undefined],
  ["deleted and recreated with a new UID", { metadata: { ...pod.metadata, uid: "q" } }],
  ["terminating", { metadata: { ...pod.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" } }],
])("no eviction is sent for a pod that is already deleted or terminating: %s", async (_, found) => {
  expect(await renew({ isSafe: true, allowInterruption: true, found })).toEqual({
    evicted: 0,
    reason: undefined,
    reported: "",
  });
});
