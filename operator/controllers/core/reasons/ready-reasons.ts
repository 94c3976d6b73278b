/**
 * Lists the reasons that the operator sets on the conditions `Ready`, `Reconciling` and `Stalled`.
 * The reasons that come from findings are in operator/diagnosis/reasons.ts.
 * `make docs` generates docs/reference/conditions.md from the lists in this folder.
 * Never change the meaning of a released reason.
 */

export const READY_REASONS = {
  Ready: "True. The object matches its spec, every slot has a leader, and every follower is in sync.",
  Suspended: "True. `spec.suspend` is set and no pods run. The data is kept.",
  AddressPending: "A node has no external address yet, because its Service is missing or its pod is not running.",
  Adopting: "The cluster takes the id that the annotation `pika.io/adopt` names, and restarts its etcd and managers.",
  AdoptionMismatch:
    "Existing volumes or metadata belong to another cluster, or do not fit this spec. The message says how to adopt them.",
  Applying: "The managers or a node have not applied the current spec, options or passwords yet.",
  BackupFailed: "A PikaBackup could not be taken, or is no longer in the archive. Create another one.",
  BackupNotConfigured: "The cluster of a PikaBackup has no `spec.backup`.",
  CertificatesInvalid:
    "The CA in the Secret `<cluster>-ca` or `<cluster>.tls-ca` is malformed, expired or belongs to another cluster.",
  CertificateNotReady: "cert-manager has not issued the Certificate of `tls.certManager`.",
  CertManagerMissing: "The spec has `tls.certManager`, and cert-manager's CRD is not installed.",
  ClusterNotFound: "The PikaCluster of a table or backup does not exist in the same namespace, or is being deleted.",
  Conflict: "An older PikaTable has the same table name in this cluster. This wait becomes `Stalled` within a minute.",
  Creating: "The cluster's first objects or its certificates are being created.",
  DrainBlocked: "A scale-in cannot move the replicas off a node.",
  EtcdMemberLost: "An etcd member's volume is empty. The managers are replacing the member.",
  EtcdNoSpace: "etcd has used up its quota.",
  EtcdQuorumLost: "A majority of etcd's volumes is empty. Nodes keep serving with the last topology.",
  EtcdUnavailable: "Too few etcd members are ready, or the managers cannot use etcd.",
  EvictionBlocked:
    "A webhook, or a PodDisruptionBudget other than the cluster's own, refuses the eviction of the next pod of a rolling update.",
  EvictionNotConfirmed:
    "A change of `quota` would evict more than half of the table, or the table's size is not known. It waits for the annotation `pika.io/confirm-eviction`.",
  Failed: "An unexpected error occurred. The operator retries.",
  FieldConflict: "An object that the operator needs to create already exists and has another owner.",
  Filling: "A standby is copying its source, and refuses reads until then. A problem gives its own reason instead.",
  Forbidden: "The operator lacks an RBAC permission, or a quota or policy refused a write.",
  HandingOver:
    "The next node of a rolling update warms its successors' caches and hands over its slots, for up to 75 s. This wait never becomes `Stalled`.",
  ImagePullFailed: "A pod's image cannot be pulled.",
  Immutable: "A field that cannot change differs from the existing table or volumes.",
  InsufficientCapacity: "The table needs more nodes, zones or disk space than the cluster has.",
  InvalidSpec: "A field has a value that the operator or Kubernetes refuses.",
  LoadBalancerPending: "The load balancer of a node's Service has no address yet. Other nodes forward for that node.",
  MachineLost:
    "A pod's local volume is on a Kubernetes node that no longer exists. The message says when it is replaced.",
  ManagerUnavailable: "No manager leads, or the operator cannot reach the leader. Nodes keep serving.",
  MetadataLost: "etcd is empty although the cluster had metadata.",
  ModifyingVolumes: "A volume does not have the VolumeAttributesClass of the spec yet.",
  MoveBlocked: "A move that the table needs has failed, was cancelled or waits for a node.",
  Moving: "The table is served, and its replicas are moving to satisfy `placement` or `leaders: Together`.",
  NotSupported: "The spec has a setting that the cluster's version or feature level does not support.",
  OpenTables: "`spec.version` waits until each table in the message has a password or `access: Open`.",
  Outdated: "The managers know a newer generation of the spec than the operator sees.",
  PodCrashing: "A container fails to start or keeps exiting.",
  PodsRefused:
    "A quota, Pod Security or an admission webhook refuses a pod or its claim, or its old claim cannot be deleted.",
  PodUnreachable: "The Kubernetes node of a pod is down or cut off.",
  PodUnschedulable: "The scheduler finds no Kubernetes node for a pod.",
  Promoting: "`spec.replicaOf.promote` is set, and the table does not accept writes yet.",
  ReplacingVolumes: "Volumes are being replaced for `storage.replaceWith`. The message has the progress.",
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
  Terminating:
    "The object, a child that must be created again, or an older PikaTable of the same table is still being deleted.",
  TlsModeMissing:
    "`spec.service` would expose an existing cluster that accepts plain connections. It is applied once `spec.tls.mode` is set.",
  TooManyBackups: "The cluster already has 1,024 older PikaBackups.",
  UnsupportedVersion:
    "`spec.version` is newer than the operator, is too old, or cannot be reached by a rolling update yet.",
  Updating: "A rolling update is restarting pods.",
  VersionTooOld:
    "The cluster runs a version before 0.8.0, which the operator leaves alone. Suspend the cluster, set `spec.version`, and resume it.",
  VolumeNotModified: "Kubernetes or the CSI driver does not accept `storage.volumeAttributesClassName`.",
  VolumeNotResized: "A volume cannot grow, because its StorageClass or a quota does not allow it.",
  VolumesNotReplaced:
    "A replacement of volumes is blocked, for example because the data do not fit. The message has the remedy.",
  WaitingForArchive: "The archive has not reached the moment of a PikaBackup yet.",
  WaitingForEtcd: "etcd is starting for the first time, or after a suspension.",
  WaitingForLeaders: "Slots are getting their leaders for the first time, or after a suspension.",
  WaitingForManagers: "The managers are starting for the first time, or after a suspension.",
  WaitingForNodes: "Nodes are starting or recovering.",
  WaitingForReplay:
    "A node's restart waits for up to ten minutes, because its followers have a replay backlog. This wait never becomes `Stalled`.",
  WaitingForReplicas: "Followers are syncing for the first time, or after a suspension.",
  WaitingForSource: "The replicator of a new standby has not found its source in the archive yet.",
  WaitingForTables: "Tables are being created, or are returning after a suspension.",
  WaitingForVolumes: "A PersistentVolumeClaim is not bound, or the claim of an earlier cluster is still being deleted.",
} as const satisfies Record<string, string>;

export type ReadyReason = keyof typeof READY_REASONS;
