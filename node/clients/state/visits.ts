/**
 * Lets a connection receive keyspace notifications and tracking invalidations from tables other than its own.
 * Such a subscription is a `VisitRequest`. Its registration in one matching table is called a visit.
 *
 * Invariant: a connection visits only tables that it could enter. This is rechecked after each login, when a table is created or
 * deleted, and when a table gains or loses its password.
 */

import type { Tables, TableView } from "../../calls/tables.ts";

/**
 * The memory limit for the visits (cross-table subscriptions) of one table's clients on one node.
 * It allows about 40,000 with short names.
 */
export const MAX_VISIT_BYTES = 16 * 1024 * 1024;
/** The overhead counted for each visit, in addition to its channel names or prefixes. */
const VISIT_BYTES = 400;
export const TOO_MANY_VISITS =
  "ERR the clients of this table have too many subscriptions or tracking prefixes in other tables on this node";

export interface VisitRequest {
  /** The table that the connection was in when it subscribed. All clients of that table share MAX_VISIT_BYTES. */
  readonly home: TableView;
  /**
   * Which tables to listen to.
   * - A name: that table.
   * - "*": every table that the connection has access to.
   * - Undefined (the subscription names no table): all other tables if this is the administrator, and otherwise none.
   */
  readonly tableName: string | undefined;
  readonly nameBytes: number;
  /** Starts listening to a table. Returns a function that stops listening. */
  visit(table: TableView): () => void;
}

export interface VisitorSession {
  readonly access: { readonly isAdmin: boolean; couldEnter(table: TableView): boolean };
  readonly receiver: { close(why?: string): void } | undefined;
}

/** The state shared by all of a node's connections that listen to other tables. */
export class Visitors {
  readonly tables: Tables;
  /** The visitors that have at least one VisitRequest. */
  readonly active = new Set<Visitor>();
  readonly usedBytes = new WeakMap<TableView, number>();

  constructor(tables: Tables) {
    this.tables = tables;
    tables.onEntryChange(() => {
      for (const visitor of this.active) visitor.follow();
    });
  }
}

export class Visitor {
  readonly #session: VisitorSession;
  readonly #all: Visitors;
  readonly #requests = new Map<VisitRequest, Map<TableView, () => void>>();

  constructor(session: VisitorSession, all: Visitors) {
    this.#session = session;
    this.#all = all;
  }

  /** Whether these requests fit within MAX_VISIT_BYTES. They must all have the same `home`. */
  hasRoomFor(requests: readonly VisitRequest[]): boolean {
    return requests[0] === undefined || this.usedBytesOf(requests[0].home) + this.sizeOf(requests) <= MAX_VISIT_BYTES;
  }

  /** Returns the estimated memory of the visits that the clients of `home` have on this node. */
  usedBytesOf(home: TableView): number {
    return this.#all.usedBytes.get(home) ?? 0;
  }

  /** Returns the estimated memory, in bytes, that the visits of these requests would take. */
  sizeOf(requests: readonly VisitRequest[]): number {
    const tablesOf = this.#lookUp();
    return requests.reduce((sum, request) => sum + tablesOf(request).length * (request.nameBytes + VISIT_BYTES), 0);
  }

  add(requests: readonly VisitRequest[]): void {
    if (requests.length === 0) return;
    for (const request of requests) this.#requests.set(request, new Map());
    this.#all.active.add(this);
    this.#fulfil(requests);
  }

  remove(request: VisitRequest): void {
    this.#keepOnly(request, []);
    this.#requests.delete(request);
    if (this.#requests.size === 0) this.#all.active.delete(this);
  }

  /** Updates which other tables the connection listens to, after its rights or the set of tables have changed. */
  follow(): void {
    this.#fulfil([...this.#requests.keys()]);
  }

  #fulfil(requests: readonly VisitRequest[]): void {
    const tablesOf = this.#lookUp();
    for (const request of requests) this.#keepOnly(request, tablesOf(request));
    for (const request of requests) {
      const visits = this.#requests.get(request) as Map<TableView, () => void>;
      for (const table of tablesOf(request)) {
        if (visits.has(table)) continue;
        if (this.usedBytesOf(request.home) + request.nameBytes + VISIT_BYTES > MAX_VISIT_BYTES) {
          this.#session.receiver?.close(
            "its table's clients have too many subscriptions or tracking prefixes in other tables",
          );
          return;
        }
        this.#count(request, 1);
        visits.set(table, request.visit(table));
      }
    }
  }

  #keepOnly(request: VisitRequest, tables: readonly TableView[]): void {
    const visits = this.#requests.get(request);
    if (visits === undefined || visits.size === 0) return;
    const kept = new Set(tables);
    for (const [table, end] of visits) {
      if (kept.has(table)) continue;
      visits.delete(table);
      this.#count(request, -1);
      end();
    }
  }

  /**
   * Returns a function that resolves a request's `tableName` to the tables that this connection may listen to.
   * The function caches its result for `*`.
   */
  #lookUp(): (request: VisitRequest) => readonly TableView[] {
    const { tables } = this.#all;
    const { access } = this.#session;
    let enterable: readonly TableView[] | undefined;
    return ({ home, tableName }) => {
      if (tableName === undefined) return access.isAdmin ? tables.all().filter((table) => table !== home) : [];
      if (tableName !== "*") {
        const table = tables.named(tableName);
        return table !== undefined && access.couldEnter(table) ? [table] : [];
      }
      enterable ??= tables.all().filter((table) => access.couldEnter(table));
      return enterable;
    };
  }

  #count(request: VisitRequest, change: 1 | -1): void {
    this.#all.usedBytes.set(request.home, this.usedBytesOf(request.home) + change * (request.nameBytes + VISIT_BYTES));
  }
}
