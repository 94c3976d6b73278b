/**
 * Decides whether a follower is recent enough to replace its leader without a person's consent. Pure.
 * The evidence is when each node last heard the leader, and the log positions that leader and follower have reported.
 * A manager that was elected too late to know those positions relies on the followers. One that reports itself in sync or
 * orphaned lagged by at most FOLLOWER_LAG_MS at the leader's last reply.
 * docs/operations/failover.md states the resulting limits, and the simulation checks them.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { FOLLOWER_LAG_MS, isBarred, RENEW_MS } from "../../../../node/meta/lease-rules.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, memberIds } from "../../core/cluster-state.ts";
import type { CompletenessView } from "./complete-followers.ts";
import { heardByMs } from "./witnesses.ts";

/** The loss window: a successor may lack only the writes made within this time before its leader went down. */
export const LOSS_WINDOW_MS = 1000;
/** The manual's limits are longer than the windows here by this margin, because nodes report only twice a second. */
const REPORT_MARGIN_MS = 1000;
/**
 * A leader that is cut off but still running keeps accepting writes from its own clients until its lease is revoked.
 * Its loss window is therefore longer: the failure detection time plus this margin.
 */
const CUT_OFF_SLACK_MS = 3000;
/**
 * If it is unknown when the leader stopped, the loss window is the detection time plus this margin.
 * The margin allows for the election of a new manager.
 */
const UNKNOWN_SLACK_MS = 5000;
/**
 * The loss window is widened to allow for clock drift, by this fraction of the time since the leader was last heard from.
 * MAX_DRIFT_MS caps the extra time. Without the cap, a long outage would widen the window until any data loss was accepted.
 */
const CLOCK_DRIFT = 0.02;
const MAX_DRIFT_MS = 500;
/** A heartbeat may reach the manager this long after its process has died. */
const LATE_HEARTBEAT_MS = 250;

/** What a replica has reported to this manager since its node started. */
export interface ReplicaHistory {
  /** The last term in which the replica was in sync, or 0. */
  readonly syncedTerm: number;
  /**
   * Returns the replica's log index at `timeMs`, or undefined if it had not reported by then, or the history is too short.
   */
  indexAt(timeMs: number): number | undefined;
}

export interface LossView extends CompletenessView {
  /** Whether most nodes have lost contact with the node. */
  isAbsent(node: NodeId): boolean;
  /**
   * If the last liveness probe found the node's process gone, returns when the probes first found that.
   * Returns undefined if the last probe found the process, or timed out.
   */
  goneSinceMs(node: NodeId): number | undefined;
  historyOf(replica: Replica): ReplicaHistory | undefined;
}

export class LossWindow {
  readonly #node: NodeId;
  readonly #view: LossView;
  /** When this manager received the leader's last heartbeat. */
  readonly #reportedMs: number;
  /** A successor must have every entry that the leader wrote before this time. */
  readonly #sinceMs: number;
  /**
   * A more lenient (earlier) cut-off that replaces `#sinceMs` where `minInSyncReplicas` already limits the loss of writes.
   * In such a table, a successor needs only the entries that the leader wrote before this time.
   */
  readonly #widestSinceMs: number;
  /** The leader must have answered a heartbeat that the successor sent after this time. */
  readonly #askedSinceMs: number;
  readonly #driftMs: number;

  /** @param node the leader that is to be replaced. */
  constructor(state: ClusterState, node: NodeId, view: LossView) {
    const { leases } = state.settings;
    const detectionMs = leases?.detectionMs ?? 0;
    const reportedMs = view.reportOf(node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY;
    // Whether the leader is still running, and merely cut off from its peers. Its last heartbeat must be clearly more recent than
    // `detectionMs` ago. The margin is needed because peers check only periodically, and may report a dead node slightly early.
    const isRunning =
      view.isAlive(node) &&
      view.nowMs - reportedMs < detectionMs - 2 * RENEW_MS &&
      reportedMs > (view.goneSinceMs(node) ?? Number.NEGATIVE_INFINITY) + LATE_HEARTBEAT_MS;
    const servedMs = isRunning && isBarred(leases, node) ? Math.min(reportedMs, view.grantedUntilMs(node)) : reportedMs;
    const peers = memberIds(state).filter((other) => other !== node && view.isAlive(other));
    const hearings = [servedMs, ...peers.map((peer) => heardByMs(node, peer, view))].filter(Number.isFinite);
    // `hearings` has the times at which the manager and each peer last heard the leader. The latest is taken as the time at which
    // the leader stopped. That needs at least two of them, because a single observer may itself have been cut off.
    const isEndKnown = hearings.length > 1;
    const endMs = isEndKnown ? Math.max(...hearings) : view.nowMs;
    this.#node = node;
    this.#view = view;
    this.#reportedMs = reportedMs;
    this.#driftMs = Math.min(MAX_DRIFT_MS, CLOCK_DRIFT * (view.nowMs - endMs));
    this.#widestSinceMs = endMs - detectionMs - UNKNOWN_SLACK_MS;
    const windowMs = isRunning ? detectionMs + CUT_OFF_SLACK_MS : LOSS_WINDOW_MS;
    this.#sinceMs = isEndKnown ? endMs - windowMs : this.#widestSinceMs;
    // A follower's own lag counts towards the window. If the end is unknown, the fence before the promotion covers that lag.
    const promisedSinceMs = (isRunning ? this.#sinceMs : this.#widestSinceMs) - REPORT_MARGIN_MS;
    this.#askedSinceMs = isEndKnown ? promisedSinceMs + FOLLOWER_LAG_MS : this.#widestSinceMs;
  }

  /**
   * Whether the follower is recent enough to take over the slot.
   * @param isSynchronous whether replies wait for followers. If so, entries that only the leader has were never acknowledged.
   */
  admits(slot: SlotAssignment, follower: Replica, isSynchronous: boolean): boolean {
    const sinceMs = isSynchronous ? this.#widestSinceMs : this.#sinceMs;
    if (this.#reportedMs >= sinceMs && this.#hasAllReported(slot, follower)) return true;
    const heardMs = heardByMs(this.#node, follower.node, this.#view) + this.#driftMs;
    if (heardMs < sinceMs) return false;
    if (isSynchronous) return true;
    const { delayMs = 0 } = this.#view.reportOf(follower.node)?.peers.find(({ node }) => node === this.#node) ?? {};
    return heardMs - delayMs >= this.#askedSinceMs && !this.#lacksOlderEntries(slot, follower);
  }

  /**
   * Whether the follower has every log entry that the leader last reported.
   * False unless the follower was in sync in the leader's last term, because their log indexes are not comparable otherwise.
   */
  #hasAllReported(slot: SlotAssignment, follower: Replica): boolean {
    const view = this.#view;
    const leader = slot.replicas[slot.leader];
    const reported = leader && view.positionOf(leader.id);
    if (reported === undefined || (view.historyOf(follower)?.syncedTerm ?? 0) < reported.term) return false;
    return (view.positionOf(follower.id)?.index ?? -1) >= reported.index;
  }

  /**
   * Whether the follower lacks log entries that the leader already had when the loss window began.
   * Recent contact with the leader does not rule that out, because a connected follower can be far behind.
   */
  #lacksOlderEntries(slot: SlotAssignment, follower: Replica): boolean {
    const view = this.#view;
    const leader = slot.replicas[slot.leader];
    if (leader === undefined) return false;
    // Exception: the leader is reachable, but has not started to lead in the slot's current term.
    // Nothing is lost then, because the successor can fetch the missing entries from it.
    if (!view.isAbsent(this.#node) && (view.positionOf(leader.id)?.term ?? 0) < slot.term) return false;
    return (view.positionOf(follower.id)?.index ?? 0) < (view.historyOf(leader)?.indexAt(this.#sinceMs) ?? 0);
  }
}
