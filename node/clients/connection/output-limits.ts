/**
 * Limits on a connection's unsent output. Unlike in Redis, normal clients have limits too. Backpressure first pauses a slow
 * reader's commands (backpressure.ts). These limits close a connection whose output still does not drain.
 */

import type { Clock } from "../../base/clock.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";

export interface OutputLimits {
  /** A client with more unsent output than this is closed at once. 0 means no limit. */
  readonly hardBytes: number;
  /** A client whose output stays above this for `softSeconds` is closed. 0 means no limit. */
  readonly softBytes: number;
  readonly softSeconds: number;
}

/** The limits for normal clients. They allow a reply with a value of the maximum size, if it drains within a minute. */
export const DEFAULT_OUTPUT_LIMITS: OutputLimits = {
  hardBytes: 1024 * 1024 * 1024,
  softBytes: 256 * 1024 * 1024,
  softSeconds: 60,
};

/** The limits for connections with subscriptions, as in Redis. Publishers are not slowed down for them. */
export const DEFAULT_PUBSUB_LIMITS: OutputLimits = {
  hardBytes: 32 * 1024 * 1024,
  softBytes: 8 * 1024 * 1024,
  softSeconds: 60,
};

/**
 * The limits for subscribers while memory is short. Publishers are never slowed, so subscribers that do not read could otherwise
 * exhaust the node's memory.
 */
const SHORT_PUBSUB_LIMITS: OutputLimits = { hardBytes: 64 * 1024, softBytes: 0, softSeconds: 0 };
/** With less free memory than this, the subscribers of a throttled table get SHORT_PUBSUB_LIMITS. */
const PUBSUB_ROOM_BYTES = 8 * 1024 * 1024;

/**
 * Returns a subscriber's output limits: normally `limits`,
 * but SHORT_PUBSUB_LIMITS if its table is throttled and the process is short of memory.
 * Both are checked because throttling overestimates memory use: a message is stored once, but counted for each subscriber.
 * @param isThrottled Whether client buffers are over their limit and the subscriber's table holds more than its share.
 */
export function limitSubscribers(limits: OutputLimits, isThrottled: boolean, memory: WorkingMemory): OutputLimits {
  return isThrottled && !memory.tryMakeRoom(PUBSUB_ROOM_BYTES) ? SHORT_PUBSUB_LIMITS : limits;
}

/** A connection's commands wait while its unsent output exceeds this size, so that a slow reader slows only itself. */
export const HIGH_WATER_BYTES = 1024 * 1024;

export const OVER_HARD_LIMIT = "output buffer beyond its hard limit";
/**
 * A reply below this size is built in full, even if it exceeds the client's hard output limit.
 * Building it is cheap, and the kernel may accept so much at once that the rest is within the limit.
 */
const MIN_STOPPED_BYTES = 4 * 1024 * 1024;

/** Returns the size at which the building of one reply is aborted. Returns Infinity if only the node's memory limits it. */
export function replyCutoffBytes({ hardBytes }: OutputLimits, maxReplyBytes: number): number {
  return hardBytes === 0 || hardBytes >= maxReplyBytes
    ? Number.POSITIVE_INFINITY
    : Math.max(hardBytes, MIN_STOPPED_BYTES);
}

/** Watches one connection against the limits. */
export class OutputGuard {
  #softSinceMs = -1;

  /** Returns the reason to close the client, or undefined. Reads the clock only above the soft limit. */
  check(unsentBytes: number, limits: OutputLimits, clock: Pick<Clock, "monotonicMs">): string | undefined {
    if (limits.hardBytes > 0 && unsentBytes > limits.hardBytes) return OVER_HARD_LIMIT;
    if (limits.softBytes === 0 || unsentBytes <= limits.softBytes) {
      this.#softSinceMs = -1;
      return undefined;
    }
    const nowMs = clock.monotonicMs();
    if (this.#softSinceMs < 0) this.#softSinceMs = nowMs;
    const isLong = nowMs - this.#softSinceMs >= 1000 * limits.softSeconds;
    return isLong ? "output buffer beyond its soft limit for too long" : undefined;
  }
}
