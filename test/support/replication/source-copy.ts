/** Builds a base copy of another cluster's slot, and loads it into the leader of a standby's slot. */

import type { SnapshotEntry, SnapshotState } from "../../../node/shard/replica/replica-log.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import type { CopyAtLeader } from "../../../node/shard/standby/copy-at-leader.ts";
import { TestDataPlane, TestDisk } from "../storage/test-data-plane.ts";

/** Sample values for the internal records that a standby keeps in each slot. */
export const STRINGS = [
  { key: Buffer.from("position"), value: Buffer.from("at") },
  { key: Buffer.from("claim"), value: Buffer.from("1") },
];

export interface SourceCopy {
  readonly state: SnapshotState;
  readonly entries: readonly SnapshotEntry[];
}

/**
 * Returns a snapshot of a slot with the keys `copied`, `expiring` and `list`.
 * The slot's term is 90, and its time is earlier than that of any test's clock.
 */
export async function makeSource({ database = 0, hasIndex = false } = {}): Promise<SourceCopy> {
  const options = { hasOrderedKeys: () => hasIndex };
  const node = await new TestDataPlane(new TestDisk(), options, 1_000_000).lead(1);
  await node.replica(0).becomeLeader(90);
  node.database = database;
  await node.run(0, "SET", "copied", "new");
  await node.run(0, "SET", "expiring", "soon", "PX", 1000);
  await node.run(0, "RPUSH", "list", ...Array.from({ length: 100 }, () => "l".repeat(100)));
  await node.endTurn();
  const state = await node.replica(0).openSnapshot();
  const entries = await state.next(Number.POSITIVE_INFINITY);
  await state.close();
  return { state, entries };
}

export async function fillCopy(leader: SlotReplica, { state, entries }: SourceCopy): Promise<CopyAtLeader> {
  const copy = await leader.openCopy(state);
  await copy.write(entries);
  await copy.finish();
  return copy;
}
