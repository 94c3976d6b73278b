/**
 * Tracks whether each node is up, and records an event when it goes down or comes back. This is for display only.
 * A node is shown as down as soon as most of its peers have lost contact with it, without waiting for the heartbeat timeout.
 * It is shown as busy instead if the liveness probe finds its event loop blocked.
 */

import type { LiveNode } from "../../../node/meta/api/insight-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { describeBusyCause, type NodeBusy } from "../../../node/meta/reports/node-busy.ts";
import type { ClusterState, NodeRecord } from "../core/cluster-state.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { BusyWatch } from "./busy-watch.ts";
import type { Timeline } from "./timeline.ts";

/** How long a node that has just become ready may lack peer links before it counts as down. */
const LINKING_MS = 5000;
/**
 * If this much time has passed since the last check of the nodes, the manager itself has probably stalled.
 * Heartbeats may then be waiting unread, so a silent node counts as down only after another CATCH_UP_MS.
 */
const STALL_MS = 1500;
const CATCH_UP_MS = 400;

export type NodeCondition = LiveNode["state"] | "busy";

export class NodeWatch {
  readonly #timeline: Timeline;
  readonly #busy: BusyWatch;
  /** The nodes whose current stall has already been recorded as an event. */
  readonly #notedBusy = new Set<NodeId>();
  readonly #mayBeAlive: (node: NodeId) => boolean;
  /** The `startId` that each node had when it was last seen up. */
  readonly #upStarts = new Map<NodeId, string>();
  readonly #downSinceMs = new Map<NodeId, number>();
  /**
   * After this manager has stalled, a silent node gets a grace period before it counts as down.
   * This maps each such node to the end of its grace period.
   */
  readonly #graceUntilMs = new Map<NodeId, number>();
  #watchedMs = Number.POSITIVE_INFINITY;
  /** The names of the nodes whose last event says that they are down. */
  #down: Set<string> | undefined;

  /** @param mayBeAlive whether a node that has never reported may be running and still looking for this manager. */
  constructor(timeline: Timeline, busy: BusyWatch, mayBeAlive: (node: NodeId) => boolean) {
    this.#busy = busy;
    this.#timeline = timeline;
    this.#mayBeAlive = mayBeAlive;
  }

  /** Returns the condition of each member, and records events for changes. */
  watch(state: ClusterState, view: FailoverView): Map<NodeId, NodeCondition> {
    const conditions = new Map<NodeId, NodeCondition>();
    this.#busy.watch(state, view);
    for (const [id, record] of state.nodes) {
      if (record.node.state === "retired") continue;
      const judged = this.#judge(record, view);
      const busy = judged === "down" ? this.#busy.of(state, id) : undefined;
      const condition = busy === undefined ? judged : "busy";
      this.#noteBusy(record, busy);
      conditions.set(id, condition);
      if (this.#timeline.isLoaded) this.#noteChange(record, condition, view);
      if (condition === "up") this.#upStarts.set(id, record.startId);
      if (condition !== "down") this.#downSinceMs.delete(id);
      else if (!this.#downSinceMs.has(id)) this.#downSinceMs.set(id, view.nowMs);
    }
    this.#watchedMs = view.nowMs;
    return conditions;
  }

  #judge({ node: { id }, startId }: NodeRecord, view: FailoverView): NodeCondition {
    const report = view.reportOf(id);
    if (report === undefined && !view.isAbsent(id) && this.#mayBeAlive(id)) return "unknown";
    // Once a node is shown as down, only a new heartbeat from the node itself ends that. Its peers' reports can flap.
    if (report === undefined || report.lastHeardMs <= (this.#downSinceMs.get(id) ?? Number.NEGATIVE_INFINITY))
      return "down";
    if (this.#isSilent(id, view)) return "down";
    if (!Number.isFinite(report.readySinceMs)) return "starting";
    if (!view.isAbsent(id)) return "up";
    return this.#upStarts.get(id) === startId || view.nowMs - report.readySinceMs > LINKING_MS ? "down" : "starting";
  }

  #isSilent(node: NodeId, { isAlive, nowMs }: FailoverView): boolean {
    if (isAlive(node)) {
      this.#graceUntilMs.delete(node);
      return false;
    }
    const hasStalled = nowMs - this.#watchedMs >= STALL_MS;
    const untilMs = this.#graceUntilMs.getOrInsertComputed(node, () => (hasStalled ? nowMs + CATCH_UP_MS : nowMs));
    return nowMs >= untilMs;
  }

  #noteChange({ node: { id, name }, startId, isRelieved }: NodeRecord, now: NodeCondition, view: FailoverView): void {
    this.#down ??= this.#findDown();
    const hasRestarted = (this.#upStarts.get(id) ?? startId) !== startId;
    if ((now === "down" || hasRestarted) && !this.#down.has(name)) {
      this.#down.add(name);
      const why = view.isAbsent(id) ? "its peers cannot reach it" : "it sends no heartbeats";
      const what = hasRestarted ? "is restarting" : isRelieved ? "has stopped" : `is down: ${why}`;
      const severity = hasRestarted || isRelieved ? "warning" : "error";
      this.#timeline.note({ kind: "NodeDown", severity, node: name, text: `${name} ${what}` });
    }
    if (now === "up" && this.#down.delete(name))
      this.#timeline.note({ kind: "NodeUp", node: name, text: `${name} is up again` });
  }

  #noteBusy({ node: { id, name } }: NodeRecord, busy: NodeBusy | undefined): void {
    if (busy === undefined) this.#notedBusy.delete(id);
    // Record no "busy" event for a node that already has a "down" event.
    // When a frozen process resumes, it reports that same outage as a blocked event loop.
    else if (!this.#notedBusy.has(id) && !this.#down?.has(name)) {
      this.#notedBusy.add(id);
      const text = `${name} is busy: it is blocked${describeBusyCause(busy)}`;
      const tables = busy.table === undefined ? [] : [busy.table];
      this.#timeline.note({ kind: "NodeBusy", severity: "warning", node: name, tables, text });
    }
  }

  #findDown(): Set<string> {
    const down = new Set<string>();
    for (const { kind, node = "" } of this.#timeline.list()?.toReversed() ?? []) {
      if (kind === "NodeDown") down.add(node);
      else if (kind === "NodeUp") down.delete(node);
    }
    return down;
  }
}
