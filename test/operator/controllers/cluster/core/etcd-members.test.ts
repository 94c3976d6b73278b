import { describe, expect, test } from "vitest";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation, Pod } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { metadataLostText, type StoreRefusal } from "../../../../../operator/manager/core/store-refusal.ts";
import { encodeReport } from "../../../../../operator/manager/member/member-report.ts";
import {
  base64,
  hashPassword,
  leads,
  NOW_MS,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";

const REPORT = encodeReport({ code: "VolumeLost", message: "the volume is empty", volumeId: "0".repeat(32) });

/**
 * Builds an etcd pod in the state that one letter describes. A "report" is the `member` init container's termination message.
 * - `+`: the pod is ready.
 * - `l`: the init container is running again, and its previous run reported a lost volume.
 * - `L`: the init container has just exited with that report.
 * - `x`: the member has been replaced, and is starting.
 * - `c`: etcd is crash-looping on its volume.
 * - `e`: the init container has failed with another error.
 * - `g`: the report has been garbage-collected.
 * - `k`: a kill has overwritten the report.
 * - `s`: the init container has just restarted, and there is no report.
 * - `f`: the first start is slow.
 * - `r`: the start after a reboot is slow.
 */
function pod(state: string, index: number): Pod {
  const [made] = readyPods("etcd", index + 1).slice(-1);
  if (made === undefined || state === "+") return made as Pod;
  const ended = (exitCode: number, message?: string) => ({ terminated: { exitCode, message } });
  const running = (forMs: number) => ({ running: { startedAt: new Date(NOW_MS - forMs).toISOString() } });
  const member = {
    g: { state: running(30_000), lastState: {}, restartCount: 1 },
    k: { state: running(30_000), lastState: ended(137), restartCount: 2 },
    s: { state: running(5000), lastState: {}, restartCount: 1 },
    f: { state: running(60_000), lastState: {}, restartCount: 0 },
    r: { state: running(60_000), lastState: ended(0), restartCount: 1 },
    l: { state: { running: {} }, lastState: ended(1, REPORT) },
    L: { state: ended(1, REPORT), lastState: {} },
    x: { state: ended(0), lastState: ended(1, REPORT) },
    c: { state: ended(0), lastState: {} },
    e: { state: ended(1, "pika: something else"), lastState: {} },
  }[state];
  const etcd = { name: "etcd", restartCount: 4, state: { waiting: { reason: "CrashLoopBackOff" } } };
  return {
    ...made,
    status: {
      conditions: [{ type: "Ready", status: "False" }],
      initContainerStatuses: [{ name: "member", ...member }],
      ...(state === "c" ? { containerStatuses: [etcd] } : {}),
    },
  } as unknown as Pod;
}

/** Builds a crash-looping manager pod whose termination message ends with `words`. */
function endedManager(refusal: StoreRefusal["refusal"], message: string): Pod {
  const [made] = readyPods("manager", 1);
  const terminated = { exitCode: 1, message: `${JSON.stringify({ refusal, message })}\npika: ${message}\n` };
  const waiting = { reason: "CrashLoopBackOff" };
  return {
    ...made,
    status: { containerStatuses: [{ name: "manager", state: { waiting }, lastState: { terminated } }] },
  } as unknown as Pod;
}

function plan(states: string, over: Partial<ClusterObservation> = {}) {
  const pods = [...[...states].map(pod), ...readyPods("manager", 3), ...readyPods("node", 3)];
  const spec = { etcd: { managed: { replicas: states.length } } };
  const fresh = { clusterId: "f".repeat(32), clusterSecret: base64("s"), adminSecret: base64("p") };
  return planCluster({ observation: observe(spec, { pods, ...over }), settings, fresh, hashPassword });
}

describe("members of the cluster's etcd", () => {
  test.each([
    ["l++", "Wait", "EtcdMemberLost", /demo-etcd-0 lost its volume, .*the volume is empty/],
    ["+L+", "Wait", "EtcdMemberLost", /demo-etcd-1/],
    ["l+l++", "Wait", "EtcdMemberLost", /demo-etcd-0/],
    ["x++", "Wait", "EtcdUnavailable", /2 of 3 etcd members are ready/],
    ["e++", "Wait", "EtcdUnavailable", /2 of 3/],
    [
      "ll+",
      "Fail",
      "EtcdQuorumLost",
      /2 of 3 .*\(demo-etcd-0, demo-etcd-1\).* keep data-demo-etcd-2, data-demo-nodes-\*/,
    ],
    ["g++", "Wait", "EtcdMemberLost", /demo-etcd-0 lost its volume, .*the log of its container member/],
    ["g+l", "Fail", "EtcdQuorumLost", /demo-etcd-0, demo-etcd-2/],
    ["k+g", "Fail", "EtcdQuorumLost", /demo-etcd-0, demo-etcd-2/],
    ["sfr", "Wait", "EtcdUnavailable", /0 of 3/],
    ["lx+", "Wait", "EtcdMemberLost", /demo-etcd-0/],
    ["l", "Fail", "EtcdQuorumLost", /1 of 1 .*keep data-demo-nodes-\*/],
  ])(
    "unhealthy members are reported with the matching blocker: member states %s give %s %s",
    (states, kind, reason, message) => {
      expect(chooseBlocker(plan(states).outcomes)).toMatchObject({
        kind,
        reason,
        message: expect.stringMatching(message),
      });
    },
  );

  test.each<[string, Partial<ClusterObservation>, string, string, RegExp]>([
    [
      "cannot be reached",
      { manager: { kind: "Unavailable", code: "StoreUnavailable", message: "etcd at http://x:2379 does not answer" } },
      "Retry",
      "EtcdUnavailable",
      /http:\/\/x:2379/,
    ],
    [
      "is empty",
      { pods: [...readyPods("etcd", 3), endedManager("MetadataLost", metadataLostText("/p", "a".repeat(32)))] },
      "Fail",
      "MetadataLost",
      /are gone, but cluster a{32}/,
    ],
    ["is full", { manager: leads(3, { storeFault: "etcd's room is used up" }) }, "Retry", "EtcdNoSpace", /used up/],
  ])("the plan reports a metadata store that %s", (_what, over, kind, reason, message) => {
    expect(chooseBlocker(plan("+++", over).outcomes)).toMatchObject({
      kind,
      reason,
      message: expect.stringMatching(message),
    });
  });

  test("a manager's earlier exit message is ignored once it runs again", () => {
    const ended = endedManager("MetadataLost", metadataLostText("/p", "a".repeat(32)));
    const [status] = ended.status?.containerStatuses ?? [];
    const runs = { ...ended, status: { containerStatuses: [{ ...status, state: { running: {} } }] } } as unknown as Pod;
    expect(chooseBlocker(plan("+++", { pods: [...readyPods("etcd", 3), runs] }).outcomes)).toMatchObject({
      reason: "ManagerUnavailable",
    });
  });

  test("a crashing member's pod is recreated, so that the check of its volume runs again", () => {
    expect(plan("+c+").recreate).toMatchObject({ pod: { metadata: { name: "demo-etcd-1" } }, isBroken: true });
    expect(plan("+l+").recreate).toBeUndefined();
    expect(plan("+++").recreate).toBeUndefined();
  });

  test("once the status has an epoch, the managers get PIKA_CLUSTER_ID instead of PIKA_NEW_CLUSTER_ID, and so expect metadata", () => {
    const { live } = observe();
    const config = (status: object) =>
      plan("+++", { live: { ...live, status: { ...live.status, ...status } } }).children.find(
        ({ resource, object }) => resource.kind === "ConfigMap" && object.metadata.name === "demo-manager",
      )?.object.data;
    expect(config({})).toHaveProperty("PIKA_NEW_CLUSTER_ID");
    expect(config({ epoch: 1 })).toHaveProperty("PIKA_CLUSTER_ID");
  });
});
