/**
 * The interface through which commands and datatypes access the records and pages of one slot.
 * Reads go through the cache. Writes go to an overlay, which is either committed atomically or discarded.
 * OverlayTransaction implements it over the record cache. The tests' MapTransaction passes the same contract suite.
 *
 * Invariants
 * 1. The slot's data changes only at `commit`. `rollback` discards all writes, and frees the tree ids that were allocated.
 * 2. A View from a read stays valid and unchanged until the transaction ends, or writes the same record or page.
 * 3. A command's reads and writes depend only on the slot's state, `nowMs` and `seed`.
 * 4. A read of uncached data either blocks or throws MISS. After a MISS, the command runs again from the start.
 *    So a command must have no effects outside the overlay and its reply.
 */

import type { HashKey } from "../base/bytes/hash.ts";
import type { Prng } from "../base/prng.ts";
import type { Steps } from "../base/steps.ts";
import type { KeySpan } from "./format/key-span.ts";
import type { RecordType } from "./format/record-format.ts";

/**
 * How much of a stored record a lookup needs.
 * - `value`: all of it.
 * - `header`: an inline record may be cut after its header. The body of a long record is then not read.
 * - `replacement`: the same, but the record will be written. Unless it has a stub, its body is read, so that unchanged bytes need
 *   not be stored again.
 * - `cached`: like `replacement`, but the lookup is meant to bring the record into the cache, so a stub does not answer it.
 * - `nothing`: the record will be replaced whatever it holds. An approximate slot may report an uncached record as absent, and
 *   the caller must then write the key. Otherwise this is like `replacement`.
 */
export type RecordNeed = "value" | "header" | "replacement" | "cached" | "nothing";

/** A window onto bytes that belong to the cache, the overlay or a read buffer. */
export class View {
  buf: Buffer = EMPTY;
  start = 0;
  end = 0;
  /**
   * A CPU prefetch hint for the next `readPage` into this View, or 0 for none.
   * It is the position that the caller will read first, in bytes before the page's end.
   */
  accessBeforeEnd = 0;
  /** What `readRecord` must put into this View. */
  need: RecordNeed;

  constructor(need: RecordNeed = "value") {
    this.need = need;
  }
}

const EMPTY = Buffer.alloc(0);

/** Thrown out of a command when it needs data that is not cached. It is a signal and not an error, so it carries no stack. */
export const MISS: unique symbol = Symbol("miss");

/**
 * Identifies a tree within one generation on this node. Ids are never reused.
 * Another replica may have a different id for the tree.
 */
export type TreeId = number;
/** A page's number within its tree, from 1; 0 is no page. */
export type PageNumber = number;

/** Declares which bytes an edit of a page may change: the range [from, to), and the page's header (HEADER_BYTES in page.ts). */
export class PageChange {
  /** The least length that the page must have, in bytes. */
  capacity = 0;
  from = 0;
  to: number = Number.MAX_SAFE_INTEGER;
}

/**
 * A command's change to a field of a hash.
 * `scheduled` means that the field got an expiry, and `persisted` that it lost its expiry.
 * `expired` means that the command removed or replaced a field that had already expired.
 */
export type FieldChange = "expired" | "set" | "scheduled" | "persisted" | "deleted";

/**
 * Receives a key, which is valid only during the call. `endMs` is the time from which the key counts as absent, or 0 for never.
 * Returns true to continue the scan. The visitor may read from the transaction, but must not write or scan.
 */
export type KeyVisitor = (key: View, type: RecordType, endMs: number) => boolean;

/** The most records and pages of one load. That many pages take 8 MiB. */
export const MAX_LOAD_ENTRIES = 2048;
/** How many pages a walk loads ahead of itself. The walks of one command share four times as many. */
export const WALK_PAGES = 256;

/** Lets a command find out by probes what it will read, so that those reads overlap. transactions/loads.ts explains probes. */
export interface TransactionLoads {
  readonly isProbing: boolean;
  /** Whether the command runs in steps, and has met uncached data on a remote disk. Only then may it call `prefetch`. */
  readonly isPrefetching: boolean;
  /** Whether the running step has waited for a remote disk. Work that makes many reads between two pauses must then stop early. */
  readonly hasStepBlocked: boolean;
  /** How many pages one walk of the command may load ahead. */
  readonly walkPageLimit: number;
  /** Declares that the command walks `count` trees side by side. */
  expectWalks(count: number): void;
  /** Probes with `lookUp`. Returns true if it needs uncached data, which is then loaded at the command's next `yield`. */
  prefetch(lookUp: () => void): boolean;
  /**
   * Prefetches a walk's next `pageCount` pages, which `missNext` requests. The command waits only for the nearer half, so the disk
   * reads the rest while the command computes. The walk must call this again when it has passed that half.
   */
  prefetchWalk(pageCount: number, missNext: (pageCount: number) => void): void;
  /** Loads all that `lookUp` reads for the given items, level by level. Does nothing unless `isPrefetching`. */
  prefetchAll<Item>(items: readonly Item[], lookUp: (item: Item) => void): Steps;
  /** Probes with `lookUp` after a MISS, and adds its uncached data to the load of that MISS. */
  probeAfterMiss(lookUp: () => void): void;
}

export interface Transaction {
  /**
   * The command's time, in milliseconds since 1970. A write has its log entry's time.
   * A read has the later of the wall clock and the slot's time.
   */
  readonly nowMs: number;
  /** A generator that is seeded from the log entry. Only commands with the flag `random` may use it. */
  readonly random: Prng;
  /** The table's hash key. It determines the order within hashed trees, and the cursors of SCAN. */
  readonly hashKey: HashKey;
  readonly loads: TransactionLoads;
  /**
   * The selected database for all access to records: 0 to 15, or INTERNAL_DATABASE.
   * It starts at 0, and the caller sets it before each command.
   * Trees belong to the slot and not to a database, so a value can move between databases.
   */
  database: number;
  /** The number of the transaction's slot. Absent in a trial transaction or a snapshot. */
  readonly slot?: number | undefined;
  /** True if the transaction's writes are never committed. A copy of a value may then share the original's trees. */
  readonly mayShareTrees?: boolean;
  /** The least number of pages that a cursor requests after a MISS. A long read sets it, because each of its steps seeks again. */
  readonly walkPages?: number;

  /**
   * Finds the record of the user key `buf[start, end)`, even if it has expired,
   * and points `out` at its header and payload (docs/formats/keys.md).
   * If there is no such record, returns false and leaves `out` unchanged.
   */
  readRecord(buf: Buffer, start: number, end: number, out: View): boolean;
  /**
   * Sets a key's record to the bytes of `head`, followed by `body[bodyStart, bodyEnd)`.
   * The key, `head` and `body` may be copied as late as the commit, so they must not change before then.
   * The key and `body` may point into the command's input.
   * The engine reads any expiry from the record's header, and updates the expiry index by itself.
   */
  writeRecord(
    key: { readonly buf: Buffer; readonly start: number; readonly end: number },
    head: Buffer,
    body: Buffer,
    bodyStart: number,
    bodyEnd: number,
  ): void;
  /**
   * Returns a scratch buffer of at least `sizeBytes`, or undefined if none is available. It is valid until the transaction ends.
   * Use it to build the `body` for one `writeRecord`. That call may overwrite the bytes before `bodyStart` with the header.
   */
  borrowBuffer?(sizeBytes: number): Buffer | undefined;
  /** Removes the record if there is one. Its trees must be discarded by the caller (`discardTree`). */
  deleteRecord(buf: Buffer, start: number, end: number): void;

  /**
   * Allocates an id for a new tree. The id is used up only if the transaction commits a write.
   * So reads and failed attempts do not affect which ids later trees get.
   */
  newTreeId(): TreeId;
  /** Points `out` at a page. The page must exist: a missing one is corruption (OperatingError StoreCorrupt). */
  readPage(tree: TreeId, page: PageNumber, out: View): void;
  /**
   * Call it after a read has thrown MISS, to load a further page together with the missed page. This saves the command a retry.
   * A probe may call it too (transactions/loads.ts).
   * Returns false if the page is already cached. If a Transaction lacks this method, it loads one page per MISS.
   */
  missAlso?(tree: TreeId, page: PageNumber): boolean;
  /**
   * Writes a whole page. The transaction takes ownership of `bytes`, and `readPage` may return that same memory.
   * So the caller may change it only through `editPage`.
   */
  writePage(tree: TreeId, page: PageNumber, bytes: Buffer): void;
  /**
   * Like `writePage`, but only borrows `bytes` from the command's input. They must not change until the transaction ends.
   * `editPage` copies them before an edit.
   */
  lendPage?(tree: TreeId, page: PageNumber, bytes: Buffer): void;
  /**
   * Returns a page for editing in place. A page that is shorter than `change.capacity` is extended with zeros.
   * Apart from unused bytes, the caller may change only the bytes that `change` declares, because a rollback restores no others.
   * Repeated calls in one transaction return the same memory, unless the page has to grow.
   * The returned View is valid until the next call.
   */
  editPage(tree: TreeId, page: PageNumber, change: PageChange): View;
  deletePage(tree: TreeId, page: PageNumber): void;
  /** Gives all pages of a tree to the garbage collector, at commit. */
  discardTree(tree: TreeId): void;

  /**
   * Visits the selected database's records in the order of (hash, key), starting at `fromHash` and including the overlay.
   * After `visit` returns false, the scan still finishes the records with the same hash.
   * Returns the hash to resume at, or -1 at the end.
   * A visited value may be truncated, but has at least its header and its first SCANNED_VALUE_BYTES.
   * `expectedCount` estimates how many records `visit` will take. It only sizes the first read from disk.
   */
  scanRecords(fromHash: number, visit: (key: View, value: View) => boolean, expectedCount?: number): number;
  /**
   * Whether this replica's ordered index is fully built.
   * The answer can differ between replicas, so the effect of a write must not depend on it.
   */
  hasKeyIndex(): boolean;
  /**
   * Visits the selected database's keys within `span` in byte order, until `visit` returns false. `hasKeyIndex` must be true.
   * The keys include the transaction's own writes, and expired keys that are not removed yet.
   * Returns the part of the span that is left, or undefined if the span is finished.
   * To keep a call short, it may return early, even before visiting any key. It never throws MISS after it has visited a key.
   */
  scanKeys(span: KeySpan, visit: KeyVisitor): KeySpan | undefined;
  /** Returns the number of records in the selected database, including expired records that are not removed yet. */
  recordCount(): number;
  /**
   * Whether the slot's table has `keyCount: Approximate`. Its counts may then be too high, and a count of 0 must not be taken as
   * proof that a database is empty.
   */
  readonly isApproximate?: boolean;
  /** Whether the committed counts of an approximate slot are right at the moment. The answer can differ between replicas. */
  readonly hasExactCounts?: boolean;
  /** Returns the number of keys with an expiry in the selected database. */
  expiringCount(): number;
  /** Empties the selected database. Like `flushAll` and `swapDatabases`, it takes constant time. */
  flushDatabase(): void;
  /** Empties the databases 0 to 15. INTERNAL_DATABASE, which clients do not see, keeps its records. */
  flushAll(): void;
  /** Swaps the contents of two databases. */
  swapDatabases(one: number, other: number): void;

  /**
   * Reports that the command's result is valid only until `atMs`, because a hash field expires then.
   * Only commands that run in several steps need this, because time passes before they commit.
   */
  noteDeadline?(atMs: number): void;
  /** Records a change to a field of the last key that was looked up, for keyspace events. */
  noteFieldChange?(change: FieldChange): void;
}
