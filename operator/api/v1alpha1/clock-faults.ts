/**
 * Which clocks are wrong and which slots are ahead of time, for the conditions, `pika status` and the console. Pure.
 * The messages contain no offset, so a condition that quotes them is written once.
 */

import { isOutvoted, MAX_CLOCK_OFFSET_MS, type SlotsAhead } from "../../../node/meta/clock-report.ts";
import type { NodeReply } from "../../../node/meta/manager-api.ts";

export type ClockReason = "ClockWrong" | "SlotTimeAhead";

export interface ClockFault {
  readonly reason: ClockReason;
  readonly nodes: readonly string[];
  readonly tables: readonly string[];
  readonly message: string;
  /** The present offsets, one line for each node or table. */
  readonly figures: readonly string[];
}

const MAX_NAMES = 5;

/** Wrong clocks come first. Nodes that are down are left out. */
export function findClockFaults(nodes: readonly NodeReply[]): ClockFault[] {
  const members = nodes.filter(({ state, isAlive }) => state !== "retired" && isAlive);
  const wrong = members.filter(({ load }) => load?.clock?.isWrong);
  const ahead = members.flatMap(({ load }) => load?.slotsAhead ?? []);
  return [...(wrong.length > 0 ? [describeClocks(wrong)] : []), ...(ahead.length > 0 ? [describeSlots(ahead)] : [])];
}

function describeClocks(nodes: readonly NodeReply[]): ClockFault {
  const names = nodes.map(({ name }) => name);
  const effect = nodes.some(({ load }) => isOutvoted(load?.clock))
    ? "such a node leads only the slots that no other replica can take"
    : "with fewer than three machines the cluster cannot tell which clock is right, so keys can expire early";
  const fault = `the clock of ${listSome(names)} is more than ${MAX_CLOCK_OFFSET_MS / 1000} s from the median of the machines`;
  const figures = nodes.map(({ name, load }) => {
    const { offsetMs = 0, machines } = load?.clock ?? {};
    return `${name}: ${toSeconds(offsetMs)} ${offsetMs < 0 ? "behind" : "ahead of"} the median of ${machines} machines`;
  });
  return { reason: "ClockWrong", nodes: names, tables: [], message: `${fault}: ${effect}. Check NTP there`, figures };
}

function describeSlots(reports: SlotsAhead): ClockFault {
  const byTable = [...Map.groupBy(reports, ({ table }) => table)].toSorted(([a], [b]) => (a < b ? -1 : 1));
  const slots = byTable.flatMap(([table, its]) =>
    its
      .flatMap((one) => one.slots)
      .toSorted((a, b) => a - b)
      .map((slot) => `${table}/${slot}`),
  );
  const count = reports.reduce((sum, one) => sum + one.count, 0);
  const message =
    `the time of ${count === 1 ? "slot" : "slots"} ${listSome(slots, count)} is ahead of the clock, because a leader's clock was ahead: ` +
    "until the clock has caught up, absolute expiries come early and relative ones take twice as long";
  const figures = byTable.map(([table, its]) => {
    const aheadMs = Math.max(...its.map((one) => one.aheadMs));
    return `${table}: up to ${toSeconds(aheadMs)} ahead, for about ${toSeconds(2 * aheadMs)} more`;
  });
  return { reason: "SlotTimeAhead", nodes: [], tables: byTable.map(([table]) => table), message, figures };
}

function listSome(names: readonly string[], count = names.length): string {
  const shown = names.slice(0, MAX_NAMES);
  return `${shown.join(", ")}${count > shown.length ? ` and ${count - shown.length} more` : ""}`;
}

function toSeconds(ms: number): string {
  return `${Math.round(Math.abs(ms) / 1000)} s`;
}
