/** Finds this node's replicas that have appended log entries faster than they apply them (meta/reports/replay-backlog.ts). */

import type { Clock } from "../../base/clock.ts";
import type { ReplayBacklog } from "../../meta/reports/replay-backlog.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { BacklogMeter } from "../core/backlog-meter.ts";

/** Unapplied entries count as a backlog from this age on. Under steady writes, every follower has some younger ones. */
const LEAST_AGE_MS = 100;

type MeasuredLog = Pick<
  ReplicaLog,
  "replica" | "role" | "isReplaying" | "isServing" | "appendedIndex" | "commitIndex" | "applied"
>;

/**
 * The number of entries that the replica's running replay has left. A follower applies only committed entries.
 * It is 0 while no replay runs, because those who wait for a backlog rely on it to shrink.
 */
export function countUnapplied(log: MeasuredLog): number {
  if (!log.isReplaying) return 0;
  const endIndex = log.role === "leader" ? log.appendedIndex : Math.min(log.appendedIndex, log.commitIndex);
  return Math.max(0, endIndex - log.applied.index);
}

export class ReplayBacklogs {
  readonly #clock: Clock;
  readonly #host: { all(): Iterable<MeasuredLog> };
  /** The meters of the replicas that had unapplied entries at the last measurement. */
  #meters = new Map<MeasuredLog, BacklogMeter>();

  constructor(clock: Clock, host: { all(): Iterable<MeasuredLog> }) {
    this.#clock = clock;
    this.#host = host;
  }

  /** Takes a sample of every replica, and returns those with a backlog. Ages are as precise as the interval between the calls. */
  measure(): ReplayBacklog[] {
    const atMs = this.#clock.monotonicMs();
    const meters = new Map<MeasuredLog, BacklogMeter>();
    const backlogs: ReplayBacklog[] = [];
    for (const log of this.#host.all()) {
      const entryCount = countUnapplied(log);
      // A replica that is being dropped has the id 0. A standby's leader serves while it applies its replicator's entries.
      if (entryCount === 0 || log.replica === 0 || log.isServing) continue;
      const meter = this.#meters.get(log) ?? new BacklogMeter();
      meters.set(log, meter);
      const appliedIndex = log.applied.index;
      const { ageMs, replayMs } = meter.measure({ endIndex: appliedIndex + entryCount, appliedIndex, atMs });
      if (ageMs >= LEAST_AGE_MS) backlogs.push([log.replica, entryCount, Math.round(ageMs), Math.round(replayMs)]);
    }
    this.#meters = meters;
    return backlogs;
  }
}
