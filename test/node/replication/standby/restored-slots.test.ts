/** Tests when a copy that a restore sends to a slot's leader replaces the slot's data, and when it must not. */

import { expect, onTestFinished, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { KIND_EXPIRY } from "../../../../node/engine/format/key-codec.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { findCopyBlocker } from "../../../../node/meta/tables/restore-copies.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { LedRestoredSlots } from "../../../../node/replication/standby/restored-slots.ts";
import { RestoredCopy } from "../../../../node/shard/standby/restored-copy.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
/** A chunk of a copy, with the record that `SET k hi` stores in database 2. */
const CHUNK = Buffer.from("02016b03016869", "hex");
/** A chunk of a copy, with the record that `SET e hi PXAT 1` stores in database 0. */
const EXPIRING = Buffer.from("0001650b1100000000000000016869", "hex");

async function openCopy(settings: Partial<TopologyTable> = {}) {
  const nodes = await new LinkedNodes({ slots: 1, table: { isRestoring: true, ...settings } }).start();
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
  [undefined, 1],
  ["Approximate", 0],
] as const)(
  "with keyCount %s, a restored key with a TTL gets %i expiry entries, and is removed",
  async (keyCount, count) => {
    const { nodes, copy, replicaOf } = await openCopy({ keyCount });
    const { plane } = nodes.node(0);
    plane.setActiveExpiry(false);
    await copy.write(EXPIRING);
    await copy.apply(new AbortController().signal);
    const snapshot = await replicaOf(0).openSnapshot();
    const entries = await snapshot.next(Number.POSITIVE_INFINITY).finally(() => snapshot.close());
    expect([snapshot.keyCount, entries.filter(({ key }) => key[0] === KIND_EXPIRY).length]).toEqual([2, count]);
    plane.setActiveExpiry(true);
    await waitFor(() => replicaOf(0).shard.recordCount === 1 && plane.engine.slot(TABLE, 0)?.hasExactCounts);
  },
);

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
