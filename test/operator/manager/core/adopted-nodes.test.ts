/** Tests which nodes the leading manager admits after the cluster has got another owner. */

import { expect, test } from "vitest";
import { statusReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { registerRequest } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const NAME = "demo-nodes-0";
const RETIRE = `/v1/nodes/${nodeIdOf(0)}/retire`;

/** Stops node 0, which has the only replica of some slots, and declares the cluster to a new manager in the name of `owner`. */
async function redeclare(owner: string): Promise<ScriptedNodes> {
  const play = await ScriptedNodes.start(2, { slots: 4, replicas: 1 });
  play.node(0).pulse = "gone";
  await play.elect();
  const spec = { nodes: 2, adminPasswordHashes: [] };
  await play.session.putCluster({ owner, generation: 2, adopt: play.state.clusterId, spec });
  await play.pass(8000);
  return play;
}

const registerEmpty = async ({ session }: ScriptedNodes, name = NAME) =>
  (await session.register(registerRequest(9, { name }))).status;
const listFindings = async (play: ScriptedNodes) =>
  statusReplySchema.parse(await play.get("/v1/status")).findings.filter(({ nodes }) => nodes.includes(NAME));
const stateOfFirst = ({ state }: ScriptedNodes) => state.nodes.get(nodeIdOf(0))?.node.state;

test("an empty node is refused a member's name until the command of the finding confirms the loss", async () => {
  const play = await redeclare("next");
  expect(await play.post(RETIRE, { isForced: true })).toMatchObject({ error: { code: "HoldsReplicas" } });
  expect([await registerEmpty(play), stateOfFirst(play)]).toEqual([409, "active"]);
  await play.elect();
  await play.pass(8000);
  expect(await listFindings(play)).toContainEqual(
    expect.objectContaining({
      reason: "VolumeMissing",
      remedy: expect.stringContaining(`\`pika retire ${nodeIdOf(0)} --force\``),
    }),
  );
  expect(await play.post(RETIRE)).toMatchObject({ error: { code: "NotDraining" } });
  await play.post(RETIRE, { isForced: true });
  expect([await registerEmpty(play), stateOfFirst(play)]).toEqual([200, "retired"]);
  expect((await listFindings(play)).map(({ reason }) => reason)).not.toContain("VolumeMissing");
});

test("a member that gets its volume back leads its slots again, and is replaced as usual from then on", async () => {
  const play = await redeclare("next");
  expect(await registerEmpty(play)).toBe(409);
  play.node(0).pulse = "running";
  await play.restart(0);
  play.node(0).isStarting = false;
  await play.pass(1000);
  expect([play.leads, await listFindings(play)]).toEqual([[2, 2], []]);
  play.node(0).pulse = "gone";
  await play.pass(8000);
  expect(await registerEmpty(play)).toBe(200);
});

test("a member that kept running through the adoption is replaced as usual", async () => {
  const play = await redeclare("next");
  play.node(1).pulse = "gone";
  await play.pass(8000);
  expect(await registerEmpty(play, "demo-nodes-1")).toBe(200);
});

test("without an adoption, an empty node replaces the member at once", async () => {
  const play = await redeclare("o");
  expect([await registerEmpty(play), stateOfFirst(play)]).toEqual([200, "retired"]);
});
