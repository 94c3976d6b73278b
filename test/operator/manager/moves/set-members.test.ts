/** Tests how moves treat the in-sync set of a synchronous table. */

import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { REPLICA_CATCHING_UP, type TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_PLACEMENT } from "../../../../node/meta/api/moves-api.ts";
import { setMarkOf } from "../../../../node/meta/topology/in-sync-set.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const MANUAL = { placement: { ...DEFAULT_PLACEMENT, rebalance: "Manual" } } as const;

/** Starts four nodes with one slot. `nodes` has its leader, then its followers, and then the nodes without a replica. */
async function start(table: Partial<TableSpec> = {}) {
  const play = await ScriptedNodes.start(4, { slots: 1, replicas: 2, ...table }, MANUAL);
  const rankOf = (node: number) => Number(play.leads[node]) + Number(play.holds[node]);
  const nodes = [0, 1, 2, 3].toSorted((a, b) => rankOf(b) - rankOf(a)) as [number, number, number, number];
  const slot = () => present(play.slots[0], "the slot");
  /** The marks of the replicas on `nodes`, with "-" where there is none. */
  const marks = () =>
    nodes.map((node) => {
      const replica = slot().replicas.find((one) => one.node === nodeIdOf(node));
      const mark = replica ? setMarkOf(replica) : "-";
      return typeof mark === "number" ? "awaited" : mark;
    });
  const move = (from: number, to: number) =>
    play.post("/v1/tables/t/slots/0/move", { from: nodeIdOf(from), to: nodeIdOf(to) });
  const drain = (node: number, isDraining = true) =>
    play.post(`/v1/nodes/demo-nodes-${node}/drain`, { owner: "o", isDraining });
  const pass = async (durationMs: number) => {
    play.stepMs = durationMs > 60_000 ? 500 : 50;
    await play.pass(durationMs);
  };
  return { play, nodes, slot, marks, move, drain, pass };
}

describe("a move", () => {
  test.each([
    ["the leader", 0, ["-", "member", "member", "-"]],
    ["a follower", 1, ["member", "-", "member", "-"]],
  ])("of %s keeps two set members throughout, and removes only a replica that is out", async (_, from, after) => {
    const { play, nodes, marks, move, pass } = await start();
    const seen = new Set<string | undefined>();
    play.check = () => {
      expect(marks().filter((mark) => mark === "member").length).toBeGreaterThanOrEqual(2);
      seen.add(marks()[from]);
    };
    await move(Number(nodes[from]), nodes[2]);
    await pass(6000);
    expect([marks(), [...seen]]).toEqual([after, ["member", "out", "-"]]);
  });

  test("waits until the leader has reported the join, and can be cancelled meanwhile", async () => {
    const { play, nodes, slot, marks, drain, pass } = await start();
    play.node(nodes[0]).changesSets = false;
    await drain(nodes[1]);
    await pass(6000);
    expect(marks().toSorted()).toEqual(["-", "awaited", "member", "member"]);
    await drain(nodes[1], false);
    play.node(nodes[0]).changesSets = true;
    await pass(6000);
    expect([marks(), slot().move]).toEqual([["member", "member", "-", "-"], undefined]);
  });

  test("finishes although its source is dead", async () => {
    const { play, nodes, marks, move, pass } = await start();
    play.node(nodes[1]).pulse = "gone";
    await move(nodes[1], nodes[2]);
    await pass(6000);
    expect(marks()).toEqual(["member", "-", "member", "-"]);
  });

  test("keeps its source as the second member while the other follower is down, and yields to that follower's drain", async () => {
    const { play, nodes, slot, marks, move, drain, pass } = await start();
    play.node(nodes[1]).pulse = "gone";
    await pass(3000);
    await move(nodes[0], nodes[2]);
    await pass(310_000);
    expect(marks()).toEqual(["member", "out", "member", "-"]);
    expect(play.session.mover.summary?.obstacles).toMatchObject([{ reason: "NodeAway" }]);
    await drain(nodes[1]);
    await pass(6000);
    expect([marks(), slot().move]).toEqual([["member", "-", "member", "-"], undefined]);
  });
});

describe("fewer replicas", () => {
  const lower = (play: ScriptedNodes, replicas: number) =>
    play.session.putTable("t", { owner: "o", generation: 2, spec: tableSpec({ slots: 1, replicas }) });

  test.each([1, 2])("remove the follower that is out of the set: follower %i", async (out) => {
    const { play, nodes, marks, pass } = await start({ replicas: 3 });
    Object.assign(play.node(Number(nodes[out])), { pulse: "gone", followerState: REPLICA_CATCHING_UP });
    await pass(3000);
    play.node(Number(nodes[out])).pulse = "running";
    await pass(1000);
    expect(marks()[out]).toBe("out");
    await lower(play, 2);
    await pass(6000);
    expect(marks()).toEqual(["member", ...(out === 1 ? ["-", "member"] : ["member", "-"]), "-"]);
  });

  test("do not remove the only other member while the remaining follower is down", async () => {
    const { play, nodes, marks, drain, pass } = await start({ replicas: 3 });
    for (const node of [nodes[1], nodes[3]]) play.node(node).pulse = "gone";
    await pass(3000);
    await drain(nodes[2]);
    await lower(play, 2);
    await pass(6000);
    expect(marks()).toEqual(["member", "out", "member", "-"]);
    expect(play.session.mover.summary?.obstacles).toContainEqual(expect.objectContaining({ reason: "NodeAway" }));
  });

  test("can leave the leader as the only member", async () => {
    const { play, marks, pass } = await start();
    await lower(play, 1);
    await pass(6000);
    expect(marks()).toEqual(["member", "-", "-", "-"]);
  });
});
