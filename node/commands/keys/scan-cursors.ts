/**
 * The cursors of a SCAN on the ordered index (docs/decisions/0046-ordered-scan-cursors.md). A number cannot hold a key, so it
 * names a place that the node which gave it out keeps in memory.
 *
 *     cursor = 2^46 + 1 + (tag × SERIALS + serial) × 8 + restarts
 *
 * `tag` comes from the node's id, `serial` counts on from a random start, and `restarts` says how often the walk has begun again.
 *
 * Invariants
 * 1. A cursor lies above every hash cursor, and has 14 digits, which Lua's `tostring` keeps.
 * 2. A place never changes, and is found only for its table, database and prefix.
 * 3. Places that were used are kept apart, only for a client that repeats a call. So a walk has one place among the others.
 * 4. Where room is short, the table that takes the most loses its oldest place.
 */

import type { NodeId } from "../../meta/ids.ts";

const FIRST_CURSOR = 2 ** 46 + 1;
const END_OF_CURSORS = 1e14;
const TAGS = 64;
/** A walk that has lost its place more often goes on with hash cursors, which need none. */
export const MAX_RESTARTS = 7;
const SERIALS = Math.floor((END_OF_CURSORS - FIRST_CURSOR) / TAGS / (MAX_RESTARTS + 1));
/** What a place takes beside its key. It also bounds their number. */
export const PLACE_BYTES = 256;
/** The memory for cursors that are open, and for cursors that were used. */
export const ROOM_BYTES = { open: 16 * 1024 * 1024, used: 1024 * 1024 };

/** What a walk goes over. */
export interface ScanScope {
  readonly table: number;
  readonly database: number;
  readonly prefix: string;
}

/** Where a call begins, and what its cursor will say of the walk. */
export interface ScanStart {
  readonly position: string;
  readonly restartCount: number;
}

interface Place {
  readonly database: number;
  readonly prefixLength: number;
  /** It begins with the prefix. */
  readonly position: string;
}

export function isOrderedCursor(cursor: number): boolean {
  return cursor >= FIRST_CURSOR && cursor < END_OF_CURSORS;
}

/** The hash cursor with which a walk goes on without the index. The two orders have nothing in common, so it begins again. */
export function hashCursorOf(cursor: number): number {
  return isOrderedCursor(cursor) ? 0 : cursor;
}

/** Few nodes share a tag, and only one of them knows the cursor. */
export function mayHaveIssued(node: NodeId, cursor: number): boolean {
  return Math.floor((cursor - FIRST_CURSOR) / (MAX_RESTARTS + 1) / SERIALS) === tagOf(node);
}

/** @param position of the cursor, where its place was found. @returns undefined where the call must walk by hash. */
export function startOfScan(cursor: number, scope: ScanScope, position: string | undefined): ScanStart | undefined {
  if (cursor === 0) return { position: scope.prefix, restartCount: 0 };
  if (!isOrderedCursor(cursor)) return undefined;
  const restartCount = (cursor - FIRST_CURSOR) % (MAX_RESTARTS + 1);
  if (position !== undefined) return { position, restartCount };
  return restartCount < MAX_RESTARTS ? { position: scope.prefix, restartCount: restartCount + 1 } : undefined;
}

export class ScanCursors {
  readonly #tag: number;
  readonly #open = new Places(ROOM_BYTES.open);
  readonly #used = new Places(ROOM_BYTES.used);
  #serial: number;

  /** @param random a safe integer that differs from one process to the next. */
  constructor(self: NodeId, random: number) {
    this.#tag = tagOf(self);
    this.#serial = ((random % SERIALS) + Number.parseInt(self.slice(-11, -2), 16)) % SERIALS;
  }

  /** The cursor of a walk that goes on at `next`. */
  issue({ table, database, prefix }: ScanScope, next: ScanStart): number {
    this.#serial = (this.#serial + 1) % SERIALS;
    const cursor = FIRST_CURSOR + (this.#tag * SERIALS + this.#serial) * (MAX_RESTARTS + 1) + next.restartCount;
    // A copy, since a slice would keep its whole piece in memory.
    const position = Buffer.from(next.position, "latin1").toString("latin1");
    this.#open.add(table, cursor, { database, prefixLength: prefix.length, position });
    return cursor;
  }

  /** The position of a cursor that this process gave out for the scope, unless it is forgotten. */
  resume({ table, database, prefix }: ScanScope, cursor: number): string | undefined {
    const place = this.#open.find(table, cursor) ?? this.#used.find(table, cursor);
    if (place?.database !== database || place.prefixLength !== prefix.length) return undefined;
    if (!place.position.startsWith(prefix)) return undefined;
    this.#open.remove(table, cursor);
    this.#used.remove(table, cursor);
    this.#used.add(table, cursor, place);
    return place.position;
  }
}

interface TablePlaces {
  /** The oldest first. */
  readonly byCursor: Map<number, Place>;
  sizeBytes: number;
}

/** Places within a limit that the tables share evenly when it is reached. */
class Places {
  readonly #tables = new Map<number, TablePlaces>();
  readonly #roomBytes: number;
  #sizeBytes = 0;

  constructor(roomBytes: number) {
    this.#roomBytes = roomBytes;
  }

  find(table: number, cursor: number): Place | undefined {
    return this.#tables.get(table)?.byCursor.get(cursor);
  }

  add(table: number, cursor: number, place: Place): void {
    const own = this.#tables.getOrInsertComputed(table, () => ({ byCursor: new Map(), sizeBytes: 0 }));
    own.byCursor.set(cursor, place);
    this.#count(own, sizeOf(place));
    while (this.#sizeBytes > this.#roomBytes) this.#shrinkLargest();
  }

  remove(table: number, cursor: number): void {
    const own = this.#tables.get(table);
    const place = own?.byCursor.get(cursor);
    if (own === undefined || place === undefined) return;
    own.byCursor.delete(cursor);
    this.#count(own, -sizeOf(place));
    if (own.byCursor.size === 0) this.#tables.delete(table);
  }

  /** Drops a sixty-fourth of its places at once, so that the search for it is rare. */
  #shrinkLargest(): void {
    const [table, { byCursor }] = [...this.#tables].reduce((a, b) => (b[1].sizeBytes > a[1].sizeBytes ? b : a));
    for (const cursor of byCursor.keys().take(Math.ceil(byCursor.size / 64))) this.remove(table, cursor);
  }

  #count(own: TablePlaces, changeBytes: number): void {
    own.sizeBytes += changeBytes;
    this.#sizeBytes += changeBytes;
  }
}

function sizeOf({ position }: Place): number {
  return PLACE_BYTES + position.length;
}

function tagOf(node: NodeId): number {
  return Number.parseInt(node.slice(-2), 16) % TAGS;
}
