/**
 * Which conditions of a resource show a finding. Pure.
 * The finding's row in operator/diagnosis/reasons.ts decides, so a new reason needs nothing here. Every finding that is not a
 * mere remark is shown somewhere: without a condition of its own, or with a reason of a later version, it is in `Degraded`.
 */

import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import { isReason, type Reason, rowOf } from "../../../diagnosis/reasons.ts";
import { CONDITIONS, isConditionType, type ResourceKind } from "../reasons/condition-types.ts";
import type { ReadyReason } from "../reasons/ready-reasons.ts";

export const DEGRADED = "Degraded";

interface Exception {
  /** Only this kind of resource shows it. */
  readonly only?: ResourceKind;
  /** The reason that it gives `Ready`. Null: it does not affect `Ready`. */
  readonly ready?: ReadyReason | null;
  /** As an error, it also gives `Available` this reason. */
  readonly available?: Reason;
  /** It only adds to the message of `Ready`, and never decides it. */
  readonly isDetail?: true;
}

/** Where conditions were released before findings existed, and scripts may match them. This table does not grow. */
const RELEASED: Readonly<Partial<Record<Reason, Exception>>> = {
  SlotsLost: { ready: "SlotsWithoutLeader", available: "SlotsWithoutLeader" },
  NoFailoverCandidate: { ready: "SlotsWithoutLeader" },
  WaitingForFormerLeader: { isDetail: true },
  TableNotPlaced: { isDetail: true },
  ElectingLeader: { isDetail: true },
  ManagerNote: { isDetail: true },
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
  /** The reason that it gives `Ready`, if it keeps the resource from being ready. */
  readonly ready?: string | undefined;
  /** The reason that it gives `Available`, if it makes clients' commands fail. */
  readonly available?: string | undefined;
  /** The type of any other condition that shows it. */
  readonly condition?: string | undefined;
  readonly isDetail?: true;
}

export function routeFinding(finding: Routed, kind: ResourceKind): Route {
  const { reason, severity } = finding;
  const row = rowOf(reason);
  const exception = (isReason(reason) && RELEASED[reason]) || {};
  if (exception.only !== undefined && exception.only !== kind) return {};
  if (exception.isDetail) return { isDetail: true };
  // A rule lowers the severity if no client is affected, as for a failing disk under no leader.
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

/** A node's fault is not repeated on each of a thousand tables, and a table's fault is not repeated on its cluster. */
function hasCondition(kind: ResourceKind, type: string, { reason, tables }: Routed): boolean {
  if (type !== DEGRADED && isConditionType(type)) return [kind, "both"].includes(CONDITIONS[type].on);
  return kind === "PikaTable" ? tables.length > 0 : rowOf(reason)?.about !== "table";
}
