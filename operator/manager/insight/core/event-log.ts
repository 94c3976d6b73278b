/**
 * Holds the time line's latest events. Pure. They are stored in small pages, so that a change rewrites only one page.
 * Callers report single occurrences (`EventStep`), such as one finished move, and related occurrences are merged into one event.
 * This keeps a rebalance of 16,384 slots or a failover in 1,000 tables from pushing out all other events.
 */

import { assert } from "../../../../node/base/assert.ts";
import {
  type ClusterEvent,
  type EventKind,
  MAX_EVENT_TABLES,
  MAX_EVENTS,
} from "../../../../node/meta/api/insight-api.ts";
import { findProtected } from "./event-shares.ts";

const PAGE_EVENTS = 32;
const PAGES = MAX_EVENTS / PAGE_EVENTS;
const MAX_TEXT_LENGTH = 500;

/** The totals of all occurrences (`EventStep`) that were merged into one event. */
export interface Tally {
  /** The affected tables as text, such as `table orders` or `3 tables`. */
  readonly tables: string;
  /** Returns the sum of `counts[name]` over all occurrences that were merged into the event. */
  count(name: string): number;
  /** Returns the distinct elements of `names[list]` over those occurrences, in the order of their first mention. */
  names(list: string): string[];
}

export interface EventStep {
  readonly kind: EventKind;
  /** Defaults to `info`. */
  readonly severity?: ClusterEvent["severity"];
  readonly node?: string | undefined;
  readonly slot?: number | undefined;
  readonly tables?: readonly string[];
  /** When this occurred. Defaults to now. An occurrence with an explicit time is recorded once, even if it is reported repeatedly. */
  readonly atMs?: number;
  readonly text: string | ((tally: Tally) => string);
  readonly counts?: Readonly<Record<string, number>>;
  readonly names?: Readonly<Record<string, readonly string[]>>;
  /**
   * Merges this occurrence into the last event with the same kind, node and `name`,
   * if that event is still open. This occurrence then keeps it open for `withinMs`.
   * With `endsAtProblem`, a new warning or error closes it earlier, so that what follows a problem is listed after it.
   */
  readonly joins?: { readonly name: string; readonly withinMs: number; readonly endsAtProblem?: boolean };
  /**
   * If the event repeats, its first `count` occurrences are recorded separately, with this `text`.
   * Later occurrences are merged into one event, as `joins` specifies.
   */
  readonly separate?: { readonly count: number; readonly text: string };
}

/** A recent event into which further occurrences may still be merged. */
interface OpenEvent {
  /**
   * The id of the event into which repeats are merged.
   * It is undefined at first if `EventStep.separate` asks for the first few repeats to be listed as separate events.
   */
  readonly id: number | undefined;
  readonly stepCount: number;
  readonly counts: Map<string, number>;
  readonly names: Map<string, Set<string>>;
  readonly tables: Set<string>;
  readonly untilMs: number;
  readonly endsAtProblem: boolean;
}

export class EventLog {
  /** The events by id, in ascending order. */
  readonly #events = new Map<number, ClusterEvent>();
  readonly #open = new Map<string, OpenEvent>();
  #nextId = 0;

  constructor(stored: readonly ClusterEvent[] = []) {
    for (const event of stored.toSorted((a, b) => a.id - b.id)) this.#events.set(event.id, event);
    this.#nextId = Math.max(-1, ...this.#events.keys()) + 1;
  }

  /** All events, newest first. */
  list(): ClusterEvent[] {
    return [...this.#events.values()].sort((a, b) => b.atMs - a.atMs || b.id - a.id);
  }

  page(number: number): ClusterEvent[] {
    return [...this.#events.values()].filter(({ id }) => pageOf(id) === number);
  }

  /**
   * Adds `step` to the time line, as a new event (`isNew`) or merged into an earlier event.
   * Events are stored in pages, and `page` is the one that must be saved. Returns undefined if `step` is a duplicate.
   */
  add(step: EventStep, nowMs: number): { readonly page: number; readonly isNew: boolean } | undefined {
    const { kind, severity = "info", node, slot, atMs = nowMs, joins } = step;
    for (const [name, { untilMs }] of this.#open) if (untilMs < nowMs) this.#open.delete(name);
    const name = `${kind} ${node} ${joins?.name}`;
    const open = this.#open.get(name);
    const first = open?.id === undefined ? undefined : this.#events.get(open.id);
    const stepCount = (open?.stepCount ?? 0) + 1;
    const ownText = step.separate && stepCount <= step.separate.count ? step.separate.text : undefined;
    const { counts, names, tables } = (first && open) || emptyTotals();
    for (const [figure, count] of Object.entries(step.counts ?? {}))
      counts.set(figure, count + (counts.get(figure) ?? 0));
    for (const [list, added] of Object.entries(step.names ?? {})) {
      const known = names.getOrInsert(list, new Set());
      for (const one of added) known.add(one);
    }
    for (const table of step.tables ?? []) tables.add(table);
    const named = tables.values().take(MAX_EVENT_TABLES).toArray();
    const tally: Tally = {
      tables: tables.size === 1 ? `table ${named[0]}` : `${tables.size} tables`,
      count: (figure) => counts.get(figure) ?? 0,
      names: (list) => [...(names.get(list) ?? [])],
    };
    const text = (ownText ?? (typeof step.text === "string" ? step.text : step.text(tally))).slice(0, MAX_TEXT_LENGTH);
    if (step.atMs !== undefined && this.#events.values().some((one) => one.atMs === atMs && one.text === text))
      return undefined;
    const id = first?.id ?? this.#takeId();
    const times = first === undefined || first.atMs >= atMs ? { atMs } : { atMs: first.atMs, untilMs: atMs };
    const place = { ...(node !== undefined && { node }), ...(slot !== undefined && { slot }) };
    const subject = { ...place, tables: named, tableCount: tables.size };
    this.#events.set(id, { id, ...times, kind, severity, ...subject, text });
    if (first === undefined && severity !== "info")
      for (const [other, { endsAtProblem }] of this.#open) if (endsAtProblem) this.#open.delete(other);
    if (joins !== undefined) {
      const end = { untilMs: nowMs + joins.withinMs, endsAtProblem: joins.endsAtProblem ?? false };
      this.#open.set(name, { id: ownText === undefined ? id : undefined, stepCount, counts, names, tables, ...end });
    }
    return { page: pageOf(id), isNew: first === undefined };
  }

  /**
   * Allocates the next event id, and makes room for the event.
   * Events are stored in a ring of pages with PAGE_EVENTS ids each. When a page is reused, its old events are deleted.
   * Protected events (`findProtected`) stay on the page. One id is skipped for each of them, so that the page does not overflow.
   */
  #takeId(): number {
    while (this.#nextId % PAGE_EVENTS === 0) {
      const kept = findProtected(this.list());
      assert(kept.size < MAX_EVENTS, "the shares leave room for a new event");
      const number = pageOf(this.#nextId);
      for (const old of this.page(number)) if (!kept.has(old)) this.#events.delete(old.id);
      const keptCount = Math.min(PAGE_EVENTS, this.page(number).length);
      this.#nextId += keptCount;
      if (keptCount < PAGE_EVENTS) break;
    }
    return this.#nextId++;
  }
}

function emptyTotals(): Pick<OpenEvent, "counts" | "names" | "tables"> {
  return { counts: new Map(), names: new Map(), tables: new Set() };
}

function pageOf(id: number): number {
  return Math.floor(id / PAGE_EVENTS) % PAGES;
}
