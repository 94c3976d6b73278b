/**
 * What each condition, reason and event of the operator means. `make docs` turns this into docs/reference/conditions.md.
 * test/docs/conditions.test.ts compares the names with operator/controllers in both directions.
 */

export interface ConditionMeaning {
  readonly on: "PikaCluster" | "PikaTable" | "both";
  readonly meaning: string;
  /** By reason. */
  readonly reasons: Readonly<Record<string, string>>;
}

/** The reasons of `Ready`. `Reconciling` and `Stalled` repeat the reason that `Ready` has. */
export const READY_REASONS: Readonly<Record<string, string>> = {
  Ready: "True. The object matches its spec, every slot has a leader, and every follower is in sync.",
  Suspended: "True. `spec.suspend` is set and no pods run. The data is kept.",
  AddressPending: "A node has no external address yet, because its Service is missing or its pod is not running.",
  AdoptionMismatch: "Existing volumes or metadata belong to another cluster, or do not fit this spec.",
  Applying: "The managers or a node have not applied the current spec, options or passwords yet.",
  BackupFailed: "A PikaBackup could not be taken, or is no longer in the archive. Create another one.",
  BackupNotConfigured: "The cluster of a PikaBackup has no `spec.backup`.",
  CertificatesInvalid: "The CA in the Secret `<cluster>-ca` is malformed, expired or belongs to another cluster.",
  CertificateNotReady: "cert-manager has not issued the Certificate of `tls.certManager`.",
  CertManagerMissing: "The spec has `tls.certManager`, and cert-manager's CRD is not installed.",
  ChangingConsistency: "The table is served, and is changing to the `consistency` of its spec.",
  ClusterNotFound: "The PikaCluster of a table or backup does not exist or is being deleted.",
  Conflict: "An older PikaTable has the same table name in this cluster.",
  ConvertingEngine:
    "A node is down while it converts its data to another storage engine. This wait never becomes `Stalled`.",
  Creating: "The cluster's first objects or its internal certificates are being created.",
  DiskFull: "A node that leads slots refuses writes because its disk is full. Reads and deletes still work.",
  DiskWriteFailed: "A node that leads slots cannot write to its disk, for example after an I/O error.",
  DrainBlocked: "A scale-in cannot move the replicas off a node.",
  EtcdMemberLost: "An etcd member's volume is empty. The managers are replacing the member.",
  EtcdNoSpace: "etcd has used up its quota.",
  EtcdQuorumLost: "A majority of etcd's volumes is empty. Nodes keep serving with the last topology.",
  EtcdUnavailable: "Too few etcd members are ready, or the managers cannot use etcd.",
  EvictionBlocked:
    "A webhook, or a PodDisruptionBudget other than the cluster's own, refuses the eviction of the next pod of a rolling update.",
  Failed: "An unexpected error occurred. The operator retries.",
  FieldConflict: "An object that the operator needs to create already exists and has another owner.",
  Forbidden: "The operator lacks an RBAC permission, or a quota or policy refused a write.",
  ImagePullFailed: "A pod's image cannot be pulled.",
  Immutable: "A field that cannot change differs from the existing table or volumes.",
  InsufficientCapacity: "The table needs more nodes, zones or disk space than the cluster has.",
  InvalidSpec: "A field has a value that the operator or Kubernetes refuses.",
  LoadBalancerPending: "The load balancer of a node's Service has no address yet. Other nodes forward for that node.",
  MajorityLost: "Slots of a consistent table have no majority of their replicas, and are not served.",
  ManagerUnavailable: "No manager leads, or the operator cannot reach the leader. Nodes keep serving.",
  MetadataLost: "etcd is empty although the cluster had metadata.",
  MoveBlocked: "A move that the table needs has failed, was cancelled or waits for a node.",
  Moving: "The table is served, and its replicas are moving to satisfy `placement` or `leaders: Together`.",
  NotSupported: "The spec uses a feature that the cluster's version or the held feature level does not have.",
  Outdated: "The managers know a newer generation of the spec than the operator sees.",
  DataDamaged: "A node has found damaged data that no other replica can replace, so commands that need them fail.",
  PeerUnreachable: "For 90 s a node has had no link to a node that leads slots, so commands forwarded there fail.",
  PodCrashing: "A container fails to start or keeps exiting.",
  PodsRefused: "A quota, Pod Security or an admission webhook refuses a pod.",
  PodUnreachable: "The Kubernetes node of a pod is down or cut off.",
  PodUnschedulable: "The scheduler finds no Kubernetes node for a pod.",
  ReplicasBehind: "Some slots have a replica that is not in sync.",
  ResizingVolumes: "A volume is growing to the size in the spec.",
  RestartUnsafe: "Restarting the next node would interrupt writes, and `update.allowInterruption` is false.",
  RestoreFailed:
    "The Job of `spec.restore` has failed, and is retried. The table is `Stalled` if a retry is unlikely to help.",
  Restoring: "A restore is filling the table, which refuses clients until then.",
  ScalingIn: "Nodes are being drained and removed.",
  ScalingOut: "A scale-in was cancelled, and its nodes take replicas again.",
  SecretInvalid: "A Secret that the spec names holds an unusable password or certificate.",
  SecretNotFound: "A Secret that the spec names, or a key in it, does not exist.",
  SlotsWithoutLeader: "Some slots have no leader and are not served.",
  Suspending: "`spec.suspend` is set and pods are still stopping.",
  TablesNotReady: "All slots are served and in sync, but a table is not ready.",
  Terminating: "The object, or a child that must be created again, is still being deleted.",
  TooManyBackups: "The cluster already has 1,024 older PikaBackups.",
  UnsupportedVersion: "`spec.version` is newer than the operator, or too old for the cluster's feature level.",
  Updating: "A rolling update is restarting pods one at a time.",
  VolumeNotResized: "A volume cannot grow, because its StorageClass or a quota does not allow it.",
  WaitingForArchive: "The archive has not reached the moment of a PikaBackup yet.",
  WaitingForEtcd: "etcd is starting for the first time, or after a suspension.",
  WaitingForFeatureLevel: "A field needs a higher feature level. This wait never becomes `Stalled`.",
  WaitingForLeaders: "Slots are getting their leaders for the first time, or after a suspension.",
  WaitingForManagers: "The managers are starting for the first time, or after a suspension.",
  WaitingForNodes: "Nodes are starting or recovering.",
  WaitingForReplicas: "Followers are syncing for the first time, or after a suspension.",
  WaitingForTables: "Tables are being created, or are returning after a suspension.",
  WaitingForVolumes: "A PersistentVolumeClaim is not bound, or the claim of an earlier cluster is still being deleted.",
};

/** The conditions other than `Ready`, `Reconciling` and `Stalled`, by type. */
export const CONDITIONS: Readonly<Record<string, ConditionMeaning>> = {
  Available: {
    on: "both",
    meaning: "Whether every slot has a leader that accepts writes.",
    reasons: {
      AllSlotsLed: "True. Every slot is served.",
      SlotsWithoutLeader: "False. Some slots have no leader.",
      MajorityLost:
        "False. Slots of a consistent table have no majority of their replicas. A Warning event reports it.",
      NoFailoverCandidate: "False. A failed node still leads slots, and a person must decide on the failover.",
      TooFewInSync: "False. Writes get `NOREPLICAS`, because fewer followers are in sync than `minInSyncReplicas`.",
      DiskFull: "False. A leader refuses writes because its disk is full.",
      DiskWriteFailed: "False. A leader cannot write to its disk.",
      DataDamaged: "False. A node serves on with damaged data. Only a PikaCluster has this reason.",
      PeerUnreachable: "False. A node cannot reach a leader. Only a PikaCluster has this reason.",
      Restoring: "False. The table is closed for a restore. Only a PikaTable has this reason.",
      ManagerUnavailable: "Unknown. No manager leads. Nodes keep serving with the last topology.",
    },
  },
  ReplicationHealthy: {
    on: "both",
    meaning: "Whether every replica is in sync. Replicas count as in sync for 5 s after a hand-over.",
    reasons: {
      InSync: "True. Every slot has all its replicas in sync.",
      ReplicasBehind: "False. Some followers are down or catching up.",
    },
  },
  Balanced: {
    on: "PikaCluster",
    meaning: "Whether replicas and leaders are spread evenly. It does not affect `Ready`.",
    reasons: {
      Balanced: "True. Every node holds and leads its share, as far as the tables allow.",
      Moving: "False. Replicas are moving. `status.move.percent` shows the progress.",
      RebalanceNeeded: "False. Nodes are uneven and nothing moves, usually because `placement.rebalance` is `Manual`.",
      InsufficientCapacity: "False. A table has too few nodes or zones, or a disk has no space.",
      MoveBlocked: "False. A move has failed, was cancelled or waits for a node.",
      LeadersUneven: "False. `pika handover` evicted a node's leaders, or leaders are uneven at feature level 1.",
      MovesNotSupported: "False. Some nodes are empty, and replicas do not move at feature level 1.",
      ManagerSettling: "Unknown. A newly elected manager has not planned moves yet.",
    },
  },
  Placed: {
    on: "PikaTable",
    meaning:
      "Whether the replicas satisfy `placement` and `leaders: Together`. Present only if the table sets one of them. `Ready` waits for it.",
    reasons: {
      Placed: "True. The slots are where the spec wants them.",
      Moving: "False. Replicas or leaders are moving there.",
      MoveBlocked: "False. A move has failed, was cancelled or waits for a node.",
      InsufficientCapacity: "False. The placement leaves too few nodes or zones, or a disk has no space.",
      WaitingForNodes: "False. The table has not been placed on nodes yet.",
    },
  },
  ReplicasSpread: {
    on: "PikaCluster",
    meaning:
      "Whether the replicas of each slot are on different machines, and in several zones. It is absent before version 0.3.0, and does not affect `Ready`.",
    reasons: {
      AcrossZones: "True. Replicas are on different machines, and in several zones if their table may use several.",
      AcrossMachines: "True. Replicas are on different machines. At most one zone is known.",
      TooFewMachines: "False. A table has more replicas than its nodes have machines.",
      MajorityOnOneMachine:
        "False. One machine runs more than half of the nodes, so its loss prevents automatic failover.",
      MajorityInOneZone: "False. One zone runs more than half of the nodes, so its loss prevents automatic failover.",
      SharedMachine: "False. Replicas share a machine, and are about to move apart.",
      SharedZone: "False. All replicas of a slot are in one zone, and are about to move apart.",
      WaitingForFeatureLevel: "False. Replicas will move apart at feature level 3.",
    },
  },
  FailoverEnabled: {
    on: "PikaCluster",
    meaning: "Whether followers can take over from a failed leader.",
    reasons: {
      Automatic: "True. Followers take over automatically.",
      Manual: "True. Followers take over after `pika failover`.",
      FeatureLevelTooLow: "False. The cluster is at feature level 1, where slots wait for their leader.",
    },
  },
  CredentialsApplied: {
    on: "PikaCluster",
    meaning: "Whether all nodes and the leading manager use the passwords and the cluster secret of the Secrets.",
    reasons: {
      Applied: "True. The current credentials are in use everywhere.",
      Applying: "False. The message names the processes that still have old credentials.",
      SecretMalformed: "False. The Secret `<cluster>-secret` has more than two lines.",
      ManagerUnavailable: "Unknown. No manager leads.",
    },
  },
  CertificatesValid: {
    on: "PikaCluster",
    meaning: "Whether the internal certificates and the certificate for clients are usable.",
    reasons: {
      CertificatesValid: "True. The message says when the first internal certificate expires.",
      Creating: "False. Internal certificates are being issued.",
      CertificatesInvalid: "False. The CA is malformed, expired or belongs to another cluster.",
      FieldConflict: "False. A Secret with the name of a certificate's Secret has another owner.",
      SecretNotFound:
        "False. The Secret of the certificate or of the client CAs is missing. Nodes keep the last good values.",
      SecretInvalid: "False. The certificate or the client CAs are unusable. Nodes keep the last good ones.",
      CertificateNotReady: "False. cert-manager has not issued the Certificate. Nodes keep the last good certificate.",
      CertManagerMissing: "False. cert-manager's CRD is not installed.",
      Forbidden: "False. The operator may not manage Certificates. See the chart value `rbac.certManager`.",
    },
  },
  MonitoringApplied: {
    on: "PikaCluster",
    meaning:
      "Whether the objects of [`spec.monitoring`](../operations/monitoring.md#for-one-cluster) exist. Present only with that field, and does not affect `Ready`.",
    reasons: {
      Applied: "True. The message names the objects.",
      DefinitionMissing: "False. A CRD of the Prometheus operator is not installed.",
      Forbidden:
        "False. The operator lacks a permission (chart value `rbac.monitoring`), or a quota or policy refused a write.",
      FieldConflict: "False. An object of that name has another owner.",
      InvalidSpec: "False. Kubernetes refuses an object. The message quotes it.",
      Terminating: "False. An earlier object of that name is still being deleted.",
      Failed: "False. A request failed, and the operator retries.",
    },
  },
  BackupHealthy: {
    on: "PikaCluster",
    meaning:
      "Whether the archive follows the writes. Present only with `spec.backup`, and does not affect `Ready`. The managers and the archiver add [reasons of their own](../operations/backup-kubernetes.md#backuphealthy).",
    reasons: {
      Archiving: "True. Every archived table can be restored to a recent moment.",
      FirstBaseCopy: "Unknown. A table cannot be restored until its first base copy is complete.",
      Applying: "Unknown. The managers have not applied `spec.backup` yet.",
      ManagerUnavailable: "Unknown. No manager leads.",
      Suspended: "Unknown. The cluster is suspended, and so is its archiver.",
      NotSupported: "False. The cluster runs a version before 0.3.0.",
      Forbidden:
        "False. The operator lacks a permission for Deployments or for a Secret, or a quota or policy refused a write.",
      FieldConflict: "False. An object named `<cluster>-archiver` has another owner.",
      InvalidSpec: "False. Kubernetes refuses `backup.podTemplate`.",
      SecretNotFound:
        "False. A Secret of `spec.backup`, or a key in it, does not exist. A running archiver keeps its old values.",
      SecretInvalid: "False. A credential has a line break, or the CA is not in PEM format.",
      PodsRefused:
        "False. A quota, Pod Security or a missing ServiceAccount keeps the archiver's pod from being created.",
      PodUnschedulable: "False. No Kubernetes node fits the archiver, or its volume claim is not bound.",
      ImagePullFailed: "False. The archiver's image cannot be pulled.",
      PodCrashing: "False. The archiver keeps exiting. The message has the last line of its log.",
    },
  },
  NamedBackupsDisabled: {
    on: "PikaCluster",
    meaning: "Present while a cluster with `spec.backup` cannot use PikaBackups. The continuous backup goes on.",
    reasons: {
      DefinitionMissing: "The CRD of PikaBackup is not installed.",
      Forbidden: "The operator may not list PikaBackups. Retention deletes nothing, because a backup might be held.",
      Failed: "The managers did not accept the list of PikaBackups. The operator retries.",
    },
  },
  MetadataRebuildAllowed: {
    on: "PikaCluster",
    meaning: "Present while the annotation `pika.io/rebuild-metadata` is set.",
    reasons: {
      RebuildRequested: "True. An empty etcd is filled from the nodes. Remove the annotation afterwards.",
      OtherClusterID: "False. The annotation's value is not `status.clusterID`.",
      NotSupported: "False. The cluster runs a version before 0.3.0.",
    },
  },
  StorageResized: {
    on: "PikaCluster",
    meaning: "Whether every volume has at least the size in the spec.",
    reasons: {
      Resized: "True. No volume is smaller than the spec says.",
      ResizingVolumes: "False. A volume has not reached that size yet.",
    },
  },
  Updating: {
    on: "PikaCluster",
    meaning: "Present while a change is being rolled out.",
    reasons: {
      RollingUpdate: "Pods are restarted one at a time.",
      Paused: "Pods need a restart, and `update.paused` is true.",
      ApplyingOptions: "A node has not applied the live options of `nodes.config` yet.",
    },
  },
  ScalingIn: {
    on: "PikaCluster",
    meaning: "Present while nodes are being removed.",
    reasons: {
      Draining: "Replicas are moving off the nodes.",
      DrainBlocked: "Replicas cannot move off a node. The message names the blocker.",
    },
  },
  Suspended: {
    on: "PikaCluster",
    meaning: "Present while `spec.suspend` is true.",
    reasons: { Suspended: "The operator stops all pods and keeps the volumes." },
  },
  FailedOver: {
    on: "PikaCluster",
    meaning: "Present for an hour after a failover. A newly elected manager does not know earlier failovers.",
    reasons: { FailedOver: "The message lists up to ten recent failovers, one per line." },
  },
  WritesSetAside: {
    on: "PikaCluster",
    meaning: "Present for an hour after a node returned with writes that the new leader never received.",
    reasons: { WritesSetAside: "The writes are lost to clients. `pika lost-writes` prints them." },
  },
  DataAtRisk: {
    on: "PikaCluster",
    meaning: "Present while slots are lost. It keeps its last value while no manager leads.",
    reasons: { SlotsLost: "The only copy of some slots was on a node that is gone." },
  },
  AvailabilityAtRisk: {
    on: "PikaTable",
    meaning: "Present if the restart or failure of one node interrupts the table.",
    reasons: {
      SingleReplica: "Each slot has one replica, so it pauses while its node is down.",
      NoSpareFollower: "`minInSyncReplicas` needs every follower, so writes fail while one node is down.",
    },
  },
  DiskSpaceLow: {
    on: "PikaCluster",
    meaning: "Present while a node is short of disk space. The message names the nodes.",
    reasons: {
      DiskSpaceLow:
        "A node has used 80 % of the space above its watermark, or less than 5 % of its volume is left above it.",
      DiskFull:
        "A node's free space is below its watermark. It hands its slots to followers with room, and refuses writes to the rest.",
    },
  },
  ClockSkewed: {
    on: "PikaCluster",
    meaning:
      "Present while a clock is wrong or a slot's time is ahead of the clock. The message names the nodes and slots.",
    reasons: {
      ClockWrong: "A node's clock is more than 5 s from the median of the machines' clocks.",
      SlotTimeAhead: "A leader's clock was ahead, and the slot's time is still more than 5 s ahead of the clock.",
    },
  },
  EngineApplied: {
    on: "PikaCluster",
    meaning:
      "Whether all nodes use `nodes.storage.engine`. Without that field, it is present only while a node reports a blocker.",
    reasons: {
      Applied: "True. Every node uses that engine, or will from its first write.",
      ConvertingEngine: "False. The nodes restart and convert one at a time. The message counts those that are done.",
      EngineBlocked:
        "False. A node kept its engine, for example for lack of disk space. The message and a Warning event give each node's cause and remedy. It does not affect `Ready`.",
      WaitingForFeatureLevel: "False. The conversion to RocksDB begins at feature level 3.",
      WaitingForNodes: "Unknown. Not all nodes have reported their engine.",
    },
  },
  EngineRecommended: {
    on: "PikaCluster",
    meaning:
      "Present while the cluster could use RocksDB and `nodes.storage.engine` is unset. It does not affect `Ready`.",
    reasons: {
      OlderEngine: "Some nodes use LevelDB. Set the field to `RocksDB` to convert them, or to `LevelDB` to keep it.",
    },
  },
  TablesOrphaned: {
    on: "PikaCluster",
    meaning: "Present while the cluster serves a table that no PikaTable declares. It does not affect `Ready`.",
    reasons: { PikaTableMissing: "The message has one line for each table, and says how to adopt or delete it." },
  },
  NodeNearlyFull: {
    on: "PikaTable",
    meaning: "Present while a table with `leaders: Together` is about to outgrow its leader. It ends below 70 %.",
    reasons: {
      DiskNearlyFull: "The leader has used 80 % of its disk, and the table is at least a tenth of that.",
      ThreadNearlyFull: "The leader's thread was busy for 80 % of the last minute, mostly with this table.",
    },
  },
  ProcessEnded: {
    on: "PikaCluster",
    meaning: "Present for 24 hours after a signal killed a process. Kubernetes has restarted the container.",
    reasons: {
      OOMKilled: "The container exceeded its memory limit, or its Kubernetes node ran out of memory.",
      DiskReadError: "SIGBUS (exit code 135): the disk returned a read error, or a file was truncated.",
      Killed: "SIGKILL (137): the process failed its liveness probe, did not stop in time, or was killed by hand.",
      Aborted: "SIGABRT (134), for example on a full heap. The previous log has the cause.",
      Crashed: "SIGSEGV (139): a bug in the program, or faulty memory.",
    },
  },
  MemoryAtRisk: {
    on: "PikaCluster",
    meaning: "Present while a node may need more memory than its container's limit.",
    reasons: { CacheAboveLimit: "An explicit `cacheBytes` does not fit into the explicit memory limit." },
  },
  CertificateAtRisk: {
    on: "PikaCluster",
    meaning: "Present while the certificate for clients needs attention. Nodes still use it.",
    reasons: {
      CertificateExpiring: "It expires within 14 days and within the last quarter of its lifetime.",
      CertificateExpired: "It has expired.",
      CertificateNameMismatch: "It is valid for no name of the Service, or not for an announced external host.",
    },
  },
  FieldsRefused: {
    on: "PikaTable",
    meaning:
      "Present while fields of `users` or `quota` are refused. The message has a line for each. These fields keep their earlier values, and all others are applied. The reason is that of the first line.",
    reasons: {
      InvalidSpec: "A user's `rules` or `quota.maxBytes` is invalid.",
      SecretNotFound: "A user's Secret, or its key, does not exist.",
      SecretInvalid: "A user's password is unusable.",
      Forbidden: "The operator may not read a user's Secret.",
    },
  },
  AccessAtRisk: {
    on: "both",
    meaning:
      "Present while a missing password lets in more clients than the spec suggests. It does not affect `Ready`.",
    reasons: {
      NoTablePassword: "The table has users but no password, so anybody can log in as the table with all rights.",
      ExposedWithoutPassword: "The cluster has `service.announce`, and the tables in the message have no password.",
    },
  },
  AddressesAnnounced: {
    on: "PikaCluster",
    meaning:
      "Whether every node has an address for [clients outside Kubernetes](../operations/external-access.md). Present only with `service.announce`.",
    reasons: {
      Announced: "True. `status.externalAddresses` lists the addresses, and all nodes know them.",
      LoadBalancerPending: "False. A node's load balancer has no address yet.",
      AddressPending: "False. A node's Service is missing, or its pod does not run on a machine yet.",
      Applying: "False. The managers or a node do not have the current addresses yet.",
      WaitingForFeatureLevel: "False. The Services exist, and their addresses are announced from feature level 3 on.",
      BlockedByNetworkPolicy: "False. `networkPolicy.clients` has no `ipBlock`. This does not affect `Ready`.",
    },
  },
  RangeTooLarge: {
    on: "PikaTable",
    meaning: "Present while one range is far larger than the others. It does not affect `Ready`.",
    reasons: { RangeTooLarge: "The message names the slot. `kubectl pika ranges TABLE` proposes even split keys." },
  },
  RangeTooHot: {
    on: "PikaTable",
    meaning: "Present while one range gets far more commands than the others. It does not affect `Ready`.",
    reasons: { RangeTooHot: "The message names the slot. `kubectl pika status --table TABLE` shows the hottest keys." },
  },
  QuotaReached: {
    on: "PikaTable",
    meaning:
      "Present while the quota holds clients back. A cache that evicts does not have it. It does not affect `Ready`.",
    reasons: {
      TableFull: "The table is at `quota.maxBytes`, and writes that grow it get `OOM`.",
      Throttled: "Commands are delayed to keep them within `quota.maxOpsPerSecond`.",
    },
  },
  OrderedKeysReady: {
    on: "PikaTable",
    meaning:
      "Present while the table has ordered keys. `status.orderedKeys.percent` has the progress. It does not affect `Ready`.",
    reasons: {
      IndexComplete: "True. Every replica has confirmed that its ordered index is complete.",
      IndexBuilding: "False. The index was switched on and is being built. Commands work without it.",
      IndexUnconfirmed: "False. The index was complete, and a new or restarted replica has not confirmed its own yet.",
    },
  },
  PasswordDoubtful: {
    on: "both",
    meaning: "Present while a password has characters that were probably not intended.",
    reasons: {
      PasswordDoubtful:
        "It starts with a byte-order mark, or starts or ends with a space. Clients must send those too.",
    },
  },
};

/** Reasons of events, except those that repeat the reason of a condition. */
export const EVENTS: Readonly<Record<string, string>> = {
  CertificatesRenewed: "The operator issued internal certificates.",
  ClaimReplaced: "The operator deleted a claim that was never bound, in order to create it from the current spec.",
  Created: "The cluster got its id.",
  CredentialsApplied: "All nodes use the current passwords.",
  DiskSpaceRecovered: "No node is short of disk space any more.",
  Draining: "A scale-in started to move the replicas off a node.",
  FeatureLevelRaised: "The feature level rose. It cannot be lowered.",
  Healed: "An object that was `Stalled` is ready.",
  IndexRemoved: "`orderedKeys` was switched off. The nodes delete the index in the background.",
  MajorityRestored: "Every slot of the consistent tables has a majority of its replicas again.",
  MovesEnded: "No replicas are moving any more.",
  MovesStarted: "Replicas started to move.",
  NodeBack: "A node returned. The message says how long the slots that it led were paused.",
  OptionsApplied: "All nodes use the current live options.",
  QuotaChanged: "The managers accepted a new quota for a table. The message has the old and the new limits.",
  Renewing: "The operator is restarting a pod for a rolling update.",
  Restored: "The restore of a PikaTable has completed.",
  Retired: "A node left the cluster for good.",
  Scaled: "The number of nodes changed.",
  Undrained: "A scale-in was cancelled, and the node takes replicas again.",
  Updated: "A rolling update finished.",
  UsersChanged:
    "A table's password or users changed, or ACL SETUSER or DELUSER added or removed a user. The message names the users.",
  VolumeDeleted: "The operator deleted the volume of a removed node (`onScaleIn: Delete`).",
};

/** Quoted words in operator/controllers that look like reasons and are none: words of Kubernetes and of the managers. */
export const OTHER_WORDS: readonly string[] = [
  "ContainersReady",
  "CrashLoopBackOff",
  "CreateContainerConfigError",
  "ErrImageNeverPull",
  "ErrImagePull",
  "ImagePullBackOff",
  "InvalidImageName",
  "Issuing",
  "NoLeader",
  "NoRoom",
  "Normal",
  "PikaBackup",
  "PikaCluster",
  "PikaTable",
  "RunContainerError",
  "Secret",
  "StoreUnavailable",
  "TooFewNodes",
  "TooFewZones",
  "Warning",
];
