import { describe, expect, test } from "vitest";
import { type ClusterState, findTable } from "../../../../../operator/manager/core/cluster-state.ts";
import { placementBlocker, planState } from "../../../../../operator/manager/core/plan.ts";
import { judgeRegistration, recordStart } from "../../../../../operator/manager/core/registration.ts";
import { findUnsafeSlots, holdingsOf } from "../../../../../operator/manager/moves/core/holdings.ts";
import { drainNode, retireNode, type StepResult } from "../../../../../operator/manager/moves/core/node-steps.ts";
import {
  ASYNCHRONOUS,
  clusterWith,
  planContext,
  registerRequest,
  withTable,
} from "../../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const dead = () => false;
const alive = () => true;

/** `placed` has an asynchronous table on two nodes. `grown` adds a third node, which holds no replicas yet. */
const placed = planState(
  withTable(clusterWith(["", ""]), "t", { slots: 8, replicas: 2, ...ASYNCHRONOUS }),
  planContext(),
);
const grown = recordStart(placed, registerRequest(2));

function done(result: StepResult): ClusterState {
  if (!result.ok) throw new Error(result.fault.message);
  return result.state;
}

function faultOf(result: StepResult): { code: string; message: string } | undefined {
  return result.ok ? undefined : result.fault;
}

const drain = (state: ClusterState, node: string, over: object = {}) =>
  drainNode(state, node, { expectedEpoch: state.epoch, isDraining: true, owner: "me", ...over });
const retire = (
  state: ClusterState,
  node: string,
  over: { readonly isForced?: boolean; readonly expectedEpoch?: number; readonly mayBeAlive?: () => boolean } = {},
) =>
  retireNode(state, node, {
    request: { expectedEpoch: over.expectedEpoch ?? state.epoch, isForced: over.isForced ?? false },
    observed: planContext({ dead: [nodeIdOf(2)] }),
    mayBeAlive: over.mayBeAlive ?? dead,
  });
const stateOf = (state: ClusterState, node: number) => state.nodes.get(nodeIdOf(node))?.node.state;

describe("draining", () => {
  test("accepts a node id or name, and the node keeps its replicas but gets no new ones", () => {
    const drained = done(drain(grown, "demo-nodes-2"));
    expect(stateOf(drained, 2)).toBe("draining");
    expect(drained.nodes.get(nodeIdOf(2))?.drainedBy).toBe("me");
    const more = planState(withTable(drained, "u", { slots: 8, replicas: 3 }), planContext({ nowMs: 60_000 }));
    expect(holdingsOf(more, nodeIdOf(2))).toEqual([]);
    const holder = done(drain(more, nodeIdOf(0)));
    const held = holdingsOf(more, nodeIdOf(0));
    expect(holdingsOf(planState(holder, planContext()), nodeIdOf(0))).toEqual(held);
    expect(held).toEqual([
      { table: "t", leads: 4, replicas: 8, only: 0 },
      { table: "u", leads: 4, replicas: 8, only: 0 },
    ]);
  });

  test("can be cancelled, which restores the node's state", () => {
    const drained = done(drain(grown, "demo-nodes-2"));
    expect(done(drain(drained, "demo-nodes-2", { isDraining: false }))).toEqual(grown);
  });

  test("changes nothing if it is repeated, even with a wrong epoch or by another requester", () => {
    const drained = done(drain(grown, "demo-nodes-2"));
    expect(done(drain(drained, "demo-nodes-2", { expectedEpoch: 99, owner: "you" }))).toBe(drained);
    expect(done(drain(grown, "demo-nodes-2", { isDraining: false, expectedEpoch: 99 }))).toBe(grown);
  });

  test("is refused if the epoch has changed, or if the node is unknown or retired", () => {
    expect(faultOf(drain(grown, "demo-nodes-2", { expectedEpoch: grown.epoch + 1 }))?.code).toBe("EpochChanged");
    expect(faultOf(drain(grown, "demo-nodes-9"))?.code).toBe("NotFound");
    const retired = done(retire(done(drain(grown, "demo-nodes-2")), nodeIdOf(2)));
    expect(faultOf(drain(retired, nodeIdOf(2)))?.code).toBe("NodeRetired");
    expect(faultOf(drain(retired, nodeIdOf(2), { isDraining: false }))?.code).toBe("NodeRetired");
  });

  test("continues after the node restarts, and also if the node loses its disk and rejoins under the same name", () => {
    const drained = done(drain(grown, "demo-nodes-2"));
    expect(stateOf(recordStart(drained, registerRequest(2, { startId: "6".repeat(32) })), 2)).toBe("draining");
    const renewed = recordStart(drained, registerRequest(9, { name: "demo-nodes-2" }));
    expect([stateOf(renewed, 2), stateOf(renewed, 9)]).toEqual(["retired", "draining"]);
    expect(renewed.nodes.get(nodeIdOf(9))?.drainedBy).toBe("me");
  });

  test("is reported as the reason why a new table cannot be placed if every node is draining", () => {
    const all = ["demo-nodes-0", "demo-nodes-1"].reduce((state, name) => done(drain(state, name)), placed);
    const waiting = planState(withTable(all, "u"), planContext({ nowMs: 60_000 }));
    expect([...waiting.assignments.keys()]).toHaveLength(1);
    const record = findTable(waiting, "u");
    if (!record) throw new Error("the table is there");
    expect(placementBlocker(waiting, record, 0)).toBe(
      "waits for nodes: none of 2 has registered; 2 are draining and get no replicas",
    );
  });
});

describe("retiring", () => {
  const drained = done(drain(grown, "demo-nodes-2"));

  test("succeeds for a drained, empty and stopped node, and frees its name", () => {
    const retired = done(retire(drained, "demo-nodes-2"));
    expect(stateOf(retired, 2)).toBe("retired");
    expect(judgeRegistration(retired, registerRequest(2), dead)).toEqual({ kind: "retired" });
    const next = registerRequest(9, { name: "demo-nodes-2" });
    expect(judgeRegistration(retired, next, alive)).toEqual({ kind: "accepted" });
    expect(stateOf(recordStart(retired, next), 9)).toBe("active");
    expect(done(retire(retired, nodeIdOf(2), { expectedEpoch: 99 }))).toBe(retired);
  });

  test.each([
    [
      "the epoch has changed",
      () => retire(drained, "demo-nodes-2", { expectedEpoch: 99 }),
      "EpochChanged",
      "read the state again",
    ],
    ["the node is alive", () => retire(drained, "demo-nodes-2", { mayBeAlive: alive }), "NodeAlive", "stop it first"],
    [
      "the node is alive, even with force",
      () => retire(drained, "demo-nodes-2", { mayBeAlive: alive, isForced: true }),
      "NodeAlive",
      "stop",
    ],
    ["the node is not draining", () => retire(grown, "demo-nodes-2"), "NotDraining", "drain it first"],
    ["the node is unknown", () => retire(grown, "demo-nodes-9"), "NotFound", "demo-nodes-9"],
    [
      "the node still holds replicas",
      () => retire(done(drain(grown, "demo-nodes-1")), "demo-nodes-1"),
      "HoldsReplicas",
      "(t: 8 replicas)",
    ],
  ])("is refused: %s", (_, step, code, text) => {
    expect(faultOf(step())).toMatchObject({ code, message: expect.stringContaining(text) });
  });

  test("can be forced for a dead node whose slots are in sync elsewhere, and its replicas are rebuilt", () => {
    const after = done(retire(grown, "demo-nodes-0", { isForced: true }));
    const repaired = planState(after, planContext());
    expect(holdingsOf(repaired, nodeIdOf(0))).toEqual([]);
    expect(holdingsOf(repaired, nodeIdOf(1))).toEqual([{ table: "t", leads: 8, replicas: 8, only: 0 }]);
    expect(holdingsOf(repaired, nodeIdOf(2))).toEqual([{ table: "t", leads: 0, replicas: 8, only: 0 }]);
  });

  test("is refused even with force if it would remove the last in-sync replica", () => {
    const single = planState(withTable(clusterWith(["", ""]), "one", { slots: 4, replicas: 1 }), planContext());
    const refused = faultOf(retire(single, "demo-nodes-0", { isForced: true }));
    expect(refused).toMatchObject({ code: "HoldsReplicas", message: expect.stringContaining("(one: 2 slots)") });
    const own = new Set(
      [...grown.assignments.values()]
        .flat()
        .flatMap(({ replicas }) => replicas.filter(({ node }) => node === nodeIdOf(0))),
    );
    const ids = new Set([...own].map(({ id }) => id));
    const forced = (others: number, state: number) => {
      const observed = planContext({ positionOf: (id) => ({ term: 1, index: ids.has(id) ? 5 : others, state }) });
      const request = { expectedEpoch: grown.epoch, isForced: true };
      return faultOf(retireNode(grown, "demo-nodes-0", { request, observed, mayBeAlive: dead }))?.code;
    };
    // No follower is in sync while its leader is down.
    // A follower counts as in sync if it has reached the leader's last reported log index.
    expect([forced(4, 2), forced(5, 2), forced(5, 1)]).toEqual(["HoldsReplicas", undefined, "HoldsReplicas"]);
  });
});

test("a damaged node's request to be retired is accepted only if other nodes can lead its slots afterwards", () => {
  const three = planState(
    withTable(clusterWith(["", "", ""]), "t", { slots: 3, replicas: 3, ...ASYNCHRONOUS }),
    planContext(),
  );
  const request = { expectedEpoch: three.epoch, isForced: true };
  const without = (dead: readonly number[], damage?: string) => {
    const observed = planContext({ dead: [0, ...dead].map(nodeIdOf) });
    const over = damage === undefined ? request : { ...request, damage };
    const result = retireNode(three, "demo-nodes-0", { request: over, observed, mayBeAlive: () => false });
    if (!result.ok) return result.fault.message;
    const after = planState(result.state, observed);
    return [...after.assignments.values()].flat().filter(({ leader }) => leader < 0).length;
  };
  // No new leader is chosen until all other replicas have reported their log positions.
  expect([without([]), without([2])]).toEqual([0, 1]);
  expect(without([], "EIO")).toBe(0);
  expect(without([2], "EIO")).toContain("t: 1 slot");
});

describe("the summary of a node's replicas", () => {
  test("counts the slots whose only replica is on this node, ignoring replicas on retired nodes", () => {
    const single = planState(withTable(clusterWith(["", ""]), "one", { slots: 4, replicas: 1 }), planContext());
    expect(holdingsOf(single, nodeIdOf(0))).toEqual([{ table: "one", leads: 2, replicas: 2, only: 2 }]);
    expect(findUnsafeSlots(placed, nodeIdOf(0), planContext())).toEqual([]);
    expect(findUnsafeSlots(placed, nodeIdOf(0), planContext({ dead: [nodeIdOf(1)] }))).toHaveLength(8);
    const renewed = recordStart(placed, registerRequest(9, { name: "demo-nodes-1" }));
    expect(holdingsOf(renewed, nodeIdOf(0))).toMatchObject([{ table: "t", replicas: 8, only: 8 }]);
  });

  test("truncates a long list of tables", () => {
    const names = ["a", "b", "c", "d", "e", "f", "g"];
    const full = planState(
      names.reduce((state, name) => withTable(state, name, { slots: 2, replicas: 1 }), clusterWith([""])),
      planContext(),
    );
    const refused = faultOf(retire(done(drain(full, "demo-nodes-0")), "demo-nodes-0"));
    expect(refused?.message).toContain("e: 2 replicas, 2 more tables)");
  });
});
