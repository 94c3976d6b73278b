import { expect, test } from "vitest";
import { REPLICA_CATCHING_UP, REPLICA_COPYING } from "../../../../../node/meta/api/manager-api.ts";
import { describeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { explainBlocker } from "../../../../../operator/manager/failover/core/failover.ts";
import type { LossView } from "../../../../../operator/manager/failover/core/loss-window.ts";
import { explainWaitingLeaders } from "../../../../../operator/manager/failover/core/waiting-leaders.ts";
import { ScriptedNodes } from "../../../../support/managers/scripted-nodes.ts";

/**
 * Sets up a cluster without in-sync sets, in which node 0 is dead and node 1 has just restarted. Returns the cluster and two views of it.
 * In the second view, node 1's replicas are suspect, as after a power cut.
 */
async function restartBesideDeath(): Promise<[ScriptedNodes, LossView, LossView]> {
  const failover = { mode: "Manual", detectionSeconds: 2 } as const;
  const play = await ScriptedNodes.startWithoutSets(3, { replicas: 3, minInSyncReplicas: 1 }, { failover });
  play.node(0).pulse = "gone";
  await play.restart(1);
  await play.pass(3000);
  const view = play.session.leadership.viewOf(play.state);
  const suspectReplicas = new Set(play.slots.flatMap(({ replicas }) => replicas.map(({ id }) => id)));
  const reportOf: LossView["reportOf"] = (node) => {
    const report = view.reportOf(node);
    return report && node === play.node(1).nodeId ? { ...report, suspectReplicas } : report;
  };
  return [play, view, { ...view, reportOf }];
}

test("if a leader that may have lost writes waits for a dead follower, a finding suggests the `pika failover` command to run", async () => {
  const [{ state }, trusting, suspecting] = await restartBesideDeath();
  expect(explainWaitingLeaders(state, trusting)).toEqual([]);
  expect(explainWaitingLeaders(state, suspecting).map(describeFinding)).toEqual([
    expect.stringMatching(
      /5 slots.*only on demo-nodes-0.*pika failover demo-nodes-1 --to demo-nodes-1 --accept-data-loss/,
    ),
  ]);
});

test("a follower that may have lost writes in a power cut does not count towards a safe failover", async () => {
  const [play, trusting, suspecting] = await restartBesideDeath();
  const replacement = { node: play.node(0).nodeId };
  expect(explainBlocker(play.state, replacement, trusting)).toBeUndefined();
  expect(explainBlocker(play.state, replacement, suspecting)?.remedy).toContain("demo-nodes-0 --accept-data-loss");
});

test.each([
  ["keeps its other slots", true, { moved: 3, left: 0 }],
  ["hands its other slots over", false, { moved: 5, left: 0 }],
])(
  "`failover --accept-data-loss` unblocks the slots whose leader waits for its followers: the node %s",
  async (_, isStaying, reply) => {
    const play = await ScriptedNodes.start(3);
    const { nodeId } = play.node(1);
    const waiting = play.slots
      .flatMap(({ replicas, leader }) => (replicas[leader]?.node === nodeId ? replicas : []))
      .slice(0, 6);
    const { leadership } = play.session;
    const viewOf = leadership.viewOf.bind(leadership);
    // Node 1 has not begun to lead three of its slots in their current term, so their followers have no replication stream.
    // It waits there, because it is suspect, and those followers are still receiving a snapshot.
    leadership.viewOf = (state) => {
      const view = viewOf(state);
      const positionOf: LossView["positionOf"] = (id) => {
        const position = view.positionOf(id);
        const replica = waiting.find((one) => one.id === id);
        const isWaiting = replica && (replica.node !== nodeId || position?.term === 1);
        const shown = replica?.node === nodeId ? REPLICA_CATCHING_UP : REPLICA_COPYING;
        return position && isWaiting ? { ...position, state: shown } : position;
      };
      return { ...view, positionOf, isSuspect: ({ id }) => waiting.some((one) => one.id === id) };
    };
    const request = { acceptsDataLoss: true, ...(isStaying && { to: nodeId }) };
    expect(await play.post("/v1/nodes/demo-nodes-1/failover", request)).toMatchObject(reply);
    expect(play.leads[1]).toBe(isStaying ? 5 : 3);
  },
);
