/**
 * Lists all conditions except `Ready`, `Reconciling` and `Stalled`, each with the reasons that the operator sets on it.
 * The reasons that come from findings are in operator/diagnosis/reasons.ts.
 */

export type ResourceKind = "PikaCluster" | "PikaTable";

export interface ConditionRow {
  readonly on: ResourceKind | "both";
  readonly meaning: string;
  /**
   * Marks a condition whose only purpose is to show findings.
   * Such a condition is True while it has findings, and absent otherwise.
   */
  readonly isOfFindings?: true;
  /** The meaning of each reason. */
  readonly reasons: Readonly<Record<string, string>>;
}

const ROWS = {
  Available: {
    on: "both",
    meaning: "Whether every slot has a leader that accepts writes.",
    reasons: {
      AllSlotsLed: "True. Every slot is served.",
      Filling: "False. The table is a standby that has not been filled yet, and refuses reads.",
      ManagerUnavailable: "Unknown. No manager leads. Nodes keep serving with the last topology.",
    },
  },
  ReplicationHealthy: {
    on: "both",
    meaning: "Whether every replica is in sync. Replicas count as in sync for 5 s after a hand-over.",
    reasons: {
      InSync: "True. Every slot has all its replicas in sync.",
    },
  },
  Balanced: {
    on: "PikaCluster",
    meaning: "Whether replicas and leaders are spread evenly. It does not affect `Ready`.",
    reasons: {
      Balanced: "True. Every node holds and leads its share, as far as the tables allow.",
      Moving: "False. Replicas are moving. `status.move.percent` shows the progress.",
      LeadersUneven: "False. `pika handover` evicted a node's leaders.",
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
      "Whether the replicas of each slot are on different machines, and in several zones. It does not affect `Ready`.",
    reasons: {
      AcrossZones: "True. Replicas are on different machines, and in several zones if their table may use several.",
      AcrossMachines: "True. Replicas are on different machines. At most one zone is known.",
    },
  },
  FailoverEnabled: {
    on: "PikaCluster",
    meaning: "Whether followers can take over from a failed leader.",
    reasons: {
      Automatic: "True. Followers take over automatically.",
      Manual: "True. Followers take over after `pika failover`.",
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
      Creating: "False. The operator is issuing certificates.",
      CertificatesInvalid:
        "False. The internal CA or the CA for clients is malformed, expired or belongs to another cluster.",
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
      "Whether the objects of [`spec.monitoring`](../operations/monitoring.md#for-one-cluster) exist. Present only with that field or the chart's `monitoring.perCluster`, and does not affect `Ready`.",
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
      "Whether the archive follows the writes. Present only with `spec.backup`, and does not affect `Ready`. The managers and the archiver add [reasons of their own](../operations/troubleshoot.md#the-backup-fails).",
    reasons: {
      Archiving: "True. Every archived table can be restored to a recent moment.",
      FirstBaseCopy: "Unknown. A table cannot be restored until its first base copy is complete.",
      Applying: "Unknown. The managers have not applied `spec.backup` yet.",
      ManagerUnavailable: "Unknown. No manager leads.",
      Suspended: "Unknown. The cluster is suspended, and so is its archiver.",
      Forbidden:
        "False. The operator lacks a permission for Deployments or for a Secret, or a quota or policy refused a write.",
      FieldConflict: "False. An object named `<cluster>-archiver` has another owner.",
      InvalidSpec: "False. The operator or Kubernetes refuses `backup.podTemplate`.",
      SecretNotFound:
        "False. A Secret of `spec.backup`, or a key in it, does not exist. A running archiver keeps its old values.",
      SecretInvalid: "False. A credential has a line break, or the CA is not in PEM format.",
      PodsRefused:
        "False. A quota, Pod Security or a missing ServiceAccount keeps the archiver's pod from being created.",
      PodUnschedulable: "False. No Kubernetes node fits the archiver, or its volume claim is not bound.",
      PodUnreachable: "False. The archiver's Kubernetes node is down or cut off, and no other archiver runs yet.",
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
  ReplacingVolumes: {
    on: "PikaCluster",
    meaning: "Present while `storage.replaceWith` replaces volumes, or has left them with different classes.",
    reasons: {
      ReplacingVolumes: "True. The message has the progress and the current step.",
      VolumesNotReplaced: "True. The next step is blocked, or waits for a new volume. The message names the cause.",
      Stopped: "False. The request was withdrawn or is finished, and some volumes lack the class in the spec.",
    },
  },
  VolumeGrowthBlocked: {
    on: "PikaCluster",
    meaning:
      "Present while `storage.maxSize` is set, a node needs more disk space, and its volume cannot grow. It does not affect `Ready`.",
    reasons: {
      MaxSizeReached: "The volume has reached `maxSize`.",
      ExpansionRefused: "The StorageClass does not allow expansion, or a quota is used up.",
      ExpansionDelayed: "The provider has failed, or the new size has not reached the node within 10 minutes.",
      ClaimNotManaged: "The claim lacks the cluster's labels or id, so the operator does not change it.",
      SharedFileSystem: "The volume is a directory of a larger file system, so an expansion would not help.",
    },
  },
  Updating: {
    on: "PikaCluster",
    meaning: "Present while a change is being rolled out.",
    reasons: {
      RollingUpdate: "Pods are restarted one at a time, or in batches with `update.maxUnavailable`.",
      Paused: "Pods need a restart, and `update.paused` is true.",
      ApplyingOptions: "A node has not applied the live options of `nodes.config` yet.",
    },
  },
  ScalingOut: {
    on: "PikaCluster",
    meaning: "Present from when the operator adds nodes within `nodes.maxReplicas` until replicas have moved to them.",
    reasons: {
      DisksFilling: "Disks that cannot grow are filling.",
      ThreadsBusy: "The leaders of a table have been more than 70 % busy for 15 minutes.",
    },
  },
  ScaleOutBlocked: {
    on: "PikaCluster",
    meaning: "Present while nodes are short of disk space or time, and `nodes.maxReplicas` adds none.",
    reasons: {
      MaxReplicasReached: "The next step would exceed `nodes.maxReplicas`.",
      RebalanceNeeded: "`placement.rebalance` is `Manual`, and the nodes are uneven.",
      LeadersTogether: "Most of the load is from tables with `leaders: Together`.",
      OneSlot: "Most of the load is from one slot.",
      FewNodesBusy: "At least half of the table's leaders are not busy.",
      NothingToMove: "No replica would move to a new node.",
      OtherFiles: "Most of the used space is not the node's data.",
      ExpansionPending: "The node's volume is being expanded, and the operator waits for that.",
      RecentMoves: "Replicas have just moved, and the node may still return their disk space.",
      NotSettled: "A disk is full, but a node is not ready or replicas have yet to move.",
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
    isOfFindings: true,
    reasons: {},
  },
  AvailabilityAtRisk: {
    on: "PikaTable",
    meaning: "Present if the restart or failure of one node, or of its machine, interrupts the table.",
    isOfFindings: true,
    reasons: {},
  },
  DiskSpaceLow: {
    on: "PikaCluster",
    meaning: "Present while a node is short of disk space. The message names the nodes.",
    isOfFindings: true,
    reasons: {},
  },
  DiskFillingUp: {
    on: "PikaCluster",
    meaning: "Present while a node's disk will be full within days at the present rate. The message names the nodes.",
    isOfFindings: true,
    reasons: {},
  },
  IndexMemoryLow: {
    on: "PikaCluster",
    meaning:
      "Present while a node's database is outgrowing the memory for its indexes. The message names the memory limit to set.",
    isOfFindings: true,
    reasons: {},
  },
  ClockSkewed: {
    on: "PikaCluster",
    meaning:
      "Present while a clock is wrong or a slot's time is ahead of the clock. The message names the nodes and slots.",
    isOfFindings: true,
    reasons: {},
  },
  TablesOrphaned: {
    on: "PikaCluster",
    meaning: "Present while the cluster serves a table that no PikaTable declares. It does not affect `Ready`.",
    reasons: { PikaTableMissing: "The message has one line for each table, and says how to adopt or delete it." },
  },
  NodeNearlyFull: {
    on: "PikaTable",
    meaning: "Present while a table with `leaders: Together` is about to outgrow its leader. It ends below 70 %.",
    isOfFindings: true,
    reasons: {},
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
    meaning: "Present while a process may need more memory than its container's limit.",
    reasons: {
      CacheAboveLimit: "An explicit `cacheBytes` does not fit into the explicit memory limit.",
      MemoryLimitLow: "A memory limit is below [the advised minimum](../operations/sizing.md#smallest-limits).",
    },
  },
  CertificateAtRisk: {
    on: "PikaCluster",
    meaning: "Present while the certificate for clients needs attention. Nodes still use it.",
    reasons: {
      CertificateExpiring: "It expires within 14 days and within the last quarter of its lifetime.",
      CertificateExpired: "It has expired.",
      CertificateNameMismatch:
        "It is valid for no name of the Service, or not for an announced host or one of `tls.extraHosts`.",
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
  SecretsDelivered: {
    on: "PikaTable",
    meaning:
      "Whether every Secret of [`deliverTo`](../operations/teams.md#in-another-namespace) holds its login. The message has a line for each problem, and the reason is that of the first. It does not affect `Ready`.",
    reasons: {
      Delivered: "True. Every Secret is filled.",
      NotEmptied:
        "True. The listed Secrets are filled, but one that is no longer listed cannot be emptied. The operator tries for a day.",
      NetworkPolicyUnchecked:
        "True. Every Secret is filled, but `networkPolicy.clients` may exclude a namespace. It depends on an `ipBlock`, or on labels that the operator may not read.",
      Pending: "False. The cluster does not have the password yet, or the operator is about to write the Secret.",
      NotRequested:
        "False. The team has not created its Secret, or the Secret's annotation `pika.io/connection-from` is missing or names another login.",
      PasswordNotShared:
        "False. The password's own Secret lacks the annotation `pika.io/password-of` for this table, or is one of the cluster's credentials.",
      FieldConflict: "False. The team has put keys of the same names into its Secret. The other keys are filled.",
      BlockedByNetworkPolicy: "False. `networkPolicy.clients` excludes a namespace. Its Secrets are filled anyway.",
      Forbidden: "False. The operator may not get or patch a Secret.",
      Failed: "False. A request to Kubernetes failed, and the operator retries.",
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
      BlockedByNetworkPolicy: "False. `networkPolicy.clients` has no `ipBlock`. This does not affect `Ready`.",
    },
  },
  RangeTooLarge: {
    on: "PikaTable",
    meaning: "Present while one range is far larger than the others. It does not affect `Ready`.",
    isOfFindings: true,
    reasons: {},
  },
  RangeTooHot: {
    on: "PikaTable",
    meaning: "Present while one range gets far more commands than the others. It does not affect `Ready`.",
    isOfFindings: true,
    reasons: {},
  },
  QuotaReached: {
    on: "PikaTable",
    meaning:
      "Present while the quota holds clients back. A cache that evicts does not have it. It does not affect `Ready`.",
    isOfFindings: true,
    reasons: {},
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
  ReadOnly: {
    on: "PikaTable",
    meaning:
      "Present while `spec.readOnly` is true. It says whether that is in force, and stays true when nodes or managers fail.",
    reasons: {
      WritesRefused: "True. No node executes a write any more, and every replica has the earlier ones.",
      NotAccepted: "False. The managers do not have the setting.",
      WaitingForNodes: "False. The message names the nodes that have not stored the setting, or lack the last writes.",
    },
  },
  Replicating: {
    on: "PikaTable",
    meaning:
      "Whether a standby follows its source. Present only with `spec.replicaOf`. Once the table is filled, it does not affect `Ready`. The managers and the replicator add reasons of their own, such as `Lagging`, with the status False.",
    reasons: {
      Following: "True. The table applies what the archive gets.",
      Filling: "True. The source's slots are copied for the first time.",
      Repairing: "True. Slots are copied again, after a gap in the archive or a failover in the source.",
      Promoting: "True. The last of the archive is being applied.",
      Promoted: "False. The table has been promoted, and its replicator is deleted.",
      WaitingForSource: "Unknown. The replicator has not reported the source yet.",
      NotAccepted: "Unknown. The managers do not have the standby.",
      ManagerUnavailable: "Unknown. No manager leads.",
      Suspended: "Unknown. The cluster is suspended, and the replicator is deleted until it resumes.",
      SecretNotFound:
        "False. A Secret of `spec.replicaOf`, or a key in it, does not exist. A running replicator keeps its old values.",
      SecretInvalid: "False. A credential has a line break, or the CA is not in PEM format.",
      WaitingForVolumes: "False. The claim of `volumeClaimName` does not exist.",
      Forbidden: "False. The operator lacks a permission, or a quota or policy refused a write.",
      FieldConflict: "False. A Deployment named `<PikaTable>-replicator` has another owner.",
      InvalidSpec: "False. The operator or Kubernetes refuses `replicaOf.podTemplate`.",
      Failed: "False. A request to Kubernetes failed, and the operator retries.",
      PodsRefused: "False. A quota, Pod Security or a missing ServiceAccount keeps the pod from being created.",
      PodUnschedulable: "False. No Kubernetes node fits the replicator, or one of its claims is not bound.",
      PodUnreachable: "False. The replicator's Kubernetes node is down or cut off, and no other replicator runs yet.",
      ImagePullFailed: "False. The replicator's image cannot be pulled.",
      PodCrashing: "False. The replicator keeps exiting. The message has the last line of its log.",
    },
  },
  Promoted: {
    on: "PikaTable",
    meaning:
      "Whether a standby has been opened for writes. Present once `spec.replicaOf.promote` is set. `kubectl wait --for=condition=Promoted` waits for it.",
    reasons: {
      Promoted: "True. The table has all that the promotion asked for.",
      PromotedWithShortfall:
        "True. The table accepts writes but may lack some of the source's, for example because the archive did not answer.",
      Promoting: "False. The message says what the promotion waits for.",
    },
  },
  PasswordUnknown: {
    on: "PikaTable",
    meaning:
      "Present while the table keeps a password that no Secret is known to have. An existing connection Secret keeps its password, and none is created. It does not affect `Ready`.",
    reasons: {
      PasswordUnknown:
        "`passwordSecretRef` was removed, the table was adopted without it, or its generated Secret was deleted.",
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
  Degraded: {
    on: "both",
    meaning:
      "Present while there are [findings](findings.md) that no other condition shows, also those of a later version. It does not affect `Ready`.",
    isOfFindings: true,
    reasons: {},
  },
} as const satisfies Record<string, ConditionRow>;

export type ConditionType = keyof typeof ROWS;
export type ConditionReason = { [Type in ConditionType]: keyof (typeof ROWS)[Type]["reasons"] }[ConditionType];

export const CONDITIONS: Readonly<Record<ConditionType, ConditionRow>> = ROWS;

export function isConditionType(type: string): type is ConditionType {
  return Object.hasOwn(ROWS, type);
}
