/** Failovers, elections, moves and backups on one time line. The filters are in the address. */

import type { EventsView, EventView } from "../../api/views.ts";
import { filterEvents, markEvents } from "../core/event-filter.ts";
import { countOf, formatClock, formatDay, formatMoment, formatSpan, formatWhole } from "../core/format.ts";
import { tableLink } from "../core/route.ts";
import { Card, Empty, Prose, Search, Segments } from "../parts/elements.tsx";
import { Icon } from "../parts/icon.tsx";
import { usePages } from "../parts/pages.tsx";
import { route, setParams } from "../state/location.ts";

const KINDS: Readonly<Record<EventView["kind"], readonly [one: string, many: string]>> = {
  failover: ["Failover", "Failovers"],
  election: ["Election", "Elections"],
  move: ["Move", "Moves"],
  backup: ["Backup", "Backups"],
  node: ["Node", "Nodes"],
  other: ["Other", "Other"],
};
const LEAST_SPAN_MS = 60_000;
const LINKED_TABLES = 3;
const DAY_MS = 86_400_000;
const NO_FILTERS = { kind: "", table: "", node: "", level: "", q: "" };

export function EventsPage({ view: { events, nowMs } }: { view: EventsView }) {
  const { params } = route.value;
  const matching = filterEvents(events, params);
  const { shown, pager } = usePages(matching, 50, JSON.stringify(params));
  const isFiltered = Object.keys(NO_FILTERS).some((name) => params[name]);
  const note = (isFiltered ? `${formatWhole(matching.length)} of ` : "") + countOf(events.length, "event");
  const clear = isFiltered && (
    <button type="button" class="link" onClick={() => setParams(NO_FILTERS)}>
      Clear the filters
    </button>
  );
  return (
    <Card title="Time line" note={note} tools={clear}>
      <Filters events={events} />
      {events.length === 0 && (
        <Empty title="No events yet">Failovers, elections, moves and backups appear here as they happen.</Empty>
      )}
      {events.length > 0 && (
        <Strip
          events={matching}
          fromMs={Math.min(events.at(-1)?.atMs ?? nowMs, nowMs - LEAST_SPAN_MS)}
          untilMs={nowMs}
        />
      )}
      {events.length > 0 && matching.length === 0 && <Empty title="No event matches the filters" />}
      {[...Map.groupBy(shown, ({ atMs }) => formatDay(atMs))].map(([day, ofDay]) => (
        <div key={day}>
          <h3 class="day">{day}</h3>
          <ol class="events">
            {ofDay.map((event) => (
              <EventRow key={event.id} event={event} nowMs={nowMs} />
            ))}
          </ol>
        </div>
      ))}
      {pager}
    </Card>
  );
}

function Filters({ events }: { events: readonly EventView[] }) {
  const { params } = route.value;
  const choice = (field: "table" | "node") => {
    const named = events.flatMap((event) => (field === "table" ? event.tables : event.node));
    const names = new Set([...named, params[field]].flatMap((name) => name || []));
    return (
      <select
        aria-label={`Filter by ${field}`}
        value={params[field] ?? ""}
        onChange={(event) => setParams({ [field]: event.currentTarget.value })}
      >
        <option value="">All {field}s</option>
        {[...names].sort().map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    );
  };
  const kinds = [{ value: "", label: "All" }, ...Object.entries(KINDS).map(([value, [, label]]) => ({ value, label }))];
  return (
    <div class="filters">
      <Segments label="Kind" value={params.kind ?? ""} options={kinds} onChange={(kind) => setParams({ kind })} />
      {choice("table")}
      {choice("node")}
      <label class="check">
        <input
          type="checkbox"
          checked={params.level === "problems"}
          onChange={(event) => setParams({ level: event.currentTarget.checked ? "problems" : "" })}
        />
        Only problems
      </label>
      <Search label="Search events" value={params.q ?? ""} onChange={(q) => setParams({ q })} />
    </div>
  );
}

/** Shows when things happened together. It repeats the list, so screen readers skip it. */
function Strip({ events, fromMs, untilMs }: { events: readonly EventView[]; fromMs: number; untilMs: number }) {
  const format = untilMs - fromMs > DAY_MS / 2 ? formatMoment : formatClock;
  return (
    <div class="strip" aria-hidden="true">
      {Object.entries(KINDS).map(([kind, [, label]]) => {
        const ofKind = events.filter((event) => event.kind === kind);
        return (
          <div key={kind} class="strip-lane">
            <span class="muted">{label}</span>
            <span class="number">{ofKind.length > 0 && formatWhole(ofKind.length)}</span>
            <div>
              {markEvents(ofKind, { fromMs, untilMs, steps: 80 }).map(({ position, count, event }) => (
                <i
                  key={position}
                  class={`mark level-${event.severity}`}
                  style={{ left: `${position * 100}%` }}
                  title={`${formatClock(event.atMs)} ${event.text}${count > 1 ? ` (and ${count - 1} more)` : ""}`}
                />
              ))}
            </div>
          </div>
        );
      })}
      <p class="strip-axis muted">
        {[0, 0.25, 0.5, 0.75].map((share) => (
          <span key={share}>{format(fromMs + share * (untilMs - fromMs))}</span>
        ))}
        <span>now</span>
      </p>
    </div>
  );
}

function EventRow({ event, nowMs }: { event: EventView; nowMs: number }) {
  // A planned change of leader shares the lane of failovers, and is no problem.
  const isHandOver = event.kind === "failover" && event.severity === "info";
  return (
    <li class={`level-${event.severity}`}>
      <time class="muted" dateTime={new Date(event.atMs).toISOString()}>
        {formatClock(event.atMs)}
      </time>
      <span class="knot">
        <Icon name={event.severity} />
        <span class="unseen">{event.severity}</span>
      </span>
      <span class="strong">{isHandOver ? "Hand-over" : KINDS[event.kind][0]}</span>
      <p>
        <Prose text={event.text} />{" "}
        {event.tables.slice(0, LINKED_TABLES).map((table) => (
          <a key={table} class="chip" href={tableLink(table)}>
            {table}
          </a>
        ))}
        {event.tableCount > LINKED_TABLES && <span class="chip">+{formatWhole(event.tableCount - LINKED_TABLES)}</span>}
      </p>
      <span class="muted number wide-only">{formatSpan(nowMs - event.atMs)} ago</span>
    </li>
  );
}
