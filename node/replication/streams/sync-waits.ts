/**
 * WAITAOF on one leader. It counts the replicas that have synced each log up to its end at the start of the wait. The leader
 * syncs at once if the command asks for a local sync, and so do the followers if it asks for any of theirs.
 * Invariant: a wait ends when its counts are reached, it times out, its signal aborts,
 * or this node stops leading one of its slots.
 */

import type { Clock } from "../../base/clock.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { type FollowerProgressSource, type WaitOptions, type WaitTarget, waitForProgress } from "./follower-waits.ts";

interface SyncWaitDeps {
  readonly source: FollowerProgressSource;
  readonly clock: Clock;
  readonly replicas: {
    find(table: TableId, slot: number): Pick<ReplicaLog, "durableIndex" | "whenDurable"> | undefined;
  };
}

/**
 * Resolves with two counts. The first is 1 if this node has synced, and otherwise 0.
 * The second is the lowest number of synced followers among the slots. Both are 0 if this node does not lead one of the slots.
 */
export async function waitForSyncs(
  targets: readonly WaitTarget[],
  options: WaitOptions & { readonly leaderCount: number },
  { source, clock, replicas }: SyncWaitDeps,
): Promise<readonly [leaders: number, followers: number]> {
  const synced = targets.map((target) => ({ ...target, isSynced: true }));
  const findUnsynced = () =>
    targets.find(({ table, slot, index }) => (replicas.find(table, slot)?.durableIndex ?? -1) < index);
  const count = () => {
    const counts = synced.map((target) => source.countFollowersAt(target));
    if (counts.length === 0 || counts.includes(undefined)) return undefined;
    return [findUnsynced() === undefined ? 1 : 0, Math.min(...(counts as number[]))] as const;
  };
  const isOver = () => {
    // Ask on each check, because a follower may have opened a new stream.
    if (options.count > 0) for (const target of targets) source.askFsyncs?.(target);
    const counts = count();
    return counts === undefined || (counts[0] >= options.leaderCount && counts[1] >= options.count);
  };
  const onProgress = (changed: () => void) => {
    const unsynced = options.leaderCount > 0 ? findUnsynced() : undefined;
    // All slots share one binlog, so syncing one slot syncs them all.
    // A failure needs no handling here, because it stops the node.
    if (unsynced) replicas.find(unsynced.table, unsynced.slot)?.whenDurable().then(changed, changed);
    return source.onProgress(changed);
  };
  await waitForProgress(isOver, options, { source: { onProgress }, clock });
  return count() ?? [0, 0];
}
