/** Which events the time line shows, and where. */

import type { EventView, Severity } from "../../api/views.ts";
import type { Params } from "./route.ts";

const URGENCY: Readonly<Record<Severity, number>> = { info: 0, warning: 1, error: 2 };

/**
 * The parameters are `kind`, `table`, `node`, `q` for words of the text, and `level=problems`. An empty one keeps all.
 * An event that names only some of its tables may concern any table, so each table's filter keeps it.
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

/** Events that are too close in time to be drawn apart. */
export interface EventMark {
  /** From 0 at `fromMs` to 1 at `untilMs`. */
  readonly position: number;
  readonly count: number;
  /** The most severe one, and of those the first in the list. */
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
