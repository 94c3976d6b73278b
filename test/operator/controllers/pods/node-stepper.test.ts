import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { NodeStep } from "../../../../operator/controllers/pods/core/plan-spread.ts";
import { type StepCall, stepNodes } from "../../../../operator/controllers/pods/node-stepper.ts";
import { memberReply } from "../../../support/operator/cluster-observations.ts";

interface Scene {
  readonly isLeading?: () => boolean;
  readonly refusal?: Error;
  /** The state that the manager returns when the step rereads it just before acting. */
  readonly now?: { readonly generation?: number; readonly node?: object };
}

function scene({ isLeading = () => true, refusal, now }: Scene = {}) {
  const asked: unknown[] = [];
  const reported: string[] = [];
  let epoch = 7;
  const answer = (verb: string) => async (id: string, request: object) => {
    asked.push([verb, id, request]);
    if (refusal && asked.length === 1) throw refusal;
    return { epoch: ++epoch, node: memberReply("x", { replicas: 3 }) };
  };
  const call = {
    runtime: {
      get isLeading() {
        return isLeading();
      },
      events: {
        record: ({ reason, message }: { reason: string; message: string }) => reported.push(`${reason}: ${message}`),
      },
    },
    port: {
      drain: answer("drain"),
      retire: answer("retire"),
      cluster: async () => ({ epoch: 9, generation: now?.generation ?? 1 }),
      node: async () => memberReply("x", now?.node),
    },
    cluster: { metadata: { name: "demo", generation: 1 } },
    epoch,
  };
  return { asked, reported, call: call as unknown as StepCall };
}

const steps: NodeStep[] = [
  { kind: "drain", node: memberReply("demo-nodes-4") },
  { kind: "undrain", node: memberReply("demo-nodes-3") },
  { kind: "retire", node: memberReply("demo-nodes-2") },
];

test("each drain or retire request names the node by id, expects the epoch from the previous reply, and emits an event", async () => {
  const { asked, reported, call } = scene();
  expect(await stepNodes(steps, call)).toBeUndefined();
  const owner = "operator";
  expect(asked).toEqual([
    ["drain", "id of demo-nodes-4", { expectedEpoch: 7, isDraining: true, owner }],
    ["drain", "id of demo-nodes-3", { expectedEpoch: 8, isDraining: false, owner }],
    ["retire", "id of demo-nodes-2", { expectedEpoch: 9, isForced: false }],
  ]);
  expect(reported).toEqual([
    "Draining: demo-nodes-4 is being removed: it gets no new replicas, and holds 3",
    "Undrained: demo-nodes-3 is no longer being removed and takes replicas again",
    "Retired: demo-nodes-2 has left the cluster permanently",
  ]);
});

test("an operator that does not lead, or loses its Lease midway, sends no further drain or retire request", async () => {
  const deposed = scene({ isLeading: () => false });
  await stepNodes(steps, deposed.call);
  expect(deposed.asked).toEqual([]);
  const losing = scene({ isLeading: () => losing.asked.length < 1 });
  await stepNodes(steps, losing.call);
  expect(losing.asked).toHaveLength(1);
});

const refusal = new OperatingError("EpochChanged", "the cluster is at epoch 9");

test("a refused drain is retried at once if only the epoch has changed", async () => {
  const { asked, reported, call } = scene({ refusal });
  expect(await stepNodes(steps, call)).toBeUndefined();
  expect(asked[1]).toMatchObject(["drain", "id of demo-nodes-4", { expectedEpoch: 9 }]);
  expect(reported).toHaveLength(3);
});

test.each([{ generation: 2 }, { node: { drainedBy: "cli" } }, { node: { isAlive: false } }])(
  "a refused drain is not retried until the next reconcile if the spec or the node has changed since it was planned: %j",
  async (now) => {
    const { asked, reported, call } = scene({ refusal, now });
    expect(await stepNodes(steps, call)).toMatchObject({
      kind: "Retry",
      reason: "ScalingIn",
      message: "demo-nodes-4: the cluster is at epoch 9",
    });
    expect([asked.length, reported.length]).toEqual([1, 0]);
  },
);
