/** A restore's copy at the leader of a closed table: when it replaces the slot, and when it must not. */

import { expect, onTestFinished, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { findCopyBlocker } from "../../../../node/meta/tables/restore-copies.ts";
import { LedRestoredSlots } from "../../../../node/replication/standby/restored-slots.ts";
import { RestoredCopy } from "../../../../node/shard/standby/restored-copy.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";

const TABLE = tableId(1);
/** `SET k hi` in database 2. */
const CHUNK = Buffer.from("02016b03016869", "hex");

async function openCopy() {
  const nodes = await new LinkedNodes({ slots: 1, table: { isRestoring: true } }).start();
  onTestFinished(() => nodes.stop());
  const { plane, peering } = nodes.node(0);
  const slots = new LedRestoredSlots({
    clock: new SystemClock(),
    host: plane.replicas,
    leader: peering.replication.leader,
    topology: () => nodes.topology.value,
    hashKeyOf: () => ({ k0: 1, k1: 2 }),
  });
  const table = present(nodes.topology.value.tables.get(TABLE), "the table");
  expect(findCopyBlocker(table, table)).toBeUndefined();
  const { copy, term } = await slots.open(TABLE, { ...table, slot: 0, sizeBytes: CHUNK.length });
  expect(copy).toBeInstanceOf(RestoredCopy);
  await copy.write(CHUNK);
  const replicaOf = (node: number) => present(nodes.node(node).plane.replicas.find(TABLE, 0), "a replica");
  return { nodes, slots, copy, term, replicaOf };
}

test("applying a restored copy gives the leader and its follower the copy's keys and size", async () => {
  const { nodes, slots, copy, term, replicaOf } = await openCopy();
  await copy.apply(new AbortController().signal);
  expect(await slots.confirm(TABLE, { slot: 0, term }, 20_000)).toBe(0);
  expect(await replicaOf(1).digest()).toBe(await replicaOf(0).digest());
  expect([replicaOf(0).shard.recordCount, replicaOf(0).sizeBytes]).toEqual([1, 4]);
  nodes.publish({ isRestoring: undefined });
  expect((await nodes.client(0).askAll([["SELECT", "2"], ["GET", "k"], ["DBSIZE"]])).map(String)).toEqual([
    "OK",
    "hi",
    "1",
  ]);
});

test.each([
  ["was given up", {}, AbortSignal.abort()],
  ["is not being restored", { isRestoring: undefined }, new AbortController().signal],
  ["has ordered keys", { orderedKeys: true }, new AbortController().signal],
] as const)("a restored copy is not applied if the copy or its table %s", async (text, settings, signal) => {
  const { nodes, copy, replicaOf } = await openCopy();
  nodes.publish(settings);
  await expect(copy.apply(signal)).rejects.toThrow(text);
  await copy.abort();
  expect([replicaOf(0).shard.recordCount, replicaOf(0).isServing]).toEqual([0, true]);
});
