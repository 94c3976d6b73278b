/** Sums each table's quota usage from the last heartbeats of the live nodes, for the API and the metrics. */

import type { Metrics } from "../../../node/base/metrics.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { QuotaStatus } from "../../../node/meta/reports/quota-report.ts";
import { type ClusterState, memberIds } from "../core/cluster-state.ts";
import type { LeaderSession } from "../leader-session.ts";

const UNREPORTED: QuotaStatus = { isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 };

/** Returns the quota usage of each table that has a quota, summed over the live nodes. */
export function sumQuotas(
  { heartbeats, observed }: Pick<LeaderSession, "heartbeats" | "observed">,
  state: ClusterState,
): ReadonlyMap<TableId, QuotaStatus> {
  const sums = new Map<TableId, QuotaStatus>();
  for (const [id, { table }] of state.tables) if (table.quota !== undefined) sums.set(id, UNREPORTED);
  for (const node of memberIds(state).filter(observed.isAlive)) {
    for (const report of heartbeats.of(node)?.load?.quotas ?? []) {
      const sum = sums.get(report.table);
      if (sum === undefined) continue;
      const unverifiedBytes = (sum.unverifiedBytes ?? 0) + (report.unverifiedBytes ?? 0);
      sums.set(report.table, {
        isFull: sum.isFull || report.isFull,
        isThrottled: sum.isThrottled || report.isThrottled,
        opsPerSecond: sum.opsPerSecond + Math.round(report.opsPerSecond),
        evictedKeys: sum.evictedKeys + report.evictedKeys,
        ...(unverifiedBytes > 0 && { unverifiedBytes }),
      });
    }
  }
  return sums;
}

export function observeQuotas(metrics: Metrics, current: () => LeaderSession | undefined): void {
  const count = (name: string, help: string, isCounted: (status: QuotaStatus) => boolean): void =>
    metrics.observe({ name: `pika_manager_tables_${name}_count`, help: `${help}, while leading.` }, () => {
      const session = current();
      return session?.state ? [...sumQuotas(session, session.state).values()].filter(isCounted).length : 0;
    });
  count("full", "Tables that refuse writes at their quota.maxBytes", ({ isFull }) => isFull);
  count("throttled", "Tables whose commands are delayed by quota.maxOpsPerSecond", ({ isThrottled }) => isThrottled);
}
