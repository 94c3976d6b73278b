/**
 * Frees the buffers that a burst leaves behind, such as a 100 MB value or KEYS on a million keys.
 * Only a garbage collection frees them, and V8 starts none on an idle node.
 * Once a second, the total size of buffers is compared with the size known to be in use.
 * A large excess in two consecutive checks starts a collection, at most every ten seconds.
 */

import { measureMemory } from "node:vm";
import { type Clock, every, type Timer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import { quietly } from "../base/process/quietly.ts";

const POLL_MS = 1000;
/**
 * The most buffer memory outside the cache that is tolerated without a collection.
 * It covers socket input, replies and encoded pages.
 */
const MAX_GARBAGE_BYTES = 64 * 1024 * 1024;
/**
 * The number of checks to skip after a garbage collection. The buffers that survived it are in use, so collecting again soon
 * would not help.
 */
const PAUSE_POLLS = 10;

export interface GarbageWatchDeps {
  readonly clock: Clock;
  /** Bytes of all buffers. */
  readonly bufferBytes: () => number;
  /** Returns the size of the buffers that are known not to be garbage, namely the record cache. */
  readonly knownBytes: () => number;
  readonly collect: () => void;
  /** A collection starts when buffers exceed `knownBytes` by this much. The default and maximum is 64 MiB. */
  readonly garbageBytes?: number;
}

export class GarbageWatch implements Service {
  readonly #deps: GarbageWatchDeps;
  #timer: Timer | undefined;
  #wasMuch = false;
  #pausePolls = 0;

  constructor(deps: GarbageWatchDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    this.#timer = every(this.#deps.clock, POLL_MS, () => this.#poll());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
  }

  #poll(): void {
    if (this.#pausePolls > 0) {
      this.#pausePolls--;
      return;
    }
    const { bufferBytes, knownBytes, collect, garbageBytes = MAX_GARBAGE_BYTES } = this.#deps;
    const isMuch = bufferBytes() - knownBytes() > Math.min(MAX_GARBAGE_BYTES, garbageBytes);
    if (isMuch && this.#wasMuch) {
      collect();
      this.#pausePolls = PAUSE_POLLS;
    }
    this.#wasMuch = isMuch && !this.#wasMuch;
  }
}

/**
 * Starts an incremental full collection, which runs in steps of a few milliseconds.
 * An eager memory measurement is the only way that Node offers to start one.
 */
export function collectInSteps(): Promise<unknown> {
  return quietly(() => measureMemory({ execution: "eager" })).catch(() => undefined);
}
