/**
 * Memory admission control for one connection. It checks the process's free memory at two points: before reading a large command
 * from the socket, and before running a command that may need much memory. An "upload" is a large command that is still arriving.
 *
 * Invariants
 * 1. Memory for an upload and its later copies is reserved ("promised") up front. Another upload of the same table starts only if
 *    it fits on top of that. So commands that have started to arrive never wait for each other.
 * 2. A waiting command is refused once no command of its table has got memory for ROOM_WAIT_MS, or after MAX_WAIT_MS in total.
 * 3. New uploads do not overtake a waiting large command of the same table.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { NO_MEMORY } from "../../calls/replies/refusals.ts";
import type { Decoder } from "../../resp/decoder.ts";
import type { ClientMemory } from "./client-memory.ts";
import type { MemoryShare } from "./memory-share.ts";
import type { MemoryUse } from "./memory-use.ts";

/** The minimum free memory that a command needs for the data that it reads and for its reply. */
const LEAST_ROOM_BYTES = 1024 * 1024;
/**
 * Free memory is always checked for a command above LARGE_BYTES, even if clients hold little memory.
 * Executing it makes about COPIES more copies of it.
 */
const LARGE_BYTES = 1024 * 1024;
const COPIES = 2.5;
/** The commands that copy their value only once, page by page into the cache. */
const STORES_STRING = /^(set|setnx|p?setex)$/i;
/** How many copies of a large value are in memory while it is read from the database and sent. */
const READ_COPIES = 3;
/**
 * `admit` sets aside at most this fraction of the available memory for expected replies.
 * An underestimate is safe, because a large reply checks for memory again while it is built.
 */
const GUESSED_PART = 1 / 8;
/**
 * A command that waits for memory retries every ROOM_POLL_MS. It is refused once no command of its table has got memory for
 * ROOM_WAIT_MS, or after MAX_WAIT_MS in total.
 */
const ROOM_WAIT_MS = 5_000;
const MAX_WAIT_MS = 60_000;
const ROOM_POLL_MS = 50;
/** Once a command has waited this long for memory, stalled clients may be closed to free some. */
const STARVING_MS = 500;
/**
 * The commands that run even without free memory. Clients must be able to log in, and an administrator must be able to find and
 * close the clients that fill the memory.
 */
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

/**
 * Replies above this size can create garbage faster than it is collected.
 * Free memory is therefore checked after every CHECK_EVERY_BYTES of such replies.
 */
const SIZEABLE_BYTES = 4096;
const CHECK_EVERY_BYTES = 4 * 1024 * 1024;

/**
 * The result of admission. After `wait`, a timer makes the connection retry.
 * `refuse` means that the command has waited too long for memory.
 */
type Admitted = "run" | "wait" | "refuse";

/** The part of a connection that Admission uses. */
export interface Applicant {
  readonly lastActiveMs: number;
  /** Dispatches again the command that is waiting for memory. */
  wake(): void;
  /** Retries the admission of an upload that is waiting for memory. */
  onRoom(): void;
}

export class Admission {
  readonly #applicant: Applicant;
  readonly #use: MemoryUse;
  readonly #memory: ClientMemory;
  readonly #clock: Clock;
  /** The size of the last reply. */
  #replyBytes = 0;
  /**
   * After a successful memory check, the following small commands skip the check.
   * This lasts until the time `#creditEndMs`, or until their replies add up to `#creditBytes`.
   */
  #creditEndMs = 0;
  #creditBytes = 0;
  #waitingSinceMs: number | undefined;
  #timer: Timer | undefined;
  #promise: { readonly share: MemoryShare; readonly sizeBytes: number; arrivedBytes: number } | undefined;

  constructor(applicant: Applicant, use: MemoryUse, deps: { readonly memory: ClientMemory; readonly clock: Clock }) {
    this.#applicant = applicant;
    this.#use = use;
    this.#memory = deps.memory;
    this.#clock = deps.clock;
  }

  /**
   * Returns whether a command needs the memory check in `admit` before it runs.
   * This is called for every command, so it must be cheap.
   * A large input buffer alone is no reason: a pipeline of small commands needs no more memory than each command does by itself.
   * @param heldBytes The size of the input buffer that contains the command.
   */
  isNeeded(argv: Argv, heldBytes: number): boolean {
    if (this.#replyBytes > SIZEABLE_BYTES && this.#memory.uncheckedBytes > CHECK_EVERY_BYTES) return true;
    if (this.#replyBytes > LARGE_BYTES || (heldBytes > LARGE_BYTES && argv.sizeBytes() > LARGE_BYTES)) return true;
    if (!this.#use.isFull) return false;
    this.#creditBytes -= this.#replyBytes;
    return this.#creditBytes <= 0 || this.#applicant.lastActiveMs > this.#creditEndMs;
  }

  /** Records the size of a reply, as an estimate for the client's next reply. */
  noteReply(sizeBytes: number): void {
    this.#replyBytes = sizeBytes;
    if (sizeBytes <= SIZEABLE_BYTES) return;
    this.#memory.uncheckedBytes += sizeBytes;
    const share = this.#use.findShare();
    share.largestReplyBytes = Math.max(share.largestReplyBytes, sizeBytes);
  }

  /** Decides from the free memory whether a command runs, waits or is refused. */
  admit(argv: Argv): Admitted {
    const sizeBytes = argv.sizeBytes();
    const isLarge = sizeBytes > LARGE_BYTES;
    const nowMs = this.#clock.monotonicMs();
    const share = this.#use.findShare();
    const replyBytes = Math.max(LEAST_ROOM_BYTES, READ_COPIES * share.largestReplyBytes);
    const guessedBytes = Math.min(
      replyBytes * (share.countAdmitted(nowMs) + 1),
      GUESSED_PART * this.#memory.working.capacityBytes,
    );
    const neededBytes = this.#memory.headroomFor(share) + guessedBytes + (isLarge ? copiesOf(argv) * sizeBytes : 0);
    const hasRoom = this.#memory.working.tryMakeRoom(neededBytes);
    if (hasRoom) {
      this.#memory.uncheckedBytes = 0;
      this.#creditBytes = LEAST_ROOM_BYTES;
      this.#creditEndMs = nowMs + ROOM_POLL_MS;
      share.noteAdmitted();
      if (isLarge || this.#waitingSinceMs !== undefined) share.servedMs = nowMs;
    }
    const mayRun = hasRoom || WITHOUT_ROOM.has(argv.text(0).toLowerCase());
    if (mayRun || this.#noteWait(share, nowMs)) {
      this.release();
      return mayRun ? "run" : "refuse";
    }
    if (isLarge) share.first = { waiter: this, untilMs: nowMs + 2 * ROOM_POLL_MS };
    return this.#wait(() => this.#applicant.wake());
  }

  /**
   * Returns whether the rest of the decoder's current command may be read.
   * A large command first reserves all its memory, and is then read to its end.
   */
  admitInput(decoder: Decoder): boolean {
    const { wantedBytes } = decoder;
    if (wantedBytes === 0 && decoder.isReserved) return true;
    if (this.#use.mustWait()) {
      // Time spent throttled does not count towards the timeout of the wait for free memory.
      this.#waitingSinceMs = undefined;
      return false;
    }
    if (wantedBytes === 0) return true;
    const verdict = this.#admitUpload(decoder.argv, wantedBytes);
    if (verdict === "wait") return false;
    if (verdict === "run") decoder.reserve();
    else decoder.refuse(NO_MEMORY);
    this.#use.note();
    // The reservation may have just made this table throttled, and only one throttled connection is still read.
    // Calling `mustWait` makes this connection that one, if none has been chosen yet.
    this.#use.mustWait();
    return true;
  }

  /** Decides whether to read the rest of a command of `sizeBytes`. `argv` holds the arguments that have arrived so far. */
  #admitUpload(argv: Argv, sizeBytes: number): Admitted {
    if (sizeBytes <= LARGE_BYTES) return "run";
    this.#withdrawPromise();
    const nowMs = this.#clock.monotonicMs();
    const share = this.#use.findShare();
    const wholeBytes = (1 + copiesOf(argv)) * sizeBytes;
    const isBehind = share.first !== undefined && share.first.waiter !== this && nowMs < share.first.untilMs;
    if (share.promisedBytes > 0) share.servedMs = nowMs;
    const isOverdue = this.#noteWait(share, nowMs);
    // If the table has no other large command arriving, require room only for the input itself, because `sizeBytes` may be an
    // estimate. `admit` checks the room for its copies once it has arrived.
    const neededBytes = share.promisedBytes === 0 || isOverdue ? sizeBytes : share.promisedBytes + wholeBytes;
    if ((!isBehind || isOverdue) && this.#memory.working.tryMakeRoom(this.#memory.headroomFor(share) + neededBytes)) {
      this.release();
      this.#promise = { share, sizeBytes: wholeBytes, arrivedBytes: -1 };
      share.promisedBytes += wholeBytes;
      return "run";
    }
    if (isOverdue) {
      this.release();
      return "refuse";
    }
    if (!isBehind) share.first = { waiter: this, untilMs: nowMs + 2 * ROOM_POLL_MS };
    return this.#wait(() => this.#applicant.onRoom());
  }

  /**
   * Must be called about once a second. Withdraws the memory promised to an upload that has made no progress, so that it does not
   * block other uploads.
   */
  sweep(arrivedBytes: number): void {
    const promise = this.#promise;
    if (promise?.arrivedBytes === arrivedBytes) this.#withdrawPromise();
    else if (promise !== undefined) promise.arrivedBytes = arrivedBytes;
  }

  /** Ends the current command's wait for memory, and withdraws any memory promised to it. */
  release(): void {
    this.#withdrawPromise();
    this.#waitingSinceMs = undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
    const { share } = this.#use;
    if (share.first?.waiter === this) share.first = undefined;
  }

  #withdrawPromise(): void {
    if (this.#promise !== undefined) this.#promise.share.promisedBytes -= this.#promise.sizeBytes;
    this.#promise = undefined;
  }

  /** Records that the command waits for memory, and returns whether it has waited too long. */
  #noteWait(share: MemoryShare, nowMs: number): boolean {
    this.#waitingSinceMs ??= nowMs;
    const waitedMs = nowMs - this.#waitingSinceMs;
    if (waitedMs >= STARVING_MS) this.#memory.noteStarving(share);
    return waitedMs >= MAX_WAIT_MS || Math.min(waitedMs, nowMs - share.servedMs) >= ROOM_WAIT_MS;
  }

  #wait(retry: () => void): "wait" {
    this.#timer?.cancel();
    this.#timer = this.#clock.after(ROOM_POLL_MS, retry);
    return "wait";
  }
}

function copiesOf(argv: Argv): number {
  return argv.count > 0 && argv.lengthOf(0) <= "psetex".length && STORES_STRING.test(argv.text(0)) ? 1 : COPIES;
}
