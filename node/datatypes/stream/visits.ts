/**
 * Updates a consumer's timestamps after it has tried to read or claim entries (a "visit").
 * - From feature level VISIT_LEVEL on, as in Redis 7.2, even an attempt that returns nothing creates or updates the consumer.
 *   The time of the last delivery is stored separately.
 * - Below that level, as in release 0.2.0, only successful attempts are recorded.
 */

import { NEVER_ACTIVE, type StreamGroup } from "./consumer-group.ts";

/** The feature level from which a consumer stores `seenMs`, `triedMs` and `activeMs` separately. */
export const VISIT_LEVEL = 3;

export interface Visit {
  readonly name: Buffer;
  readonly nowMs: number;
  /** The feature level of the log entry. */
  readonly level: number;
  /**
   * What the consumer received:
   * - `empty`: nothing.
   * - `served`: a reply, but no entry was added to its pending list.
   * - `active`: entries that were added to its pending list.
   */
  readonly outcome: "empty" | "served" | "active";
}

/** Creates or updates the consumer, and returns its number. The outcome `empty` is allowed only from VISIT_LEVEL on. */
export function noteVisit(group: StreamGroup, { name, nowMs, level, outcome }: Visit): number {
  if (level < VISIT_LEVEL) return group.seeConsumer(name, nowMs);
  const known = group.findConsumer(name);
  const seenMs = outcome === "empty" ? (known?.seenMs ?? nowMs) : nowMs;
  const activeMs = outcome === "active" ? nowMs : (known?.activeMs ?? NEVER_ACTIVE);
  return group.putConsumer(name, { seenMs, triedMs: nowMs, activeMs }, known);
}
