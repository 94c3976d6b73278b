/** Events in a list, under a heading for each day. */

import type { EventView } from "../../api/views.ts";
import { formatClock, formatDay, formatSpan, formatUntil, formatWhole } from "../core/format.ts";
import { tableLink } from "../core/route.ts";
import { Prose } from "../parts/elements.tsx";
import { Icon } from "../parts/icon.tsx";
import { NodeLink } from "../parts/node-link.tsx";

export const KINDS: Readonly<Record<EventView["kind"], readonly [one: string, many: string]>> = {
  failover: ["Failover", "Failovers"],
  handOver: ["Hand-over", "Hand-overs"],
  election: ["Election", "Elections"],
  move: ["Move", "Moves"],
  backup: ["Backup", "Backups"],
  node: ["Node", "Nodes"],
  table: ["Table", "Tables"],
  other: ["Other", "Other"],
};
const LINKED_TABLES = 3;

export function EventList({ events, nowMs }: { events: readonly EventView[]; nowMs: number }) {
  return (
    <>
      {[...Map.groupBy(events, ({ atMs }) => formatDay(atMs))].map(([day, ofDay]) => (
        <div key={day}>
          <h3 class="day">{day}</h3>
          <ol class="events">
            {ofDay.map((event) => (
              <EventRow key={event.id} event={event} nowMs={nowMs} />
            ))}
          </ol>
        </div>
      ))}
    </>
  );
}

function EventRow({ event, nowMs }: { event: EventView; nowMs: number }) {
  const until = formatUntil(event);
  return (
    <li class={`level-${event.severity}`}>
      <time class="muted" dateTime={new Date(event.atMs).toISOString()}>
        {formatClock(event.atMs)}
      </time>
      <span class="knot">
        <Icon name={event.severity} />
        <span class="unseen">{event.severity}</span>
      </span>
      <span class="strong">{KINDS[event.kind][0]}</span>
      <p>
        <Prose text={event.text} /> {until !== null && <span class="muted">until {until} </span>}
        {event.node !== null && <NodeLink name={event.node} isChip />}
        {event.tables.slice(0, LINKED_TABLES).map((table) => (
          <a key={table} class="chip" href={tableLink(table)} title={table}>
            {table}
          </a>
        ))}
        {event.tableCount > LINKED_TABLES && <span class="chip">+{formatWhole(event.tableCount - LINKED_TABLES)}</span>}
      </p>
      <span class="muted number wide-only">{formatSpan(nowMs - event.atMs)} ago</span>
    </li>
  );
}
