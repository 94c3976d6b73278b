/**
 * Holds the route table of the latest topology, and the calls that wait for it to change. While a slot's leader is changing or
 * recovering, its calls wait here for a limited time instead of failing.
 * Clients therefore see a planned hand-over only as a short pause.
 */

import { present } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import { failoverWaitMsOf, isBarred } from "../meta/lease-rules.ts";
import type { Topology } from "../meta/topology/topology.ts";
import { isConsistent } from "../meta/topology/voters.ts";
import { RouteTable } from "./core/route.ts";
import { findTakeovers } from "./core/takeovers.ts";
import { NO_CUTS } from "./cuts.ts";
import { Patience } from "./scheduling/patience.ts";
import { Waiters } from "./scheduling/waiters.ts";
import { type CallTarget, LED_SLOTS } from "./slot-call.ts";

/**
 * The polling interval of calls that wait for a leader. Events normally wake them.
 * Polling checks their deadlines, and retries a peer that refused a call without a new epoch.
 */
const RECHECK_MS = 50;
/** How long a forwarded call waits here for its slot to be served. It is then handed back, and waits at the client's node. */
const HOLD_MS = 1_000;
/** How long writes wait while a slot has fewer followers than `minInSyncReplicas`. A new leader's followers connect within moments. */
const FOLLOWERS_WAIT_MS = 2_000;

export class Routes {
  readonly self: NodeId;
  /** Undefined until a topology is known. */
  table: RouteTable | undefined;
  epoch = 0;
  /** How long a call waits for a leader of its slot before it is refused. */
  waitMs = failoverWaitMsOf(undefined);
  /**
   * Counts the peer links that have closed without a Goodbye message.
   * Such a peer may have crashed and lost writes, even if the topology does not show it.
   */
  brokenLinkCount = 0;
  cuts = NO_CUTS;
  /** Whether a peer is silent only because its main thread is blocked. */
  isBusy: (node: NodeId) => boolean = () => false;
  readonly #patience: Patience;
  readonly #followersPatience: Patience;
  readonly #takeoverEpochs = new Map<TableId, Map<number, number>>();
  readonly #waiters: Waiters;
  #topology: Topology | undefined;

  constructor(self: NodeId, clock: Clock) {
    this.self = self;
    this.#patience = new Patience(clock, HOLD_MS);
    this.#followersPatience = new Patience(clock, FOLLOWERS_WAIT_MS);
    this.#waiters = new Waiters(clock, RECHECK_MS);
  }

  get topology(): Topology {
    return present(this.#topology, "topology");
  }

  /** Whether slots can change their leader. False on a standalone node, whose topology has no leases. */
  get hasFailover(): boolean {
    return this.#topology?.leases !== undefined;
  }

  /** Applies a new topology. Returns the nodes that have lost slots in a failover since the previous topology. */
  update(topology: Topology): ReadonlySet<NodeId> {
    const { epoch, leases, tables } = topology;
    const takeovers = findTakeovers(this.#topology ?? topology, topology, this.self);
    const epochs = this.#takeoverEpochs;
    for (const { table, slot } of takeovers) {
      epochs.set(table, (epochs.get(table) ?? new Map()).set(slot, epoch).set(LED_SLOTS, epoch));
    }
    for (const table of epochs.keys()) if (!tables.has(table)) epochs.delete(table);
    this.#topology = topology;
    this.table = new RouteTable(topology, this.self, this.table);
    this.epoch = epoch;
    this.waitMs = failoverWaitMsOf(leases);
    return new Set(takeovers.flatMap(({ replaced }) => replaced ?? []));
  }

  /**
   * Returns the topology epoch of the slot's latest takeover, which may have lost writes, or 0 if none is known.
   * Pass LED_SLOTS to get the latest takeover of any slot of the table.
   */
  takeoverEpoch(table: TableId, slot: number): number {
    return this.#takeoverEpochs.get(table)?.get(slot) ?? 0;
  }

  /** Returns the slot's term according to the topology. */
  termOf(table: TableId, slot: number): number | undefined {
    return this.#topology?.assignments.get(table)?.[slot]?.term;
  }

  isLocal(table: TableId, slot: number): boolean {
    return this.table?.find(table, slot).kind === "local";
  }

  /**
   * Whether this node serves the slot now or will do so soon. That is the case if the topology names it as the leader, and no
   * failover is replacing it.
   */
  willServe(table: TableId, slot: number): boolean {
    if (!this.isLocal(table, slot)) return false;
    return !isBarred(this.topology.leases, this.self) || isConsistent(this.topology, table);
  }

  /**
   * Decides about a forwarded call whose slot this node cannot serve right now. Returns true to keep the call waiting here, and
   * false to return it to the peer that sent it. `askedEpoch` is that peer's topology epoch.
   */
  holds({ table, slot }: CallTarget, askedEpoch: number): boolean {
    return (askedEpoch > this.epoch || this.willServe(table.id, slot)) && this.#patience.lasts(table.id);
  }

  /**
   * Whether a call that cannot be served now should fail at once, because a network cut has outlasted `waitMs`.
   * It should not while a failover or a hand-over may give its slot a leader that this node reaches.
   * @param node the peer that the call is for, if any.
   */
  isCutOff({ table, slot }: CallTarget, node: NodeId | undefined): boolean {
    if (this.cuts.isStranded(table.isConsistent)) return true;
    if (node === undefined || !this.cuts.isCutFrom(node)) return false;
    const { leases, assignments } = this.topology;
    return !isBarred(leases, node) && assignments.get(table.id)?.[slot]?.successor === undefined;
  }

  /** Whether a write should still wait for the followers that its table's `minInSyncReplicas` asks for. */
  awaitsFollowers({ table }: CallTarget): boolean {
    return this.#followersPatience.lasts(table.id);
  }

  /** Whether a replica of the slot is on a node whose thread is blocked. */
  hasBusyReplica({ table, slot }: CallTarget): boolean {
    return this.topology.assignments.get(table.id)?.[slot]?.replicas.some(({ node }) => this.isBusy(node)) ?? false;
  }

  /** Retries the calls that wait for a leader or for followers. Call this when the topology, the lease or a replica's role has changed. */
  noteChange(): void {
    this.#patience.renew();
    this.#followersPatience.renew();
    this.#waiters.wakeAll();
  }

  /** Calls `again` once, after the next change or a short while. */
  scheduleRetry(again: () => void): void {
    this.#waiters.add(again);
  }
}
