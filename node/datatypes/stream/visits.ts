/**
 * What a read or a claim does to its consumer. From VISIT_LEVEL on it follows Redis 7.2: every attempt creates the consumer
 * and is noted, and the time of its last new entry is kept apart. Below that level only a success counts, as in 0.2.0.
 */

import { NEVER_ACTIVE, type StreamGroup } from "./consumer-group.ts";

/** The feature level from which a consumer has all three of its times. */
export const VISIT_LEVEL = 3;

export interface Visit {
  readonly name: Buffer;
  readonly nowMs: number;
  /** The feature level of the log entry. */
  readonly level: number;
  /** `empty`: it got nothing. `served`: it got a reply that made nothing pending. `active`: entries became pending for it. */
  readonly outcome: "empty" | "served" | "active";
}

/** Creates or updates the consumer, and answers its number. An empty visit needs VISIT_LEVEL. */
export function noteVisit(group: StreamGroup, { name, nowMs, level, outcome }: Visit): number {
  if (level < VISIT_LEVEL) return group.seeConsumer(name, nowMs);
  const known = group.findConsumer(name);
  const seenMs = outcome === "empty" ? (known?.seenMs ?? nowMs) : nowMs;
  const activeMs = outcome === "active" ? nowMs : (known?.activeMs ?? NEVER_ACTIVE);
  return group.putConsumer(name, { seenMs, triedMs: nowMs, activeMs }, known);
}
