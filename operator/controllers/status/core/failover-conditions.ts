/** Builds the PikaCluster conditions that say whether failover is enabled, and that list failovers and lost writes. Pure. */

import type { StatusReply } from "../../../../node/meta/api/manager-api.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { joinReports, keepConditions, type Report } from "../../core/health/notices.ts";

/** The condition for each kind of incident. Its message has one line for each incident. */
const INCIDENT_CONDITIONS = { Failover: "FailedOver", LostWrites: "WritesSetAside" } as const;

/** Builds `FailoverEnabled`, `FailedOver` and `WritesSetAside`. They keep their previous values while no manager leads. */
export function reportFailovers({ live, manager }: ClusterObservation): Report {
  const types: string[] = ["FailoverEnabled", ...Object.values(INCIDENT_CONDITIONS)];
  if (manager.kind === "Unavailable") return keepConditions(live.status, (type) => types.includes(type));
  const incidents = Object.entries(INCIDENT_CONDITIONS).map(([kind, type]): Report => {
    const found = manager.status.incidents?.filter((one) => one.kind === kind) ?? [];
    if (found.length === 0) return { conditions: [] };
    const notices = found.map(({ atMs, text }, index) => {
      // Each incident needs a unique subject to get its own event. The timestamp is not enough, because several tables can fail
      // over in the same millisecond. So append a sequence number.
      const ordinal = found.slice(0, index + 1).filter((one) => one.atMs === atMs).length;
      return {
        condition: type,
        reason: type,
        subjects: [`${new Date(atMs).toISOString()} #${ordinal}`],
        message: text,
      };
    });
    const message = found.map(({ text }) => text).join("\n");
    return { conditions: [makeCondition(type, true, { reason: type, message })], notices };
  });
  return joinReports([
    { conditions: [judgeLevel(manager.status, manager.cluster.spec?.failover?.mode)] },
    ...incidents,
  ]);
}

/** Only a cluster of an earlier release can be at level 1, which has no failover. */
function judgeLevel({ featureLevel }: StatusReply, mode: "Automatic" | "Manual" = "Automatic"): Condition {
  const isEnabled = featureLevel > 1;
  const effect = isEnabled ? "followers can take over" : "slots are unavailable while their leader is down";
  const message = `at feature level ${featureLevel} ${effect}`;
  return makeCondition("FailoverEnabled", isEnabled, { reason: isEnabled ? mode : "FeatureLevelTooLow", message });
}
