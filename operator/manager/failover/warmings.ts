/**
 * Delays planned hand-overs while the leader warms its successor's cache (docs/decisions/0021-who-leads.md#warm-hand-overs).
 * The planners choose a successor as usual, but the choice stays in memory until the warming ends. The next manager chooses again.
 *
 * Invariants:
 * 1. A waiting hand-over changes nothing in the metadata.
 * 2. A hand-over keeps its deadline when another successor is chosen, so a flapping follower cannot postpone it.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import {
  STOP_WARMING_LIMIT_MS,
  UNAWARE_WARMING_LIMIT_MS,
  WARMING_LIMIT_MS,
  type WarmingOrder,
} from "../../../node/meta/api/warming-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import type { ClusterState, NodeRecord } from "../core/cluster-state.ts";
import { changeSlots, leaderNodeOf } from "../core/slot-changes.ts";
import { groupSlots, handingTo, nodeOf, wantsTogether } from "../core/together.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import type { FailoverView } from "./core/failover.ts";
import { Takers } from "./core/hand-overs.ts";
import {
  type Cause,
  canWait,
  findUnchanged,
  isBalancing,
  isSplit,
  isStillEligible,
  isStillWanted,
  listNamed,
  type PlannedHandOver,
} from "./core/warming-rules.ts";
import { WarmingOrders } from "./warming-orders.ts";

/** The limit for a `Together` table that has several leaders. Its transactions fail until one node leads all its slots. */
const SPLIT_LIMIT_MS = STOP_WARMING_LIMIT_MS;
/** A deadline is remembered for this long after it has passed. A later hand-over gets the full time again. */
const REMEMBERED_MS = 5 * 60 * 1000;
/** How long a running warming outlasts its successor's eligibility. One late heartbeat would otherwise make it start again. */
const LAPSE_LIMIT_MS = 3000;

interface Warming extends PlannedHandOver {
  readonly orderId: string;
  readonly deadlineMs: number;
  /** Since when the chosen node has not been eligible. It is not named meanwhile. */
  readonly lapseSinceMs?: number | undefined;
  /**
   * - `warming`: the leader has the order.
   * - `named`: a planning pass has named the successor. The next pass names it again if that commit has failed.
   * - `abandoned`: the chosen node is no longer eligible. The next choice inherits the deadline.
   */
  readonly stage: "warming" | "named" | "abandoned";
}

/** The deadline that hand-over requests have set for all warmings of an evicted leader. */
interface Limit {
  readonly deadlineMs: number;
  readonly askedMs: number;
  /** Whether a planning pass has seen the eviction. The limit is set before the eviction is committed. */
  wasEvicted: boolean;
}

export interface WarmingsDeps {
  readonly clock: Clock;
  readonly heartbeats: HeartbeatBook;
  /** The manager's fencing token, which makes the ids of its orders unique. */
  readonly token: number;
  readonly isLeftAlone: (replica: ReplicaId) => boolean;
}

export class Warmings {
  readonly orders: WarmingOrders;
  readonly #deps: WarmingsDeps;
  readonly #electedMs: number;
  readonly #limits = new Map<NodeId, Limit>();
  /** Keyed by `keyOf`. */
  readonly #warmings = new Map<string, Warming>();
  #orderCount = 0;

  constructor(deps: WarmingsDeps) {
    this.#deps = deps;
    this.#electedMs = deps.clock.monotonicMs();
    this.orders = new WarmingOrders(deps.heartbeats);
  }

  /**
   * Lets the node warm its successors for at most `warmingMs` from now. Call it before evicting the node's leaders.
   * A later call can only shorten the time, until the eviction ends.
   */
  limit(node: NodeId, warmingMs: number): void {
    const askedMs = this.#deps.clock.monotonicMs();
    const known = this.#limits.get(node);
    const deadlineMs = Math.min(askedMs + Math.min(warmingMs, WARMING_LIMIT_MS), known?.deadlineMs ?? Infinity);
    this.#limits.set(node, { deadlineMs, askedMs, wasEvicted: known?.wasEvicted ?? false });
  }

  /** The time for a hand-over request that names none. It is 0 if the caller may have waited under the previous manager already. */
  defaultMsOf({ node, isRelieved }: NodeRecord): number {
    const isNew = this.#deps.clock.monotonicMs() - this.#electedMs < WARMING_LIMIT_MS;
    return isNew && isRelieved && !this.#limits.has(node.id) ? 0 : UNAWARE_WARMING_LIMIT_MS;
  }

  /** Called when a node has restarted, and so has lost its cache and its orders. */
  forget(node: NodeId): void {
    this.#limits.delete(node);
    for (const [key, warming] of this.#warmings) {
      if (warming.from === node || (warming.to === node && isBalancing(warming))) this.#warmings.delete(key);
      else if (warming.to === node) this.#warmings.set(key, { ...warming, stage: "abandoned" });
    }
    this.orders.replace(this.#waiting);
  }

  /** Returns the leader's orders, each with the time that it has left. */
  ordersOf(leader: NodeId): readonly WarmingOrder[] {
    const nowMs = this.#deps.clock.monotonicMs();
    return this.orders.of(leader).map((order) => {
      const deadlineMs = this.#waiting
        .filter(({ orderId }) => orderId === order.id)
        .reduce((ms, warming) => Math.min(ms, warming.deadlineMs), this.#limits.get(leader)?.deadlineMs ?? Infinity);
      return { ...order, leftMs: Math.floor(Math.max(0, Math.min(WARMING_LIMIT_MS, deadlineMs - nowMs))) };
    });
  }

  /** Whether a hand-over of a moving replica waits for its warming. */
  get delaysMove(): boolean {
    return this.#waiting.some(({ group }) => group[0].slot.move !== undefined);
  }

  /** Names the successors whose warming has ended, and drops the warmings that have lost their purpose. Call it first in a pass. */
  advance(state: ClusterState, view: FailoverView): ClusterState {
    this.#pruneLimits(state, view.nowMs);
    if (this.#warmings.size === 0) return state;
    const choiceView = { ...view, takers: new Takers(state, view), isLeftAlone: this.#deps.isLeftAlone };
    for (const [key, old] of this.#warmings) {
      const group = findUnchanged(state, old);
      // A running warming serves the eviction of its leader too.
      const cause = old.stage !== "abandoned" && state.nodes.get(old.from)?.isRelieved ? "eviction" : old.cause;
      const warming = group && { ...old, group, cause };
      if (!warming || !isStillWanted(state, warming) || view.nowMs >= old.deadlineMs + REMEMBERED_MS) {
        this.#warmings.delete(key);
      } else if (old.stage === "abandoned" || !isStillEligible(state, warming, choiceView)) {
        this.#warmings.set(key, this.#reviewLapse(state, warming, view));
      } else {
        this.#warmings.set(key, this.#review(state, { ...warming, lapseSinceMs: undefined }, view));
      }
    }
    this.orders.replace(this.#waiting);
    return withSuccessors(
      state,
      [...this.#warmings.values()].filter(({ stage }) => stage === "named"),
    );
  }

  /** The state as if the waiting hand-overs had begun. It is for planners and the status, and must never be committed. */
  foresee(state: ClusterState): ClusterState {
    return withSuccessors(state, this.#waiting);
  }

  /**
   * Runs `planner`, and holds back the successors that it names and that can be warmed.
   * The planner sees the waiting hand-overs as begun. It may name successors and change the settings, and nothing else.
   */
  defer(
    state: ClusterState,
    { cause, planner }: { readonly cause: Cause; readonly planner: (foreseen: ClusterState) => ClusterState },
    view: FailoverView,
  ): ClusterState {
    const foreseen = this.foresee(state);
    const planned = planner(foreseen);
    if (planned === foreseen) return state;
    const orderIds = new Map<string, string>();
    const chosen = groupSlots(planned, listNamed(foreseen, planned)).map((group) => {
      const [{ table, slot }] = group;
      const from = present(leaderNodeOf(slot), "the leader of a slot that is handed over");
      const to = present(nodeOf(slot, slot.successor), "the node of a successor");
      const handOver = { cause, group, from, to, isTogether: wantsTogether(state, table) };
      const earlier = this.#warmings.get(keyOf(handOver));
      const deadlineMs = earlier?.cause === cause ? earlier.deadlineMs : view.nowMs + WARMING_LIMIT_MS;
      const orderId = orderIds.get(`${from} ${to}`) ?? `${this.#deps.token}.${++this.#orderCount}`;
      orderIds.set(`${from} ${to}`, orderId);
      return this.#review(state, { ...handOver, orderId, deadlineMs, stage: "warming" }, view);
    });
    for (const warming of chosen) if (warming.stage === "warming") this.#warmings.set(keyOf(warming), warming);
    this.orders.replace(this.#waiting);
    return withSuccessors(
      planned.settings === state.settings ? state : { ...state, settings: planned.settings },
      chosen.filter(({ stage }) => stage === "named"),
    );
  }

  get #waiting(): Warming[] {
    return [...this.#warmings.values()].filter(({ stage }) => stage === "warming");
  }

  /** Applies the limits that hold now, and ends the warming if it is done, overdue or impossible. */
  #review(state: ClusterState, warming: Warming, view: FailoverView): Warming {
    const { from, orderId } = warming;
    const deadlineMs = Math.min(warming.deadlineMs, isSplit(state, warming) ? view.nowMs + SPLIT_LIMIT_MS : Infinity);
    const isOver = !this.#mayWait(state, { ...warming, deadlineMs }, view) || this.orders.isDone(from, orderId);
    return { ...warming, deadlineMs, stage: isOver ? "named" : warming.stage };
  }

  /** Abandons a warming whose successor is not eligible, unless it is running and the successor may be back in a moment. */
  #reviewLapse(state: ClusterState, warming: Warming, view: FailoverView): Warming {
    const { stage, lapseSinceMs = view.nowMs } = warming;
    const isBrief = view.nowMs < lapseSinceMs + LAPSE_LIMIT_MS;
    const goesOn = stage === "warming" && isBrief && this.#mayWait(state, warming, view);
    return { ...warming, lapseSinceMs, stage: goesOn ? "warming" : "abandoned" };
  }

  #mayWait(state: ClusterState, warming: Warming, view: FailoverView): boolean {
    const { from, to, deadlineMs } = warming;
    const limit = state.nodes.get(from)?.isRelieved ? this.#limits.get(from) : undefined;
    const isDue = view.nowMs >= Math.min(deadlineMs, limit?.deadlineMs ?? Infinity);
    const canWarm = [from, to].every((node) => this.#deps.heartbeats.of(node)?.warmings !== undefined);
    return !isDue && canWarm && canWait(warming, view);
  }

  #pruneLimits(state: ClusterState, nowMs: number): void {
    for (const [node, limit] of this.#limits) {
      const isEvicted = state.nodes.get(node)?.isRelieved === true;
      const isOld = nowMs >= Math.max(limit.deadlineMs, limit.askedMs) + REMEMBERED_MS;
      if (isOld || (limit.wasEvicted && !isEvicted)) this.#limits.delete(node);
      limit.wasEvicted ||= isEvicted;
    }
  }
}

function keyOf({ group: [{ table, index }] }: PlannedHandOver): string {
  return `${table}/${index}`;
}

/** Names the successors, except in slots that have changed since the choice, for example by an urgent hand-over. */
function withSuccessors(state: ClusterState, handOvers: readonly PlannedHandOver[]): ClusterState {
  const targets = new Map(
    handOvers.flatMap((one) => (findUnchanged(state, one) ?? []).map((placed) => [placed, one.to] as const)),
  );
  return changeSlots(state, [...targets.keys()], (placed) =>
    handingTo(present(targets.get(placed), "a successor"))(placed.slot),
  );
}
