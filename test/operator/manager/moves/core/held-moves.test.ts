import { describe, expect, test } from "vitest";
import type { TableSpec } from "../../../../../node/meta/api/manager-api.ts";
import { tableSpec } from "../../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../../support/managers/scripted-nodes.ts";

const drain = (play: ScriptedNodes, number: number, isDraining = true) =>
  play.post(`/v1/nodes/demo-nodes-${number}/drain`, { owner: "o", isDraining });
const declare = (play: ScriptedNodes, table: Partial<TableSpec>) =>
  play.session.putTable("t", { owner: "o", generation: 2, spec: tableSpec({ slots: 16, ...table }) });
const declareCluster = (play: ScriptedNodes) =>
  play.session.putCluster({ owner: "o", generation: 1, spec: { nodes: 3, adminPasswordHashes: [] } });

describe("after the metadata is restored from a backup", () => {
  /**
   * Backs up the metadata, applies `change`, and waits for its moves to finish.
   * Then restores the backup, and lets a node report its newer topology.
   */
  async function restoredAfter(change: (play: ScriptedNodes) => Promise<unknown>) {
    const play = await ScriptedNodes.start(3);
    const putBack = await play.copyMetadata();
    await change(play);
    await play.pass(6000);
    expect(play.holds).toEqual([16, 0, 16]);
    await putBack();
    await play.pass(3000);
    return play;
  }
  const isHeld = (text: string) => [[16, 0, 16], [{ reason: "Restored", text: expect.stringContaining(text) }]];
  const seen = (play: ScriptedNodes) => [play.holds, play.session.mover.summary?.obstacles];

  test("no replica moves until the specs of the cluster and the table are sent again, even after a manager election", async () => {
    const placement = { nodes: ["demo-nodes-0", "demo-nodes-2"] };
    const play = await restoredAfter((play) => declare(play, { placement }));
    expect(seen(play)).toMatchObject(isHeld("the cluster"));
    // The stored generations are reset to 0, because the operator resends a spec whose generation differs from its resource's.
    expect([play.state.settings.desired, ...play.state.tables.values()]).toMatchObject(
      Array(2).fill({ generation: 0 }),
    );
    await declareCluster(play);
    await play.elect();
    await play.pass(3000);
    expect(seen(play)).toMatchObject(isHeld("table t"));
    await declare(play, {});
    await play.pass(6000);
    expect(play.holds[1]).toBe(10);
  });

  test.each([
    ["the drain is requested again, which keeps it empty", (play: ScriptedNodes) => drain(play, 1), 0],
    ["the drain is cancelled", (play: ScriptedNodes) => drain(play, 1, false), 10],
    ["a rebalance is requested", (play: ScriptedNodes) => play.post("/v1/moves/rebalance"), 10],
  ])("a node that was drained after the backup gets no replicas until %s", async (_, order, count) => {
    const play = await restoredAfter((play) => drain(play, 1));
    await declareCluster(play);
    await declare(play, {});
    await play.pass(3000);
    expect(seen(play)).toMatchObject(isHeld("demo-nodes-1"));
    await order(play);
    await play.pass(6000);
    expect([play.holds[1], play.session.mover.summary?.obstacles, play.state.settings.moves?.stale]).toEqual([
      count,
      [],
      undefined,
    ]);
  });
});
