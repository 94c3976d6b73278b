/** Tests that each preview changes nothing, and correctly predicts what the real request does. */

import { expect, test } from "vitest";
import { drainPreviewSchema, handOverPreviewSchema } from "../../../../node/meta/api/insight-api.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

test("the hand-over preview changes nothing, and predicts the new leaders", async () => {
  const play = await ScriptedNodes.start(3, { replicas: 3 });
  const { state, leads } = play;
  const preview = handOverPreviewSchema.parse(await play.get("/v1/nodes/demo-nodes-0/hand-over/preview"));
  expect(play.state).toBe(state);
  expect(preview).toMatchObject({ leads: leads[0], kept: 0, tables: [{ table: "t", leads: leads[0], kept: 0 }] });
  await play.post("/v1/nodes/demo-nodes-0/hand-over");
  await play.pass(200);
  const taken = (number: number) => preview.successors.find(({ node }) => node === `demo-nodes-${number}`)?.slots ?? 0;
  expect(play.leads).toEqual(leads.map((count, number) => (number === 0 ? 0 : count + taken(number))));
});

test("the hand-over preview shows that a node keeps the slots that have no follower", async () => {
  const play = await ScriptedNodes.start(2, { replicas: 1 });
  expect(await play.get("/v1/nodes/demo-nodes-0/hand-over/preview")).toMatchObject({
    leads: 8,
    kept: 8,
    successors: [],
  });
  expect(await play.get("/v1/nodes/nobody/hand-over/preview")).toMatchObject({ error: { code: "NotFound" } });
});

test("the previews of a drain and of cancelling moves predict the real results without changing anything", async () => {
  const play = await ScriptedNodes.start(3);
  const { state, holds } = play;
  const preview = drainPreviewSchema.parse(await play.get("/v1/nodes/demo-nodes-2/drain/preview"));
  expect(play.state).toBe(state);
  expect(preview).toMatchObject({ replicas: holds[2], count: holds[2], kept: 0, obstacles: [] });
  for (const number of [0, 1]) play.node(number).copying = { copiedBytes: 0 };
  await play.post("/v1/nodes/demo-nodes-2/drain", { owner: "o" });
  await play.pass(1000);
  const { epoch: _, ...cancel } = (await play.get("/v1/moves/cancel/preview")) as { epoch: number };
  expect(cancel).toMatchObject({ cancelled: holds[2] });
  expect(await play.post("/v1/moves/cancel")).toMatchObject(cancel);
  for (const number of [0, 1]) play.node(number).copying = undefined;
  await play.post("/v1/moves/rebalance");
  await play.pass(10_000);
  expect(play.holds).toEqual(preview.nodes.map(({ after }) => after.replicas));
});

test("the preview of a drain that cannot finish lists the blocker", async () => {
  const play = await ScriptedNodes.start(2, { replicas: 2 });
  expect(await play.get("/v1/nodes/demo-nodes-1/drain/preview")).toMatchObject({
    kept: 16,
    obstacles: [{ reason: "TooFewNodes" }],
  });
});

test.each([false, true])(
  "the drain preview names the only copies of a node that is down (moves have begun: %s)",
  async (hasBegun) => {
    const play = await ScriptedNodes.start(2, { replicas: 1 });
    if (hasBegun) {
      play.node(0).copying = { copiedBytes: 0 };
      await play.post("/v1/nodes/demo-nodes-1/drain", { owner: "o" });
      await play.pass(1000);
    }
    play.node(1).pulse = "gone";
    await play.pass(10_000);
    const preview = drainPreviewSchema.parse(await play.get("/v1/nodes/demo-nodes-1/drain/preview"));
    expect(preview).toMatchObject({ replicas: 8, kept: 8, count: 0 });
    expect(preview.obstacles[0]?.text).toMatch(/^table t: 8 slots .* the only copy is on demo-nodes-1, which is down/);
  },
);
