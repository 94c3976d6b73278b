/**
 * Memory accounting for one connection. It charges the connection's buffers to its table, and decides when the connection must
 * wait because that table uses too much memory.
 */

import type { Access } from "../auth/access.ts";
import type { BufferUse } from "../client.ts";
import type { ClientMemory, MemoryOwner } from "./client-memory.ts";
import type { MemoryHolder, MemoryShare } from "./memory-share.ts";

/** A client may hold this much even when the client memory is full. It covers an ordinary command that arrives in two pieces. */
const FREE_BYTES = 16 * 1024;
/** How much input is buffered behind a waiting command before the socket is paused. */
const STALLED_INPUT_BYTES = 1024 * 1024;
/** A throttled connection that may still buffer more rechecks the process's free memory each time its buffers change by this much. */
const GROWTH_STEP_BYTES = 1024 * 1024;

export function memoryOwnerOf(access: Access): MemoryOwner {
  if (access.isAdmin) return "admin";
  return (access.isAuthenticated ? access.table : access.seat.table)?.id ?? "anonymous";
}

/** The part of a connection that MemoryUse uses. */
export interface MemoryUser {
  readonly session: { readonly access: Access };
  readonly bufferUse: BufferUse;
  readonly lastActiveMs: number;
  /** Returns the memory that the connection holds now. */
  countBytes(): number;
  readonly isNoEvict: boolean;
  readonly awaits: MemoryHolder["awaits"];
  /** Called when the throttled connection may be read again. */
  onRoom(): void;
  close(why: string): void;
}

export class MemoryUse implements MemoryHolder {
  heldBytes = 0;
  share: MemoryShare;
  readonly #user: MemoryUser;
  readonly #memory: ClientMemory;
  /** The value of `heldBytes` when `requestGrowth` last found free process memory. */
  #grantedBytes = 0;

  constructor(user: MemoryUser, memory: ClientMemory) {
    this.#user = user;
    this.#memory = memory;
    this.share = memory.shareOf("anonymous");
  }

  get isNoEvict(): boolean {
    return this.#user.isNoEvict;
  }

  get awaits(): MemoryHolder["awaits"] {
    return this.#user.awaits;
  }

  get progressMark(): number {
    const { bufferUse, lastActiveMs } = this.#user;
    return lastActiveMs + bufferUse.inputBytes - bufferUse.outputBytes;
  }

  /** Whether the memory of clients is full, and the connection's table holds more than its share. */
  get isFull(): boolean {
    return this.#memory.isFull && this.#memory.isThrottled(this.findShare());
  }

  /** How much input may be buffered behind a waiting command before the socket is paused. */
  get stalledInputBytes(): number {
    return this.isFull ? FREE_BYTES : STALLED_INPUT_BYTES;
  }

  onRoom(): void {
    this.#user.onRoom();
  }

  close(why: string): void {
    this.#user.close(why);
  }

  /** Updates the connection's memory charge. If the connection has switched tables, the charge moves to the new table. */
  note(heldBytes = this.#user.countBytes()): void {
    const share = heldBytes === 0 ? this.share : this.findShare();
    if (share !== this.share) {
      this.#hold(0);
      this.share = share;
    }
    this.#hold(heldBytes);
  }

  /** The share of the table that the connection is in now. */
  findShare(): MemoryShare {
    return this.#memory.shareOf(memoryOwnerOf(this.#user.session.access));
  }

  #hold(heldBytes: number): void {
    const changeBytes = heldBytes - this.heldBytes;
    if (changeBytes === 0) return;
    this.heldBytes = heldBytes;
    this.#memory.note(this, changeBytes);
  }

  /** Returns whether the client is throttled and must not be read now. If so, `onRoom` is called later. */
  mustWait(): boolean {
    return this.heldBytes > FREE_BYTES && this.#memory.mustWait(this);
  }

  /**
   * Decides whether the node may buffer more for a client that is not reading its replies.
   * - "free": it may.
   * - "later": the client's table is throttled. Only one throttled client may grow at a time, and another one is doing so.
   * - "none": the client has not logged in, or it is throttled and would leave too little process memory for other clients.
   */
  requestGrowth(): "free" | "later" | "none" {
    if (!this.#user.session.access.isAuthenticated) return "none";
    if (!this.isFull) return "free";
    if (this.mustWait()) return "later";
    if (Math.abs(this.#grantedBytes - this.heldBytes) < GROWTH_STEP_BYTES && this.#grantedBytes > 0) return "free";
    if (!this.#memory.working.tryMakeRoom(this.#memory.limitBytes / 2)) return "none";
    this.#grantedBytes = this.heldBytes;
    return "free";
  }
}
