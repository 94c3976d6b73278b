/** Tests that the `Ready` condition names the most serious cause first. */

import { describe, expect, test } from "vitest";
import type { NodeReply, TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { tableSpec } from "../../../../../operator/api/v1alpha1/pika-table.ts";
import { chooseBlocker, retry } from "../../../../../operator/controllers/core/task.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type { TableObservation } from "../../../../../operator/controllers/table/core/table-observation.ts";
import { makeFinding } from "../../../../../operator/diagnosis/finding.ts";
import {
  CLUSTER_ID,
  hashPassword,
  leads,
  memberReply,
  NOW_MS,
  observe,
  readyPods,
  withFindings,
} from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

const WHOLE = { total: 256, withLeader: 256, underReplicated: 0, lost: 0 };
const UNLED = { ...WHOLE, withLeader: 0, underReplicated: 256 };
const BEHIND = { ...WHOLE, underReplicated: 100 };

function membersWith(downCount: number): NodeReply[] {
  return [0, 1, 2].map((i) => memberReply(`demo-nodes-${i}`, { isAlive: i >= downCount, isReady: true }));
}

function podsWith(etcd: number, managers: number, nodes: number) {
  return [...readyPods("etcd", etcd), ...readyPods("manager", managers), ...readyPods("node", nodes)];
}

describe("a cluster that was ready", () => {
  function reconcile(over: Parameters<Reconciles["next"]>[0]): Reconciles {
    const cluster = new Reconciles();
    cluster.next({ manager: leads(3, { members: membersWith(0) }) });
    expect(cluster.states("Ready")).toEqual(["True Ready"]);
    cluster.next(over);
    return cluster;
  }
  const unled = leads(3, { slots: UNLED, members: membersWith(3) });

  test("begins its Ready message with a blocked StatefulSet, and advises no loss of data meanwhile", () => {
    const remedy = "run `pika failover a --accept-data-loss`";
    const findings = [makeFinding("NoFailoverCandidate", { title: "", text: "8 slots wait", remedy, slots: 8 })];
    const over = { pods: podsWith(3, 3, 1), manager: leads(3, { slots: UNLED, members: membersWith(2), findings }) };
    expect(JSON.stringify(reconcile(over).status)).toContain("--accept-data-loss");
    const sets = [{ metadata: { name: "demo-nodes" } }];
    const cluster = reconcile({ ...over, sets, refusals: new Map([["demo-nodes", "exceeded quota"]]) });
    expect(cluster.message("Ready")).toMatch(
      /^StatefulSet demo-nodes cannot create its pods: exceeded quota; 8 slots wait/,
    );
    expect(cluster.states("Ready")).toEqual(["False PodsRefused"]);
    expect(JSON.stringify(cluster.status)).not.toContain("--accept-data-loss");
  });

  test.each([
    ["an etcd member is down", podsWith(2, 3, 3), "SlotsWithoutLeader"],
    ["a manager is down", podsWith(3, 2, 3), "SlotsWithoutLeader"],
    ["an etcd member and the nodes' pods are down", podsWith(2, 3, 0), "WaitingForNodes"],
  ])("begins its Ready message with the leaderless slots, even while %s", (_, pods, reason) => {
    const cluster = reconcile({ pods, manager: unled });
    expect(cluster.message("Ready")).toMatch(/^table orders: 256 of 256 slots have no leader\. Bring demo-nodes-0, /);
    expect(cluster.states("Ready")).toEqual([`False ${reason}`]);
  });

  test("reports an API error as its reason if it also has leaderless slots, and its message mentions those slots first", () => {
    const { plan } = reconcile({ manager: unled });
    expect(chooseBlocker(plan?.outcomes ?? [], retry("Forbidden", "may not patch"))).toMatchObject({
      reason: "Forbidden",
      message: expect.stringMatching(/^table orders: 256 of 256 .*; may not patch$/),
    });
  });

  test("reports WaitingForNodes if both a node and one of three etcd members are down", () => {
    const cluster = reconcile({
      pods: podsWith(2, 3, 2),
      manager: leads(3, { slots: BEHIND, members: membersWith(1) }),
    });
    expect(cluster.states("Ready")).toEqual(["False WaitingForNodes"]);
  });

  test("reports that a node is down, rather than that this node has not applied the passwords", () => {
    const behind = { config: [], credentials: ["demo-nodes-0"] };
    const cluster = reconcile({ manager: leads(3, { slots: BEHIND, members: membersWith(1), behind }) });
    expect(cluster.message("Ready")).toMatch(/^demo-nodes-0 is down/);
  });

  test("reports EtcdUnavailable if no manager can lead because etcd has lost its quorum", () => {
    expect(reconcile({ pods: podsWith(1, 0, 3) }).states("Ready")).toEqual(["False EtcdUnavailable"]);
  });
});

describe("a table that was ready", () => {
  function judge(over: Partial<TableReply>, downCount: number, edit: object = {}) {
    const given = { clusterRef: { name: "demo" }, slots: 256 };
    const ready = { type: "Ready", status: "True", reason: "Ready", message: "" } as const;
    const live = {
      metadata: { name: "orders", uid: "u", generation: 1 },
      spec: given,
      status: { conditions: [ready] },
    };
    const manager = { ...leads(3, { members: membersWith(downCount) }), clusterId: CLUSTER_ID, tables: [] };
    const observation: TableObservation = {
      live,
      spec: tableSpec.parse(given),
      cluster: observe().live,
      siblings: [live],
      password: undefined,
      manager,
      clusterDomain: "cluster.local",
      nowMs: NOW_MS,
    };
    const { desired } = planTable(observation, hashPassword);
    const known = { name: "orders", ...desired, replicas: 2, isReady: false, findings: [], ...over } as TableReply;
    const spec = tableSpec.parse({ ...given, ...edit });
    const { blocker } = planTable(
      { ...observation, spec, manager: withFindings({ ...manager, tables: [known] }) },
      hashPassword,
    );
    return `${blocker?.reason}: ${blocker?.message}`;
  }
  const behind = ["demo-nodes-0"];

  test("reports its leaderless or lagging slots, rather than that a dead node has not applied a password", () => {
    expect(judge({ slots: UNLED, behind }, 3)).toBe(
      "SlotsWithoutLeader: 256 of 256 slots have no leader: bring demo-nodes-0, demo-nodes-1 and demo-nodes-2 back",
    );
    expect(judge({ slots: BEHIND, behind }, 1)).toMatch(/^ReplicasBehind: 100 of 256 slots/);
  });

  test("reports SlotsWithoutLeader as its reason if it has both leaderless slots and a missing Secret", () => {
    expect(judge({ slots: UNLED }, 3, { passwordSecretRef: { name: "s", key: "k" } })).toMatch(
      /^SlotsWithoutLeader: 256 of 256 .*; spec\.passwordSecretRef: /,
    );
  });

  test("is not ready while any node lacks its password", () => {
    for (const downCount of [0, 1])
      expect(judge({ slots: WHOLE, isReady: true, behind }, downCount)).toMatch(/^Applying: demo-nodes-0 /);
  });
});
