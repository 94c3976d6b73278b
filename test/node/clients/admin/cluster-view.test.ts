import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { Harness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** The Redis slot of the key `foo`. The first node leads the even slots. */
const SLOT = 12182;

test("COUNTKEYSINSLOT waits for a leader that recovers, and returns 0 for a slot led elsewhere, even in a table of 16,384 slots", async () => {
  const harness = await new Harness({ nodeCount: 2, tables: [{ name: "default", slots: 16_384 }] }).start();
  const redis = new Redis({ port: harness.port, host: "127.0.0.1", retryStrategy: () => null });
  onTestFinished(async () => {
    redis.disconnect();
    await harness.stop();
  });
  await redis.set("foo", 1);
  expect(await redis.cluster("COUNTKEYSINSLOT", SLOT)).toBe(1);
  const replica = present(harness.executors.find(tableId(1), SLOT), "the slot's replica");
  replica.isServing = false;
  const counted = redis.cluster("COUNTKEYSINSLOT", SLOT);
  const [connection] = harness.node(0).server.clients.all();
  await waitFor(() => connection?.queue.isEmpty === false, { what: "the count to wait" });
  replica.isServing = true;
  harness.node(0).calls.noteRoles();
  expect(await counted).toBe(1);
  const slots = present(harness.topology.value.assignments.get(tableId(1)), "the table's slots");
  const ledElsewhere = slots.with(SLOT, present(slots[1], "a slot of the second node"));
  harness.topology.replace({ assignments: new Map([[tableId(1), ledElsewhere]]) });
  expect(await redis.cluster("COUNTKEYSINSLOT", SLOT)).toBe(0);
});
