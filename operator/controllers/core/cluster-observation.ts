/**
 * The observed state on which a reconcile of a PikaCluster decides: cached objects and one reply of the leading manager.
 * It must not be modified, because its objects are shared with the caches.
 */

import type {
  V1Job,
  V1PersistentVolumeClaim,
  V1PodSpec,
  V1PodStatus,
  V1Service,
  V1StatefulSet,
} from "@kubernetes/client-node";
import type { z } from "zod";
import type { NamedBackupsReply } from "../../../node/meta/api/backup-api.ts";
import type { MachineZones } from "../../../node/meta/api/machines-api.ts";
import type { ClusterReply, NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { TlsMode } from "../../api/v1alpha1/cluster/client-tls.ts";
import type { clusterStatus } from "../../api/v1alpha1/cluster/status.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import type { tableStatus } from "../../api/v1alpha1/table/status.ts";
import type { KubeObject, Wire } from "../../kube/core/api-object.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import type { Secret } from "../../kube/secret-reader.ts";
import type { LimitItem } from "../../resources/limit-ranges.ts";
import type { CertificateObservation } from "../tls/core/certificate-facts.ts";
import type { ClientTlsObservation, Issuance } from "../tls/core/client-certificate-facts.ts";
import type { Blocker } from "./task.ts";

export type ClusterSpec = PikaCluster["spec"];
/** The status of a PikaCluster. Its conditions need no transition times, because the status writer adds them. */
export type ClusterStatus = Omit<z.infer<typeof clusterStatus>, "conditions"> & {
  readonly conditions?: readonly Condition[];
};

/** A PikaCluster as the API server stores it: without defaults, and perhaps with fields that this release does not know. */
export interface LiveCluster extends KubeObject {
  readonly spec: unknown;
  readonly status?: ClusterStatus;
}

type Typed<T> = KubeObject & Omit<Wire<T>, "metadata">;
export type StatefulSet = Typed<V1StatefulSet>;
export type Service = Typed<V1Service>;
export type Claim = Typed<V1PersistentVolumeClaim>;

/** The parts of a pod that decisions use. The rest would take most of the cache, so `trimPod` drops it. */
export interface Pod extends KubeObject {
  readonly spec?: {
    readonly nodeName?: string | undefined;
    readonly containers?: readonly Pick<Wire<V1PodSpec>["containers"][number], "name" | "resources">[];
  };
  readonly status?: { readonly [F in (typeof POD_STATUS)[number]]?: Wire<V1PodStatus>[F] };
}
const POD_STATUS = [
  "phase",
  "reason",
  "message",
  "hostIP",
  "conditions",
  "containerStatuses",
  "initContainerStatuses",
] as const;

export function trimPod({ spec, status, ...pod }: Pod): Pod {
  return {
    ...pod,
    ...(spec && {
      spec: {
        ...pick(spec, ["nodeName"]),
        ...(spec.containers && {
          containers: spec.containers.map((container) => pick(container, ["name", "resources"])),
        }),
      },
    }),
    ...(status && { status: pick(status, POD_STATUS) }),
  };
}

function pick<T extends object, K extends keyof T>(whole: T, keys: readonly K[]): Pick<T, K> {
  return Object.fromEntries(keys.filter((key) => key in whole).map((key) => [key, whole[key]])) as Pick<T, K>;
}

/** The error code of a leading manager that was elected too recently to know the state of the nodes and slots. */
export const SETTLING = "ManagerSettling";

/** The leading manager's report, or the reason why there is none. */
export type ManagerView =
  /**
   * No report is available. `code` is the error code, if a manager returned one.
   * `isBrief` means that the outage is only seconds old.
   */
  | { readonly kind: "Unavailable"; readonly message: string; readonly code?: string; readonly isBrief?: boolean }
  | LeadingManager;

export interface LeadingManager {
  readonly kind: "Leads";
  readonly status: StatusReply;
  readonly cluster: ClusterReply;
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableReply[];
  /** The named backups. Present only if the cluster is archived. */
  readonly backups?: NamedBackupsReply;
}

/**
 * Counts the slots without a leader, and the slots with too few replicas in sync.
 * Slots that have permanently lost all replicas are excluded, because they would block restarts and drains forever.
 */
export function weakSlots({ total, withLeader, underReplicated, lost }: StatusReply["slots"]): {
  readonly leaderless: number;
  readonly behind: number;
} {
  return { leaderless: total - withLeader - lost, behind: underReplicated - lost };
}

/** Returns when a replica last caught up with its leader anywhere in the cluster, in ms since 1970; 0 if unknown. */
export function lastSyncMs(manager: { readonly kind: "Unavailable" } | Pick<LeadingManager, "kind" | "nodes">): number {
  return manager.kind === "Leads" ? Math.max(0, ...manager.nodes.map((node) => node.lastSyncMs ?? 0)) : 0;
}

/** The base64 values of a Secret that the user names. Undefined if the Secret does not exist. */
export type UserSecret = Readonly<Record<string, string>> | undefined;

/** An edit of the spec that the operator has refused. `fields` holds paths such as `nodes.config`, and `blocker` gives the reason. */
export interface RefusedPart {
  readonly fields: readonly string[];
  readonly blocker: Blocker;
}

/** The name of a PikaTable's table, with the parts of its unparsed spec and its status that concern its password. */
export interface TableAccess {
  readonly name: string;
  readonly spec: { readonly access?: "Open"; readonly passwordSecretRef?: unknown };
  readonly status:
    | (Pick<z.infer<typeof tableStatus>, "slots" | "generatedSecret"> & { readonly conditions?: readonly Condition[] })
    | undefined;
}

export interface ClusterObservation {
  readonly live: LiveCluster;
  readonly spec: ClusterSpec;
  /** The parts of the spec whose edits were refused. In `spec` and `live.spec`, they have their last accepted values. */
  readonly refused?: readonly RefusedPart[];
  /**
   * The cluster's StatefulSets. If the operator has deleted a StatefulSet to change its claim template, a placeholder object
   * represents it here until it is recreated (claim-templates.ts).
   */
  readonly sets: readonly StatefulSet[];
  /** The pods and claims that have the cluster's label. The pods of Jobs and Deployments are not included. */
  readonly pods: readonly Pod[];
  readonly claims: readonly Claim[];
  /** The Job that tries a new StorageClass for etcd, and its pods. */
  readonly volumeTrial?: { readonly job: Typed<V1Job>; readonly pods: readonly Pod[] } | undefined;
  /** The `data` of the ConfigMap `<cluster>-manager`. */
  readonly managerConfig: Readonly<Record<string, string>> | undefined;
  /** The annotations of that ConfigMap, which record the pods' default resources in case the StatefulSets are deleted. */
  readonly managerAnnotations?: Readonly<Record<string, string>> | undefined;
  /** The base64 values of the Secrets that the operator generates. Each is undefined until it has been generated. */
  readonly clusterSecret: string | undefined;
  readonly adminSecret: string | undefined;
  /** The old admin password, which a user adds to the admin Secret during a password rotation. */
  readonly previousAdminSecret?: string | undefined;
  /** The resourceVersions of the cluster Secret and the admin Secret. Undefined for a Secret that does not exist. */
  readonly secretVersions: { readonly cluster?: string | undefined; readonly admin?: string | undefined };
  /** The ids of the secrets in `clusterSecret`, the one in use first (node/base/auth/cluster-secret.ts). */
  readonly secretIds: readonly string[];
  /** The parsed internal certificates. `certificateSecrets` has their Secrets by name. */
  readonly certificates: CertificateObservation;
  readonly certificateSecrets: ReadonlyMap<string, Secret>;
  /** The Secrets that the spec names, by name. */
  readonly userSecrets: ReadonlyMap<string, UserSecret>;
  /** The TLS mode if the spec names none (default-mode.ts). `clientTlsOf` combines the two. */
  readonly defaultTlsMode?: TlsMode;
  /** The state of the Secrets for client TLS. Absent if the cluster has no certificate for clients, and the spec asks for none. */
  readonly clientTls?: ClientTlsObservation | undefined;
  /** Absent if the cluster neither has nor wants a cert-manager Certificate. */
  readonly issuance?: Issuance | undefined;
  readonly manager: ManagerView;
  /** Tables that no PikaTable declares; undefined while the managers or the PikaTables cannot be read. */
  readonly orphanedTables?: readonly TableReply[] | undefined;
  /** What each of the cluster's PikaTables says about its password. */
  readonly tableAccess?: readonly TableAccess[];
  /** Whether any of the cluster's PikaTables has an unfinished restore, or a `kubectl pika restore` runs. */
  readonly hasRestores?: boolean;
  /** Whether one of the cluster's PikaTables is a standby that has not been promoted. */
  readonly hasStandbys?: boolean;
  /** Whether the nodes' disruption budget allows an eviction now. */
  readonly isNodeBudgetOpen?: boolean;
  /** The zone labels of the machines that nodes run on (machine-zones.ts). */
  readonly machineZones?: MachineZones | undefined;
  /**
   * The cluster's Services. Observed only if the spec exposes the cluster or has `tls.extraHosts`,
   * as are `machineAddresses` and `uncertifiedHosts`.
   */
  readonly services?: readonly Service[];
  /**
   * The external addresses of each machine. An entry is undefined if its Node object cannot be read now.
   * The map is absent if the operator reads no Nodes.
   */
  readonly machineAddresses?: ReadonlyMap<string, readonly string[] | undefined> | undefined;
  /** The tables without a password; undefined while the managers cannot be read. */
  readonly openTables?: readonly string[] | undefined;
  /** The external hosts that the nodes' certificate is not valid for. */
  readonly uncertifiedHosts?: readonly string[] | undefined;
  /** Why a StatefulSet cannot create a missing pod or its claim, by the name of the StatefulSet. */
  readonly refusals?: ReadonlyMap<string, string>;
  /** The names of the StatefulSets that have lacked a pod for a while, with or without a known cause. */
  readonly shortSets?: ReadonlySet<string>;
  /** The entries of the namespace's LimitRanges. */
  readonly limits?: readonly LimitItem[];
  /** Milliseconds since 1970. */
  readonly nowMs: number;
}
