/**
 * Assembles one node's replication: streams, roles, in-sync sets, candidacies, the lease, warming, hand-overs and consensus.
 * The owner of the peer links connects them to `dialled` and `accepted`.
 */

import type { Clock, Timer } from "../base/clock.ts";
import type { Durations } from "../base/durations.ts";
import type { Logger } from "../base/log.ts";
import type { FileSystem } from "../binlog/file-system.ts";
import type { SyncMark } from "../binlog/sync-mark.ts";
import type { NodeId, ReplicaId, TableId } from "../meta/ids.ts";
import { failoverWaitMsOf } from "../meta/lease-rules.ts";
import { FIT, type FitnessReports, judgeFitness } from "../meta/reports/fitness.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { TopologyTable } from "../meta/topology/topology.ts";
import type { ReplicaHost } from "../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../shard/replica/replica-log.ts";
import { protocolError } from "../wire/protocol-error.ts";
import type { SnapshotAbort, SnapshotAck } from "../wire/replication/snapshot.ts";
import { ArchiveSource } from "./archive-source.ts";
import type { Channel } from "./channel.ts";
import { Consensus } from "./consensus/consensus.ts";
import type { ElectedTopology } from "./consensus/elected-topology.ts";
import { isLearnerIn } from "./core/learners.ts";
import type { WantedReplica } from "./core/replica-roles.ts";
import { SetChanges } from "./in-sync/set-changes.ts";
import { SyncLeaders } from "./in-sync/sync-leaders.ts";
import { ApplyCalls } from "./leadership/apply-calls.ts";
import { Candidacies } from "./leadership/candidacies.ts";
import { ClockWatch, type ClockWatchDeps } from "./leadership/clock-watch.ts";
import { Granter } from "./leadership/granter.ts";
import { HandOvers } from "./leadership/hand-overs.ts";
import { LeaseRenewer, type LeaseRenewerDeps } from "./leadership/lease-renewer.ts";
import { PositionClient } from "./leadership/position-client.ts";
import { PositionServer } from "./leadership/position-server.ts";
import type { ManagerPort } from "./manager-port.ts";
import { startAwaitedSyncs } from "./replicas/awaited-syncs.ts";
import { Histories } from "./replicas/histories.ts";
import { IntactReplicas } from "./replicas/intact-replicas.ts";
import { RemovedReplicas } from "./replicas/removed-replicas.ts";
import { ReplayBacklogs } from "./replicas/replay-backlogs.ts";
import { ReplicaRoles } from "./replicas/replica-roles.ts";
import { SuspectReplicas } from "./replicas/suspect-replicas.ts";
import { ShownReplicas } from "./shown-replicas.ts";
import { StandbyCalls } from "./standby/standby-calls.ts";
import { ArchiveEnds } from "./stop/archive-ends.ts";
import { CleanStop } from "./stop/clean-stop.ts";
import { StopRecords } from "./stop/stop-records.ts";
import { ReplicationFollower } from "./streams/follower.ts";
import { ReplicationLeader } from "./streams/leader.ts";
import { WarmReceiver } from "./warming/warm-receiver.ts";
import { WarmingOrders } from "./warming/warming-orders.ts";

export interface ReplicationDeps
  extends Pick<ClockWatchDeps, "machine" | "time">,
    Pick<LeaseRenewerDeps, "fullRateNodes" | "onSkipped"> {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  /** A number in [0, 1), for jitter. */
  readonly random: () => number;
  readonly source: TopologySource;
  /**
   * The topology by which commands are routed: `source`, updated with the results of elections.
   * Omit it if no commands are routed.
   */
  readonly routes?: ElectedTopology;
  readonly host: ReplicaHost;
  readonly manager: ManagerPort;
  /** The disk's health. If absent, the disk counts as healthy. */
  readonly diskReports?: () => Omit<FitnessReports, "clock">;
  readonly syncMark?: SyncMark | undefined;
  /** Enables stop records. `directory` is the node's data directory, and `startId` identifies this process to the manager. */
  readonly stopRecords?: { readonly files: FileSystem; readonly directory: string; readonly startId: string };
  /** Called when entries were saved as lost writes, because the new leader does not have them. `path` is their file. */
  readonly onLostWrites: (log: ReplicaLog, count: number, path: string | undefined) => void;
  /** Called when the roles of local replicas may have changed. */
  readonly onRoles: () => void;
}

/** The delay before new roles are reported to the manager. It gives the replicas time to open their streams. */
const REPORT_ROLES_MS = 60;
/** Learners that catch up within this time are reported to the manager in one heartbeat. */
const REPORT_LEARNERS_MS = 20;

/** Returns a handler that throws a protocol error. It is used for messages that only archivers and replicators should receive. */
function refuse(what: string): () => never {
  return () => {
    throw protocolError(what);
  };
}

const refuseStandbyReply = refuse("a reply for a replicator");

export class Replication {
  readonly leader: ReplicationLeader;
  readonly follower: ReplicationFollower;
  readonly roles: ReplicaRoles;
  readonly syncLeaders: SyncLeaders;
  readonly setChanges: SetChanges;
  readonly grants: LeaseRenewer;
  readonly granter: Granter;
  readonly clocks: ClockWatch;
  readonly suspects: SuspectReplicas;
  readonly intact: IntactReplicas;
  readonly backlogs: ReplayBacklogs;
  readonly cleanStop: CleanStop;
  readonly archiveEnds: ArchiveEnds;
  readonly candidacies: Candidacies;
  readonly consensus: Consensus;
  readonly warmings: WarmingOrders;
  readonly #deps: ReplicationDeps;
  readonly #warmReceiver: WarmReceiver;
  readonly #positionClient: PositionClient;
  readonly #positionServer: PositionServer;
  readonly #applies: ApplyCalls;
  readonly #handOvers: HandOvers;
  readonly #archive: ArchiveSource;
  readonly #standbys: StandbyCalls;
  readonly #histories: Histories;
  readonly #removed: RemovedReplicas;
  #led: readonly WantedReplica[] = [];
  #subscriptions: (() => void)[] = [];
  #report: Timer | undefined;
  #learnersReport: Timer | undefined;

  constructor(deps: ReplicationDeps) {
    const { clock, logger, source, host } = deps;
    const epoch = () => source.current()?.epoch ?? 0;
    const recheck = () => this.roles.recheck();
    const shown = new ShownReplicas(source, host);
    const defer = queueMicrotask;
    const leader = new ReplicationLeader({ clock, logger, epoch, host: shown, topology: () => source.current() });
    const follower = this.#createFollower(deps, epoch);
    const clocks = new ClockWatch(deps);
    const onMissed = (node: NodeId): void => {
      this.candidacies.noteMissed(node);
      this.consensus.noteMissed(node);
    };
    const grants = new LeaseRenewer({ ...deps, clocks, lease: host.lease, onMissed, onAnswer: follower.onAnswer });
    const positions = new PositionClient({ epoch, defer });
    const hasLeft = (node: NodeId) => grants.hasLeft(node);
    const isSuspect = (replica: ReplicaId) => this.suspects.has(replica);
    const isRestored = (replica: ReplicaId | undefined) => this.suspects.isRestored(replica);
    const candidacies = new Candidacies({
      clock,
      logger,
      positions,
      follower,
      hasLeft,
      isSuspect: (wanted, log) => this.suspects.hasCandidate(wanted, log),
      isRestored,
      onMayLead: recheck,
    });
    this.#deps = deps;
    this.leader = leader;
    this.follower = follower;
    this.grants = grants;
    this.candidacies = candidacies;
    this.granter = new Granter(source, clock, { clocks, behind: leader.behind });
    this.clocks = clocks;
    this.suspects = new SuspectReplicas({ ...deps, follower });
    this.intact = new IntactReplicas({ ...deps, follower, epochOf: (node) => grants.epochOf(node) });
    this.syncLeaders = this.#createSyncLeaders();
    const { syncLeaders } = this;
    const isStopping = (node: NodeId) => this.cleanStop.isStopping(node);
    this.setChanges = new SetChanges({ ...deps, leaders: syncLeaders, leader, grants, isStopping });
    this.backlogs = new ReplayBacklogs(clock, host);
    this.cleanStop = this.#createCleanStop(shown);
    this.#positionClient = positions;
    this.#positionServer = new PositionServer({
      ...deps,
      host: shown,
      follower,
      isSuspect,
      isRestored,
      onPromised: recheck,
    });
    this.archiveEnds = new ArchiveEnds(deps);
    this.#archive = new ArchiveSource(shown, () => source.current(), this.archiveEnds);
    this.#standbys = new StandbyCalls({ clock, logger, leader, host: shown, topology: () => source.current() });
    this.#applies = new ApplyCalls(clock, follower);
    this.warmings = new WarmingOrders({ ...deps, host: shown, warming: host.warming });
    this.#warmReceiver = new WarmReceiver({ ...deps, host: shown, warming: host.warming });
    this.#handOvers = new HandOvers({ ...deps, leader, follower, syncLeaders, grants, applies: this.#applies });
    this.consensus = this.#createConsensus();
    this.#histories = new Histories(shown);
    this.#removed = new RemovedReplicas({ ...deps, histories: this.#histories, onCompared: recheck });
    this.roles = new ReplicaRoles({
      ...deps,
      leader,
      follower,
      candidacies,
      syncLeaders,
      consensus: this.consensus,
      removed: this.#removed,
      archiveEnds: this.archiveEnds,
      onCarriedOut: this.#carriedOut,
    });
  }

  #createFollower(deps: ReplicationDeps, epoch: () => number): ReplicationFollower {
    const { clock, logger, random, source, host } = deps;
    return new ReplicationFollower({
      clock,
      logger,
      random,
      epoch,
      // Ticks run before microtasks, so an acknowledgement leaves before the replay of its entries begins (slot-replica.ts).
      defer: process.nextTick,
      onLost: deps.onLostWrites,
      findLog: (table, slot) => host.find(table, slot),
      wantsTogether: (table) => hasGroups(source.current()?.tables.get(table)) && !this.consensus.hasTable(table),
      listSiblings: (table, slot) => {
        const leaders =
          source
            .current()
            ?.assignments.get(table)
            ?.map(({ replicas, leader }) => replicas[leader]?.node) ?? [];
        return [...leaders.keys()].filter((other) => leaders[other] === leaders[slot]);
      },
      heardMs: (node) => this.grants.heardMs(node),
      isLearner: (log) => isLearnerIn(source.current(), log),
      onLearned: () => this.#reportLearners(),
      onCopy: (log) => this.intact.noteCopy(log),
      onTear: (log) => this.intact.noteTear(log),
    });
  }

  #createSyncLeaders(): SyncLeaders {
    return new SyncLeaders({
      ...this.#deps,
      leader: this.leader,
      limitMs: () => failoverWaitMsOf(this.#deps.source.current()?.leases),
      onRound: () => this.setChanges.noteRound(),
      onSynced: () => this.setChanges.check(),
    });
  }

  #createCleanStop(host: ShownReplicas): CleanStop {
    const { stopRecords, logger } = this.#deps;
    return new CleanStop({
      ...this.#deps,
      leader: this.leader,
      follower: this.follower,
      own: stopRecords && { startId: stopRecords.startId, records: new StopRecords({ ...stopRecords, host, logger }) },
      isSuspect: (replica) => this.suspects.has(replica),
      isRestored: (replica) => this.suspects.isRestored(replica),
      onAnnounced: () => this.setChanges.stop(),
      onPeerStopping: () => this.setChanges.check(),
    });
  }

  #createConsensus(): Consensus {
    const { leader, follower, grants, clocks } = this;
    return new Consensus({
      ...this.#deps,
      isUnfit: () => judgeFitness({ ...this.#deps.diskReports?.(), clock: clocks.report }) !== FIT,
      applies: this.#applies,
      leader,
      follower,
      isMissed: (node) => grants.isMissed(node),
      isLarge: () => grants.isLarge,
    });
  }

  /**
   * Returns the replicas that may have lost entries that they acknowledged, or that may have only a part of a transaction.
   * A power cut cannot cause that in a consistent table, where only synced entries count.
   * So its replicas are listed only if the volume was restored from an older copy.
   */
  listSuspects(): ReplicaId[] {
    const { consensus, follower, suspects } = this;
    const isSuspect = (log: ReplicaLog) =>
      suspects.has(log.replica) || (log.hasSetMembers && log.role !== "leader" && follower.gate.isTorn(log));
    const logs = [...this.#deps.host.all()];
    const known = new Set(logs.map(({ replica }) => replica));
    return [
      ...logs.filter((log) => log.replica !== 0 && !log.isConsistent && isSuspect(log)).map(({ replica }) => replica),
      ...suspects.list().filter((replica) => !known.has(replica)),
      ...consensus.listAbstaining(),
    ];
  }

  /** See replicas/awaited-syncs.ts. */
  startAwaitedSyncs(): [ReplicaId, number][] {
    const { source, host, manager } = this.#deps;
    const topology = source.current();
    const onModeSynced = () => manager.heartbeatNow();
    return topology ? startAwaitedSyncs(host.all(), { topology, syncLeaders: this.syncLeaders, onModeSynced }) : [];
  }

  /** Returns how long the table's turns have waited for their commit on this node, in the table's present mode. */
  commitDurationsOf(table: TableId): Durations | undefined {
    return this.consensus.hasTable(table)
      ? this.consensus.commitDurationsOf(table)
      : this.syncLeaders.durations.get(table);
  }

  /** All of replication's message handlers and listeners for this node's outgoing links. */
  get dialled() {
    const { follower, grants } = this;
    const consensus = this.consensus.dialled;
    return {
      handlers: {
        ...follower.handlers,
        ...grants.handlers,
        ...this.#positionClient.handlers,
        ...this.#applies.clientHandlers,
        ...this.#warmReceiver.handlers,
        ...this.#histories.clientHandlers,
        ...this.cleanStop.dialled.handlers,
        ...consensus.handlers,
        archiveEntries: refuse("entries for an archiver"),
        archiveEnding: refuse("a notice for an archiver"),
        standbyDone: refuseStandbyReply,
        standbyStatus: refuseStandbyReply,
        standbyConfirmed: refuseStandbyReply,
        standbyRetimed: refuseStandbyReply,
        standbyRefused: refuseStandbyReply,
      },
      listeners: [
        follower,
        grants,
        this.#positionClient,
        this.#applies,
        this.#histories,
        consensus,
        this.cleanStop.dialled,
      ],
    };
  }

  /** All of replication's message handlers and listeners for incoming links. */
  get accepted() {
    const { leader, granter } = this;
    const consensus = this.consensus.accepted;
    const archive = this.#archive;
    const senderOn = (channel: Channel) => (archive.copiesOn(channel) ? archive : leader).handlers;
    return {
      handlers: {
        ...leader.handlers,
        ...granter.handlers,
        ...this.#positionServer.handlers,
        ...this.#applies.serverHandlers,
        ...this.warmings.handlers,
        ...this.#histories.serverHandlers,
        ...this.cleanStop.accepted.handlers,
        ...consensus.handlers,
        ...archive.handlers,
        ...this.archiveEnds.handlers,
        ...this.#standbys.handlers,
        snapshotAck: (channel: Channel, id: number, ack: SnapshotAck) =>
          senderOn(channel).snapshotAck(channel, id, ack),
        snapshotAbort: (channel: Channel, id: number, abort: SnapshotAbort) =>
          senderOn(channel).snapshotAbort(channel, id, abort),
      },
      listeners: [
        leader,
        this.setChanges.accepted,
        consensus,
        archive,
        this.archiveEnds,
        this.#standbys,
        this.cleanStop.accepted,
        this.warmings,
      ],
    };
  }

  start(): void {
    const { source, manager, host } = this.#deps;
    const apply = () => {
      const topology = source.current();
      if (topology === undefined) return;
      this.archiveEnds.apply(topology);
      this.grants.apply(topology);
    };
    this.#subscriptions = [
      source.onChange(apply),
      manager.onKept(() => this.#noteKept()),
      host.lease.onRegained(() => this.#beginLogs()),
      manager.onWarmingOrders?.((orders) => this.warmings.follow(orders)) ?? (() => {}),
    ];
    apply();
    this.cleanStop.start(host.history.isRestored);
    this.suspects.start();
    this.intact.start();
    this.roles.start();
    this.grants.start();
  }

  async stop(): Promise<void> {
    for (const forget of this.#subscriptions.splice(0)) forget();
    this.#handOvers.stop();
    this.setChanges.stop();
    this.warmings.follow([]);
    this.#warmReceiver.stop();
    this.grants.stop();
    this.suspects.stop();
    this.intact.stop();
    await this.roles.stop();
    this.syncLeaders.stop();
    await this.#removed.stop();
    await this.consensus.stop();
    this.#report?.cancel();
    await this.#positionServer.stop();
    await this.follower.stop();
    this.#learnersReport?.cancel();
  }

  readonly #carriedOut = (led: readonly WantedReplica[], epoch: number): void => {
    const { clock, manager, onRoles } = this.#deps;
    this.#led = led;
    this.grants.noteCarriedOut(epoch);
    this.setChanges.noteTopology();
    this.#handOvers.startDue(led);
    onRoles();
    this.#report?.cancel();
    this.#report = clock.after(REPORT_ROLES_MS, () => manager.heartbeatNow());
  };

  #reportLearners(): void {
    this.#learnersReport ??= this.#deps.clock.after(REPORT_LEARNERS_MS, () => {
      this.#learnersReport = undefined;
      this.#deps.manager.heartbeatNow();
    });
  }

  #noteKept(): void {
    const { manager } = this.#deps;
    this.consensus.noteKept();
    if (this.granter.promises(manager.kept).length > 0) manager.heartbeatNow();
    this.setChanges.check();
    this.#handOvers.startDue();
  }

  /** Writes the first log entry of each leader that could not write it earlier, because the node had no lease. */
  #beginLogs(): void {
    for (const { table, slot, others } of this.#led) if (others.length > 0) this.#deps.host.find(table, slot)?.begin();
  }
}

/**
 * Whether the table's logs can contain transactions that span several slots (groups).
 * A standby's logs never do, because its replicator keeps the slots in step by itself.
 */
function hasGroups(table: TopologyTable | undefined): boolean {
  return table?.leaders === "Together" && table.standby === undefined;
}
