/**
 * The table of all reasons that a finding can have, the most harmful first. Findings are sorted in this order. Pure.
 * `make docs` generates docs/reference/findings.md from this table. A released reason keeps its name and meaning.
 */

import type { Severity } from "../../node/meta/api/findings-api.ts";

export interface ReasonRow {
  /** The default severity. A rule may override it. */
  readonly severity: Severity;
  /**
   * What the finding is about. For "table", the finding's text omits the tables' names.
   * They are put in front of the text when the finding is listed for the whole cluster.
   */
  readonly about: "cluster" | "node" | "table";
  /** The type of the status condition that this finding affects. */
  readonly condition?: string;
  /** If true, `pika up` and `pika apply` print the finding as a note. */
  readonly isNote?: true;
  /** If true, every rolling update causes the finding, so it never sets `Degraded`, even as a warning. */
  readonly isRoutine?: true;
  /** The manual page for this reason, as a path relative to docs/. */
  readonly manual: string;
  readonly meaning: string;
}

const ROWS = {
  ManagerSettling: {
    severity: "info",
    about: "cluster",
    isNote: true,
    manual: "operations/troubleshoot.md#managers-or-etcd-are-unavailable",
    meaning:
      "The leading manager does not know the state of nodes and slots yet, for example right after its election.",
  },

  // The following reasons are about slots that are not served.
  SlotsLost: {
    severity: "error",
    about: "table",
    condition: "DataAtRisk",
    isNote: true,
    manual: "operations/troubleshoot.md#lost-slots",
    meaning: "The only copy of some slots was on a node that is gone.",
  },
  MajorityLost: {
    severity: "error",
    about: "table",
    condition: "Available",
    isNote: true,
    manual: "operations/troubleshoot.md#pikamajoritylost",
    meaning: "Slots of a consistent table have no majority of their replicas, and are not served.",
  },
  SlotsWithoutLeader: {
    severity: "error",
    about: "table",
    condition: "Available",
    manual: "operations/troubleshoot.md#pikaslotswithoutleader",
    meaning: "Some slots have no leader and are not served.",
  },
  NoFailoverCandidate: {
    severity: "error",
    about: "cluster",
    condition: "Available",
    isNote: true,
    manual: "operations/failover.md#when-a-person-decides",
    meaning: "Slots wait for a node that is down, and a person must decide on the failover.",
  },
  WaitingForFormerLeader: {
    severity: "error",
    about: "table",
    isNote: true,
    manual: "operations/troubleshoot.md#pikanoleaderelected",
    meaning: "The first election of a table that became consistent waits for a former leader that is down.",
  },
  TableNotPlaced: {
    severity: "warning",
    about: "table",
    isNote: true,
    manual: "operations/troubleshoot.md#the-spec-is-not-applied",
    meaning: "A new table waits for nodes.",
  },
  ElectingLeader: {
    severity: "warning",
    about: "table",
    isNote: true,
    manual: "operations/troubleshoot.md#pikanoleaderelected",
    meaning: "Slots of a consistent table are electing a leader.",
  },

  // The following reasons are about failing nodes or commands.
  VolumeMissing: {
    severity: "error",
    about: "node",
    condition: "Ready",
    manual: "operations/gitops.md#a-volume-was-left-out",
    meaning:
      "A node of an adopted cluster started empty. It is refused until it has its volume, or that is declared lost.",
  },
  NodeDown: {
    severity: "error",
    about: "node",
    manual: "operations/troubleshoot.md#pikanodesmissing",
    meaning: "A node sends no heartbeats, or most of its peers cannot reach it.",
  },
  DiskFull: {
    severity: "error",
    about: "node",
    condition: "DiskSpaceLow",
    isNote: true,
    manual: "operations/troubleshoot.md#a-disk-is-full",
    meaning:
      "A node's free space is below its watermark. It is an error if the node leads slots, whose writes it refuses.",
  },
  DiskWriteFailed: {
    severity: "error",
    about: "node",
    condition: "Available",
    isNote: true,
    manual: "operations/troubleshoot.md#pikadiskwritefailed",
    meaning: "A node cannot write to its disk. It is an error if the node leads slots.",
  },
  DataDamaged: {
    severity: "error",
    about: "node",
    condition: "Available",
    isNote: true,
    manual: "operations/troubleshoot.md#a-disk-that-fails-a-damaged-file",
    meaning: "A node has found damaged data that no other replica can replace, so commands that need them fail.",
  },
  PeerUnreachable: {
    severity: "error",
    about: "cluster",
    condition: "Available",
    isNote: true,
    manual: "operations/troubleshoot.md#pikapeerunreachable",
    meaning: "For 90 s a node has had no link to a node that leads slots, so commands forwarded there fail.",
  },
  TooFewInSync: {
    severity: "error",
    about: "table",
    condition: "Available",
    manual: "operations/troubleshoot.md#pikawritesrefused",
    meaning: "Writes get `NOREPLICAS`, because fewer followers are in sync than `minInSyncReplicas`.",
  },
  NodeBusy: {
    severity: "warning",
    about: "node",
    manual: "operations/troubleshoot.md#pikaeventloopdelayed",
    meaning: "One long command blocks a node's thread. The node is alive, and its other commands wait.",
  },
  DiskSlow: {
    severity: "warning",
    about: "node",
    manual: "operations/failover.md#a-stalled-or-slow-disk",
    meaning:
      "Within the last ten minutes, a node's disk has stalled for 5 s, or has been far slower than its peers' for a minute.",
  },
  PeerLinkLossy: {
    severity: "warning",
    about: "cluster",
    manual: "operations/failover.md#network-faults",
    meaning: "A link between two nodes has lost at least a tenth of its packets for half a minute or more.",
  },
  EtcdNoSpace: {
    severity: "error",
    about: "cluster",
    condition: "Ready",
    isNote: true,
    manual: "operations/troubleshoot.md#managers-or-etcd-are-unavailable",
    meaning: "The metadata store takes no writes, so nothing can change and no failover can happen.",
  },

  // The following reasons are about data at risk.
  DamageReported: {
    severity: "warning",
    about: "cluster",
    isNote: true,
    manual: "operations/troubleshoot.md#a-disk-that-fails-a-damaged-file",
    meaning: "In the last hour a node found damaged data and asked to be replaced.",
  },
  DataRolledBack: {
    severity: "warning",
    about: "cluster",
    isNote: true,
    manual: "operations/troubleshoot.md#lost-slots",
    meaning: "In the last hour a node returned with less data than it had, in slots that have no other replica.",
  },
  ReplacementBlocked: {
    severity: "warning",
    about: "node",
    manual: "operations/automatic.md#replacing-a-node-that-is-down",
    meaning: "A node has been down for longer than `failover.replaceAfterSeconds`, and its replacement cannot start.",
  },
  ReplacingNode: {
    severity: "warning",
    about: "node",
    manual: "operations/automatic.md#replacing-a-node-that-is-down",
    meaning: "A node has been down for longer than `failover.replaceAfterSeconds`, so the manager drains it.",
  },
  NodeStarting: {
    severity: "warning",
    about: "node",
    manual: "operations/troubleshoot.md#pikanodenotready",
    meaning: "A node is replaying its log or converting its database, and does not serve yet.",
  },
  NodesMissing: {
    severity: "warning",
    about: "cluster",
    isNote: true,
    manual: "operations/troubleshoot.md#pods-do-not-start",
    meaning: "Fewer nodes have registered than the spec asks for.",
  },
  CopyFailing: {
    severity: "warning",
    about: "node",
    manual: "operations/troubleshoot.md#pikaslotsunderreplicated",
    meaning:
      "A follower needs a full copy of a slot, and at least two attempts in a row have failed for the same reason.",
  },
  NoFollowerReady: {
    severity: "warning",
    about: "table",
    manual: "operations/troubleshoot.md#pikanofollowerready",
    meaning: "The running followers of some slots are all out of sync, or need over 5 s to replay their logs.",
  },
  ReplayBacklog: {
    severity: "warning",
    about: "node",
    manual: "operations/troubleshoot.md#pikareplaybacklog",
    meaning:
      "A node needs over 5 s to apply the log entries that it has received. It is an error if it leads those slots.",
  },
  ReplicasBehind: {
    severity: "warning",
    about: "table",
    condition: "ReplicationHealthy",
    manual: "operations/troubleshoot.md#pikaslotsunderreplicated",
    meaning: "Some slots are served, but have a replica that is missing or not in sync.",
  },
  SlotsOnOneCopy: {
    severity: "warning",
    about: "table",
    condition: "ReplicationHealthy",
    manual: "operations/troubleshoot.md#pikaslotsononecopy",
    meaning:
      "Some slots of a synchronous table have no follower in their in-sync set, so only their leader has their latest writes.",
  },
  BackupFailing: {
    severity: "error",
    about: "cluster",
    condition: "BackupHealthy",
    manual: "operations/troubleshoot.md#the-backup-fails",
    meaning: "The archive does not follow the writes.",
  },
  StandbyFailing: {
    severity: "error",
    about: "table",
    manual: "operations/troubleshoot.md#pikastandbyfailing",
    meaning: "A standby cannot follow its source or finish its promotion, or its replicator is silent.",
  },
  StandbyLagging: {
    severity: "warning",
    about: "table",
    manual: "operations/troubleshoot.md#pikastandbylagging",
    meaning: "A standby is more than two minutes behind its source, beyond its `delaySeconds`.",
  },
  PromotionIncomplete: {
    severity: "warning",
    about: "table",
    manual: "operations/standby-promote.md",
    meaning: "A table was promoted without all of its source's writes. It is shown until `replicaOf` is removed.",
  },
  DiskSpaceLow: {
    severity: "warning",
    about: "node",
    condition: "DiskSpaceLow",
    manual: "operations/troubleshoot.md#pikadiskspacelow",
    meaning: "A node has used 80 % of the space above its watermark, or other files have left it almost none.",
  },
  DiskFillingUp: {
    severity: "warning",
    about: "node",
    condition: "DiskFillingUp",
    manual: "operations/troubleshoot.md#pikadiskfillingup",
    meaning: "At the present rate, a node's disk will be full within three days.",
  },
  ClockWrong: {
    severity: "warning",
    about: "node",
    condition: "ClockSkewed",
    manual: "operations/troubleshoot.md#a-clock-is-wrong",
    meaning: "A node's clock is more than 5 s from the median of the machines' clocks.",
  },
  SlotTimeAhead: {
    severity: "warning",
    about: "cluster",
    condition: "ClockSkewed",
    manual: "operations/troubleshoot.md#pikaslottimeahead",
    meaning: "A leader's clock was ahead, and the slot's time is still more than 5 s ahead of the clock.",
  },
  TopologyNotReported: {
    severity: "warning",
    about: "cluster",
    isNote: true,
    manual: "operations/metadata.md",
    meaning: "A node has a newer topology than the restored metadata, and has not reported it.",
  },
  TablesDisplaced: {
    severity: "warning",
    about: "cluster",
    isNote: true,
    manual: "operations/metadata.md",
    meaning: "After a restore of the metadata, a node keeps data of tables whose ids now belong to other tables.",
  },

  // The following reasons are about a single table whose service is limited.
  TableFull: {
    severity: "error",
    about: "table",
    condition: "QuotaReached",
    manual: "operations/troubleshoot.md#pikatablefull",
    meaning: "The table is at `quota.maxBytes`, and writes that grow it get `OOM`.",
  },
  Restoring: {
    severity: "warning",
    about: "table",
    condition: "Available",
    isNote: true,
    manual: "operations/troubleshoot.md#a-restore-does-not-finish",
    meaning: "A restore is filling the table, which refuses clients until then.",
  },
  StandbyFilling: {
    severity: "warning",
    about: "table",
    manual: "operations/standby.md",
    meaning: "A standby waits for its source or is being filled, and serves no reads yet.",
  },
  StandbyNotTogether: {
    severity: "warning",
    about: "table",
    manual: "operations/standby.md",
    meaning: "A standby has `leaders: Spread`, and its source has `Together`.",
  },
  StandbySourceReadOnly: {
    severity: "warning",
    about: "table",
    manual: "operations/standby-promote.md#afterwards",
    meaning: "A standby's source is read-only, as the old primary is after a planned switch.",
  },
  Throttled: {
    severity: "warning",
    about: "table",
    condition: "QuotaReached",
    manual: "operations/troubleshoot.md#pikatablethrottled",
    meaning: "Commands are delayed to keep them within `quota.maxOpsPerSecond`.",
  },
  EvictionNotConfirmed: {
    severity: "warning",
    about: "table",
    condition: "FieldsRefused",
    manual: "operations/quotas.md#confirm-a-large-eviction",
    meaning:
      "A change of `quota` would evict more than half of the table, or the table's size is not known. It waits for the annotation `pika.io/confirm-eviction`.",
  },
  DiskNearlyFull: {
    severity: "warning",
    about: "table",
    condition: "NodeNearlyFull",
    manual: "operations/troubleshoot.md#warnings",
    meaning:
      "The leader of a table with `leaders: Together` has used 80 % of its disk, and the table is at least a tenth of that.",
  },
  DiskSaturated: {
    severity: "warning",
    about: "node",
    manual: "operations/sizing.md#iops",
    meaning:
      "A node's disk has limited it for most of the last minute. The finding names the table or job that reads most. If overwrites cause most reads, it names the memory limit that would spare them, and then `keyCount: Approximate`.",
  },
  ExpiryBehind: {
    severity: "warning",
    about: "table",
    manual: "operations/troubleshoot.md#warnings",
    meaning:
      "For minutes, a node has removed expired keys over 2 min late, so they pile up on its disk. A table with `keyCount: Approximate` is also allowed the time of two sweeps.",
  },
  ThreadNearlyFull: {
    severity: "warning",
    about: "table",
    condition: "NodeNearlyFull",
    manual: "operations/troubleshoot.md#warnings",
    meaning:
      "The leader of a table with `leaders: Together` was busy for 80 % of the last minute, mostly with this table.",
  },
  NodeOverloaded: {
    severity: "warning",
    about: "node",
    manual: "operations/troubleshoot.md#pikaeventloopdelayed",
    meaning: "A node's thread was busy for 80 % of the last minute, not counting waits for the disk.",
  },
  IndexMemoryLow: {
    severity: "warning",
    about: "node",
    condition: "IndexMemoryLow",
    manual: "operations/troubleshoot.md#pikaindexmemorylow",
    meaning: "The indexes and filters of a node's database need more than 70 % of the memory that they may take.",
  },
  RangeTooLarge: {
    severity: "warning",
    about: "table",
    condition: "RangeTooLarge",
    manual: "operations/ranges.md",
    meaning: "One range of the table is far larger than the others.",
  },
  RangeTooHot: {
    severity: "warning",
    about: "table",
    condition: "RangeTooHot",
    manual: "operations/ranges.md",
    meaning: "One range of the table gets far more commands than the others.",
  },

  // The following reasons are about changes that do not finish.
  InsufficientCapacity: {
    severity: "warning",
    about: "cluster",
    condition: "Balanced",
    isNote: true,
    manual: "operations/troubleshoot.md#pikamovesblocked",
    meaning: "A table has too few nodes or zones, or a disk has no space for a move.",
  },
  MoveBlocked: {
    severity: "warning",
    about: "cluster",
    condition: "Balanced",
    isNote: true,
    manual: "operations/troubleshoot.md#pikamovesblocked",
    meaning: "A move has failed, was cancelled or waits for a node.",
  },
  ArchiveDamaged: {
    severity: "warning",
    about: "cluster",
    manual: "operations/backup.md#after-damage",
    meaning: "Within the last day, the archiver found objects of the archive missing or damaged.",
  },
  BackupCheckOverdue: {
    severity: "warning",
    about: "cluster",
    manual: "operations/backup.md#the-periodic-check",
    meaning: "No check of the archive has finished for two periods of `verifyPeriodHours`.",
  },
  BackupFailed: {
    severity: "warning",
    about: "cluster",
    manual: "operations/troubleshoot.md#the-backup-fails",
    meaning: "A named backup could not be taken, or is no longer in the archive.",
  },
  Applying: {
    severity: "warning",
    about: "cluster",
    condition: "Ready",
    isNote: true,
    manual: "operations/troubleshoot.md#the-spec-is-not-applied",
    meaning: "A running node has not applied the current options, users or passwords yet.",
  },
  ChangingConsistency: {
    severity: "warning",
    about: "table",
    condition: "Ready",
    isNote: true,
    manual: "operations/troubleshoot.md#a-change-does-not-finish",
    meaning: "The table is changing to the mode that `replication` and `consistency` of its spec ask for.",
  },

  // The following reasons do not come from a manager. `pika status` and the console derive them from a local cluster's files or
  // from Kubernetes, and list them after the manager's findings.
  RestoreProcessFailed: {
    severity: "error",
    about: "cluster",
    manual: "operations/troubleshoot.md#a-restore-does-not-finish",
    meaning: "The restore of a local cluster's table has given up.",
  },
  PodNotReady: {
    severity: "warning",
    about: "cluster",
    manual: "operations/troubleshoot.md#pods-do-not-start",
    meaning: "A pod of the cluster is not ready. Only `kubectl pika` reports it.",
  },
  PodsBlocked: {
    severity: "error",
    about: "cluster",
    manual: "operations/troubleshoot.md#pods-do-not-start",
    meaning: "Kubernetes would not create a pod of the cluster, or its claim. Only `kubectl pika` reports it.",
  },
  ClusterNotReady: {
    severity: "warning",
    about: "cluster",
    manual: "operations/troubleshoot.md#first-steps",
    meaning: "The PikaCluster's condition `Ready` is not true. Only `kubectl pika` reports it.",
  },
  LostWritesSaved: {
    severity: "warning",
    about: "cluster",
    manual: "operations/failover.md#recovering-lost-writes",
    meaning:
      "A node has saved writes that were lost in a failover. A local cluster shows it until the files are deleted, and others for an hour.",
  },
  ProcessRestarted: {
    severity: "info",
    about: "cluster",
    manual: "operations/local.md#a-process-was-restarted",
    meaning:
      "A process of a local cluster exited unexpectedly, and `pika up` restarted it. It is a warning while the process keeps crashing.",
  },
  DataQuarantined: {
    severity: "info",
    about: "cluster",
    manual: "operations/local.md",
    meaning: "A node of a local cluster keeps a quarantined data directory.",
  },

  // The following reasons are about risks and reminders.
  TooManyNodes: {
    severity: "warning",
    about: "cluster",
    manual: "reference/limits.md#the-size-of-a-cluster",
    meaning: "The cluster has more than the supported 100 nodes, or its spec asks for more.",
  },
  NodesSurplus: {
    severity: "info",
    about: "cluster",
    isNote: true,
    manual: "operations/scale.md#fewer-nodes",
    meaning: "The cluster has more members than the spec asks for.",
  },
  NodeDraining: {
    severity: "info",
    about: "node",
    manual: "operations/scale.md#replica-placement-and-moves",
    meaning: "A node gives up its replicas and gets no new ones.",
  },
  LeadersEvicted: {
    severity: "info",
    about: "node",
    manual: "operations/failover.md#changing-leaders-by-hand",
    isRoutine: true,
    meaning:
      "A node hands over its slots, and gets none until it restarts. It is a warning while the node still leads slots, and so is not safe to stop.",
  },
  TooFewMachines: {
    severity: "info",
    about: "cluster",
    condition: "ReplicasSpread",
    manual: "operations/scale.md#machines-and-zones",
    meaning: "A table has more replicas than its nodes have machines.",
  },
  SharedMachine: {
    severity: "info",
    about: "cluster",
    condition: "ReplicasSpread",
    manual: "operations/scale.md#machines-and-zones",
    meaning: "Replicas of a slot share a machine, and are about to move apart.",
  },
  SharedZone: {
    severity: "info",
    about: "cluster",
    condition: "ReplicasSpread",
    manual: "operations/scale.md#machines-and-zones",
    meaning: "All replicas of a slot are in one zone, and are about to move apart.",
  },
  MajorityOnOneMachine: {
    severity: "info",
    about: "cluster",
    condition: "ReplicasSpread",
    manual: "operations/scale.md#machines-and-zones",
    meaning: "One machine runs more than half of the nodes, so its loss prevents automatic failover.",
  },
  MajorityInOneZone: {
    severity: "info",
    about: "cluster",
    condition: "ReplicasSpread",
    manual: "operations/scale.md#machines-and-zones",
    meaning: "One zone runs more than half of the nodes, so its loss prevents automatic failover.",
  },
  SingleReplica: {
    severity: "info",
    about: "table",
    condition: "AvailabilityAtRisk",
    manual: "operations/troubleshoot.md#warnings",
    meaning: "Each slot has one replica, so it pauses while its node is down.",
  },
  NoSpareFollower: {
    severity: "info",
    about: "table",
    condition: "AvailabilityAtRisk",
    manual: "operations/troubleshoot.md#warnings",
    meaning: "`minInSyncReplicas` needs every follower, so writes fail while one node is down.",
  },
  SingleManager: {
    severity: "info",
    about: "cluster",
    condition: "AvailabilityAtRisk",
    manual: "operations/scale.md#before-you-start",
    meaning: "The cluster has one manager, so a drain of its machine interrupts the slots of a node there.",
  },
  SingleEtcdMember: {
    severity: "info",
    about: "cluster",
    condition: "AvailabilityAtRisk",
    manual: "operations/scale.md#before-you-start",
    meaning: "etcd has one member, so a drain of its machine interrupts the slots of a node there.",
  },
  RebalanceNeeded: {
    severity: "info",
    about: "cluster",
    condition: "Balanced",
    manual: "operations/scale.md#replica-placement-and-moves",
    meaning: "Nodes are uneven and nothing moves, usually because `placement.rebalance` is `Manual`.",
  },
  TableRenamed: {
    severity: "info",
    about: "table",
    isNote: true,
    manual: "operations/metadata.md",
    meaning: "The table holds the data that another name had before the metadata was restored.",
  },
  BackupStarting: {
    severity: "info",
    about: "cluster",
    condition: "BackupHealthy",
    manual: "operations/backup.md#switch-it-on",
    meaning: "The backup waits for the archiver or a first base copy.",
  },
  BackupNote: {
    severity: "info",
    about: "cluster",
    manual: "operations/backup.md#when-something-fails",
    meaning: "A further problem of the backup, a gap in the archive, a second archiver or paused retention.",
  },
  ReadAheadTooLarge: {
    severity: "info",
    about: "node",
    manual: "operations/sizing.md#read-ahead",
    meaning: "A node holds at least 1 GiB in values of 2 KiB or more, and its volume reads ahead by over 128 KiB.",
  },
} as const satisfies Record<string, ReasonRow>;

export type Reason = keyof typeof ROWS;

export const REASONS: Readonly<Record<Reason, ReasonRow>> = ROWS;

/** Returns the reason's row in `REASONS`, or undefined for a reason that only a later version knows. */
export function rowOf(reason: string): ReasonRow | undefined {
  return isReason(reason) ? REASONS[reason] : undefined;
}

export function isReason(reason: string): reason is Reason {
  return Object.hasOwn(REASONS, reason);
}
