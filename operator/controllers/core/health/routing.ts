/**
 * Decides which conditions of a resource show a finding. Pure.
 * The routing comes from the list of reasons in operator/diagnosis/reasons.ts, so a new reason needs no change here.
 * Only routine warnings are dropped. `Degraded` shows those that have no condition of their own,
 * including unknown reasons from later versions.
 */

import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import { isReason, type Reason, rowOf } from "../../../diagnosis/reasons.ts";
import { CONDITIONS, isConditionType, type ResourceKind } from "../reasons/condition-types.ts";
import type { ReadyReason } from "../reasons/ready-reasons.ts";

export const DEGRADED = "Degraded";

interface Exception {
  /** Only this kind of resource shows the finding. */
  readonly only?: ResourceKind;
  /** The `Ready` reason for the finding. Null means that the finding does not affect `Ready`. */
  readonly ready?: ReadyReason | null;
  /** The `Available` reason for the finding, used if its severity is `error`. */
  readonly available?: Reason;
  /** The finding is only appended to the message of `Ready`, and never decides its status or reason. */
  readonly isDetail?: true;
}

/**
 * Exceptions to the normal routing of findings. They keep the conditions and reasons of earlier releases, which users' scripts
 * may match. Do not add rows.
 */
const RELEASED: Readonly<Partial<Record<Reason, Exception>>> = {
  SlotsLost: { ready: "SlotsWithoutLeader", available: "SlotsWithoutLeader" },
  NoFailoverCandidate: { ready: "SlotsWithoutLeader" },
  WaitingForFormerLeader: { isDetail: true },
  TableNotPlaced: { isDetail: true },
  ElectingLeader: { isDetail: true },
  NodeDown: { only: "PikaCluster", ready: "WaitingForNodes" },
  NodeStarting: { only: "PikaCluster", ready: "WaitingForNodes" },
  NodesMissing: { only: "PikaCluster", ready: "WaitingForNodes" },
  DiskFull: { available: "DiskFull" },
  DataDamaged: { only: "PikaCluster" },
  PeerUnreachable: { only: "PikaCluster" },
  TooFewInSync: { ready: "ReplicasBehind" },
  Restoring: { only: "PikaTable", ready: null },
};

/** The part of a finding that decides where it is shown. */
export type Routed = Pick<Finding, "reason" | "severity" | "tables">;

export interface Route {
  /** The `Ready` reason, if the finding keeps the resource from being ready. */
  readonly ready?: string | undefined;
  /** The `Available` reason, if the finding makes clients' commands fail. */
  readonly available?: string | undefined;
  /** The type of a condition besides `Ready` and `Available` that shows the finding. */
  readonly condition?: string | undefined;
  readonly isDetail?: true;
}

export function routeFinding(finding: Routed, kind: ResourceKind): Route {
  const { reason, severity } = finding;
  const row = rowOf(reason);
  const exception = (isReason(reason) && RELEASED[reason]) || {};
  if (exception.only !== undefined && exception.only !== kind) return {};
  if (row?.isRoutine) return {};
  if (exception.isDetail) return { isDetail: true };
  // A finding whose reason is normally an `error` gets a lower severity when no client is affected.
  // An example is a failing disk on a node that leads no slot. Such a finding must not make `Available` false.
  const isLowered = row?.severity === "error" && severity !== "error";
  const available = isLowered ? undefined : row?.condition === "Available" ? reason : exception.available;
  const isAwaited = available !== undefined || row?.condition === "Ready" || row?.condition === "ReplicationHealthy";
  const ready = exception.ready === null ? undefined : (exception.ready ?? (isAwaited ? reason : undefined));
  const own = row?.condition === "Ready" || row?.condition === "Available" ? undefined : row?.condition;
  const condition =
    own ?? (ready === undefined && available === undefined && severity !== "info" ? DEGRADED : undefined);
  return {
    ready,
    available,
    condition: condition !== undefined && hasCondition(kind, condition, finding) ? condition : undefined,
  };
}

/**
 * Whether a resource of this `kind` shows the finding in the condition `type`.
 * For example, PikaTables do not show a node's fault, and a PikaCluster does not show a table's fault.
 */
function hasCondition(kind: ResourceKind, type: string, { reason, tables }: Routed): boolean {
  if (type !== DEGRADED && isConditionType(type)) return [kind, "both"].includes(CONDITIONS[type].on);
  return kind === "PikaTable" ? tables.length > 0 : rowOf(reason)?.about !== "table";
}
