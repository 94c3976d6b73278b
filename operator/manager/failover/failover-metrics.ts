/**
 * The metrics of failovers, elections, hand-overs and moves.
 * Only the leading manager reports them, and its counters start at its election.
 */

import type { Metrics } from "../../../node/base/metrics.ts";
import { countAllSlots } from "../api/answers.ts";
import { backlogViewOf } from "../api/cluster-diagnosis.ts";
import { countOneCopyByFollower } from "../core/status.ts";
import type { LeaderSession } from "../leader-session.ts";
import { listWithoutSuccessor } from "./core/backlog-findings.ts";

export function observeFailovers(metrics: Metrics, current: () => LeaderSession | undefined): void {
  const observe = (name: string, help: string, read: (session: LeaderSession) => number): void =>
    metrics.observe({ name: `pika_manager_${name}`, help: `${help}, while leading.` }, () => {
      const session = current();
      return session === undefined ? 0 : read(session);
    });
  observe(
    "failovers_total",
    "Times that followers took over slots of a failed node",
    ({ incidents }) => incidents.failoverCount,
  );
  observe(
    "failover_missing_entries_total",
    "Log entries that failed nodes had reported and their successors lacked",
    ({ incidents }) => incidents.missingEntryCount,
  );
  observe(
    "slot_elections_total",
    "Elections in slots of consistent tables, apart from first ones and hand-overs",
    ({ consensus }) => consensus.electionCount,
  );
  observe(
    "slots_without_majority_count",
    "Slots of consistent tables that have no majority of voters",
    (session) => countAllSlots(session).withoutMajority ?? 0,
  );
  observe(
    "slots_without_successor_count",
    "Slots whose running followers are all out of sync, or need over 5 s to replay their logs",
    (session) => (session.state ? listWithoutSuccessor(session.state, backlogViewOf(session)).length : 0),
  );
  observe("hand_overs_total", "Slots that were handed over", ({ shown }) => shown.handedCount);
  observe("moves_total", "Replicas that were moved or removed", ({ mover }) => mover.running.finishedCount);
  observe("moves_failed_total", "Moves that failed", ({ mover }) => mover.failed.count);
  observe("moves_running_count", "Replicas that are moving", ({ mover }) => mover.summary?.running ?? 0);
  observe("moves_pending_count", "Replicas that wait to move", ({ mover }) => mover.summary?.pending ?? 0);
  observe(
    "move_obstacles_count",
    "Blockers that keep replicas from moving",
    ({ mover }) => mover.summary?.obstacles.length ?? 0,
  );
  observe(
    "failovers_blocked_count",
    "Nodes whose slots wait for a node that is down or for a manual failover",
    ({ state, leadership }) => (state === undefined ? 0 : leadership.findings(state).length),
  );
  observe(
    "slots_refusing_writes_count",
    "Slots with fewer followers in sync than minInSyncReplicas",
    (session) => countAllSlots(session).refusingWrites ?? 0,
  );
  // The label lets an alert tell one long outage from the short restarts of a rolling update, which follow each other closely.
  const help =
    "Slots of synchronous tables that want more copies but run on one, by the node of the missing follower, while leading.";
  metrics.observeEach({ name: "pika_manager_slots_on_one_copy_count", help, labels: ["member"] }, () => {
    const session = current();
    if (session?.state === undefined || session.settlingReason !== undefined) return [[[""], 0]];
    return [...countOneCopyByFollower(session.state, session.shown)].map(([name, count]) => [[name], count] as const);
  });
}
