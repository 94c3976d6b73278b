/**
 * Enforces a table's `maxBytes` on one node.
 * It tracks the table's size in a `SizeLedger`, and decides whether writes run, wait or fail.
 */

import type { TableView } from "../calls/tables.ts";
import { DeadBytes } from "../engine/cleanup/dead-bytes.ts";
import { verifyNewSize } from "../engine/cleanup/size-check.ts";
import type { SlotSpace } from "../engine/slot-space.ts";
import type { NodeId } from "../meta/ids.ts";
import type { EvictionPolicy } from "../meta/tables/table-quota.ts";
import type { SlotShard } from "../shard/slot-shard.ts";
import type { QuotaMessage } from "../wire/bus/quota.ts";
import { COLDEST_STEP, SizeLedger } from "./core/size-ledger.ts";
import { Evictor } from "./evictor.ts";
import { KeyRanking } from "./key-ranking.ts";
import type { QuotaWorld } from "./quota-world.ts";

/** Above this fraction of `maxBytes`, a node chooses keys for eviction in advance, as long as the table's size is changing. */
const NEAR_SHARE = 0.9;
/**
 * How often a leader reports all its slot sizes, even unchanged ones.
 * After a change of leader, the old leader's last report can arrive late and overwrite a newer size.
 * The repetition corrects that.
 */
const REPEAT_MS = 5000;
/**
 * While a table is above its limit, every leader that can evict reports at each tick.
 * If a peer has not reported for this many ticks, this node stops expecting it to evict.
 */
const SILENT_TICKS = 20;
/**
 * How long this node lets writers wait for a peer with colder keys to evict, before it evicts its own keys.
 * The peer may never start: if it misses a third node's size reports, it may not know that the table is full.
 */
const STALL_MS = 5000;

export interface SizeLimitOwner {
  readonly view: TableView;
  readonly counts: { evictedKeys: number };
  readonly reportSoon: () => void;
}

interface PeerState {
  readonly canEvict: boolean;
  readonly coldness: number;
  silentTicks: number;
}

export class SizeLimit {
  readonly ledger: SizeLedger;
  evictor: Evictor | undefined;
  /** The number of keys in the slots that this node leads, as of the last `tick`. */
  ledKeyCount = 0;
  readonly #owner: SizeLimitOwner;
  readonly #world: QuotaWorld;
  /** The peer that last reported each slot's size. An entry is removed when the link to that peer ends. */
  readonly #reporters = new Map<number, NodeId>();
  readonly #peers = new Map<NodeId, PeerState>();
  #policy: EvictionPolicy = "noeviction";
  #stopping: Promise<unknown> = Promise.resolve();
  /** The cached result of `evictor.canEvict()`. Undefined if it must be recomputed. */
  #canEvictHere: boolean | undefined;
  #sentCanEvict = false;
  #sentColdness = 0;
  #wantsSizes = true;
  #repeatedMs = Number.NEGATIVE_INFINITY;
  #tickUsedBytes = 0;
  /** The start of the current stall, in which writers wait for eviction and nothing is freed. */
  #stalledSinceMs: number | undefined;
  /**
   * Whether this node evicts even though peers have colder keys.
   * It is set when writers have waited too long for eviction to free space, and cleared once the table is within its limit.
   */
  #ignoresColdPeers = false;
  /** Callbacks that resume the writes that the size limit has delayed. There is at most one per client lane. */
  #waiters: (() => void)[] = [];

  constructor(owner: SizeLimitOwner, world: QuotaWorld) {
    this.#owner = owner;
    this.#world = world;
    this.ledger = new SizeLedger(owner.view.slots, Number.POSITIVE_INFINITY);
  }

  /** Whether writes that grow the table are refused. */
  get isFull(): boolean {
    return this.ledger.isOver && !this.#canEvict;
  }

  /** How much data this node must still read to verify the sizes of the slots that it leads. Eviction ignores those slots. */
  get unverifiedBytes(): number {
    let sum = 0;
    for (const shard of this.#world.shards.leading(this.#owner.view.id)) {
      const { isSizeVerified, sizeBytes, checkedBytes } = shard.data.space;
      if (!isSizeVerified) sum += Math.max(0, sizeBytes - checkedBytes);
    }
    return sum;
  }

  get delaysGrowth(): boolean {
    const { ledger } = this;
    if (ledger.awaitsEviction && this.#canEvict) return true;
    return ledger.awaitsConfirmation && !this.isFull;
  }

  get hasUnreported(): boolean {
    if (this.ledger.hasChanges || this.#wantsSizes) return true;
    if (this.evictor === undefined) return this.#sentCanEvict;
    if (this.#canEvictLocally !== this.#sentCanEvict || this.evictor.reportedColdness !== this.#sentColdness)
      return true;
    return this.ledger.isOver && this.#sentCanEvict;
  }

  get #canEvictLocally(): boolean {
    this.#canEvictHere ??= this.evictor?.canEvict() ?? false;
    return this.#canEvictHere;
  }

  get #canEvict(): boolean {
    if (this.evictor === undefined) return false;
    return this.#canEvictLocally || this.#peers.values().some(isEvicting);
  }

  configure(maxBytes: number, policy: EvictionPolicy): void {
    const { clock, random } = this.#world;
    const { view, counts } = this.#owner;
    this.ledger.maxBytes = maxBytes;
    if (policy === this.#policy) return;
    this.#policy = policy;
    this.#stopEvictor();
    if (policy === "noeviction") return;
    const onColdness = () => this.#compareColdness();
    const owner = { table: view.id, hasRanges: view.ranges !== undefined, ledger: this.ledger, counts, onColdness };
    this.evictor = new Evictor(new KeyRanking(policy, random, clock.monotonicMs()), owner, this.#world);
  }

  whenRoom(again: () => void): void {
    this.#waiters.push(again);
  }

  /** Updates a slot's size after a write. This runs in the middle of a command. */
  noteCommit(slot: number): void {
    const space = measuredSpaceOf(this.#world.shards.find(this.#owner.view.id, slot) as SlotShard);
    this.ledger.setLed(slot, space.usedBytes, space.isSizeVerified);
    this.#canEvictHere = undefined;
    this.#react();
  }

  /** Updates the ledger for changes that no command made: expiry, garbage collection and role changes. */
  tick(nowMs: number): void {
    const { ledger, isFull } = this;
    const isRepeat = nowMs - this.#repeatedMs >= REPEAT_MS;
    if (isRepeat) {
      this.#repeatedMs = nowMs;
      ledger.audit();
    }
    this.ledKeyCount = 0;
    for (const shard of this.#world.shards.ofTable(this.#owner.view.id)) {
      const { slot } = shard;
      const { usedBytes, isSizeVerified } = measuredSpaceOf(shard);
      if (shard.isLeading) {
        ledger.setLed(slot, usedBytes, isSizeVerified);
        this.#reporters.delete(slot);
        this.ledKeyCount += shard.recordCount;
        if (isRepeat) ledger.repeat(slot);
        if (isFull) hastenCollection(shard);
      } else if (!this.#reporters.has(slot) && shard.state.index > 0) ledger.setHeard(slot, usedBytes, isSizeVerified);
    }
    for (const peer of this.#peers.values()) peer.silentTicks = ledger.isOver ? peer.silentTicks + 1 : 0;
    const isStalled = ledger.awaitsEviction && ledger.usedBytes >= this.#tickUsedBytes;
    this.#stalledSinceMs = isStalled ? (this.#stalledSinceMs ?? nowMs) : undefined;
    if (!ledger.isOver) this.#ignoresColdPeers = false;
    else if (nowMs - (this.#stalledSinceMs ?? nowMs) > STALL_MS) this.#ignoresColdPeers = true;
    const isChanging = ledger.usedBytes !== this.#tickUsedBytes && ledger.usedBytes > NEAR_SHARE * ledger.maxBytes;
    this.#tickUsedBytes = ledger.usedBytes;
    this.evictor?.tick(nowMs, isChanging || ledger.isOver);
    this.#canEvictHere = undefined;
    this.#react();
  }

  /** Schedules a report to the other nodes with the sizes of all slots that this node leads, whether or not they have changed. */
  repeatAll(): void {
    for (const shard of this.#world.shards.leading(this.#owner.view.id))
      if (shard.isLeading) this.ledger.repeat(shard.slot);
    this.#owner.reportSoon();
  }

  takeReport(): Pick<QuotaMessage, "flags" | "sizes" | "coldness"> {
    const flags = { wantsSizes: this.#wantsSizes, canEvict: this.#canEvictLocally };
    this.#wantsSizes = false;
    this.#sentCanEvict = flags.canEvict;
    this.#sentColdness = this.evictor?.reportedColdness ?? 0;
    return { flags, sizes: this.ledger.takeChanges(), coldness: this.#sentColdness };
  }

  noteReport(from: NodeId, { flags, sizes, coldness }: QuotaMessage): void {
    const { id, slots } = this.#owner.view;
    for (const { slot, usedBytes, isVerified } of sizes) {
      if (slot >= slots || this.#world.shards.find(id, slot)?.isLeading) continue;
      this.ledger.setHeard(slot, usedBytes, isVerified);
      this.#reporters.set(slot, from);
    }
    this.#peers.set(from, { canEvict: flags.canEvict, coldness, silentTicks: 0 });
    if (flags.wantsSizes) this.repeatAll();
    this.#compareColdness();
    this.#react();
  }

  /** See `SizeLedger.confirm`. */
  confirm(sizeBytes: number): void {
    this.ledger.confirm(sizeBytes);
    this.#react();
  }

  /**
   * Forgets a peer after the link to it has closed. For each of its slots, the next `tick` uses the size of this node's replica.
   * If this node has no replica with data, the last reported size stays.
   */
  forget(peer: NodeId): void {
    this.#peers.delete(peer);
    for (const [slot, reporter] of this.#reporters) if (reporter === peer) this.#reporters.delete(slot);
  }

  /** Stops eviction, and wakes the waiting writes. Resolves once the evictor's disk reads have finished. */
  async stop(): Promise<void> {
    this.#stopEvictor();
    this.#wakeWaiters();
    for (const shard of this.#world.shards.ofTable(this.#owner.view.id)) shard.data.space.deadBytes = undefined;
    await this.#stopping;
  }

  #stopEvictor(): void {
    this.#stopping = Promise.all([this.#stopping, this.evictor?.stop()]).then(() => undefined);
    this.evictor = undefined;
    this.#canEvictHere = undefined;
  }

  #compareColdness(): void {
    if (this.evictor === undefined) return;
    const { coldness, reportedColdness, ranking } = this.evictor;
    let coldest = 0;
    // A peer reports the coldness 0 until it has sampled its keys. They might be the coldest, so assume that they are.
    for (const peer of this.#peers.values())
      if (isEvicting(peer)) coldest = Math.max(coldest, peer.coldness || COLDEST_STEP);
    this.ledger.compareColdness(coldness, this.#ignoresColdPeers ? 0 : coldest, ranking.toleranceSteps);
    // Report a large change of coldness at once. With stale values, two nodes could each wait for the other to evict.
    const hasChanged = 2 * Math.abs(reportedColdness - this.#sentColdness) > ranking.toleranceSteps;
    if (hasChanged && this.ledger.isOver && this.#peers.size > 0) this.#owner.reportSoon();
  }

  #react(): void {
    if (this.ledger.isReportDue) this.#owner.reportSoon();
    if (this.ledger.isOver && this.#canEvictLocally) this.evictor?.wake();
    if (this.#waiters.length > 0 && !this.delaysGrowth) this.#wakeWaiters();
  }

  /** Resumes the waiting calls in order. It does so from `setImmediate`, so that none resumes inside a command. */
  #wakeWaiters(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    setImmediate(() => {
      // Resume waiters until writes must wait again. Then queue the remaining waiters first, ahead of clients that were just
      // resumed and are already waiting again.
      const count = waiters.findIndex((again) => {
        if (this.#owner.view.limits?.delaysGrowth) return true;
        again();
        return false;
      });
      if (count < 0) return;
      const later = this.#waiters;
      this.#waiters = [];
      for (const again of [...waiters.slice(count), ...later]) this.#owner.view.limits?.whenRoom(again);
    });
  }
}

function isEvicting({ canEvict, silentTicks }: PeerState): boolean {
  return canEvict && silentTicks < SILENT_TICKS;
}

function measuredSpaceOf(shard: SlotShard): SlotSpace {
  const space = shard.data.space;
  space.deadBytes ??= new DeadBytes();
  verifyNewSize(space);
  return space;
}

/**
 * Requests an immediate flush of the slot if it has deleted data that is not yet freed. Called while the table is full.
 * Only a flush shows exactly how much space was freed, which may let writes run again.
 */
function hastenCollection(shard: SlotShard): void {
  const space = shard.data.space;
  const hasDead = space.droppedTrees.length > 0 || space.unseenPages.count > 0 || space.abandonedCount > 0;
  if (hasDead && space.isQueued) space.queuedSinceTick = Number.NEGATIVE_INFINITY;
}
