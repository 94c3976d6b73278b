import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { ReplicaId } from "../../../../node/meta/ids.ts";
import { checkTopology } from "../../../../node/meta/topology/codec.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, toTopology } from "../../../../operator/manager/core/cluster-state.ts";
import { putCluster } from "../../../../operator/manager/core/desired-state.ts";
import { PLACEMENT_WAIT_MS, placementBlocker, planState } from "../../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../../operator/manager/core/registration.ts";
import { drainNode } from "../../../../operator/manager/moves/core/node-steps.ts";
import {
  ASYNCHRONOUS,
  clusterWith,
  planContext,
  registerRequest,
  withTable,
} from "../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const slotsOf = (state: ClusterState): readonly SlotAssignment[] => [...state.assignments.values()].flat();

/** Replaces node `number` with a new node `as`, which has the same name and an empty disk. */
function replaceNode(state: ClusterState, number: number, as: number): ClusterState {
  return recordStart(state, registerRequest(as, { name: `demo-nodes-${number}` }));
}

describe("planning", () => {
  test("places a table once all expected nodes have registered, or on the registered ones after a timeout", () => {
    const alone = withTable(clusterWith(["", "", ""]), "t");
    const few: ClusterState = { ...alone, nodes: new Map([...alone.nodes].slice(0, 2)) };
    const record = [...few.tables.values()][0];
    if (!record) throw new Error("there is a table");
    expect(placementBlocker(few, record, 0)).toBe("waits for nodes: 2 of 3 have registered");
    expect(planState(few, planContext())).toBe(few);
    expect(slotsOf(planState(few, planContext({ nowMs: PLACEMENT_WAIT_MS })))).toHaveLength(64);
    const none: ClusterState = { ...alone, nodes: new Map() };
    expect(planState(none, planContext({ nowMs: PLACEMENT_WAIT_MS })).assignments.size).toBe(0);
    expect(slotsOf(planState(alone, planContext()))).toHaveLength(64);
  });

  test("defaults to two replicas once there are two nodes", () => {
    const one = planState(withTable(clusterWith([""]), "t"), planContext());
    expect([...one.tables.values()][0]?.table.replicas).toBe(1);
    const two = planState(recordStart(one, registerRequest(1)), planContext());
    expect([...two.tables.values()][0]?.table.replicas).toBe(2);
    expect(slotsOf(two).every(({ replicas }) => replicas.length === 2)).toBe(true);
    expect(slotsOf(two).map(({ replicas }) => replicas[0])).toEqual(slotsOf(one).map(({ replicas }) => replicas[0]));
  });

  test("gives a table `minInSyncReplicas` + 1 replicas by default", () => {
    const state = planState(withTable(clusterWith([""]), "t", { minInSyncReplicas: 2 }), planContext());
    expect([...state.tables.values()][0]?.table.replicas).toBe(3);
  });

  test("lowers the default replica count in a scale-in to one node, and leaves the replicas to the move planner", () => {
    const toOne = (state: ClusterState) => {
      const spec = { nodes: 1, adminPasswordHashes: [] };
      const put = putCluster(state, { owner: "o", generation: 2, spec });
      if (!put.ok) throw new Error(put.fault.message);
      return put.state;
    };
    const drain = (state: ClusterState, node: string) => {
      const step = drainNode(state, node, { expectedEpoch: state.epoch, isDraining: true, owner: "o" });
      if (!step.ok) throw new Error(step.fault.message);
      return step.state;
    };
    const three = planState(withTable(clusterWith(["", "", ""]), "t"), planContext());
    const shrunk = planState(drain(drain(toOne(three), "demo-nodes-1"), "demo-nodes-2"), planContext());
    expect([...shrunk.tables.values()].map(({ table }) => table.replicas)).toEqual([1]);
    expect(slotsOf(shrunk)).toEqual(slotsOf(three));
  });

  test("is idempotent, and never reuses a replica id", async () => {
    const tables = fc.array(
      fc.record({ slots: fc.constantFrom(1, 4, 16), replicas: fc.option(fc.integer({ min: 1, max: 3 })) }),
      { maxLength: 4 },
    );
    const steps = fc.array(fc.record({ replace: fc.nat(3), position: fc.boolean() }), { maxLength: 4 });
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 4 }), tables, steps, (nodeCount, specs, changes) => {
        let state = clusterWith(new Array<string>(nodeCount).fill(""));
        for (const [i, spec] of specs.entries()) state = withTable(state, `t${i}`, spec);
        state = planState(state, planContext());
        const used = new Set<number>();
        let nextNode = 10;
        for (const { replace, position } of changes) {
          const before = new Set(slotsOf(state).flatMap(({ replicas }) => replicas.map(({ id }) => id)));
          for (const id of before) used.add(id);
          state = replaceNode(state, replace % nodeCount, nextNode++);
          state = planState(state, planContext({ isFenced: () => position }));
          for (const { replicas } of slotsOf(state)) {
            for (const { id } of replicas) expect(before.has(id) || !used.has(id)).toBe(true);
          }
        }
        state = planState(state, planContext());
        expect(planState(state, planContext())).toBe(state);
        expect(checkTopology(toTopology(state, [])).ok).toBe(true);
      }),
    );
  });

  test("gives a lost leader's asynchronous slots to the most advanced follower, once every node has reported its position", () => {
    const state = planState(
      withTable(clusterWith(["", "", ""]), "t", { slots: 4, replicas: 3, ...ASYNCHRONOUS }),
      planContext(),
    );
    const lost = replaceNode(state, 0, 10);
    const led = slotsOf(state).filter(({ replicas, leader }) => replicas[leader]?.node === nodeIdOf(0));
    const leaderless = (plan: ClusterState) => slotsOf(plan).filter(({ leader }) => leader === -1).length;
    expect(leaderless(planState(lost, planContext({ isFenced: () => false })))).toBe(led.length);
    expect(leaderless(planState(lost, planContext({ positionOf: () => undefined })))).toBe(led.length);
    expect(leaderless(planState(lost, planContext({ dead: [nodeIdOf(2)] })))).toBe(led.length);
    expect(leaderless(planState(lost, planContext({ position: { term: 1, index: 1, state: 1 } })))).toBe(led.length);
    const onNode = (node: number) =>
      new Set(
        slotsOf(state).flatMap(({ replicas }) => replicas.filter((r) => r.node === nodeIdOf(node)).map(({ id }) => id)),
      );
    const second = onNode(2);
    const planned = planState(
      lost,
      planContext({ positionOf: (id) => ({ term: 1, index: second.has(id) ? 9 : 5, state: 0 }) }),
    );
    for (const [slot, after] of slotsOf(planned).entries()) {
      const before = slotsOf(state)[slot];
      if (!before || !led.includes(before)) continue;
      expect(after.replicas[after.leader]?.node).toBe(nodeIdOf(2));
      expect(after.term).toBe(before.term + 1);
      expect(after.replicas.map(({ node }) => node)).toContain(nodeIdOf(10));
    }
  });

  test.each([
    ["a follower with data, even though it no longer reports being in sync", { own: 3, others: 9 }, 0],
    ["no follower if the followers are empty and the leader had data", { own: 3, others: 0 }, 1],
    ["an empty follower if the leader was empty too", { own: 0, others: 0 }, 0],
  ])("as the new leader of a lost node's slots, chooses %s", (_, indices, leaderlessShare) => {
    const state = planState(withTable(clusterWith(["", "", ""]), "t", { slots: 8, replicas: 2 }), planContext());
    const own = new Set(
      slotsOf(state).flatMap(({ replicas }) => replicas.filter(({ node }) => node === nodeIdOf(0)).map(({ id }) => id)),
    );
    const led = slotsOf(state).filter(({ replicas, leader }) => replicas[leader]?.node === nodeIdOf(0));
    const positionOf = (id: ReplicaId) => ({ term: 1, index: own.has(id) ? indices.own : indices.others, state: 2 });
    const planned = planState(replaceNode(state, 0, 10), planContext({ positionOf }));
    expect(led.length).toBeGreaterThan(0);
    expect(slotsOf(planned).filter(({ leader }) => leader === -1)).toHaveLength(led.length * leaderlessShare);
  });

  test("leaves a slot whose only replica is lost without a leader, instead of giving it a new empty replica", () => {
    const state = planState(withTable(clusterWith(["", ""]), "t", { slots: 8, replicas: 1 }), planContext());
    const planned = planState(replaceNode(state, 0, 10), planContext());
    for (const [slot, after] of slotsOf(planned).entries()) {
      const before = slotsOf(state)[slot];
      if (before?.replicas[0]?.node === nodeIdOf(0)) expect(after).toEqual({ ...before, leader: -1 });
      else expect(after).toBe(before);
    }
    // The topology keeps the retired node that has the data, so that no replica refers to an unknown node.
    expect(toTopology(planned, []).nodes.get(nodeIdOf(0))?.state).toBe("retired");
  });
});
