/** The conditions that say whether slots are served, whether leaders can change, and what failovers have happened. Pure. */

import type { SlotCounts, StatusReply } from "../../../node/meta/manager-api.ts";
import { FAILOVER_LEVEL, rollbackLimitText } from "../../../node/meta/protocol-version.ts";
import { describeLostMajority } from "../../api/v1alpha1/consistency.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import type { ClusterObservation } from "./cluster-observation.ts";
import { MAJORITY_LOST, makeCondition } from "./conditions.ts";

/** By the kind of incident. Each line of their messages is one incident, so the status records which were told as events. */
export const INCIDENT_CONDITIONS = { Failover: "FailedOver", LostWrites: "WritesSetAside" } as const;

interface Blockers {
  /** What the manager reports about failed nodes that still lead some of these slots. */
  readonly obstacles: readonly string[] | undefined;
  readonly hasNodes?: boolean;
  readonly writeFault: Pick<Condition, "reason" | "message"> | undefined;
}

export function judgeAvailable(
  slots: SlotCounts,
  { obstacles = [], hasNodes = true, writeFault }: Blockers,
): Condition {
  const { total, withLeader, refusingWrites = 0 } = slots;
  const led = `${withLeader} of ${total} slots have a leader`;
  const no = (reason: string, message: string) => makeCondition("Available", false, { reason, message });
  const lostMajority = describeLostMajority(slots);
  if (lostMajority !== undefined) return no(MAJORITY_LOST, [lostMajority, ...obstacles].join("\n"));
  if (obstacles.length > 0) return no("NoFailoverCandidate", obstacles.join("\n"));
  if (withLeader < total || !hasNodes) return no("SlotsWithoutLeader", led);
  if (writeFault) return no(writeFault.reason, writeFault.message);
  if (refusingWrites > 0) {
    return no(
      "TooFewInSync",
      `${refusingWrites} slots refuse writes: fewer followers are in sync than minInSyncReplicas`,
    );
  }
  return makeCondition("Available", true, { reason: "AllSlotsLed", message: led });
}

/** While no manager leads, they stay as they were. */
export function failoverConditions({ live, manager }: ClusterObservation): Condition[] {
  const types: string[] = ["FailoverEnabled", ...Object.values(INCIDENT_CONDITIONS)];
  if (manager.kind === "Away") return live.status?.conditions?.filter(({ type }) => types.includes(type)) ?? [];
  const incidents = Object.entries(INCIDENT_CONDITIONS).flatMap(([kind, type]) => {
    const lines = manager.status.incidents?.filter((one) => one.kind === kind).map(({ text }) => text) ?? [];
    return lines.length === 0 ? [] : [makeCondition(type, true, { reason: type, message: lines.join("\n") })];
  });
  return [judgeLevel(manager.status, manager.cluster.spec?.failover?.mode), ...incidents];
}

function judgeLevel({ featureLevel }: StatusReply, mode = "Automatic"): Condition {
  const isEnabled = featureLevel >= FAILOVER_LEVEL;
  const effect = isEnabled
    ? `followers can take over; there is ${rollbackLimitText(featureLevel)}`
    : `slots are unavailable while their leader is down; level ${FAILOVER_LEVEL} brings failover, and there is no way back from it`;
  const message = `at feature level ${featureLevel} ${effect}`;
  return makeCondition("FailoverEnabled", isEnabled, { reason: isEnabled ? mode : "FeatureLevelTooLow", message });
}
