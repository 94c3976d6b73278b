/**
 * Whether this process has memory for large buffers beside all that it has, so that the kernel does not end it. What nobody refers to any more counts until it is
 * collected, so that is done first where there seems to be no room.
 */

import type { Clock } from "../base/clock.ts";

export interface BufferRoomDeps {
  /** Bytes of all buffers, garbage included. */
  readonly bufferBytes: () => number;
  /** Bytes of those that are counted elsewhere: the record cache. */
  readonly knownBytes: () => number;
  /** Bytes of the whole process that the kernel cannot take back. */
  readonly processBytes: () => number;
  readonly collect: () => void;
  readonly clock: Clock;
}

/** A collection takes tens of milliseconds, and what one could not free is in use: others have to be answered in between. */
const COLLECT_EVERY_MS = 250;

export interface RoomLimits {
  /** The limit for all buffers that are not known. */
  readonly bufferBytes: number;
  /** The limit for the whole process. */
  readonly processBytes: number;
}

export class BufferRoom {
  readonly #limits: RoomLimits;
  readonly #deps: BufferRoomDeps;
  #collectedMs = Number.NEGATIVE_INFINITY;

  constructor(limits: RoomLimits, deps: BufferRoomDeps) {
    this.#limits = limits;
    this.#deps = deps;
  }

  hasRoom(sizeBytes: number): boolean {
    if (this.#isWithin(sizeBytes)) return true;
    const { clock, collect } = this.#deps;
    if (clock.monotonicMs() - this.#collectedMs < COLLECT_EVERY_MS) return false;
    collect();
    this.#collectedMs = clock.monotonicMs();
    return this.#isWithin(sizeBytes);
  }

  #isWithin(sizeBytes: number): boolean {
    const { bufferBytes, knownBytes, processBytes } = this.#deps;
    return (
      bufferBytes() - knownBytes() + sizeBytes <= this.#limits.bufferBytes &&
      processBytes() + sizeBytes <= this.#limits.processBytes
    );
  }
}
