/** Runs WAIT or WAITAOF for slots that this node leads, up to the present ends of their logs. */

import type { Clock } from "../base/clock.ts";
import type { WaitFollowers, WaitQuestion } from "../calls/multi-slot/replica-waits.ts";
import type { DataPlane } from "../data-plane.ts";
import { type FollowerProgressSource, waitForFollowers } from "../replication/streams/follower-waits.ts";
import { waitForSyncs } from "../replication/streams/sync-waits.ts";

const NO_FOLLOWERS: FollowerProgressSource = { countFollowersAt: () => 0, onProgress: () => () => {} };

export interface WaitAtLeaderDeps {
  readonly plane: DataPlane;
  readonly clock: Clock;
  /** Undefined on a node without peers. */
  readonly source: FollowerProgressSource | undefined;
}

export function waitAtLeader(
  question: WaitQuestion,
  { plane, clock, source = NO_FOLLOWERS }: WaitAtLeaderDeps,
): ReturnType<WaitFollowers> {
  const { table, slots = [...plane.executors.leading(table)].map((shard) => shard.slot), sync } = question;
  const targets = [...slots].map((slot) => ({ table, slot, index: plane.replicas.find(table, slot)?.last.index ?? 0 }));
  const deps = { source, clock, replicas: plane.replicas };
  return sync ? waitForSyncs(targets, { ...question, ...sync }, deps) : waitForFollowers(targets, question, deps);
}
