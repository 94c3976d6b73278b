/** Each table's share of the command thread's time on its busiest node, from the last heartbeats of the live nodes. */

import type { TableId } from "../../../node/meta/ids.ts";
import type { ThreadShare } from "../../../node/meta/reports/thread-report.ts";
import { type ClusterState, memberIds } from "../core/cluster-state.ts";
import type { LeaderSession } from "../leader-session.ts";

/**
 * Returns a function that gives a table's share of the command thread's time, on the node where that share is highest.
 * For a table that no node lists, it gives 0% once all live nodes have reported, and undefined before that.
 */
export function indexThreadShares(
  { heartbeats, observed }: Pick<LeaderSession, "heartbeats" | "observed">,
  state: ClusterState,
): (table: TableId) => ThreadShare | undefined {
  const highest = new Map<TableId, ThreadShare>();
  const live = memberIds(state).filter(observed.isAlive);
  let isComplete = live.length > 0;
  for (const id of live) {
    const shares = heartbeats.of(id)?.load?.thread?.tables;
    if (shares === undefined) isComplete = false;
    const node = state.nodes.get(id)?.node.name;
    for (const [table, percent] of shares ?? []) {
      if (percent > (highest.get(table)?.percent ?? 0)) highest.set(table, { percent, node });
    }
  }
  return (table) => {
    const share = highest.get(table);
    return isComplete ? (share ?? { percent: 0 }) : share && { ...share, isPartial: true };
  };
}
