/**
 * The events page: a time line of failovers, hand-overs, elections, moves, backups, and changes to nodes and tables.
 * Its filters are kept in the URL.
 */

import type { EventsView, EventView } from "../../api/views.ts";
import { filterEvents, markEvents } from "../core/event-filter.ts";
import { countOf, formatClock, formatWhole } from "../core/format.ts";
import { listTimeLabels } from "../core/time-axis.ts";
import { Card, Empty, Search, Segments } from "../parts/elements.tsx";
import { usePages } from "../parts/pages.tsx";
import { useWidth } from "../parts/width.ts";
import { route, setParams } from "../state/location.ts";
import { EventList, KINDS } from "./event-list.tsx";

const LEAST_SPAN_MS = 60_000;
/** The room for the label "now". */
const NOW_PIXELS = 34;
const MARK_PIXELS = 13;
const NO_FILTERS = { kind: "", table: "", node: "", level: "", q: "" };

export function EventsPage({ view: { events, nowMs } }: { view: EventsView }) {
  if (events !== null) return <Timeline events={events} nowMs={nowMs} />;
  return (
    <Card title="Time line">
      <Empty title="The events are not known">The managers have not reported them.</Empty>
    </Card>
  );
}

function Timeline({ events, nowMs }: { events: readonly EventView[]; nowMs: number }) {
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
      <EventList events={shown} nowMs={nowMs} />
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

/** Plots the events on a time axis, to show which ones coincided. Screen readers skip it, because it repeats the list. */
function Strip({ events, fromMs, untilMs }: { events: readonly EventView[]; fromMs: number; untilMs: number }) {
  const [ref, width] = useWidth();
  const labels = listTimeLabels({ fromMs, untilMs, widthPixels: width, endPixels: NOW_PIXELS });
  const steps = Math.max(1, Math.floor(width / MARK_PIXELS));
  return (
    <div class="strip" aria-hidden="true">
      {Object.entries(KINDS).map(([kind, [, label]]) => {
        const ofKind = events.filter((event) => event.kind === kind);
        return (
          <div key={kind} class="strip-lane">
            <span class="muted">{label}</span>
            <span class="number">{ofKind.length > 0 && formatWhole(ofKind.length)}</span>
            <div>
              {markEvents(ofKind, { fromMs, untilMs, steps }).map(({ position, count, event }) => (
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
      <div ref={ref} class="strip-axis muted">
        {labels.map(({ atMs, text, position }) => (
          <span key={atMs} style={{ left: `${position * 100}%` }}>
            {text}
          </span>
        ))}
        <span class="now">now</span>
      </div>
    </div>
  );
}
