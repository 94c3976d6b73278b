/**
 * How a connection listens to tables other than its own, for keyspace notifications and tracking. Each of its
 * subscriptions (a `VisitRequest`) has a visit to each table that it matches.
 *
 * Invariant: a connection visits only tables that it could enter. That is looked at again after each login, and whenever
 * a table comes, goes, or gets or loses its password.
 */

import type { Tables, TableView } from "../../calls/tables.ts";

/** What the visits of one table's clients may take at one node: about 40,000 with short names. */
export const MAX_VISIT_BYTES = 16 * 1024 * 1024;
/** Counted for a visit beside the names that it listens to. */
const VISIT_BYTES = 400;
export const TOO_MANY_VISITS =
  "ERR the clients of this table have too many subscriptions or tracking prefixes in other tables on this node";

export interface VisitRequest {
  /** The table in which the connection has said it. Its clients share one limit. */
  readonly home: TableView;
  /** A table's name, or `*`. A request that names none is the administrator's for all other tables, and means nothing for anybody else. */
  readonly tableName: string | undefined;
  readonly nameBytes: number;
  /** Begins to listen to a table. Returns what ends that. */
  visit(table: TableView): () => void;
}

export interface VisitorSession {
  readonly access: { readonly isAdmin: boolean; couldEnter(table: TableView): boolean };
  readonly receiver: { close(why?: string): void } | undefined;
}

/** What the visitors of one node share. */
export class Visitors {
  readonly tables: Tables;
  /** The visitors that have interests. */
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

  /** Whether these requests of one home may be added. */
  hasRoomFor(requests: readonly VisitRequest[]): boolean {
    return requests[0] === undefined || this.usedBytesOf(requests[0].home) + this.sizeOf(requests) <= MAX_VISIT_BYTES;
  }

  /** What the visits of all clients of a table are counted as at this node, in bytes. */
  usedBytesOf(home: TableView): number {
    return this.#all.usedBytes.get(home) ?? 0;
  }

  /** What the visits of these requests would be counted as, in bytes. */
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

  /** The tables that the connection could enter may be others now. */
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

  /** Gives the tables that a request is about. All requests for `*` share one look through the tables. */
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
