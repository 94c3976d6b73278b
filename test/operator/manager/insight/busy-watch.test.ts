import { expect, test } from "vitest";
import { eventsReplySchema } from "../../../../node/meta/api/insight-api.ts";
import { nodeReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { describeBusy } from "../../../../node/meta/reports/node-busy.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

async function readBusy(play: ScriptedNodes): Promise<(string | undefined)[]> {
  const { nodes } = (await play.get("/v1/nodes")) as { nodes: unknown[] };
  return nodes.map((node) => nodeReplySchema.parse(node)).map(({ busy }) => busy && describeBusy(busy));
}

async function readEvents(play: ScriptedNodes): Promise<string[]> {
  const { events } = eventsReplySchema.parse(await play.get("/v1/events", {}));
  return events.filter(({ kind }) => /^Node(Busy|Down|Up)$/.test(kind)).map(({ text }) => text);
}

test("a node whose thread is blocked is shown as busy, not as down, until its heartbeats resume", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b", "c"]);
  const [table = 0] = play.state.tables.keys();
  play.node(1).stall = { busyMs: 4200, running: { table, command: "LTRIM", isReplay: true } };
  play.node(1).pulse = "busy";
  await play.pass(6000);
  expect(await readBusy(play)).toEqual([undefined, "blocked for 4 s by the replay of LTRIM on table t", undefined]);
  play.node(1).pulse = "running";
  await play.pass(2000);
  expect(await readBusy(play)).toEqual([undefined, undefined, undefined]);
  expect(await readEvents(play)).toEqual(["demo-nodes-1 is busy: it is blocked by the replay of LTRIM on table t"]);
});

test.each(["silent", "gone"] as const)(
  "a busy node is reported as down once it stops answering the liveness probe: %s",
  async (pulse) => {
    const play = await ScriptedNodes.onMachines(["a", "b", "c"]);
    play.node(1).pulse = "busy";
    await play.pass(4000);
    expect((await readBusy(play))[1]).toBe("blocked for 1 s");
    play.node(1).pulse = pulse;
    await play.pass(2500);
    expect((await readBusy(play))[1]).toBeUndefined();
    expect((await readEvents(play))[0]).toMatch(/^demo-nodes-1 is down/);
  },
);
