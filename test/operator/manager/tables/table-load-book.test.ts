import { expect, test } from "vitest";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const keysOf = (play: ScriptedNodes) => [...play.session.loads().values()][0]?.keys;

async function startFilled(): Promise<ScriptedNodes> {
  const play = await ScriptedNodes.start(3);
  play.keysPerSlot = 10;
  await play.pass(1000);
  return play;
}

test("the keys in a dead node's slots are counted once, before and after the failover", async () => {
  const play = await startFilled();
  play.node(0).pulse = "gone";
  const seen = new Set<number | undefined>();
  for (let ms = 0; ms < 5000; ms += 50) {
    await play.pass(50);
    seen.add(keysOf(play));
  }
  expect([play.leads[0], ...seen]).toEqual([0, 160]);
});

test("a table's reported key count does not drop during a hand-over, but is updated once all slots have a leader again", async () => {
  const play = await startFilled();
  play.node(0).stepsDown = false;
  await play.post("/v1/nodes/demo-nodes-0/hand-over");
  play.keysPerSlot = 0;
  await play.pass(1000);
  expect(keysOf(play)).toBe(160);
  expect(await play.get("/v1/tables/t")).not.toHaveProperty("isCountPartial");
  play.node(0).stepsDown = true;
  await play.pass(1000);
  expect([play.leads[0], keysOf(play)]).toEqual([0, 0]);
});

test("a manager that starts while a node is down marks the count as partial, until the node is back", async () => {
  const play = await ScriptedNodes.start(2, { replicas: 1 });
  play.keysPerSlot = 25;
  play.node(0).pulse = "gone";
  await play.elect();
  await play.pass(15_000);
  expect(await play.get("/v1/tables/t")).toMatchObject({ keys: 200, isCountPartial: true });
  play.node(0).pulse = "running";
  await play.pass(3000);
  const table = await play.get("/v1/tables/t");
  expect(table).toMatchObject({ keys: 400 });
  expect(table).not.toHaveProperty("isCountPartial");
});
