/** Builds the PikaCluster conditions that say whether failover is enabled, and that list failovers and lost writes. Pure. */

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
  const reason = manager.cluster.spec?.failover?.mode ?? "Automatic";
  const enabled = makeCondition("FailoverEnabled", true, { reason, message: "followers can take over" });
  return joinReports([{ conditions: [enabled] }, ...incidents]);
}
