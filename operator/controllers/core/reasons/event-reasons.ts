/** Lists the reasons of the operator's Kubernetes events. An event can also use a condition's reason, which is not listed here. */

export const EVENT_REASONS = {
  CertificatesRenewed: "The operator issued internal certificates.",
  ClaimReplaced: "The operator deleted a claim that was never bound, in order to create it from the current spec.",
  Created: "The cluster got its id.",
  CredentialsApplied: "All nodes use the current passwords.",
  DiskSpaceRecovered: "No node is short of disk space any more.",
  Draining: "A scale-in or a replacement of volumes started to move the replicas off a node.",
  EvictionStarted:
    "A table started to evict keys. It is sent again after an hour without evictions, under a stricter quota, or when another manager leads.",
  FeatureLevelRaised: "The feature level rose. It cannot be lowered.",
  Healed: "An object that was `Stalled` is ready.",
  IndexRemoved: "`orderedKeys` was switched off. The nodes delete the index in the background.",
  MajorityRestored: "Every slot of the consistent tables has a majority of its replicas again.",
  MovesEnded: "No replicas are moving any more.",
  MovesStarted: "Replicas started to move.",
  NodeBack: "A node returned. The message says how long the slots that it led were paused.",
  NodesAdded: "The operator adds nodes within `nodes.maxReplicas`. The message has the figures.",
  OldVolumeDeleted: "The operator deleted a claim in order to replace it (`storage.replaceWith`).",
  OptionsApplied: "All nodes use the current live options.",
  PodRecreated: "The operator deleted a pending pod whose volume is lost, so that its StatefulSet creates it again.",
  PriorityChanged: "The managers accepted a new priority for a table. The message has the old and the new one.",
  QuotaChanged: "The managers accepted a new quota for a table. The message has the old and the new limits.",
  Renewing: "The operator is restarting a pod for a rolling update, or to give it a new volume.",
  Restored: "The restore of a PikaTable has completed.",
  Retired: "A node left the cluster for good.",
  RevisionNotUpdated:
    "A pod template changed without a restart, and Kubernetes refuses that template or the pods' new revision label. The pods keep running.",
  Scaled: "The number of nodes changed.",
  SecretAbandoned:
    "The operator gave up emptying a Secret of `deliverTo`, because Kubernetes refuses that. If the Secret still exists, change the password.",
  TableRetained:
    "A deleted PikaTable with `deletionPolicy: Delete` left its table to a PikaTable that waits to adopt it.",
  Undrained: "A scale-in was cancelled or a volume was replaced, and the node takes replicas again.",
  Updated: "A rolling update finished.",
  WritesAllowed: "The managers accepted the removal of a table's `readOnly`.",
  UsersChanged:
    "A table's password or users changed, or ACL SETUSER or DELUSER added or removed a user. The message names the users.",
  VolumeDeleted: "The operator deleted the volume of a removed node (`onScaleIn: Delete`) or of a spare node.",
  VolumeGrown:
    "The operator requested a larger volume for a node (`storage.maxSize`). The message has both sizes and the node's figures.",
  VolumeReplaced:
    "The operator deleted a claim whose volume was lost with its machine (`failover.replaceAfterSeconds`).",
} as const satisfies Record<string, string>;

export type EventReason = keyof typeof EVENT_REASONS;
