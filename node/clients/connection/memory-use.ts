/**
 * One connection's part in the memory of all clients. It charges what the connection holds to its table, and says when the
 * connection must wait because that table holds too much.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import { replyLimit } from "../../resp/limits.ts";
import type { Access } from "../auth/access.ts";
import type { BufferUse } from "../client.ts";
import type { ClientMemory, MemoryOwner } from "./client-memory.ts";
import type { MemoryHolder, MemoryShare } from "./memory-share.ts";

/** What a client may hold however full the memory of all is: ordinary commands that come in two pieces. */
const FREE_BYTES = 16 * 1024;
/** Input that is kept for a connection whose command waits; then it is not read any more. */
const STALLED_INPUT_BYTES = 1024 * 1024;
/** The least room for what a command reads and answers, without which it waits. */
const LEAST_ROOM_BYTES = 1024 * 1024;
/** Commands of more bytes wait for room, too, whatever the others hold: while they are executed some three more copies are made. */
const LARGE_BYTES = 1024 * 1024;
const COPIES = 3;
/** These copy their value only once, page by page into the cache. */
const STORES_STRING = /^(set|setnx|p?setex)$/i;
/** Copies in memory of a large value that is read from the database and answered. */
const READ_COPIES = 3;
/** How long a command waits for room, and how often it looks. */
const ROOM_WAIT_MS = 5_000;
const ROOM_LOOK_MS = 50;
/** After so long a wait, a table within its share gets memory back from the others. */
const STARVING_MS = 500;
/** These run without room, so that clients can log in, and an administrator can find and close the clients that fill the memory. */
const WITHOUT_ROOM: ReadonlySet<string> = new Set([
  "auth",
  "client",
  "config",
  "hello",
  "info",
  "ping",
  "quit",
  "reset",
  "select",
]);

/** Replies above this size can make garbage faster than it is collected, so the room is looked at after every few MiB of them. */
const SIZEABLE_BYTES = 4096;
const CHECK_EVERY_BYTES = 4 * 1024 * 1024;

export function memoryOwnerOf(access: Access): MemoryOwner {
  if (access.isAdmin) return "admin";
  return (access.isAuthenticated ? access.table : access.seat.table)?.id ?? "anonymous";
}

/** The connection, as this sees it. */
export interface MemoryUser {
  readonly session: { readonly access: Access };
  readonly bufferUse: BufferUse;
  readonly lastActiveMs: number;
  /** What it holds now. */
  countBytes(): number;
  readonly isNoEvict: boolean;
  /** There is room to read on. */
  onRoom(): void;
  /** A command that waits for room is to be tried again. */
  wake(): void;
  close(why: string): void;
}

export class MemoryUse implements MemoryHolder {
  heldBytes = 0;
  share: MemoryShare;
  readonly #user: MemoryUser;
  readonly #memory: ClientMemory;
  readonly #clock: Clock;
  /** The size of the last reply. */
  #replyBytes = 0;
  /** When a command that waits for room is refused; 0 while none does. */
  #deadlineMs = 0;

  constructor(user: MemoryUser, deps: { readonly memory: ClientMemory; readonly clock: Clock }) {
    this.#user = user;
    this.#memory = deps.memory;
    this.#clock = deps.clock;
    this.share = deps.memory.shareOf("anonymous");
  }

  get isNoEvict(): boolean {
    return this.#user.isNoEvict;
  }

  get progressMark(): number {
    const { bufferUse, lastActiveMs } = this.#user;
    return lastActiveMs + bufferUse.inputBytes - bufferUse.outputBytes;
  }

  /** Whether the memory of clients is full, and the connection's table holds more than its share. */
  get isFull(): boolean {
    return this.#memory.isFull && this.#memory.isThrottled(this.#findShare());
  }

  /** Input behind a command that waits, beyond which the client is not read. */
  get stalledInputBytes(): number {
    return this.isFull ? FREE_BYTES : STALLED_INPUT_BYTES;
  }

  onRoom(): void {
    this.#user.onRoom();
  }

  close(why: string): void {
    this.#user.close(why);
  }

  /** Counts again, and moves the memory along if the connection has entered another table. */
  note(heldBytes = this.#user.countBytes()): void {
    const share = heldBytes === 0 ? this.share : this.#findShare();
    if (share !== this.share) {
      const wasWaiting = this.share.waiting.has(this);
      this.#hold(0);
      this.share = share;
      if (wasWaiting) this.onRoom();
    }
    this.#hold(heldBytes);
  }

  #findShare(): MemoryShare {
    return this.#memory.shareOf(memoryOwnerOf(this.#user.session.access));
  }

  #hold(heldBytes: number): void {
    const changeBytes = heldBytes - this.heldBytes;
    if (changeBytes === 0) return;
    this.heldBytes = heldBytes;
    this.#memory.note(this, changeBytes);
  }

  /** Whether the client is not to be read now; `onRoom` is called later. */
  mustWait(): boolean {
    return this.heldBytes > FREE_BYTES && this.#memory.mustWait(this);
  }

  /**
   * Whether a command is to be admitted first: a quick look for each command. Many small ones that came or are answered together need no
   * more room than one by one.
   * @param heldBytes of the buffer that it lies in.
   */
  wantsAdmission(argv: Argv, heldBytes: number): boolean {
    if (this.#replyBytes > SIZEABLE_BYTES && this.#memory.uncheckedBytes > CHECK_EVERY_BYTES) return true;
    return this.isFull || this.#replyBytes > LARGE_BYTES || (heldBytes > LARGE_BYTES && argv.sizeBytes() > LARGE_BYTES);
  }

  /** What one command of the client was answered: it may well ask for as much again. */
  noteReply(sizeBytes: number): void {
    this.#replyBytes = sizeBytes;
    if (sizeBytes <= SIZEABLE_BYTES) return;
    this.#memory.uncheckedBytes += sizeBytes;
    const share = this.#findShare();
    share.largestReplyBytes = Math.max(share.largestReplyBytes, sizeBytes);
  }

  /**
   * Whether a command may run. After `wait`, `wake` is called soon. `refuse` means that clients' buffers have filled this
   * node's memory for too long.
   */
  admit(argv: Argv): "run" | "wait" | "refuse" {
    const sizeBytes = argv.sizeBytes();
    const nowMs = this.#clock.monotonicMs();
    const share = this.#findShare();
    const replyBytes = Math.max(LEAST_ROOM_BYTES, READ_COPIES * share.largestReplyBytes);
    const neededBytes =
      this.#memory.headroomFor(share) +
      replyBytes * share.countAdmitted(nowMs) +
      (sizeBytes > LARGE_BYTES ? (STORES_STRING.test(argv.text(0)) ? 1 : COPIES) * sizeBytes : 0);
    const hasRoom = replyLimit.hasRoom(neededBytes);
    if (hasRoom) this.#memory.uncheckedBytes = 0;
    if (hasRoom || WITHOUT_ROOM.has(argv.text(0).toLowerCase())) {
      this.#deadlineMs = 0;
      return "run";
    }
    if (this.#deadlineMs === 0) this.#deadlineMs = nowMs + ROOM_WAIT_MS;
    if (nowMs >= this.#deadlineMs) {
      this.#deadlineMs = 0;
      return "refuse";
    }
    if (nowMs >= this.#deadlineMs - ROOM_WAIT_MS + STARVING_MS) this.#memory.noteStarving(share);
    this.#clock.after(ROOM_LOOK_MS, () => this.#user.wake());
    return "wait";
  }
}
