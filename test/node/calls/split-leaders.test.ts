/**
 * Tests that a pipeline keeps its order during a hand-over, when the slots of a `Together` table briefly have different leaders.
 */

import { expect, onTestFinished, test } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { MovingSlots } from "../../support/nodes/moving-slots.ts";
import { waitFor } from "../../support/wait-for.ts";

/** Makes `leaders` the leaders of the slots of `b`, `c`, `d` and `a`. Each slot has a replica on all three nodes. */
function lead(cluster: MovingSlots, leaders: readonly number[]): void {
  const { topology } = cluster.harness;
  const slots = present(topology.value.assignments.get(tableId(1)), "the slots").map((old, slot) => {
    const replica = present(old.replicas[0], "a replica");
    const leader = present(leaders[slot], "a leader");
    const replicas = [0, 1, 2].map((node) => ({ ...replica, node: cluster.node(node).id }));
    return { ...old, replicas, leader, term: old.term + Number(leader !== old.leader) };
  });
  topology.replace({ assignments: new Map([[tableId(1), slots]]) });
  for (const [slot, node] of leaders.entries()) cluster.serve(slot, node);
}

async function startTogether(): Promise<MovingSlots> {
  const cluster = await new MovingSlots().start();
  const own = cluster.harness;
  onTestFinished(() => cluster.stop());
  own.changeTable("default", { leaders: "Together" });
  return cluster;
}

test.each([
  ["a transaction", "before", ["MULTI", "SET b first", "SET c first", "EXEC"]],
  ["a transaction", "after", ["MULTI", "SET b first", "SET c first", "EXEC"]],
  ["an MSET", "before", ["MSET b first c first"]],
])("a write does not overtake %s whose second slot came here %s it was forwarded", async (_name, when, lines) => {
  const cluster = await startTogether();
  const own = cluster.harness;
  lead(cluster, when === "before" ? [1, 0, 1, 1] : [1, 1, 1, 1]);
  const client = await own.client(0);
  const release = own.links.hold("requests");
  const first = client.pipeline(...lines);
  await waitFor(() => own.node(0).calls.forwardingClient.inFlightCount === 1);
  lead(cluster, [1, 0, 1, 1]);
  const second = client.pipeline("SET c second");
  const [connection] = own.node(0).server.clients.all();
  // Wait until the SET has been dispatched, or is held in the connection's input.
  await waitFor(() => connection?.lastCommand === "set" || connection?.bufferUse.inputBytes !== 0);
  await nextTurn();
  lead(cluster, [0, 0, 0, 0]);
  release();
  expect(JSON.stringify([await first, await second])).not.toContain("error");
  expect(await client.ask("MGET", "b", "c")).toEqual(["first", "second"]);
});

test("a transaction does not overtake a write that was forwarded to the other leader", async () => {
  const cluster = await startTogether();
  const own = cluster.harness;
  lead(cluster, [2, 1, 1, 1]);
  const client = await own.client(0);
  const release = own.links.hold("requests");
  const replies = client.pipeline("SET c first", "MULTI", "SET b second", "SET c second", "EXEC");
  const [connection] = own.node(0).server.clients.all();
  await waitFor(() => connection?.lastCommand === "exec");
  await nextTurn();
  expect(own.node(0).calls.forwardingClient.inFlightCount).toBe(1);
  lead(cluster, [2, 2, 2, 2]);
  release();
  expect(await replies).toEqual(["OK", "OK", "QUEUED", "QUEUED", ["OK", "OK"]]);
  expect(await client.ask("MGET", "b", "c")).toEqual(["second", "second"]);
});
