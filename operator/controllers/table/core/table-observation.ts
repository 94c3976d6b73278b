/** The observed state on which a reconcile of a PikaTable decides. Immutable. */

import type { z } from "zod";
import type { NodeReply, StatusReply, TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { SecretKeyRef } from "../../../api/v1alpha1/passwords.ts";
import type { PikaTable } from "../../../api/v1alpha1/pika-table.ts";
import { effectivePasswordRef } from "../../../api/v1alpha1/table/password-ref.ts";
import type { tableStatus } from "../../../api/v1alpha1/table/status.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { LiveCluster, TableAccess, UserSecret } from "../../core/cluster-observation.ts";
import type { Blocker } from "../../core/task.ts";

export type TableSpec = PikaTable["spec"];
/** The status of a PikaTable. Its conditions need no transition times, because the status writer adds them. */
export type TableStatus = Omit<z.infer<typeof tableStatus>, "conditions"> & {
  readonly conditions?: readonly Condition[];
};

/** A PikaTable as the API server stores it, without defaults. */
export interface LiveTable extends KubeObject {
  readonly spec: unknown;
  readonly status?: TableStatus;
}

/** The leading manager's report on the cluster's tables, or the reason why there is none. */
export type TablesView =
  /** No leading manager has answered. `reason` is set if that is because the cluster is suspended. See `ManagerView` for the rest. */
  | {
      readonly kind: "Unavailable";
      readonly message: string;
      readonly reason?: "Suspended";
      readonly code?: string;
      readonly isBrief?: boolean;
    }
  | {
      readonly kind: "Leads";
      readonly clusterId: string;
      /** The managers do not have the cluster's spec yet. */
      readonly isUndeclared?: boolean;
      readonly status: StatusReply;
      readonly tables: readonly TableReply[];
      readonly nodes: readonly NodeReply[];
    };

export interface TableObservation {
  readonly live: LiveTable;
  readonly spec: TableSpec;
  /** The PikaCluster that `spec.clusterRef` names. Undefined if it does not exist. */
  readonly cluster: LiveCluster | undefined;
  /** All PikaTables of the cluster, including this one. */
  readonly siblings: readonly LiveTable[];
  /** The Secret that `passwordRefOf` names. */
  readonly password: UserSecret;
  /** Whether the table takes its password from its generated Secret. */
  readonly isPasswordGenerated?: boolean;
  /** Why the generated Secret cannot be read or written. `isNeeded` is false if the table was only checked for having one. */
  readonly generatedFault?: { readonly blocker: Blocker; readonly isNeeded: boolean };
  /** Those of the spec's password Secrets that are the connection Secret of another PikaTable with a generated password. */
  readonly foreignBindings?: ReadonlySet<string>;
  /** The Secrets that `spec.users` name, by name. */
  readonly userSecrets?: ReadonlyMap<string, UserSecret>;
  /** The annotation `PASSWORD_OF` of each password Secret that the spec names, from the same version as its values. */
  readonly passwordOwners?: ReadonlyMap<string, string>;
  /**
   * The permission error for each password Secret that may not be read, by name.
   * Such a Secret is undefined in `password` and `userSecrets`.
   */
  readonly unreadable?: ReadonlyMap<string, Blocker>;
  readonly manager: TablesView;
  readonly clusterDomain: string;
  readonly nowMs: number;
}

/** Returns the managers' record of the table with this PikaTable's name, whoever owns it. */
export function knownTableOf({ live, manager }: TableObservation): TableReply | undefined {
  return manager.kind === "Leads" ? manager.tables.find(({ name }) => name === tableNameOf(live)) : undefined;
}

/** Returns `effectivePasswordRef` by what this reconcile has observed, which the status may not show yet. */
export function passwordRefOf({ live, spec, isPasswordGenerated = false }: TableObservation): SecretKeyRef | undefined {
  return effectivePasswordRef({ metadata: live.metadata, spec }, isPasswordGenerated);
}

/** Whether the PikaTable has `spec.restore`, and its status does not record the restore as completed. */
export function awaitsRestore({ spec, status }: LiveTable): boolean {
  const hasRestore = (spec as { readonly restore?: unknown } | undefined)?.restore !== undefined;
  return hasRestore && status?.restore?.completionTime === undefined;
}

/** Whether the PikaTable has `spec.replicaOf`, and its status does not record a promotion. */
export function awaitsPromotion({ spec, status }: LiveTable): boolean {
  const hasReplicaOf = (spec as { readonly replicaOf?: unknown } | undefined)?.replicaOf !== undefined;
  return hasReplicaOf && status?.standby?.promotedTime === undefined;
}

export function tableAccessOf(live: LiveTable): TableAccess {
  return { name: tableNameOf(live), spec: (live.spec ?? {}) as TableAccess["spec"], status: live.status };
}

/** Name of the table in the cluster. */
export function tableNameOf({ metadata, spec }: LiveTable): string {
  // Read the raw spec, so that this works even if the rest of the spec cannot be parsed.
  return (spec as { readonly tableName?: string } | undefined)?.tableName || (metadata.name ?? "");
}

/** The name of the table's PikaCluster, even if the rest of the spec cannot be parsed. */
export function clusterNameOf({ spec }: LiveTable): string {
  return (spec as { readonly clusterRef?: { readonly name?: string } } | undefined)?.clusterRef?.name ?? "";
}
