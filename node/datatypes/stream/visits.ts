/**
 * Updates a consumer's timestamps after it has tried to read or claim entries (a "visit").
 * - With the replay rule `consumerVisits`, as in Redis 7.2, even an attempt that returns nothing creates or updates the
 *   consumer. The time of the last delivery is stored separately.
 * - Without that rule, only successful attempts are recorded.
 */

import { hasReplayRule } from "../../meta/replay-rules.ts";
import { NEVER_ACTIVE, type StreamGroup } from "./consumer-group.ts";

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

/** Creates or updates the consumer, and returns its number. The outcome `empty` needs the rule `consumerVisits`. */
export function noteVisit(group: StreamGroup, { name, nowMs, level, outcome }: Visit): number {
  if (!hasReplayRule(level, "consumerVisits")) return group.seeConsumer(name, nowMs);
  const known = group.findConsumer(name);
  const seenMs = outcome === "empty" ? (known?.seenMs ?? nowMs) : nowMs;
  const activeMs = outcome === "active" ? nowMs : (known?.activeMs ?? NEVER_ACTIVE);
  return group.putConsumer(name, { seenMs, triedMs: nowMs, activeMs }, known);
}
