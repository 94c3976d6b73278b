/**
 * Waits until a slot's followers have caught up with the current end of the leader's log,
 * whether from the log or from a snapshot.
 * A sealed slot is about to be promoted, and no replicator would repair it afterwards. So its log must also be on the disks.
 */

import type { Clock } from "../../base/clock.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { refusal } from "../../shard/standby/refusal.ts";
import { isLearnerIn } from "../core/learners.ts";
import { waitForProgress } from "../streams/follower-waits.ts";
import type { ReplicationLeader } from "../streams/leader.ts";

export interface ConfirmDeps {
  readonly clock: Clock;
  readonly topology: () => Topology | undefined;
  readonly leader: Pick<ReplicationLeader, "followersOf" | "isLinked" | "onProgress" | "askFsyncs">;
}

/**
 * Waits up to `timeoutMs` for the followers to reach the current end of the log.
 * Resolves with the number that are still behind, not counting learners and disconnected followers.
 * A follower that is receiving a snapshot always counts as behind, because its `appendedIndex` is set before it has the data.
 * In a sealed slot, a follower must have synced the log, and the leader's own sync is awaited first, without a timeout.
 * @throws OperatingError `NotLeading` if this node no longer serves the slot in the same term.
 */
export async function confirmFollowers(log: ReplicaLog, timeoutMs: number, deps: ConfirmDeps): Promise<number> {
  const { leader, clock, topology } = deps;
  const { table, slot, term, last } = log;
  const isSealed = (await log.standby.status()).sealed !== undefined;
  const countBehind = (): number | undefined => {
    const followers = log.isServing && log.term === term ? leader.followersOf(log) : undefined;
    if (followers === undefined) return undefined;
    if (isSealed) leader.askFsyncs({ table, slot, index: last.index });
    let count = 0;
    for (const { replica, node, track } of followers.values()) {
      if (track.mode === "streaming" && (isSealed ? track.durableIndex : track.appendedIndex) >= last.index) continue;
      if (leader.isLinked(node) && !isLearnerIn(topology(), { table, slot, replica })) count++;
    }
    return count;
  };
  if (isSealed) {
    leader.askFsyncs({ table, slot, index: last.index });
    await log.whenDurable();
  }
  if (timeoutMs > 0) await waitForProgress(() => !countBehind(), { timeoutMs }, { source: leader, clock });
  const behindCount = countBehind();
  if (behindCount === undefined) throw refusal("NotLeading", `this node does not serve slot ${slot} now`);
  return behindCount;
}
