/**
 * Backpressure for a client that does not read its replies. Normally the node stops running the client's commands, and soon stops
 * reading its socket. But many clients send a whole pipeline before they read anything, and pausing those would deadlock.
 *
 * Invariants
 * 1. If a client's input buffer is full and the client reads no output, the node keeps reading from it while memory lasts.
 * 2. Such a client's commands run only while its buffered input is larger than its unsent output.
 *    The two buffers thus grow together. Their total is about twice the smaller of: all its commands, and all their replies.
 * 3. When memory runs out, `onDeadlock` is called. Client and node never wait for each other for long.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { Decoder } from "../../resp/decoder.ts";
import type { MemoryUse } from "./memory-use.ts";
import type { Output } from "./output.ts";
import { HIGH_WATER_BYTES } from "./output-limits.ts";

/** A client that accepts no output for this long counts as not reading. */
const POLL_MS = 50;
/** How long a client that is not reading may wait for memory before `onDeadlock`. Common clients time out a write after 5 s. */
const NO_ROOM_MS = 3_000;

/** The part of a connection that Backpressure uses. */
export interface Sender {
  /** Whether the client has sent input that the node has not read yet. */
  readonly isSending: boolean;
  /** Makes the connection try again to run commands and to read its socket. */
  goOn(): void;
  /** Called when the client keeps sending without reading, and the node has no memory left to buffer for it. */
  onDeadlock(): void;
}

interface BackpressureParts {
  readonly decoder: Decoder;
  readonly output: Output;
  readonly memory: MemoryUse;
}

export class Backpressure {
  readonly #sender: Sender;
  readonly #decoder: Decoder;
  readonly #output: Output;
  readonly #memory: MemoryUse;
  readonly #clock: Clock;
  /**
   * The value of `Output.sentBytes` when the client was found not to be reading.
   * The client counts as stuck until that value changes.
   */
  #stuckAtBytes = -1;
  #noRoomSinceMs: number | undefined;
  #timer: Timer | undefined;

  constructor(sender: Sender, { decoder, output, memory }: BackpressureParts, clock: Clock) {
    this.#sender = sender;
    this.#decoder = decoder;
    this.#output = output;
    this.#memory = memory;
    this.#clock = clock;
  }

  get isOutputFull(): boolean {
    const output = this.#output;
    return output.unsentBytes > HIGH_WATER_BYTES || (this.#memory.isFull && output.isDraining);
  }

  /**
   * Whether to run commands although the output buffer is full. This avoids a deadlock with a client that sends its whole
   * pipeline before it reads.
   */
  mustRun(): boolean {
    const keptBytes = Math.max(this.#memory.stalledInputBytes, this.#output.unsentBytes);
    return this.#decoder.bufferedBytes > keptBytes && this.#mayGrow();
  }

  /** Returns whether to stop reading from a client whose commands are waiting. */
  isInputFull(): boolean {
    const { bufferedBytes } = this.#decoder;
    if (bufferedBytes <= this.#memory.stalledInputBytes) return false;
    // With no unsent output, the commands are not waiting for the client to read, so pausing its input cannot deadlock.
    // `isOutputFull` would be the wrong test: once the output was full, commands wait until all of it is sent.
    if (this.#output.unsentBytes === 0) return true;
    if (bufferedBytes <= this.#output.unsentBytes && this.#mayGrow()) return false;
    const { sentBytes } = this.#output;
    this.#timer ??= this.#clock.after(POLL_MS, () => this.#poll(sentBytes));
    return true;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #poll(sentBytes: number): void {
    this.#timer = undefined;
    if (sentBytes === this.#output.sentBytes) this.#stuckAtBytes = sentBytes;
    else this.#noRoomSinceMs = undefined;
    this.#sender.goOn();
    const waitedMs = this.#noRoomSinceMs === undefined ? 0 : this.#clock.monotonicMs() - this.#noRoomSinceMs;
    if (waitedMs >= NO_ROOM_MS && this.#sender.isSending) this.#sender.onDeadlock();
  }

  #mayGrow(): boolean {
    if (this.#stuckAtBytes !== this.#output.sentBytes) {
      this.#noRoomSinceMs = undefined;
      return false;
    }
    const room = this.#memory.requestGrowth();
    if (room === "none") this.#noRoomSinceMs ??= this.#clock.monotonicMs();
    else if (room === "free") this.#noRoomSinceMs = undefined;
    return room === "free";
  }
}
