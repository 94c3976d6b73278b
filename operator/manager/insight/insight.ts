/** The monitoring state that a leading manager keeps for users. No decision depends on it. */

import type { BackupStatus } from "../../../node/meta/api/backup-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { PreviousFinding } from "../../diagnosis/facts.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import { BackupWatch } from "./backup-watch.ts";
import { BusyWatch, type BusyWatchDeps } from "./busy-watch.ts";
import { EvictionWatch, type EvictionWatchDeps } from "./eviction-watch.ts";
import { FullWatch } from "./full-watch.ts";
import { NodeWatch } from "./node-watch.ts";
import { QuestionRelay } from "./question-relay.ts";
import { type LoadsOf, RangeWatch } from "./range-watch.ts";
import { Timeline, type TimelineDeps } from "./timeline.ts";

/** The poll interval of the backup status. Computing that status iterates over all tables. */
const BACKUP_WATCH_MS = 5000;

export interface InsightDeps extends TimelineDeps, BusyWatchDeps, EvictionWatchDeps {
  readonly mayBeAlive: (node: NodeId) => boolean;
  readonly backupOf: (state: ClusterState) => BackupStatus | undefined;
  readonly loadsOf: LoadsOf;
}

export class Insight {
  readonly relay: QuestionRelay;
  readonly timeline: Timeline;
  readonly busy: BusyWatch;
  readonly nodes: NodeWatch;
  readonly ranges: RangeWatch;
  readonly evictions: EvictionWatch;
  /**
   * The findings of the last status. The next diagnosis takes them into account,
   * so that a finding near its threshold does not flap.
   */
  lastFindings: readonly PreviousFinding[] = [];
  readonly #deps: InsightDeps;
  readonly #backup: BackupWatch;
  readonly #full: FullWatch;
  #backupWatchedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: InsightDeps) {
    this.#deps = deps;
    this.relay = new QuestionRelay(deps.clock);
    this.timeline = new Timeline(deps);
    this.busy = new BusyWatch(deps);
    this.nodes = new NodeWatch(this.timeline, this.busy, deps.mayBeAlive);
    this.ranges = new RangeWatch(this.timeline, deps.loadsOf);
    this.evictions = new EvictionWatch(this.timeline, deps);
    this.#full = new FullWatch(this.timeline, deps.quotasOf);
    this.#backup = new BackupWatch(this.timeline);
  }

  /**
   * Checks the nodes, ranges, quotas and backup for changes, and adds them to the time line as events.
   * Then saves the time line if that is due. Called on every planning pass.
   */
  watch(state: ClusterState, view: FailoverView): void {
    this.nodes.watch(state, view);
    this.ranges.watch(state, view);
    this.evictions.watch(state);
    this.#full.watch(state, view);
    if (view.nowMs - this.#backupWatchedMs >= BACKUP_WATCH_MS) {
      this.#backupWatchedMs = view.nowMs;
      this.#backup.watch(this.#deps.backupOf(state));
    }
    this.timeline.save();
  }

  close(): void {
    this.relay.close();
    this.timeline.close();
  }
}
