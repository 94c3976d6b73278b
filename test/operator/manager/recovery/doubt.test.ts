/** Tests what a manager does while it has heard too few nodes since its election, and how a user ends that. */

import { expect, test } from "vitest";
import { statusReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { CHECK_CODES, checkSlots } from "../../../../operator/cli/status/check.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { ASYNCHRONOUS, registerRequest } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const COMMAND = "`pika failover demo-nodes-1 --to demo-nodes-1 --accept-data-loss`";

const notesOf = (play: ScriptedNodes) => play.session.leadership.findings(play.state).map(describeFinding).join("\n");
const grantOf = (play: ScriptedNodes) =>
  play.session.leadership.grant(play.state, { ...play.node(1), epoch: play.state.epoch });

/** Starts two nodes, and elects a manager that hears only node 1. */
async function startInDoubt(table = {}): Promise<ScriptedNodes> {
  const play = await ScriptedNodes.start(2, { slots: 2, ...table });
  play.node(0).pulse = "gone";
  await play.elect();
  await play.pass(8000);
  return play;
}

test.each([{}, ASYNCHRONOUS])("changes no slot and gives no lease until the other node reports: %j", async (table) => {
  const play = await startInDoubt(table);
  const { slots } = play;
  await play.pass(20_000);
  expect([grantOf(play), play.leads, play.slots]).toEqual([0, [1, 1], slots]);
  expect(notesOf(play)).toContain(`bring demo-nodes-0 back, or, if the unreachable nodes have stopped, run ${COMMAND}`);
  play.node(0).pulse = "running";
  await play.pass(50);
  expect([grantOf(play), notesOf(play)]).toEqual([600, ""]);
});

test("fails the status check even if the running node leads every slot", async () => {
  const play = await ScriptedNodes.start(2, { slots: 2, leaders: "Together" });
  play.node(1).pulse = "gone";
  await play.elect();
  await play.pass(8000);
  const status = statusReplySchema.parse(await play.get("/v1/status"));
  expect([status.slots.withLeader, checkSlots(status)]).toEqual([2, CHECK_CODES.unserved]);
});

test("sends a topology only to callers that have none, and wakes the others when the doubt ends", async () => {
  const play = await ScriptedNodes.start(2);
  const from = play.state.epoch;
  play.node(0).pulse = "gone";
  await play.elect();
  await play.restart(1);
  expect(play.state.epoch).toBeGreaterThan(from);
  expect(await play.get("/v1/topology", { from })).toEqual({ kind: "same", epoch: from });
  expect(await play.get("/v1/topology", { from: 0 })).toMatchObject({ kind: "whole" });
  const poll = play.session.feed.waitAbove(from, 30_000, new AbortController().signal);
  play.node(0).pulse = "running";
  await play.pass(50);
  await poll;
  expect(await play.get("/v1/topology", { from })).toMatchObject({ kind: "delta" });
});

test("refuses a failover and a retirement that do not accept data loss, and names the command that does", async () => {
  const play = await startInDoubt();
  const naming = expect.stringContaining(COMMAND);
  expect(await play.post("/v1/nodes/demo-nodes-0/failover")).toMatchObject({ moved: 0, left: 1, reason: naming });
  const retired = await play.post("/v1/nodes/demo-nodes-0/retire", { isForced: true });
  expect(retired).toMatchObject({ error: { code: "HoldsReplicas", message: naming } });
  const late = { acceptsDataLoss: true, expectedEpoch: play.state.epoch - 1 };
  expect(await play.post("/v1/nodes/demo-nodes-0/failover", late)).toMatchObject({ error: { code: "EpochChanged" } });
  expect(grantOf(play)).toBe(0);
});

test("retires a member of an adopted cluster whose volume is confirmed as lost, which ends the doubt", async () => {
  const play = await startInDoubt();
  const spec = { nodes: 2, adminPasswordHashes: [] };
  await play.session.putCluster({ owner: "next", generation: 2, adopt: play.state.clusterId, spec });
  await play.session.register(registerRequest(9, { name: "demo-nodes-0" }));
  const reply = await play.post("/v1/nodes/demo-nodes-0/retire", { isForced: true });
  expect([reply, grantOf(play)]).toMatchObject([{ node: { state: "retired" } }, 600]);
});

test.each([0, 1])("a failover of node %d that accepts data loss ends the doubt", async (number) => {
  const play = await startInDoubt();
  const request = { to: play.node(1).nodeId, acceptsDataLoss: true };
  const reply = await play.post(`/v1/nodes/demo-nodes-${number}/failover`, request);
  expect(reply).toMatchObject({ left: 0, hasEndedDoubt: true });
  await play.pass(2000);
  expect([grantOf(play), play.leads, notesOf(play)]).toEqual([600, [0, 2], ""]);
});

test("the mark of a merge outlasts its manager, and goes when the doubt ends", async () => {
  const play = await startInDoubt();
  await play.session.change((state) => play.session.doubt.renew(state, state.epoch));
  await play.elect();
  await play.pass(8000);
  expect(play.state.settings.isMergeInDoubt).toBe(true);
  play.node(0).pulse = "running";
  await play.pass(2000);
  expect([grantOf(play), play.state.settings.isMergeInDoubt]).toEqual([600, undefined]);
});
