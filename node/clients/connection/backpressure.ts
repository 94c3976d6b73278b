/**
 * What happens while a client's replies are unread. Its commands wait, and it is read only a little further, so a slow reader
 * slows only itself. But many clients send a whole pipeline before they read anything, and would wait for the node for ever.
 *
 * Invariants
 * 1. A client whose input is full, and that takes none of its output, is read on while there is memory.
 * 2. Its commands are kept unexecuted up to the size of its output, and run beyond that. Whether its commands or its replies
 *    are larger, it thus holds about twice the smaller of the two.
 * 3. When there is no memory to go on, the connection is notified. Both sides never wait for each other for long.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { Decoder } from "../../resp/decoder.ts";
import type { MemoryUse } from "./memory-use.ts";
import type { Output } from "./output.ts";
import { HIGH_WATER_BYTES } from "./output-limits.ts";

/** A client that takes no output for so long is not reading. */
const POLL_MS = 50;
/** How long it may wait for memory. Common clients give up a write after 5 s. */
const NO_ROOM_MS = 3_000;

/** The connection, as this sees it. */
export interface Sender {
  /** Whether the client has sent more than the node has taken. */
  readonly isSending: boolean;
  /** Its commands may run, or its socket may be read, again. */
  goOn(): void;
  /** The client sends and does not read, and the node can hold no more for it. */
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
  /** How much output the client had taken when it was found not to be reading. */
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

  /** Whether commands are to run although the output is full. */
  mustRun(): boolean {
    const keptBytes = Math.max(this.#memory.stalledInputBytes, this.#output.unsentBytes);
    return this.#decoder.bufferedBytes > keptBytes && this.#mayGrow();
  }

  /** Whether a client whose commands wait is not to be read. */
  isInputFull(): boolean {
    const { bufferedBytes } = this.#decoder;
    if (bufferedBytes <= this.#memory.stalledInputBytes) return false;
    // Output that was full may have shrunk since. Its commands still wait until all of it is sent.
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
    const room = this.#memory.roomToGrow();
    if (room === "none") this.#noRoomSinceMs ??= this.#clock.monotonicMs();
    else if (room === "free") this.#noRoomSinceMs = undefined;
    return room === "free";
  }
}
