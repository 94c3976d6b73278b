/**
 * Keeps the in-sync sets of synchronous tables on the leading manager. It commits the leaders' drops and joins, and runs the
 * planner. A new manager can start without the state in memory, which only delays drops and returns.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { DropReason, SetChangesRequest } from "../../../node/meta/api/leadership-api.ts";
import { type HeartbeatRequest, REPLICA_IN_SYNC } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState, Observations } from "../core/cluster-state.ts";
import type { Executor } from "../executor.ts";
import { DropHistory } from "./core/drop-history.ts";
import { isDropWitnessed, type WitnessView } from "./core/drop-witnesses.ts";
import { hasOpenSets, planSets } from "./core/plan-sets.ts";
import { applySetChanges, type Drop } from "./core/set-changes.ts";

export interface InSyncSetsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly executor: Pick<Executor, "mutateUrgently">;
  readonly observed: Observations;
  readonly viewOf: (state: ClusterState) => WitnessView;
  /** Whether a node has, or may have, a later topology than the metadata. */
  readonly isOutdated: (state: ClusterState) => boolean;
}

/** A leader repeats its request for a drop several times a second. After a pause this long, a request is about a new fault. */
const REQUEST_GAP_MS = 1000;

export class InSyncSets {
  readonly #deps: InSyncSetsDeps;
  readonly #history = new DropHistory();
  /** When each leader first and last asked to drop its followers on a node, by the ids of the two nodes. */
  readonly #asked = new Map<string, { readonly firstMs: number; readonly lastMs: number }>();
  #open: { readonly state: ClusterState; readonly hasOpenSets: boolean } | undefined;

  constructor(deps: InSyncSetsDeps) {
    this.#deps = deps;
  }

  /** Commits those of a leader's drops and joins that the rules allow. Resolves with the committed state. */
  async change(request: SetChangesRequest): Promise<ClusterState> {
    const { executor, observed, isOutdated, clock } = this.#deps;
    let drops: readonly Drop[] = [];
    const committed = await executor.mutateUrgently((state) => {
      drops = [];
      if (isOutdated(state)) return state;
      const result = applySetChanges(state, request, { observed, mayDrop: this.#judgeDrops(state, request.nodeId) });
      drops = result.drops;
      return result.state;
    });
    for (const drop of drops) this.#history.note(committed, drop, clock.monotonicMs());
    this.#report(committed, request.nodeId, drops);
    return committed;
  }

  /** @param isSettled whether all live nodes have reported, and none has a newer topology than the metadata. */
  plan(state: ClusterState, isSettled: boolean): ClusterState {
    if (!isSettled) return state;
    const view = this.#deps.viewOf(state);
    this.#history.forgetOld(view.nowMs);
    for (const [key, { lastMs }] of this.#asked) if (view.nowMs - lastMs >= REQUEST_GAP_MS) this.#asked.delete(key);
    return planSets(state, { view, mayReturn: (replica) => this.#history.mayReturn(state, replica, view) });
  }

  /**
   * Whether the heartbeat is the first to report that a replica has caught up in its term, while some set lacks a member.
   * Call this before the heartbeat is recorded, because it compares with the previous one.
   */
  hasUpdate(state: ClusterState, { positions }: HeartbeatRequest): boolean {
    const hasCaughtUp = positions.some(([replica, term, , shown]) => {
      const known = this.#deps.observed.positionOf(replica);
      return shown === REPLICA_IN_SYNC && (known?.state !== shown || known.term !== term);
    });
    if (!hasCaughtUp) return false;
    if (this.#open?.state !== state) this.#open = { state, hasOpenSets: hasOpenSets(state) };
    return this.#open.hasOpenSets;
  }

  /** Returns a function that judges each follower's node once, however many slots the request names. */
  #judgeDrops(state: ClusterState, leader: NodeId): (follower: NodeId, reason: DropReason) => boolean {
    const verdicts = new Map<string, boolean>();
    let view: WitnessView | undefined;
    return (follower, reason) =>
      verdicts.getOrInsertComputed(`${follower} ${reason}`, () => {
        view ??= this.#deps.viewOf(state);
        const askedMs = this.#noteAsked(`${leader} ${follower}`, view.nowMs);
        return isDropWitnessed(state, { leader, follower, reason, askedMs }, view);
      });
  }

  /** Returns when the request was first made. */
  #noteAsked(key: string, nowMs: number): number {
    const known = this.#asked.get(key);
    const firstMs = known !== undefined && nowMs - known.lastMs < REQUEST_GAP_MS ? known.firstMs : nowMs;
    this.#asked.set(key, { firstMs, lastMs: nowMs });
    return firstMs;
  }

  #report(state: ClusterState, leader: NodeId, drops: readonly Drop[]): void {
    const nameOf = (node: NodeId) => state.nodes.get(node)?.node.name;
    for (const its of Map.groupBy(drops, ({ replica, reason }) => `${replica.node} ${reason}`).values()) {
      const { replica, reason } = its[0] as Drop;
      const tables = [...new Set(its.map(({ table }) => state.tables.get(table)?.table.name))];
      const level = reason === "moved" ? "debug" : reason === "stopping" ? "info" : "warn";
      this.#deps.logger[level](
        { node: nameOf(replica.node), leader: nameOf(leader), reason, slots: its.length, tables },
        "dropped followers from their in-sync sets",
      );
    }
  }
}
