/**
 * Measures how long nodes are down, and replaces them after `failover.replaceAfterSeconds`.
 * Downtimes are measured on the monotonic clock and kept in memory, so a newly elected manager counts from zero.
 * A replacement that has already begun is stored in the metadata, and continues.
 */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { MoveSummary } from "../../../node/meta/api/moves-api.ts";
import { REPLACEMENT_FIELD } from "../../../node/meta/api/replacement-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import type { ClusterState, NodeRecord } from "../core/cluster-state.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import { findOutage } from "./core/outage.ts";
import { findBlocker, isDiskDispensable, planReplacements, type ReplacementView } from "./core/plan-replacement.ts";
import { isBeingReplaced, replaceAfterSecondsOf } from "./core/replacement-marks.ts";

export interface NodeReplacerDeps {
  readonly viewOf: (state: ClusterState) => FailoverView;
  /** The current summary of moves. Undefined while a new manager waits for the nodes to report. */
  readonly moves: () => MoveSummary | undefined;
}

interface Downtime {
  readonly totalMs: number;
  /** The node's downtime, excluding the periods in which nodes on other machines were down too. */
  readonly aloneMs: number;
}

const NO_DOWNTIME: Downtime = { totalMs: 0, aloneMs: 0 };
/**
 * The most downtime that one planning pass adds to a node that is down. A pass normally adds the time since the previous pass.
 * A longer gap suggests that the manager itself stalled, and so cannot know that the node was down meanwhile.
 */
const LONGEST_GAP_MS = 3000;

export class NodeReplacer {
  readonly #deps: NodeReplacerDeps;
  #downtimes = new Map<NodeId, Downtime>();
  #plannedMs = 0;

  constructor(deps: NodeReplacerDeps) {
    this.#deps = deps;
  }

  /**
   * Updates the nodes' downtimes, and starts or ends their automatic replacements.
   * @param state the committed state.
   * @param isSettled whether all live nodes have reported.
   */
  plan(state: ClusterState, isSettled: boolean): ClusterState {
    const isMarked = (record: NodeRecord) => isBeingReplaced(record) || record.isReplacementDeclined;
    if (!isSettled || (replaceAfterSecondsOf(state) === undefined && !state.nodes.values().some(isMarked))) {
      this.#downtimes.clear();
      return state;
    }
    const view = this.#viewOf(state);
    this.#measure(view);
    return planReplacements(state, view);
  }

  /** Whether the disk of a node that is being replaced may be discarded. See `isDiskDispensable`. */
  isDispensable(state: ClusterState, record: NodeRecord): boolean {
    const moves = isBeingReplaced(record) ? this.#deps.moves() : undefined;
    if (moves === undefined) return false;
    return isDiskDispensable(state, record, { ...this.#viewOf(state), obstacles: moves.obstacles });
  }

  /** The findings for nodes that have been down for `replaceAfterSeconds`, but whose replacement is blocked. */
  findings(state: ClusterState): Finding[] {
    const seconds = replaceAfterSecondsOf(state) ?? Number.POSITIVE_INFINITY;
    const overdue = [...state.nodes.values()].filter(
      ({ node }) => node.state === "active" && (this.#downtimes.get(node.id)?.totalMs ?? 0) >= seconds * 1000,
    );
    if (overdue.length === 0) return [];
    const view = this.#viewOf(state);
    return overdue.flatMap((record) => {
      const { id, name } = record.node;
      const blocker = view.outage.down.has(id) ? findBlocker(state, record, view) : undefined;
      if (blocker === undefined) return [];
      return makeFinding("ReplacementBlocked", {
        title: `The replacement of ${name} is blocked`,
        text: `${name} has been down for more than ${seconds} s (${REPLACEMENT_FIELD}), and is not replaced: ${blocker.text}`,
        remedy: blocker.remedy,
        nodes: [name],
      });
    });
  }

  /** Updates each node's downtime. It is reset only when the node serves again, so a crash loop does not prevent a replacement. */
  #measure({ outage, nowMs }: ReplacementView): void {
    const gapMs = Math.min(LONGEST_GAP_MS, nowMs - this.#plannedMs);
    const advance = (node: NodeId): Downtime => {
      const before = this.#downtimes.get(node);
      if (before === undefined || !outage.down.has(node)) return before ?? NO_DOWNTIME;
      return { totalMs: before.totalMs + gapMs, aloneMs: before.aloneMs + (outage.isWide ? 0 : gapMs) };
    };
    this.#downtimes = new Map(outage.missing.map(({ node }) => [node.id, advance(node.id)]));
    this.#plannedMs = nowMs;
  }

  #viewOf(state: ClusterState): ReplacementView {
    const view = this.#deps.viewOf(state);
    return { ...view, outage: findOutage(state, view), aloneMsOf: (node) => this.#downtimes.get(node)?.aloneMs ?? 0 };
  }
}
