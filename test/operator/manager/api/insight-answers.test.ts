/** Tests the monitoring data that managers serve when no node answers their queries. */

import { expect, test } from "vitest";
import { liveReplySchema, slotsReplySchema } from "../../../../node/meta/api/insight-api.ts";
import { mapSlots } from "../../../../operator/manager/insight/core/slot-map.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

test("a killed node shows as down after its peers' next heartbeats, or within two seconds if it has no peers", async () => {
  for (const [count, withinMs] of [
    [3, 50],
    [1, 2000],
  ] as const) {
    const play = await ScriptedNodes.start(count);
    play.node(0).pulse = "gone";
    await play.pass(withinMs);
    const { nodes, missing } = liveReplySchema.parse(await play.get("/v1/live"));
    expect(nodes.map(({ state }) => state)).toEqual(["down", "up", "up"].slice(0, count));
    expect(missing.map(({ reason }) => reason)).toEqual(["down", "silent", "silent"].slice(0, count));
  }
});

test("a table's slot list shows each replica's role, the sizes from heartbeats, and the progress of a move", async () => {
  const play = await ScriptedNodes.start(3);
  play.slotBytes = 1000;
  const [from, to] = [
    play.slots[0]?.replicas[1]?.node,
    [0, 1, 2].find((n) => !play.slots[0]?.replicas.some(({ node }) => node === play.node(n).nodeId)) ?? 0,
  ];
  play.node(to).copying = { copiedBytes: 400 };
  await play.post("/v1/tables/t/slots/0/move", { from, to: play.node(to).nodeId });
  await play.pass(1000);
  const slots = slotsReplySchema.parse(await play.get("/v1/tables/t/slots"));
  expect(slots.layouts[slots.layout[0] ?? -1]).toMatchObject([
    { role: "leader", state: "inSync" },
    { role: "follower", state: "inSync" },
    { role: "learner", state: "copying", node: to },
  ]);
  expect(slots.moves).toMatchObject([{ slot: 0, stage: "copying", bytes: 1000, copiedBytes: 400 }]);
  expect([new Set(slots.bytes), new Set(slots.keys)]).toEqual([new Set([1000]), new Set([null])]);
  expect(slots.nodes.map(({ leads }) => leads)).toEqual(play.leads);
  expect(slots.nodes.map(({ leads, follows, learns }) => leads + follows + learns)).toEqual(play.holds);
  expect(await play.get("/v1/tables/none/slots")).toMatchObject({ error: { code: "NotFound" } });
});

test("the slot map of 16,384 slots stays under 400 kB, and takes each slot's key count from its leader", async () => {
  const play = await ScriptedNodes.start(3);
  const slots = Array.from({ length: 1024 }, () => play.slots).flat();
  const holders = [0, 1, 2].map((number) => ({ id: play.node(number).nodeId, name: `n${number}`, isUp: true }));
  const answerOf = (keys: number) => ({
    kind: "slots" as const,
    slots: slots.map((_, slot): [number, number, number, number, number] => [slot, keys, 123_456_789, 100, 0]),
  });
  const answers = new Map(holders.map(({ id }, number) => [id, answerOf(number + 1)]));
  const map = mapSlots(slots, { observed: play.session.shown, holders, answers, loads: undefined });
  expect(map.layouts.length).toBeLessThanOrEqual(6);
  expect(map.nodes.map(({ keys }) => keys)).toEqual(play.leads.map((count, number) => 1024 * count * (number + 1)));
  expect(JSON.stringify(map).length).toBeLessThan(400_000);
});
