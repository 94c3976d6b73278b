/**
 * Accounts for the memory of all clients: unexecuted input, unsent replies, and commands queued in transactions.
 * One table may use the whole limit. Once the limit is exceeded, tables that hold more than their share are throttled: the node
 * stops reading their sockets.
 *
 * Invariants
 * 1. One throttled connection is always still read. Otherwise no partly received command could complete and free its memory.
 * 2. That connection comes from each throttled table in rotation, and is called the table's "favourite". The next table is served
 *    when the favourite is idle, or after a few seconds. If a favourite stays idle, its table gets a new one.
 * 3. Only a table that is above its share has connections closed. This happens when `maxmemory-clients` is exceeded.
 *    It also happens to a connection that neither sends nor reads while the process is short of memory.
 */

import type { TableId } from "../../meta/ids.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { type MemoryHolder, MemoryShare } from "./memory-share.ts";
import { chooseVictims, StallWatch } from "./memory-victims.ts";

/**
 * Only one connection of a throttled table is read (its `favourite`).
 * If that connection is idle for this many calls of `tick`, another one is chosen.
 */
const PATIENCE_TICKS = 3;
/** For how many calls of `tick` one throttled table is read before the next table gets its turn. */
const TURN_TICKS = 4;
/**
 * The fraction of `limitBytes` that is divided equally among the tables as guaranteed shares.
 * A table may use its share even if other tables have already filled the limit.
 */
const SHARED_PART = 1 / 2;
/** The part of the limit that the process keeps free for work that cannot wait, such as replication. */
const RESERVE_PART = 1 / 4;

/** Whom a connection's memory is charged to. */
export type MemoryOwner = TableId | "admin" | "anonymous";

export interface ClientMemoryDeps {
  readonly working: WorkingMemory;
  /** Calls `run` at the end of the turn, when no command is running. */
  readonly atTurnEnd: (run: () => void) => void;
  /** Whether the cluster has more than one table. */
  readonly hasSeveralTables: () => boolean;
  /** Whether more than one table has connections to this node. */
  readonly isContended: () => boolean;
}

export class ClientMemory {
  usedBytes = 0;
  /** Clients are throttled while `usedBytes` exceeds this limit. */
  readonly limitBytes: number;
  /** The node's working memory, of which the clients' buffers are a part. */
  readonly working: WorkingMemory;
  evictedCount = 0;
  /**
   * The total size of large replies since the last successful check for free memory.
   * Sent replies occupy memory until they are garbage-collected.
   */
  uncheckedBytes = 0;
  readonly #deps: ClientMemoryDeps;
  readonly #holders = new Set<MemoryHolder>();
  readonly #shares = new Map<MemoryOwner, MemoryShare>();
  /** How many entries of `#shares` currently have `usedBytes` above 0. */
  #holdingCount = 0;
  /** The shares of the throttled tables that have paused connections, in the round-robin order in which they will be read. */
  readonly #queue = new Set<MemoryShare>();
  /** The share of the one throttled table that is being read now. Only its `favourite` connection is read. */
  #reading: MemoryShare | undefined;
  /**
   * Used to decide when to move on from `#reading` to the next throttled table. `mark` is the last seen `progressMark` of the
   * connection being read. `ticks` counts the calls of `tick` since reading began.
   */
  #turn = { mark: 0, ticks: 0 };
  readonly #stalls = new StallWatch();
  /**
   * The shares of the tables that are starved: since the last `tick`,
   * one of their commands has waited long for free process memory.
   */
  readonly #starving = new Set<MemoryShare>();
  /** The value of `maxmemory-clients`, above which clients are closed. 0 means no limit. */
  #evictionBytes = 0;
  #isEvicting = false;

  constructor(limitBytes: number, deps: ClientMemoryDeps) {
    this.limitBytes = limitBytes;
    this.working = deps.working;
    this.#deps = deps;
  }

  get isFull(): boolean {
    return this.usedBytes > this.limitBytes;
  }

  /** A table's fair share of client memory. A table at or below it is not throttled, even if the total is over the limit. */
  get #shareBytes(): number {
    return (SHARED_PART * this.limitBytes) / this.#holdingCount;
  }

  shareOf(owner: MemoryOwner): MemoryShare {
    let share = this.#shares.get(owner);
    if (share === undefined) {
      share = new MemoryShare();
      this.#shares.set(owner, share);
    }
    return share;
  }

  isThrottled(share: MemoryShare): boolean {
    return this.isFull && share.usedBytes > this.#shareBytes;
  }

  /**
   * Returns how much process memory a command of this table must leave free for other tables.
   * It is 0 unless the table is throttled.
   */
  headroomFor(share: MemoryShare): number {
    return this.isThrottled(share) && this.#deps.isContended() ? SHARED_PART * this.limitBytes : 0;
  }

  /** Records that a command of this share has waited a long time for free process memory. */
  noteStarving(share: MemoryShare): void {
    this.#starving.add(share);
  }

  /** Records a change in the memory that a client holds. */
  note(holder: MemoryHolder, changeBytes: number): void {
    const { share } = holder;
    if (share.usedBytes === 0) this.#holdingCount++;
    share.usedBytes += changeBytes;
    if (share.usedBytes === 0) this.#holdingCount--;
    this.usedBytes += changeBytes;
    if (holder.heldBytes > 0) this.#holders.add(holder);
    else this.#leave(holder);
    if (changeBytes < 0 && (this.#reading !== undefined || this.#queue.size > 0)) this.#serveWaiting();
    this.#evictLater();
  }

  /** The parameter `maxmemory-clients`; 0 for no limit. */
  setEviction(evictionBytes: number): void {
    this.#evictionBytes = evictionBytes;
    this.#evictLater();
  }

  /** Returns whether the client is throttled and must stop being read. If so, its `onRoom` is called later. */
  mustWait(holder: MemoryHolder): boolean {
    const { share } = holder;
    if (!this.isThrottled(share)) return false;
    share.favourite ??= holder;
    if (this.#reading === undefined) this.#beginTurn(share, share.favourite);
    if (share.favourite === holder && this.#reading === share) return false;
    share.waiting.add(holder);
    this.#queue.add(share);
    return true;
  }

  /**
   * Closes stalled clients if memory is short, and rotates which throttled table is read.
   * Call it once a second, and never while a command is running.
   */
  tick(): void {
    for (const share of this.#shares.values()) share.largestReplyBytes /= 2;
    this.#reclaim();
    const share = this.#reading;
    if (share !== undefined) {
      if (share.countSilentTicks() >= PATIENCE_TICKS) share.favourite = undefined;
      if (this.#queue.delete(share)) this.#queue.add(share);
      const mark = share.favourite?.progressMark ?? this.#turn.mark;
      const isOver = mark === this.#turn.mark || ++this.#turn.ticks >= TURN_TICKS;
      this.#turn.mark = mark;
      if (isOver && this.#queue.size > 0) this.#reading = undefined;
    }
    this.#serveWaiting();
  }

  /** Closes stalled clients before other tables run out of memory. Throttling alone would not free the memory that they hold. */
  #reclaim(): void {
    const starving = [...this.#starving];
    this.#starving.clear();
    const isShareDenied = starving.some((share) => !this.isThrottled(share));
    const stalled = this.#stalls.findStalled(this.isFull && this.#deps.hasSeveralTables() ? this.#holders : []);
    // Normally, close only stalled clients that are not waiting for the node.
    // If a table within its share is starved of memory, close waiting clients too, because a blocking command may never end.
    const candidates = stalled.filter(({ awaits }) => awaits === undefined || isShareDenied);
    const excessBytes = this.usedBytes - this.limitBytes;
    const victims = chooseVictims(candidates, { excessBytes, shareBytes: this.#shareBytes });
    // `usedBytes` can be too high, because a pub/sub message is stored once but counted for each subscriber.
    // So check the process's real free memory too.
    if (victims.length === 0 || this.working.tryMakeRoom((starving.length > 0 ? 1 : RESERVE_PART) * this.limitBytes))
      return;
    this.#close(victims, "evicted: it neither sends nor reads, and the node is short of the memory that it holds");
  }

  #evictLater(): void {
    if (this.#evictionBytes === 0 || this.usedBytes <= this.#evictionBytes || this.#isEvicting) return;
    this.#isEvicting = true;
    this.#deps.atTurnEnd(() => {
      if (this.#evictionBytes > 0) this.#evict();
      this.#isEvicting = false;
    });
  }

  #evict(): void {
    const victims = chooseVictims(
      this.#holders.values().filter(({ isNoEvict }) => !isNoEvict),
      { excessBytes: this.usedBytes - this.#evictionBytes, shareBytes: this.#evictionBytes / this.#holdingCount },
    );
    this.#close(victims, "evicted: client buffers exceed maxmemory-clients");
  }

  #close(victims: readonly MemoryHolder[], why: string): void {
    this.evictedCount += victims.length;
    for (const holder of victims) holder.close(why);
  }

  #leave(holder: MemoryHolder): void {
    const { share } = holder;
    this.#holders.delete(holder);
    if (share.favourite === holder) share.favourite = undefined;
    if (!share.waiting.delete(holder)) return;
    if (share.waiting.size === 0) this.#queue.delete(share);
    // Wake the connection now. Its socket is paused, and nothing else would resume it once it is removed from `waiting`.
    holder.onRoom();
  }

  #serveWaiting(): void {
    for (const share of this.#queue) if (!this.isThrottled(share)) this.#release(share);
    if (this.#reading !== undefined && !this.isThrottled(this.#reading)) this.#release(this.#reading);
    if (this.#reading?.favourite !== undefined) return;
    const [next] = this.#queue;
    this.#reading = undefined;
    if (next === undefined) return;
    const holder = next.favourite ?? (next.waiting.values().next().value as MemoryHolder);
    next.favourite = holder;
    this.#beginTurn(next, holder);
    next.waiting.delete(holder);
    this.#queue.delete(next);
    if (next.waiting.size > 0) this.#queue.add(next);
    holder.onRoom();
  }

  #beginTurn(share: MemoryShare, favourite: MemoryHolder): void {
    this.#reading = share;
    this.#turn = { mark: favourite.progressMark, ticks: 0 };
  }

  #release(share: MemoryShare): void {
    const holders = [...share.waiting];
    share.waiting.clear();
    share.favourite = undefined;
    this.#queue.delete(share);
    for (const holder of holders) holder.onRoom();
  }
}
