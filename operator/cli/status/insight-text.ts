/**
 * Formatting helpers for the statistics that the managers collect from the nodes, such as hot keys.
 * They quote key names, and say which nodes did not contribute. Pure.
 */

import type { MissingNode } from "../../../node/meta/api/insight-api.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";

const MISSING_TEXTS: Readonly<Record<MissingNode["reason"], string>> = {
  down: "is down",
  silent: "did not answer in time",
};

/**
 * Quotes a key so that it can be pasted into redis-cli. @param escaped the key,
 * already escaped except for quotes (node/base/text/escape-bytes.ts).
 */
export function quoteKey(escaped: string): string {
  return `"${escaped.replaceAll('"', '\\"')}"`;
}

/** Returns notes that say which nodes' figures are missing and why, without duplicates. */
export function describeMissing(missing: readonly MissingNode[]): string[] {
  const lines = missing.map(({ node, reason }) => `note: ${node} ${MISSING_TEXTS[reason]}, so its figures are missing`);
  return [...new Set(lines)];
}

/** Describes the slots of a cluster or a table. A manager that has not heard all nodes knows only a lower bound of the led ones. */
export function describeSlots({ slots, isSettling }: Pick<StatusReply, "slots" | "isSettling">): string {
  const led = `${slots.withLeader}/${slots.total} with a leader`;
  if (isSettling) return `≥${led}, the rest is not known yet`;
  return `${led}, ${slots.underReplicated} under-replicated, ${slots.lost} lost`;
}
