/**
 * Updates a consumer's timestamps after a read or a claim (a "visit"). From VISIT_LEVEL on, it follows Redis 7.2: every attempt
 * is recorded and creates the consumer, and the time of the last delivery is stored separately.
 * Below that level, only successful attempts count, as in version 0.2.0.
 */

import { NEVER_ACTIVE, type StreamGroup } from "./consumer-group.ts";

/** The feature level from which a consumer has all three of its times. */
export const VISIT_LEVEL = 3;

export interface Visit {
  readonly name: Buffer;
  readonly nowMs: number;
  /** The feature level of the log entry. */
  readonly level: number;
  /** What the consumer received. `empty`: nothing. `served`: a reply that made no entry pending. `active`: newly pending entries. */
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
