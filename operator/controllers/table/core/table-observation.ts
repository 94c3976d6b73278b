/** What a reconcile of a PikaTable is decided from. Immutable. */

import type { z } from "zod";
import type { NodeReply, StatusReply, TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { PikaTable } from "../../../api/v1alpha1/pika-table.ts";
import type { tableStatus } from "../../../api/v1alpha1/table/status.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { LiveCluster, UserSecret } from "../../core/cluster-observation.ts";
import type { Blocker } from "../../core/task.ts";

export type TableSpec = PikaTable["spec"];
/** Conditions without their times: the writer has them. */
export type TableStatus = Omit<z.infer<typeof tableStatus>, "conditions"> & {
  readonly conditions?: readonly Condition[];
};

/** As the API server has it, without defaults. */
export interface LiveTable extends KubeObject {
  readonly spec: unknown;
  readonly status?: TableStatus;
}

/** What the leading manager says of the cluster's tables. */
export type TablesView =
  /** `reason`: where it is by somebody's will; the rest as of clusters. */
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
      /** They accept tables that need up to this feature level: the cluster has it, or holds nothing yet and rises for such a table. */
      readonly acceptedLevel?: number;
      readonly status: StatusReply;
      readonly tables: readonly TableReply[];
      readonly nodes: readonly NodeReply[];
    };

export interface TableObservation {
  readonly live: LiveTable;
  readonly spec: TableSpec;
  /** Undefined where there is none of that name. */
  readonly cluster: LiveCluster | undefined;
  /** The PikaTables of the cluster, this one too. */
  readonly siblings: readonly LiveTable[];
  readonly password: UserSecret;
  /** The Secrets that `spec.users` name, by name. */
  readonly userSecrets?: ReadonlyMap<string, UserSecret>;
  /** Why the operator may not read a password's Secret, by its name. Such a Secret is undefined above. */
  readonly unreadable?: ReadonlyMap<string, Blocker>;
  readonly manager: TablesView;
  readonly clusterDomain: string;
  readonly nowMs: number;
}

/** Whether it has `spec.restore`, and its status does not say that this has completed. */
export function awaitsRestore({ spec, status }: LiveTable): boolean {
  const hasRestore = (spec as { readonly restore?: unknown } | undefined)?.restore !== undefined;
  return hasRestore && status?.restore?.completionTime === undefined;
}

/** Whether it has `spec.replicaOf`, and its status does not say that it has been promoted. */
export function awaitsPromotion({ spec, status }: LiveTable): boolean {
  const hasReplicaOf = (spec as { readonly replicaOf?: unknown } | undefined)?.replicaOf !== undefined;
  return hasReplicaOf && status?.standby?.promotedTime === undefined;
}

/** Name of the table in the cluster. */
export function tableNameOf({ metadata, spec }: LiveTable): string {
  // Also where this operator does not understand the rest of the spec.
  return (spec as { readonly tableName?: string } | undefined)?.tableName || (metadata.name ?? "");
}

/** Name of its PikaCluster, also where this operator does not understand the rest of its spec. */
export function clusterNameOf({ spec }: LiveTable): string {
  return (spec as { readonly clusterRef?: { readonly name?: string } } | undefined)?.clusterRef?.name ?? "";
}
