/**
 * The time line: the latest events, in pages by their ids so that a change stores one small value. Pure.
 * Steps that belong together become one event, so a rebalance of 16,384 slots or a failover in 1,000 tables displaces nothing.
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

/** What the steps of an event add up to. */
export interface Tally {
  /** `table orders`, or `3 tables`. */
  readonly tables: string;
  /** The sum of a figure of the steps. */
  count(name: string): number;
}

export interface EventStep {
  readonly kind: EventKind;
  /** Absent: `info`. */
  readonly severity?: ClusterEvent["severity"];
  readonly node?: string | undefined;
  readonly slot?: number | undefined;
  readonly tables?: readonly string[];
  /** Absent: now. A step with a time of its own may be reported again, and is taken once. */
  readonly atMs?: number;
  readonly text: string | ((tally: Tally) => string);
  readonly counts?: Readonly<Record<string, number>>;
  /** It joins the last event of the same kind, node and `name`, if that had a step within `withinMs`. */
  readonly joins?: { readonly name: string; readonly withinMs: number };
  /** The first `count` steps of a run that `joins` stay separate events, each with this text. Only later steps are joined. */
  readonly separate?: { readonly count: number; readonly text: string };
}

/** An event that further steps may join. */
interface OpenEvent {
  /** Undefined while the steps stay separate. */
  readonly id: number | undefined;
  readonly stepCount: number;
  readonly counts: Map<string, number>;
  readonly tables: Set<string>;
  readonly untilMs: number;
}

export class EventLog {
  /** By id, in its order. */
  readonly #events = new Map<number, ClusterEvent>();
  readonly #open = new Map<string, OpenEvent>();
  #nextId = 0;

  constructor(stored: readonly ClusterEvent[] = []) {
    for (const event of stored.toSorted((a, b) => a.id - b.id)) this.#events.set(event.id, event);
    this.#nextId = Math.max(-1, ...this.#events.keys()) + 1;
  }

  /** The newest first. */
  list(): ClusterEvent[] {
    return [...this.#events.values()].sort((a, b) => b.atMs - a.atMs || b.id - a.id);
  }

  page(number: number): ClusterEvent[] {
    return [...this.#events.values()].filter(({ id }) => pageOf(id) === number);
  }

  /** The page that has changed, and whether the event is a new one. Undefined for a repeated step. */
  add(step: EventStep, nowMs: number): { readonly page: number; readonly isNew: boolean } | undefined {
    const { kind, severity = "info", node, slot, atMs = nowMs, joins } = step;
    for (const [name, { untilMs }] of this.#open) if (untilMs < nowMs) this.#open.delete(name);
    const name = `${kind} ${node} ${joins?.name}`;
    const open = this.#open.get(name);
    const first = open?.id === undefined ? undefined : this.#events.get(open.id);
    const stepCount = (open?.stepCount ?? 0) + 1;
    const ownText = step.separate && stepCount <= step.separate.count ? step.separate.text : undefined;
    const { counts, tables } = (first && open) || { counts: new Map<string, number>(), tables: new Set<string>() };
    for (const [figure, count] of Object.entries(step.counts ?? {}))
      counts.set(figure, count + (counts.get(figure) ?? 0));
    for (const table of step.tables ?? []) tables.add(table);
    const named = tables.values().take(MAX_EVENT_TABLES).toArray();
    const tally: Tally = {
      tables: tables.size === 1 ? `table ${named[0]}` : `${tables.size} tables`,
      count: (figure) => counts.get(figure) ?? 0,
    };
    const text = (ownText ?? (typeof step.text === "string" ? step.text : step.text(tally))).slice(0, MAX_TEXT_LENGTH);
    if (step.atMs !== undefined && this.#events.values().some((one) => one.atMs === atMs && one.text === text))
      return undefined;
    const id = first?.id ?? this.#takeId();
    const times = first === undefined || first.atMs >= atMs ? { atMs } : { atMs: first.atMs, untilMs: atMs };
    const place = { ...(node !== undefined && { node }), ...(slot !== undefined && { slot }) };
    const subject = { ...place, tables: named, tableCount: tables.size };
    this.#events.set(id, { id, ...times, kind, severity, ...subject, text });
    if (joins !== undefined) {
      const untilMs = nowMs + joins.withinMs;
      this.#open.set(name, { id: ownText === undefined ? id : undefined, stepCount, counts, tables, untilMs });
    }
    return { page: pageOf(id), isNew: first === undefined };
  }

  /** The first id of a page displaces what the page had. For each protected event that stays there, an id is skipped. */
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

function pageOf(id: number): number {
  return Math.floor(id / PAGE_EVENTS) % PAGES;
}
