/**
 * WAITAOF on one leader: who has synced its slots' logs up to where they stood when the wait began.
 * The leader syncs at once if that is asked for. Followers sync by their own policy, and report it within a second.
 * Invariant: a wait ends with its counts, its time, its signal, or with the leadership of one of its slots.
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

/** Resolves with 1 or 0 for this node, and the smallest number of followers. Both are 0 if a slot is not led here. */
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
    const counts = count();
    return counts === undefined || (counts[0] >= options.leaderCount && counts[1] >= options.count);
  };
  const onProgress = (changed: () => void) => {
    const unsynced = options.leaderCount > 0 ? findUnsynced() : undefined;
    // All slots share one log, so one sync covers them. A sync that fails ends the node by itself.
    if (unsynced) replicas.find(unsynced.table, unsynced.slot)?.whenDurable().then(changed, changed);
    return source.onProgress(changed);
  };
  await waitForProgress(isOver, options, { source: { onProgress }, clock });
  return count() ?? [0, 0];
}
