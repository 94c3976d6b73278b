/**
 * Assembles one node's consensus groups and the services that they share (docs/decisions/0037-consistent-tables.md).
 * `ReplicaRoles` creates and drops the replicas, and passes them to `adopt` and `release`.
 * Invariant: in a cluster without consistent tables, `Consensus` runs no timer and sends nothing.
 */

import { type Clock, every, nextTurn, type Timer } from "../../base/clock.ts";
import type { Durations } from "../../base/durations.ts";
import type { Logger } from "../../base/log.ts";
import { finishSteps, type Steps } from "../../base/steps.ts";
import type { SyncMark } from "../../binlog/sync-mark.ts";
import { REPLICA_ELECTED, REPLICA_SETTLED } from "../../meta/api/manager-api.ts";
import type { NodeId, ReplicaId, TableId } from "../../meta/ids.ts";
import { BOUND_MS, DEFAULT_DETECTION_MS, RENEW_MS } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { SlotAssignment, Topology } from "../../meta/topology/topology.ts";
import type { Leadership } from "../../shard/replica/leaderships.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type {
  GroupTerm,
  Leading,
  LogMark,
  StreamGrant,
  VoteAnswer,
  VoteAsk,
} from "../../wire/replication/consensus.ts";
import { BlockedPeers } from "../blocked-peers.ts";
import { type Channel, slotKey } from "../channel.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import type { ApplyCalls } from "../leadership/apply-calls.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { FollowingStatus, ReplicationFollower } from "../streams/follower.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import { Abstentions } from "./abstentions.ts";
import { CommitNotices } from "./commit-notices.ts";
import { type GroupName, groupOf } from "./core/electorate.ts";
import type { ElectedTopology } from "./elected-topology.ts";
import { FormerStreams } from "./former-streams.ts";
import { Group } from "./group.ts";
import type { ElectionCounts, GroupWorld } from "./group-world.ts";
import { LeaderAnnouncements } from "./leader-announcements.ts";
import { LedGroup } from "./led-group.ts";
import { Links } from "./links.ts";
import { LogWitness } from "./log-witness.ts";
import { StreamGrants } from "./stream-grants.ts";

const STEP_GROUPS = 1024;

export interface ConsensusDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly source: TopologySource;
  readonly routes?: ElectedTopology;
  readonly host: ReplicaHost;
  readonly manager: ManagerPort;
  readonly leader: ReplicationLeader;
  readonly follower: ReplicationFollower;
  readonly applies: ApplyCalls;
  /** Reports whether this node's logs may have lost unsynced entries. If absent, no log is suspect. */
  readonly syncMark?: Pick<SyncMark, "isSuspect"> | undefined;
  readonly isMissed: (node: NodeId) => boolean;
  /** Whether the cluster is large enough to skip requests on idle links. */
  readonly isLarge: () => boolean;
  /** Whether this node's clock is wrong or its disk is full. */
  readonly isUnfit?: () => boolean;
}

export interface ConsensusStatistics extends Readonly<ElectionCounts> {
  readonly groupCount: number;
  readonly ledCount: number;
  /** The number of groups in which this node votes and knows no leader. */
  readonly leaderlessCount: number;
  readonly uncommittedEntries: number;
  readonly uncommittedBytes: number;
  /** The age of the oldest uncommitted entry. */
  readonly commitLagMs: number;
}

export class Consensus {
  readonly blocked = new BlockedPeers();
  readonly #deps: ConsensusDeps;
  readonly #world: GroupWorld;
  readonly #accepted = new Links();
  readonly #formerStreams = new FormerStreams();
  readonly #groups = new Map<number, Group>();
  /** All local replicas of consistent tables, including those whose group still lacks other local replicas. */
  readonly #logs = new Set<ReplicaLog>();
  #tables = new Set<TableId>();
  readonly #startedMs: number;
  /**
   * When the lease votes of each stopped `Group` expire, in monotonic ms. A `Group` is replaced when its local replicas change.
   * The new `Group` must not vote before this time, because the leader may still rely on those lease votes.
   */
  readonly #boundUntilMs = new Map<number, number>();
  #rounds: Timer | undefined;
  #ballot = 0;

  constructor(deps: ConsensusDeps) {
    const { self, clock, logger, host, manager, leader, follower, routes } = deps;
    const accepted = this.#accepted;
    const ungranted: GroupWorld["ungranted"] = new Set();
    const { blocked } = this;
    const isMissed = (node: NodeId): boolean => deps.isMissed(node) && !blocked.has(node);
    this.#deps = deps;
    this.#startedMs = clock.monotonicMs();
    this.#world = {
      ...deps,
      ungranted,
      blocked,
      dialled: new Links(),
      announcements: new LeaderAnnouncements({
        self,
        accepted,
        routes,
        isMissed,
        onChange: (name) => this.#find(name)?.scheduleStep(),
      }),
      grants: new StreamGrants({
        clock,
        accepted,
        lease: host.lease,
        isLarge: deps.isLarge,
        hasStreamsOn: (channel) => leader.hasStreamsOn(channel),
        lastStreamOf: (channel) => follower.lastStreamOf(channel),
        keptEpoch: () => manager.kept?.epoch ?? 0,
        onGranted: () => {
          for (const led of [...ungranted]) led.advance();
        },
      }),
      notices: new CommitNotices(clock, leader),
      witness: new LogWitness(host.history, Math.floor(clock.wallMs())),
      abstentions: new Abstentions(self, host.history, logger),
      counts: { electionCount: 0, wonCount: 0, stepDownCount: 0 },
      commitDurations: new Map(),
      newBallot: () => ++this.#ballot,
    };
  }

  /** The message handlers and link callbacks for this node's outgoing links. */
  readonly dialled = {
    handlers: {
      voteAnswer: (channel: Channel, id: number, answer: VoteAnswer): void =>
        this.#find(answer)?.campaign?.take(channel, id, answer),
      leading: (channel: Channel, _id: number, message: Leading): void => {
        if (this.#world.dialled.has(channel)) this.#world.announcements.take(channel.peer as NodeId, message);
        this.#startRounds();
      },
      streamGrantAsk: (channel: Channel, id: number): void => this.#world.grants.answer(channel, id),
      logMark: (channel: Channel, _id: number, mark: LogMark): void => this.#world.witness.take(channel, mark),
      logLost: (channel: Channel): void => this.#noteLogLost(channel),
    },
    onOpen: (channel: Channel): void => {
      this.#world.dialled.add(channel);
      if (this.isInUse) this.#world.witness.sendMark(channel);
    },
    onClose: (channel: Channel): void => {
      if (!this.#world.dialled.remove(channel)) return;
      this.#world.blocked.forget(channel.peer as NodeId);
      this.#world.announcements.forget(channel.peer as NodeId);
    },
    onDrain(): void {},
  };

  /** The message handlers and link callbacks for incoming links from peers. */
  readonly accepted = {
    handlers: {
      voteAsk: (channel: Channel, id: number, ask: VoteAsk): void => {
        const group = this.#find(ask);
        if (group === undefined) channel.send("voteAnswer", id, { ...ask, term: 0, logs: [] });
        else this.#world.announcements.noteEnded({ ...ask, term: ask.endedTerm }, ask.replica);
        this.#formerStreams.noteCandidate(group?.logs ?? [], channel.peer as NodeId, this.#deps.clock.monotonicMs());
        group?.takeAsk(channel, id, ask);
      },
      outranked: (_channel: Channel, _id: number, group: GroupTerm): void =>
        this.#find(group)?.noteOutranked(group.term),
      streamGrant: (channel: Channel, id: number, grant: StreamGrant): void =>
        this.#world.grants.take(channel, id, grant),
      logMark: this.dialled.handlers.logMark,
      logLost: this.dialled.handlers.logLost,
    },
    onOpen: (channel: Channel): void => {
      this.#accepted.add(channel);
      if (!this.isInUse) return;
      this.#world.witness.sendMark(channel);
      this.#world.announcements.greet(channel);
    },
    onClose: (channel: Channel): void => void this.#accepted.remove(channel),
    onDrain(): void {},
  };

  get isInUse(): boolean {
    return this.#logs.size > 0;
  }

  hasTable(table: TableId): boolean {
    return this.#tables.has(table);
  }

  /**
   * Returns the status that the manager gets for an elected leader. Returns undefined if the replica does not lead, or has not
   * opened its term yet.
   */
  standingOf({ leadership }: { readonly leadership: Leadership | undefined }): number | undefined {
    if (!(leadership instanceof LedGroup) || !leadership.isOpen) return undefined;
    return leadership.isEstablished ? REPLICA_SETTLED : REPLICA_ELECTED;
  }

  /** Returns how far the replica had followed its asynchronous leader. Known only while its table is becoming consistent. */
  formerStatusOf(log: ReplicaLog): FollowingStatus | undefined {
    return this.#formerStreams.find(log);
  }

  listAbstaining(): ReplicaId[] {
    return this.#world.abstentions.list();
  }

  /** Returns the table's commit latencies, or undefined if this node has never led one of its groups. */
  commitDurationsOf(table: TableId): Durations | undefined {
    return this.#world.commitDurations.get(table);
  }

  statistics(): ConsensusStatistics {
    return finishSteps(this.measure(() => {}));
  }

  /**
   * Computes the result of `statistics` in steps, so that many groups do not block the thread.
   * It also calls `onUncommitted` for each group that this node leads and that has uncommitted entries.
   */
  *measure(onUncommitted: (table: TableId, entryCount: number, lagMs: number) => void): Steps<ConsensusStatistics> {
    const sums = { groupCount: 0, ledCount: 0, leaderlessCount: 0, uncommittedEntries: 0, uncommittedBytes: 0 };
    let commitLagMs = 0;
    for (const group of this.#groups.values()) {
      const queue = group.led?.queue;
      if (group.isLeaderless) sums.leaderlessCount++;
      if (queue !== undefined) sums.ledCount++;
      if (queue?.sinceMs !== undefined) {
        const lagMs = Math.max(0, this.#deps.clock.monotonicMs() - queue.sinceMs);
        sums.uncommittedEntries += queue.entryCount;
        sums.uncommittedBytes += queue.sizeBytes;
        commitLagMs = Math.max(commitLagMs, lagMs);
        onUncommitted(group.name.table as TableId, queue.entryCount, lagMs);
      }
      if (++sums.groupCount % STEP_GROUPS === 0) yield;
    }
    return { ...this.#world.counts, ...sums, commitLagMs };
  }

  /** Called when a node has stopped answering. The groups that it leads start their elections without waiting for the next round. */
  noteMissed(node: NodeId): void {
    const { dialled, announcements } = this.#world;
    if (this.#rounds !== undefined && dialled.to(node)) announcements.recheckPeer(node);
  }

  /** Updates the voters of all groups. Call it when a new topology has been stored on this node's disk. */
  noteKept(): void {
    const { manager, source } = this.#deps;
    const isConfirmed = source.isConfirmed && manager.kept?.epoch === source.current()?.epoch;
    this.#world.abstentions.update(manager.kept, isConfirmed);
    for (const group of this.#groups.values()) group.noteKept();
  }

  /**
   * Stops each group whose local replicas differ from `wanted`.
   * Replicas whose table has become asynchronous are released to take other roles.
   */
  async release(wanted: readonly WantedReplica[], topology: Topology): Promise<void> {
    const byGroup = groupReplicas(wanted, topology);
    const ended = [...this.#groups].filter(([key, { logs }]) => {
      const replicas = byGroup.get(key) ?? [];
      return replicas.length !== logs.length || logs.some(({ replica }, i) => replica !== replicas[i]?.replica);
    });
    await Promise.all(ended.map(([key, group]) => this.#end(key, group, topology)));
    for (const log of this.#logs) {
      const isHere = this.#deps.host.find(log.table, log.slot) === log;
      const assignment = assignmentOf(topology, log);
      if (assignment?.consensus !== "joining") this.#formerStreams.delete(log);
      if (isHere && !isAsynchronous(assignment)) continue;
      log.becomeAsynchronous();
      this.#logs.delete(log);
    }
    this.#tables = new Set(this.#logs.values().map(({ table }) => table));
  }

  /**
   * Puts these replicas into consensus groups, so that elections decide their roles.
   * A group starts only once all its local replicas exist.
   */
  async adopt(wanted: readonly WantedReplica[], topology: Topology): Promise<void> {
    const byGroup = groupReplicas(wanted, topology);
    const fresh = [...byGroup].filter(([key]) => !this.#groups.has(key));
    await this.#takeFromRoles(fresh.flatMap(([, replicas]) => this.#findLogs(replicas)));
    for (const [key, replicas] of fresh) {
      const logs = this.#findLogs(replicas);
      if (logs.length < replicas.length) continue;
      const name = groupOf(topology, replicas[0] as WantedReplica);
      const boundUntilMs = this.#boundUntilMs.get(key) ?? this.#startedMs + BOUND_MS;
      this.#boundUntilMs.delete(key);
      this.#groups.set(key, new Group(this.#world, { name, logs, boundUntilMs }));
    }
    this.#sendMarks();
    this.#startRounds();
    for (const [key, replicas] of byGroup) this.#groups.get(key)?.useWanted(replicas);
    this.noteKept();
  }

  /**
   * Stops all groups. Each leader first sends its held replies and then releases its voters,
   * so that they can elect a new leader at once.
   */
  async stop(): Promise<void> {
    await Promise.all([...this.#groups.values()].map((group) => group.stop(() => false)));
    this.#rounds ??= { cancel() {} };
    this.#rounds.cancel();
    this.#world.notices.send();
    if (this.isInUse) await nextTurn();
  }

  #find({ table, slot }: GroupName): Group | undefined {
    return this.#groups.get(slotKey(table, slot));
  }

  #findLogs(replicas: readonly WantedReplica[]): ReplicaLog[] {
    return replicas.flatMap(({ table, slot, replica }) => {
      const log = this.#deps.host.find(table, slot);
      return log?.replica === replica ? [log] : [];
    });
  }

  /**
   * Ends the asynchronous roles of these replicas, and makes them consistent.
   * A former leader loses no writes, because its log takes part in the first election.
   */
  async #takeFromRoles(logs: readonly ReplicaLog[]): Promise<void> {
    const { leader, follower, clock } = this.#deps;
    const led = logs.filter(({ role }) => role === "leader");
    for (const log of led) log.setFenced(true);
    if (led.length > 0) await nextTurn();
    await Promise.all(
      logs.map(async (log) => {
        const status = follower.statusOf(log);
        if (status !== undefined) this.#formerStreams.add(log, status, clock.monotonicMs());
        leader.unlead(log.table, log.slot);
        await follower.unfollow(log.table, log.slot);
        log.becomeFollower(log.term);
        log.setFenced(false);
        this.#logs.add(log);
        this.#tables.add(log.table);
        await log.becomeConsistent();
      }),
    );
  }

  async #end(key: number, group: Group, topology: Topology): Promise<void> {
    const first = assignmentOf(topology, group.name);
    const isNamed = first?.replicas[first.leader]?.id === group.logs[0]?.replica;
    await group.stop((term) => isAsynchronous(first) && isNamed && first?.term === term + 1);
    this.#groups.delete(key);
    if (first?.consensus !== undefined) this.#boundUntilMs.set(key, this.#deps.clock.monotonicMs() + BOUND_MS);
  }

  #noteLogLost(channel: Channel): void {
    const { witness, abstentions, manager } = this.#world;
    if (!witness.isAware) {
      abstentions.begin();
      this.noteKept();
      manager.heartbeatNow();
    }
    witness.confirm(channel);
  }

  #sendMarks(): void {
    const { dialled, witness } = this.#world;
    for (const channel of [...dialled.all(), ...this.#accepted.all()]) witness.sendMark(channel);
  }

  #startRounds(): void {
    this.#rounds ??= every(this.#deps.clock, RENEW_MS, () => {
      const { announcements, blocked, grants, dialled, host } = this.#world;
      const detectionMs = this.#deps.source.current()?.leases?.detectionMs ?? DEFAULT_DETECTION_MS;
      const nowMs = host.lease.nowMs();
      let isLeading = false;
      for (const { peer } of dialled.all()) {
        if (this.isInUse) blocked.noteRound(peer as NodeId);
        else blocked.forget(peer as NodeId);
        announcements.recheckPeer(peer as NodeId);
      }
      for (const group of this.#groups.values()) {
        group.noteRound(nowMs, detectionMs);
        isLeading ||= group.led !== undefined;
      }
      if (isLeading) grants.renew();
      if (this.isInUse) this.#sendMarks();
    });
  }
}

function groupReplicas(wanted: readonly WantedReplica[], topology: Topology): Map<number, WantedReplica[]> {
  return Map.groupBy(wanted, (replica) => slotKey(replica.table, groupOf(topology, replica).slot));
}

function assignmentOf({ assignments }: Topology, { table, slot }: GroupName): SlotAssignment | undefined {
  return assignments.get(table)?.[slot];
}

function isAsynchronous(assignment: SlotAssignment | undefined): boolean {
  return assignment !== undefined && assignment.consensus === undefined;
}
