/** Filters the events of the time line, and computes the positions of their marks. */

import type { EventView, Severity } from "../../api/views.ts";
import type { Params } from "./route.ts";

const URGENCY: Readonly<Record<Severity, number>> = { info: 0, warning: 1, error: 2 };

/**
 * Returns the events that match the URL parameters `kind`, `table`, `node`, `q` (search words) and `level=problems`.
 * An empty parameter matches every event.
 * An event whose list of tables is truncated may concern any table, so it matches every `table` filter.
 */
export function filterEvents(events: readonly EventView[], { kind, table, node, level, q = "" }: Params): EventView[] {
  const words = q.toLowerCase().split(/\s+/);
  return events.filter(
    (event) =>
      (!kind || event.kind === kind) &&
      (!node || event.node === node) &&
      (!table || event.tables.includes(table) || event.tableCount > event.tables.length) &&
      (level !== "problems" || event.severity !== "info") &&
      words.every((word) => [event.text, event.node, ...event.tables].join(" ").toLowerCase().includes(word)),
  );
}

/** One mark on the time line. It stands for all events that are too close in time to be drawn apart. */
export interface EventMark {
  /** The mark's position on the time axis, from 0 at its start to 1 at its end. */
  readonly position: number;
  readonly count: number;
  /** The mark's most severe event. In a tie, the first in the list wins. */
  readonly event: EventView;
}

export function markEvents(
  events: readonly EventView[],
  { fromMs, untilMs, steps }: { fromMs: number; untilMs: number; steps: number },
): EventMark[] {
  const marks = new Map<number, EventMark>();
  for (const event of events) {
    const share = Math.min(Math.max((event.atMs - fromMs) / Math.max(1, untilMs - fromMs), 0), 1);
    const position = Math.round(share * steps) / steps;
    const earlier = marks.get(position);
    const shown = earlier && URGENCY[earlier.event.severity] >= URGENCY[event.severity] ? earlier.event : event;
    marks.set(position, { position, count: (earlier?.count ?? 0) + 1, event: shown });
  }
  return [...marks.values()];
}
