/** Tests the snapshot of a consistent table's slot whose last entry cannot commit without the snapshot's receiver. */

import { expect, test } from "vitest";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";

test("a snapshot uses the flushed state without waiting for a commit, if that state is ahead of the receiver", async () => {
  const machine = await ReplicaMachine.withReplicas(1);
  const replica = machine.replica(0);
  await replica.becomeLeader(1);
  machine.write(0, 3);
  await machine.plane.save();
  const committed = replica.applied;
  machine.write(0, 1);
  replica.shard.commitIndex = committed.index;
  const source = await replica.openSnapshot(0);
  expect(source.position).toEqual(committed);
  expect(replica.applied.index).toBeGreaterThan(committed.index);
  await source.close();
});
