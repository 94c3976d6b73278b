/** Tests commands for slots that have no leader. A pipeline of such commands times out once, not once for each command. */

import { afterEach, expect, test } from "vitest";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { command } from "../../support/clients/resp-client.ts";
import { Harness, type HarnessOptions } from "../../support/nodes/server-harness.ts";
import { waitFor } from "../../support/wait-for.ts";

let harness: Harness;
afterEach(() => harness.stop());

const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

async function expectRefused(node: number): Promise<void> {
  const client = await harness.client(node);
  client.send(KEYS.map((key) => command("GET", key)).join(""));
  const answers = () => client.received.match(/-CLUSTERDOWN [^\r]*\r\n/g)?.length ?? 0;
  await client.until(() => answers() === KEYS.length);
  expect(client.received.replaceAll(/-CLUSTERDOWN [^\r]*\r\n/g, "")).toBe("");
}

/** Applies `change` to the assignment of every slot, and then starts the nodes. */
function place(change: (slot: SlotAssignment) => SlotAssignment, options: HarnessOptions = {}): Promise<Harness> {
  harness = new Harness(options);
  const { assignments } = harness.topology.value;
  harness.topology.replace({ assignments: new Map([...assignments].map(([id, slots]) => [id, slots.map(change)])) });
  return harness.start();
}

test("pipelined commands are refused after a bounded wait if their slots have no leader", async () => {
  await place((slot) => ({ ...slot, leader: -1 }));
  await expectRefused(0);
});

test("pipelined commands are refused after a bounded wait if their leader on another node does not serve them", async () => {
  const other = "2".padStart(32, "0") as NodeId;
  const onOther = ({ replicas, ...slot }: SlotAssignment) => ({
    ...slot,
    replicas: replicas.map((replica) => ({ ...replica, node: other })),
  });
  const { nodes } = await place(onOther, { nodeCount: 2 });
  for (const executor of nodes[1]?.executors.leading(1 as never) ?? []) executor.isServing = false;
  await expectRefused(0);
});

test("later commands have their own timeout, so a leader that appears after earlier commands have failed serves them", async () => {
  const own = await place((slot) => slot, { nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
  const { assignments } = own.topology.value;
  const leaderless = [...assignments].map(
    ([id, slots]) => [id, slots.map((slot) => ({ ...slot, leader: -1 }))] as const,
  );
  own.topology.replace({ assignments: new Map(leaderless) });
  const statistics = own.nodes[1]?.server.statistics;
  const client = await own.client(1);
  for (const [i, key] of ["a", "b"].entries()) {
    client.send(command("GET", key).repeat(2));
    await waitFor(() => statistics?.readCount === i + 1);
  }
  await client.until(() => client.received.match(/-CLUSTERDOWN /g)?.length === 2);
  client.received = "";
  own.topology.replace({ assignments });
  await client.expect("$-1\r\n$-1\r\n");
});
