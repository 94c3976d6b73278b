import { expect, test } from "vitest";
import type { NodeReply } from "../../../../../node/meta/api/manager-api.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import * as scenes from "../../../../support/operator/cluster-observations.ts";

const { hashPassword, leads, memberReply, NOW_MS, observe, readyPods, settings } = scenes;
const fresh = { clusterId: "", clusterSecret: "", adminSecret: "" };
const NEW = memberReply("demo-nodes-2").id;

/**
 * Returns the `maxUnavailable` of the nodes' PodDisruptionBudget. The first two pods have been ready for a day.
 * The third has been ready for `readySeconds`, or is not ready if that is undefined.
 */
function budgetWith(readySeconds: number | undefined, manager: ClusterObservation["manager"]): unknown {
  const pods = readyPods("node", 3).map((pod, i) => {
    const seconds = i < 2 ? 86_400 : readySeconds;
    const lastTransitionTime = new Date(NOW_MS - 1000 * (seconds ?? 0)).toISOString();
    const status = seconds === undefined ? "False" : "True";
    return { ...pod, status: { conditions: [{ type: "Ready", status, lastTransitionTime }] } };
  });
  const { children } = planCluster({ observation: observe({}, { pods, manager }), settings, fresh, hashPassword });
  const budget = children.find(
    ({ resource, object }) => resource.kind === "PodDisruptionBudget" && object.metadata.name === "demo-nodes",
  );
  return (budget?.object.spec as { maxUnavailable?: number } | undefined)?.maxUnavailable;
}

const members = (...over: Partial<NodeReply>[]) =>
  leads(3, { members: [0, 1, 2].map((i) => memberReply(`demo-nodes-${i}`, over[i])) });
const NONE_READY = observe().manager;

test.each<[string, number | undefined, ClusterObservation["manager"], number]>([
  ["is not ready yet", undefined, members(), 0],
  ["is ready, and one peer still has its old address", 5, members({ unreachablePeers: [NEW] }), 0],
  ["is ready, but the managers have no heartbeat from it", 5, members({}, {}, { isAlive: false }), 0],
  ["is reached by all peers", 5, members(), 1],
  ["is reached by all live peers", 5, members({ isAlive: false, unreachablePeers: [NEW] }), 1],
  ["is still unreachable after the five-minute limit", 300, members({ unreachablePeers: [NEW] }), 1],
  ["has just become ready while no manager answers", 30, NONE_READY, 0],
  ["has been ready for a minute while no manager answers", 60, NONE_READY, 1],
])(
  "the nodes' PodDisruptionBudget allows the next eviction only once the last evicted pod is reachable: the pod %s",
  (_, readySeconds, manager, allowed) => {
    expect(budgetWith(readySeconds, manager)).toBe(allowed);
  },
);
