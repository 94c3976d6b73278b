/**
 * The memory of all clients together: what they sent and was not executed yet, what they were answered and have not taken, what they
 * queue in transactions. Beyond the limit those who hold something are not read and not served on until there is room; those who
 * hold nothing go on. Clients are closed only where `maxmemory-clients` says so, the largest first, as in Redis 7.
 *
 * Invariant: of those who wait for room one is read on all the same, else several commands that are half there would wait for each
 * other for ever. Where it sends nothing for a while the next one is.
 */

const ADMISSION_MS = 50;

/** A connection, as far as its memory is concerned. */
export interface MemoryHolder {
  readonly heldBytes: number;
  /** CLIENT NO-EVICT. */
  readonly isNoEvict: boolean;
  /** There is room, or it is its turn. */
  onRoom(): void;
  close(why: string): void;
}

/** How long the one that is read on may send nothing. To be multiplied by the calls of `tick`: seconds. */
const PATIENCE_TICKS = 3;

export class ClientMemory {
  usedBytes = 0;
  /** Beyond it clients wait. */
  readonly limitBytes: number;
  evictedCount = 0;
  /** The largest reply to one command, of late: what the next one may need. */
  largestReplyBytes = 0;
  /** The size of large replies since a command last found room. Replies that were sent take memory until they are collected. */
  uncheckedBytes = 0;
  readonly #holders = new Set<MemoryHolder>();
  readonly #waiting = new Set<MemoryHolder>();
  /** The one that is read on, and what it held at the last tick. */
  #favourite: MemoryHolder | undefined;
  #favouriteBytes = 0;
  #silentTicks = 0;
  /** Beyond it clients are closed; 0: never. */
  #evictionBytes = 0;
  #isEvicting = false;
  #admittedMs = Number.NEGATIVE_INFINITY;
  #admittedCount = 0;
  readonly #atTurnEnd: (run: () => void) => void;

  /** @param atTurnEnd calls back when no client is being served. */
  constructor(limitBytes: number, atTurnEnd: (run: () => void) => void) {
    this.limitBytes = limitBytes;
    this.#atTurnEnd = atTurnEnd;
  }

  get isFull(): boolean {
    return this.usedBytes > this.limitBytes;
  }

  /**
   * Commands that were admitted a moment ago, this one included: what they need (records that are read, replies) cannot be measured yet.
   */
  countAdmitted(nowMs: number): number {
    if (nowMs - this.#admittedMs > ADMISSION_MS) {
      this.#admittedMs = nowMs;
      this.#admittedCount = 0;
    }
    return ++this.#admittedCount;
  }

  /** What a client holds has changed. */
  note(holder: MemoryHolder, changeBytes: number): void {
    this.usedBytes += changeBytes;
    if (holder.heldBytes > 0) this.#holders.add(holder);
    else this.#leave(holder);
    if (changeBytes < 0 && this.#waiting.size > 0) this.#serveWaiting();
    this.#evictLater();
  }

  /** The parameter `maxmemory-clients`; 0 for no limit. */
  setEviction(evictionBytes: number): void {
    this.#evictionBytes = evictionBytes;
    this.#evictLater();
  }

  /** Whether the client has to wait: then `onRoom` is called later. */
  mustWait(holder: MemoryHolder): boolean {
    if (!this.isFull) return false;
    this.#favourite ??= holder;
    if (this.#favourite === holder) return false;
    this.#waiting.add(holder);
    return true;
  }

  /** To be called once a second. */
  tick(): void {
    this.largestReplyBytes /= 2;
    const favourite = this.#favourite;
    if (favourite === undefined) return;
    const hasMoved = favourite.heldBytes !== this.#favouriteBytes;
    this.#favouriteBytes = favourite.heldBytes;
    this.#silentTicks = hasMoved ? 0 : this.#silentTicks + 1;
    if (this.#silentTicks < PATIENCE_TICKS) return;
    this.#favourite = undefined;
    this.#silentTicks = 0;
    this.#serveWaiting();
  }

  #evictLater(): void {
    if (this.#evictionBytes === 0 || this.usedBytes <= this.#evictionBytes || this.#isEvicting) return;
    this.#isEvicting = true;
    this.#atTurnEnd(() => {
      this.#evict();
      this.#isEvicting = false;
    });
  }

  #evict(): void {
    const largestFirst = [...this.#holders]
      .filter(({ isNoEvict }) => !isNoEvict)
      .sort((a, b) => b.heldBytes - a.heldBytes);
    for (const holder of largestFirst) {
      if (this.usedBytes <= this.#evictionBytes) return;
      this.evictedCount++;
      holder.close("evicted: client buffers exceed maxmemory-clients");
    }
  }

  #leave(holder: MemoryHolder): void {
    this.#holders.delete(holder);
    this.#waiting.delete(holder);
    if (this.#favourite === holder) this.#favourite = undefined;
  }

  #serveWaiting(): void {
    for (const holder of [...this.#waiting]) {
      if (this.isFull && this.#favourite !== undefined) return;
      this.#waiting.delete(holder);
      if (this.isFull) this.#favourite = holder;
      holder.onRoom();
    }
  }
}
