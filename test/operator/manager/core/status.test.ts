import { describe, expect, test } from "vitest";
import type { ClusterState, Observations } from "../../../../operator/manager/core/cluster-state.ts";
import { putCluster } from "../../../../operator/manager/core/desired-state.ts";
import { planState } from "../../../../operator/manager/core/plan.ts";
import {
  countNodes,
  countSlots,
  describeTable,
  judgeRestart,
  listBehind,
} from "../../../../operator/manager/core/status.ts";
import { findPlacementFaults } from "../../../../operator/manager/moves/core/placement-findings.ts";
import { clusterWith, planContext, registerRequest, withTable } from "../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const state = planState(withTable(clusterWith(["", "", ""]), "t", { slots: 8, replicas: 2 }), planContext());
const recordOf = (from: ClusterState) => {
  const record = [...from.tables.values()][0];
  if (!record) throw new Error("there is a table");
  return record;
};
const count = (observed: Observations) => countSlots(state, recordOf(state), observed);
const ledBy = (node: number) =>
  [...state.assignments.values()].flat().filter(({ replicas, leader }) => replicas[leader]?.node === nodeIdOf(node))
    .length;

describe("status", () => {
  test("counts a slot as having a leader only if that leader is alive and reports that it leads in the current term", () => {
    expect(count(planContext())).toEqual({ total: 8, withLeader: 8, underReplicated: 0, lost: 0 });
    expect(count(planContext({ positionOf: () => undefined }))).toMatchObject({ withLeader: 0, underReplicated: 8 });
    expect(count(planContext({ position: { term: 0, index: 1, state: 0 } })).withLeader).toBe(0);
    expect(count(planContext({ position: { term: 1, index: 1, state: 2 } }))).toMatchObject({
      withLeader: 0,
      underReplicated: 8,
    });
    expect(count(planContext({ dead: [nodeIdOf(1)] })).withLeader).toBe(8 - ledBy(1));
  });

  test("counts the live nodes and the desired nodes", () => {
    expect(countNodes(state, planContext())).toEqual({ desired: 3, alive: 3 });
    expect(countNodes(state, planContext({ dead: [nodeIdOf(1)] }))).toEqual({ desired: 3, alive: 2 });
    const [id, record] = [...state.nodes][0] ?? [];
    if (id === undefined || record === undefined) throw new Error("there are nodes");
    const retired = { ...record, node: { ...record.node, state: "retired" as const } };
    const fewer = { ...state, nodes: new Map(state.nodes).set(id, retired) };
    expect(countNodes(fewer, planContext())).toEqual({ desired: 3, alive: 2 });
    const unsaid = { ...fewer, settings: { ...state.settings, desired: undefined } };
    expect(countNodes(unsaid, planContext())).toEqual({ desired: 2, alive: 2 });
  });

  test("explains why a table is not placed yet", () => {
    const notesOf = (from: ClusterState) =>
      findPlacementFaults(from, recordOf(from), 0)
        .map(({ text }) => text)
        .join("; ");
    expect(notesOf(state)).toBe("");
    expect(notesOf(withTable({ ...clusterWith(["", ""]), nodes: new Map() }, "t"))).toContain(
      "waits for nodes: none of 2",
    );
  });
});

describe("the list of nodes that have not applied a change", () => {
  const put = (from: ClusterState, spec: object) => {
    const wanted = { nodes: 3, adminPasswordHashes: [], ...spec };
    const result = putCluster(from, { owner: "o", generation: 2, spec: wanted });
    if (!result.ok) throw new Error(result.fault.message);
    return { ...result.state, epoch: from.epoch + 1 };
  };
  const knows = (epochs: readonly number[]) => (node: string) =>
    epochs[[0, 1, 2].findIndex((n) => nodeIdOf(n) === node)] ?? 0;
  const names = [0, 1, 2].map((n) => registerRequest(n).name);

  test("lists the nodes with outdated options separately from the nodes with outdated passwords", () => {
    const calm = { ...state, epoch: 9, tables: new Map() };
    expect(listBehind(calm, knows([0, 0, 0]))).toEqual({ config: [], credentials: [] });
    const configured = put(calm, { nodeConfig: { maxClients: "5" } });
    expect(listBehind(configured, knows([10, 9, 11]))).toEqual({ config: [names[1]], credentials: [] });
    const guarded = put(configured, { nodeConfig: { maxClients: "5" }, adminPasswordHashes: ["a".repeat(64)] });
    expect(listBehind(guarded, knows([10, 11, 0]))).toEqual({ config: [names[2]], credentials: [names[0], names[2]] });
  });

  test("covers table passwords, and excludes retired nodes", () => {
    const made = withTable({ ...state, epoch: 20 }, "u", { passwordHashes: ["a".repeat(64)] });
    expect(listBehind(made, knows([21, 20, 21])).credentials).toEqual([names[1]]);
    const retired = [...made.nodes].map(([id, record]) => {
      const node = id === nodeIdOf(1) ? { ...record.node, state: "retired" as const } : record.node;
      return [id, { ...record, node }] as const;
    });
    expect(listBehind({ ...made, nodes: new Map(retired) }, knows([21, 20, 21])).credentials).toEqual([]);
    const table = [...made.tables.values()].find(({ table: { name } }) => name === "u");
    if (!table) throw new Error("there is a table");
    const input = { observed: planContext(), knownEpochOf: knows([21, 20, 21]), load: { keys: 0, bytes: 0 }, nowMs: 0 };
    expect(describeTable(made, table, input).behind).toEqual([names[1]]);
  });
});

describe("restart safety", () => {
  test("a node may restart only if every slot that it leads has a live, in-sync follower", () => {
    expect(judgeRestart(state, nodeIdOf(0), planContext())).toEqual({ isSafe: true, blockers: [], blockerCount: 0 });
    const others = [nodeIdOf(1), nodeIdOf(2)];
    const unsafe = judgeRestart(state, nodeIdOf(0), planContext({ dead: others }));
    expect(unsafe.isSafe).toBe(false);
    expect(unsafe.blockers[0]).toMatchObject({ table: "t", reason: "no other replica is alive and in sync" });
    expect(judgeRestart(state, nodeIdOf(0), planContext({ position: { term: 1, index: 0, state: 1 } })).isSafe).toBe(
      false,
    );
  });

  test("a follower may not restart while its leader is still recovering and may need its log", () => {
    const leader = nodeIdOf(1);
    const led = [...state.assignments.values()]
      .flat()
      .filter(({ replicas, leader: at }) => replicas[at]?.node === leader);
    const recovering = new Set(led.map(({ replicas, leader: at }) => replicas[at]?.id));
    const context = planContext();
    const positionOf: typeof context.positionOf = (id) =>
      recovering.has(id) ? { term: 1, index: 1, state: 2 } : context.positionOf(id);
    const followers = [nodeIdOf(0), nodeIdOf(2)].filter((node) =>
      led.some(({ replicas }) => replicas.some((replica) => replica.node === node)),
    );
    expect(followers.length).toBeGreaterThan(0);
    for (const node of followers) expect(judgeRestart(state, node, { ...context, positionOf }).isSafe).toBe(false);
  });

  test("a slot with a single replica blocks the restart of its node, and at most 100 blockers are listed", () => {
    const single = planState(withTable(clusterWith([""]), "t", { slots: 256, replicas: 1 }), planContext());
    const answer = judgeRestart(single, nodeIdOf(0), planContext());
    expect(answer.blockerCount).toBe(256);
    expect(answer.blockers).toHaveLength(100);
    expect(answer.blockers[0]?.reason).toBe("its only replica is on this node");
  });
});
