/**
 * The cursors of a SCAN on the ordered index (docs/decisions/0045-ordered-keys.md#ordered-scan-cursors).
 * The scan must continue at a key, but a cursor is only a number.
 * So the node that issues a cursor keeps that key in memory, as a "place".
 *
 *     cursor = 2^46 + 1 + (tag × SERIALS + serial) × 8 + restarts
 *
 * `tag` comes from the node's id, `serial` counts up from a random start, and `restarts` says how often the scan has restarted.
 *
 * Invariants
 * 1. These cursors are greater than all cursors of scans in hash order.
 *    They have 14 digits, so Lua's `tostring` does not round them.
 * 2. A place never changes. It is found only by a SCAN with the same table, database and key prefix.
 * 3. When a client uses a cursor, its place moves from the pool `open` to the pool `used`, in case the client repeats the call.
 *    So each scan has only one place in `open`.
 * 4. When a pool is full, the table that uses the most memory loses its oldest places.
 */

import type { NodeId } from "../../meta/ids.ts";

const FIRST_CURSOR = 2 ** 46 + 1;
const END_OF_CURSORS = 1e14;
const TAGS = 64;
/**
 * How many times a SCAN of the ordered index may start over because the position saved for its cursor was lost.
 * After that, it scans in hash order, whose cursors need no state on the node.
 */
export const MAX_RESTARTS = 7;
const SERIALS = Math.floor((END_OF_CURSORS - FIRST_CURSOR) / TAGS / (MAX_RESTARTS + 1));
/** The memory charged for each place in addition to its key. This also limits the number of places. */
export const PLACE_BYTES = 256;
/**
 * The memory limits for the scan positions that the node remembers for SCAN cursors.
 * `open` is for cursors that no client has sent back yet, and `used` is for cursors that a client has sent back.
 */
export const ROOM_BYTES = { open: 16 * 1024 * 1024, used: 1024 * 1024 };

/** The set of keys that a scan covers. */
export interface ScanScope {
  readonly table: number;
  readonly database: number;
  readonly prefix: string;
}

/** The position at which a SCAN call begins, and how often the scan has restarted so far. */
export interface ScanStart {
  readonly position: string;
  readonly restartCount: number;
}

interface Place {
  readonly database: number;
  readonly prefixLength: number;
  /** The key at which the scan continues. It starts with the scan's prefix. */
  readonly position: string;
}

export function isOrderedCursor(cursor: number): boolean {
  return cursor >= FIRST_CURSOR && cursor < END_OF_CURSORS;
}

/**
 * Converts a client's SCAN cursor for a scan in hash order, which does not use the ordered index.
 * A cursor that came from the ordered index has no meaning in hash order. It becomes 0, which restarts the scan.
 */
export function hashCursorOf(cursor: number): number {
  return isOrderedCursor(cursor) ? 0 : cursor;
}

/**
 * Whether `node` could have issued the cursor, judged by the tag in it, which is derived from the issuing node's id.
 * Several nodes can have the same tag, so this can be true for a node that does not know the cursor.
 */
export function mayHaveIssued(node: NodeId, cursor: number): boolean {
  return Math.floor((cursor - FIRST_CURSOR) / (MAX_RESTARTS + 1) / SERIALS) === tagOf(node);
}

/**
 * Returns where a SCAN call starts in the ordered index, or undefined if it must scan in hash order.
 * @param position the position saved for the cursor, if it was found.
 */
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

  /** Saves the position `next`, and returns a new cursor for it. */
  issue({ table, database, prefix }: ScanScope, next: ScanStart): number {
    this.#serial = (this.#serial + 1) % SERIALS;
    const cursor = FIRST_CURSOR + (this.#tag * SERIALS + this.#serial) * (MAX_RESTARTS + 1) + next.restartCount;
    // Copy the string, because a slice would keep the whole KEYPIECE reply in memory.
    const position = Buffer.from(next.position, "latin1").toString("latin1");
    this.#open.add(table, cursor, { database, prefixLength: prefix.length, position });
    return cursor;
  }

  /**
   * Returns the position saved for a cursor.
   * Returns undefined if this process did not issue it for this scope, or has evicted it.
   */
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
  /** The table's places, oldest first. */
  readonly byCursor: Map<number, Place>;
  sizeBytes: number;
}

/**
 * The saved positions of SCAN cursors, within a memory limit.
 * At the limit, the table that uses the most memory loses its oldest ones.
 */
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

  /**
   * Finds the table whose cursors use the most memory, and drops the oldest 1/64 of them.
   * Dropping many at once avoids a search through all tables for every new cursor.
   */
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
