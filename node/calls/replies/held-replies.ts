/**
 * Withholds replies that are not yet safe to send, although their writes are in the local log. There are two reasons: the node's
 * lease had expired at the end of the turn, or followers must first acknowledge the write (`minInSyncReplicas`).
 *
 * Invariants
 * 1. A reply is sent only under a valid lease, and only if its slot has had no failover since the command ran.
 * 2. Each reply is either sent or replaced by an error, exactly once. It waits at most `Routes.waitMs`, but a stall of this
 *    node or of a follower extends that time.
 * 3. A write that waits for followers also waits for earlier transactions over several slots (unconfirmed-groups.ts).
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { Executors } from "../../shard/executor.ts";
import type { Routes } from "../routes.ts";
import { Patience } from "../scheduling/patience.ts";
import { StallTime } from "../scheduling/stall-time.ts";
import type { Settle } from "../scheduling/turn.ts";
import { Waiters } from "../scheduling/waiters.ts";
import { mayLeaveSlot, type SlotCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import { type Dependency, dependencyOf, NO_DEPENDENCY, readDependency } from "./dependencies.ts";
import { STALE_READ, UNCONFIRMED_WRITE, UNREPLICATED_WRITE } from "./refusals.ts";
import { type LogEnd, UnconfirmedGroups } from "./unconfirmed-groups.ts";

/** How long writes wait for missing followers. A new leader's followers connect within moments. */
const FOLLOWERS_WAIT_MS = 2000;
/** The interval at which held replies are checked for timeouts. */
const RECHECK_MS = 100;

/** The replication progress of the slots that this node leads. */
export interface Followers {
  /** Returns how many followers have acknowledged the slot's log up to `index`, or undefined if this node does not lead the slot. */
  countFollowersAt(target: { table: TableId; slot: number; index: number }): number | undefined;
  onProgress(changed: () => void): () => void;
}

interface Held {
  readonly dependency: Dependency;
  /** A lower bound for the topology epoch at which the command ran. The reply fails if its slot has had a takeover since. */
  readonly epoch: number;
  /** The deadline on the clock of `HeldReplies.#nowMs`, which excludes stalls of this node. */
  deadlineMs: number;
  readonly settle: Settle;
}

/** The writes of one slot that wait for followers, in the order of its log. */
interface SlotWrites extends Pick<SlotCall, "table" | "slot"> {
  readonly writes: { readonly held: Held; readonly index: number; readonly turn: number }[];
}

export class HeldReplies {
  /** Reports the replication progress of this node's followers. Undefined on a node without replication. */
  followers: Followers | undefined;
  /** Whether a peer is silent only because its main thread is blocked. */
  isBusy: (node: NodeId) => boolean = () => false;
  readonly #clock: Clock;
  readonly #routes: Routes;
  readonly #lease: Executors["lease"];
  readonly #patience: Patience;
  readonly #waiters: Waiters;
  readonly #forFollowers = new Map<Dependency, SlotWrites>();
  readonly #groups = new UnconfirmedGroups();
  #forLease: Held[] = [];
  #turnCount = 0;
  /** Caches, for the current turn, a table in which every slot was found to have enough followers. */
  #followed: TableView | undefined;
  /**
   * `#endedEpoch` is the topology epoch at the start of the last finished turn.
   * `#begunEpoch` is the epoch at the start of the current turn.
   */
  #endedEpoch = 0;
  #begunEpoch = 0;
  #timer: Timer | undefined;
  /** Measures this node's stalls while replies are held. Reset when no reply is held any more. */
  #stalls: StallTime | undefined;
  #forgetProgress: (() => void) | undefined;

  constructor(clock: Clock, routes: Routes, lease: Executors["lease"]) {
    this.#clock = clock;
    this.#routes = routes;
    this.#lease = lease;
    this.#patience = new Patience(clock, FOLLOWERS_WAIT_MS);
    this.#waiters = new Waiters(clock, RECHECK_MS);
  }

  /** Called when a turn is in the log. Returns whether its replies may be sent at once. */
  endTurn(): boolean {
    this.#turnCount++;
    this.#followed = undefined;
    this.#endedEpoch = this.#begunEpoch;
    this.#begunEpoch = this.#routes.epoch;
    return this.#lease.isHeld;
  }

  /** Withholds a reply until this node has a valid lease again. Call this at the end of the turn that produced the reply. */
  holdForLease(dependency: Dependency, settle: Settle): void {
    if (dependency === NO_DEPENDENCY) settle(undefined);
    else this.#forLease.push(this.#hold(dependency, settle));
  }

  /**
   * Holds a write's reply until enough followers have acknowledged every log position in `ends`.
   * The write must belong to the turn that is ending.
   */
  holdForFollowers(call: SlotCall, ends: readonly LogEnd[], settle: Settle): void {
    if (ends.length > 1) this.#groups.add(call.table, this.#turnCount, ends);
    let openCount = ends.length;
    const settleOnce: Settle = (error) => {
      if (openCount === 0) return;
      openCount = error === undefined ? openCount - 1 : 0;
      if (openCount === 0) settle(error);
    };
    for (const { slot, index } of ends) this.#holdFor({ table: call.table, slot, isWrite: true }, index, settleOnce);
  }

  #holdFor(call: Pick<SlotCall, "table" | "slot" | "isWrite">, index: number, settle: Settle): void {
    const dependency = dependencyOf(call);
    let waiting = this.#forFollowers.get(dependency);
    if (waiting === undefined) {
      waiting = { table: call.table, slot: call.slot, writes: [] };
      this.#forFollowers.set(dependency, waiting);
      // If the followers have already acknowledged this log index, schedule the check now, because no further acknowledgement may
      // come. That happens when the write changed nothing, and so added no log entry.
      if (this.#hasFollowers(call, index)) queueMicrotask(this.#recheck);
    }
    waiting.writes.push({ held: this.#hold(dependency, settle), index, turn: this.#turnCount });
  }

  /** Whether every slot that the call may write has at least `minInSyncReplicas` followers. */
  admits(call: SlotCall): boolean {
    const { table } = call;
    if (!this.#hasFollowers(call, 0)) return false;
    if (!mayLeaveSlot(call) || this.#followed === table) return true;
    for (let slot = 0; slot < table.slots; slot++) {
      // Skip slots that this node does not lead (`count` is undefined).
      // A transaction that uses one is refused anyway when it runs.
      const count = this.followers?.countFollowersAt({ table: table.id, slot, index: 0 });
      if (count !== undefined && count < table.minInSync) return false;
    }
    this.#followed = table;
    return true;
  }

  /** Whether at least `minInSyncReplicas` followers have the slot's log up to `index`. */
  #hasFollowers({ table, slot }: Pick<SlotCall, "table" | "slot">, index: number): boolean {
    return (this.followers?.countFollowersAt({ table: table.id, slot, index }) ?? 0) >= table.declaredMinInSync;
  }

  /** Suspends the lane until more followers may have connected. Returns false instead if they have been missing for too long. */
  awaitFollowers({ table }: SlotCall, lane: { suspend(): () => void }): boolean {
    if (!this.#patience.lasts(table.id)) return false;
    this.#waiters.add(lane.suspend());
    this.#listen();
    return true;
  }

  /** Checks all held replies and waiting writes again. Call this when the topology, the lease or a replica's role has changed. */
  noteChange(): void {
    this.#patience.renew();
    this.#recheck();
  }

  #hold(dependency: Dependency, settle: Settle): Held {
    this.#listen();
    return { dependency, settle, epoch: this.#endedEpoch, deadlineMs: this.#nowMs() + this.#routes.waitMs };
  }

  #nowMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return this.#stalls?.discount(nowMs) ?? nowMs;
  }

  /**
   * Subscribes to the followers' acknowledgements.
   * The subscription lasts only while a reply or a call waits, so it costs nothing otherwise.
   */
  #listen(): void {
    this.#stalls ??= new StallTime(this.#clock.monotonicMs());
    this.#forgetProgress ??= this.followers?.onProgress(this.#recheck);
    this.#timer ??= this.#clock.after(RECHECK_MS, () => {
      this.#forgetProgress?.();
      this.#forgetProgress = undefined;
      this.#timer = undefined;
      this.#recheck();
      if (this.#forLease.length + this.#forFollowers.size > 0) this.#listen();
      else this.#stalls = undefined;
    });
  }

  readonly #recheck = (): void => {
    const nowMs = this.#nowMs();
    this.#waiters.wakeAll();
    this.#groups.advance(this.#isSettled);
    for (const [dependency, waiting] of this.#forFollowers) {
      this.#checkWrites(waiting, nowMs);
      if (waiting.writes.length === 0) this.#forFollowers.delete(dependency);
    }
    const { isHeld } = this.#lease;
    const all = this.#forLease;
    this.#forLease = [];
    for (const held of all) {
      const { table, slot, isWrite } = readDependency(held.dependency);
      const isLost = this.#routes.takeoverEpoch(table, slot) > held.epoch;
      if (isHeld && !isLost) held.settle(undefined);
      else if (isLost || nowMs >= held.deadlineMs) held.settle(isWrite ? UNCONFIRMED_WRITE : STALE_READ);
      else this.#forLease.push(held);
    }
  };

  readonly #isSettled = (table: TableView, { slot, index }: LogEnd): boolean =>
    this.#hasFollowers({ table, slot }, index) || !this.#routes.isLocal(table.id, slot);

  #checkWrites(waiting: SlotWrites, nowMs: number): void {
    const isLed = this.#routes.isLocal(waiting.table.id, waiting.slot);
    let count = 0;
    for (const { held, index, turn } of waiting.writes) {
      if (isLed && nowMs >= held.deadlineMs && this.hasBusyReplica(waiting)) held.deadlineMs = nowMs + RECHECK_MS;
      if (this.#hasFollowers(waiting, index) && !this.#groups.holdsUp(waiting.table, turn)) this.#forLease.push(held);
      else if (!isLed || nowMs >= held.deadlineMs) held.settle(UNREPLICATED_WRITE);
      else break;
      count++;
    }
    waiting.writes.splice(0, count);
  }

  /** Whether a replica of the slot is on a node whose thread is blocked. */
  hasBusyReplica({ table, slot }: Pick<SlotCall, "table" | "slot">): boolean {
    return (
      this.#routes.topology.assignments.get(table.id)?.[slot]?.replicas.some(({ node }) => this.isBusy(node)) ?? false
    );
  }
}
