/** One table's share of a node's client memory. client-memory.ts keeps it up to date. */

const ADMISSION_MS = 50;

/** The view of a connection that memory accounting needs. */
export interface MemoryHolder {
  readonly heldBytes: number;
  /** The share that the connection is charged to. It changes only while `heldBytes` is 0. */
  readonly share: MemoryShare;
  /** Whether CLIENT NO-EVICT is on. */
  readonly isNoEvict: boolean;
  /** A number that changes when the client sends or reads anything. */
  readonly progressMark: number;
  /**
   * What the client is waiting for, if anything.
   * - "node": a reply is pending, or the node has paused the socket of this logged-in client.
   * - "data": the client is in a blocking command.
   */
  readonly awaits: "node" | "data" | undefined;
  /** Called when the throttled connection may be read again. */
  onRoom(): void;
  close(why: string): void;
}

export class MemoryShare {
  usedBytes = 0;
  /** The size of the table's largest recent reply. It estimates the memory that the next command may need. */
  largestReplyBytes = 0;
  /** The connections that are not read until there is room, the longest waiting first. */
  readonly waiting = new Set<MemoryHolder>();
  /** The one connection of a throttled table that is still read. Throttled tables take turns to have this connection read. */
  favourite: MemoryHolder | undefined = undefined;
  /** The memory promised to this table's large commands that are still arriving. It is held until they are executed. */
  promisedBytes = 0;
  /** The waiting large command that is first in line for free memory. It loses its place at `untilMs` unless it polls again. */
  first: { readonly waiter: object; readonly untilMs: number } | undefined = undefined;
  /** When a large or waiting command of this table last got memory, in monotonic ms. */
  servedMs = Number.NEGATIVE_INFINITY;
  /** The `favourite` connection and its memory use at the last call of `countSilentTicks`, to detect whether it makes progress. */
  #seen: { readonly holder: MemoryHolder; readonly heldBytes: number; silentTicks: number } | undefined;
  #admittedMs = Number.NEGATIVE_INFINITY;
  #admittedCount = 0;

  /**
   * Returns how many of the table's commands passed the memory check in the current window of ADMISSION_MS.
   * The caller must allow for them, because they may not have allocated their memory yet.
   */
  countAdmitted(nowMs: number): number {
    if (nowMs - this.#admittedMs > ADMISSION_MS) {
      this.#admittedMs = nowMs;
      this.#admittedCount = 0;
    }
    return this.#admittedCount;
  }

  noteAdmitted(): void {
    this.#admittedCount++;
  }

  /** Counts a tick, and returns for how many ticks the favourite's memory has not changed. */
  countSilentTicks(): number {
    const { favourite: holder } = this;
    const seen = this.#seen;
    if (seen !== undefined && seen.holder === holder && seen.heldBytes === holder.heldBytes) return ++seen.silentTicks;
    this.#seen = holder && { holder, heldBytes: holder.heldBytes, silentTicks: 0 };
    return 0;
  }
}
