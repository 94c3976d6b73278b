/** The services that a node's consensus groups share. consensus.ts assembles them. */

import type { Clock } from "../../base/clock.ts";
import type { DurationHistogram } from "../../base/durations.ts";
import type { Logger } from "../../base/log.ts";
import type { SyncMark } from "../../binlog/sync-mark.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import type { BlockedPeers } from "../blocked-peers.ts";
import type { ApplyCalls } from "../leadership/apply-calls.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ReplicationFollower } from "../streams/follower.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import type { Abstentions } from "./abstentions.ts";
import type { CommitNotices } from "./commit-notices.ts";
import type { LeaderAnnouncements } from "./leader-announcements.ts";
import type { Links } from "./links.ts";
import type { LogWitness } from "./log-witness.ts";
import type { StreamGrants } from "./stream-grants.ts";

/** Election statistics since the process started. */
export interface ElectionCounts {
  /** The number of elections that this node has started. Trial votes and the elections of hand-overs are not counted. */
  electionCount: number;
  wonCount: number;
  stepDownCount: number;
}

export interface GroupWorld {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  /** A number in [0, 1), for jitter. */
  readonly random: () => number;
  /** Whether this node's clock is wrong or its disk is full. */
  readonly isUnfit?: () => boolean;
  readonly host: Pick<ReplicaHost, "lease" | "leaderships">;
  readonly syncMark?: Pick<SyncMark, "isSuspect"> | undefined;
  readonly manager: Pick<ManagerPort, "kept" | "heartbeatNow">;
  readonly leader: ReplicationLeader;
  readonly follower: ReplicationFollower;
  readonly applies: ApplyCalls;
  readonly dialled: Links;
  readonly announcements: LeaderAnnouncements;
  readonly blocked: BlockedPeers;
  readonly grants: StreamGrants;
  readonly notices: CommitNotices;
  readonly witness: LogWitness;
  readonly abstentions: Abstentions;
  readonly counts: ElectionCounts;
  /** For each table, how long turns have waited for a majority while this node led. Counted since the process started. */
  readonly commitDurations: Map<TableId, DurationHistogram>;
  /** The groups that this node leads and that lack a majority of lease votes. Each is rechecked when a vote arrives. */
  readonly ungranted: Set<{ advance(): void }>;
  /** Returns an id for a round of vote requests, unique within this process. */
  newBallot(): number;
}
