/** Tests elections between whole nodes that have no manager. The simulation (test/sim) covers elections under faults. */

import { afterEach, beforeEach, expect, it } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { REPLICA_SETTLED } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import type { LiveNode } from "../../../support/nodes/live-node.ts";
import { waitFor } from "../../../support/wait-for.ts";

let nodes: LinkedNodes;
let leader: LiveNode;
let others: LiveNode[];

beforeEach(async () => {
  nodes = await new LinkedNodes({ slots: 4, cacheBytes: 8 * 1024 * 1024, isConsistent: true }).start();
  leader = await nodes.elected();
  others = [0, 1, 2].map((index) => nodes.node(index)).filter((node) => node !== leader);
});

afterEach(async () => {
  await nodes.stop();
  expect(nodes.complaints).toEqual([]);
});

async function ask({ server }: LiveNode, line: string) {
  const client = new RespClient(server.port);
  return await client.call(line).finally(() => client.socket.destroy());
}

const consensusOf = ({ peering }: LiveNode) => peering.replication.consensus;

it("when the leader stops, the other nodes elect a new leader and route to it", async () => {
  expect(await ask(leader, "mset a 1 b 2 c 3 d 4")).toBe("OK");
  await nodes.stopNode(leader);
  expect(others).toContain(await nodes.elected());
  for (const node of others) expect(await ask(node, "mget a b c d")).toEqual(["1", "2", "3", "4"]);
  expect(await Promise.all(others.map((node) => ask(node, "dbsize")))).toEqual([4, 4]);
  const counts = others.map((node) => consensusOf(node).statistics());
  expect(counts.map(({ ledCount }) => ledCount).sort()).toEqual([0, 1]);
  expect(counts.map(({ leaderlessCount }) => leaderlessCount)).toEqual([0, 0]);
});

it("a leader that loses its majority steps down without increasing its term", { timeout: 60_000 }, async () => {
  const replica = present(leader.plane.replicas.find(tableId(1), 0), "a replica");
  const { term } = replica;
  for (const node of others) await nodes.stopNode(node);
  await waitFor(() => consensusOf(leader).statistics().leaderlessCount === 1, { what: "the leader to step down" });
  expect(await ask(leader, "set k v")).toEqual({ error: expect.stringMatching(/^(TRYAGAIN|CLUSTERDOWN)/) });
  expect([replica.term, replica.role]).toEqual([term, "follower"]);
});

it("only the leader reports to the manager that the group's voters are established", async () => {
  const standingOf = (node: LiveNode) =>
    consensusOf(node).standingOf(present(node.plane.executors.find(tableId(1), 3), "a replica"));
  await waitFor(() => standingOf(leader) === REPLICA_SETTLED, { what: "established voters" });
  expect(others.map(standingOf)).toEqual([undefined, undefined]);
});
