/**
 * What a command may touch: the records and pages of one slot, read through the cache and written to an
 * overlay that is committed as one or dropped without a trace. Commands and datatypes see only this port.
 * Implementations: OverlayTransaction (over the record cache) and the tests' MapTransaction; one contract suite.
 *
 * Invariants
 * 1. Nothing outside the overlay changes before `commit`; `rollback` leaves no trace (tree ids excepted).
 * 2. A View that a read gave stays valid and unchanged until the transaction ends, or until this
 *    transaction writes the same record or page.
 * 3. What a command reads and writes depends on the slot's state, `nowMs` and `seed` alone.
 * 4. A read of what is not cached either reads synchronously or throws MISS; a command that lets MISS
 *    through is run again from the start, so it must have no effect outside the overlay and the reply.
 */

import type { HashKey } from "../base/bytes/hash.ts";
import type { Prng } from "../base/prng.ts";
import type { KeySpan } from "./format/key-span.ts";
import type { RecordType } from "./format/record-format.ts";

/** A window onto bytes that belong to the cache, the overlay or a read buffer. */
export class View {
  buf: Buffer = EMPTY;
  start = 0;
  end = 0;
  /** For the next `readPage`, a hint: so many bytes before the page's end the reader will look first; 0: nothing known. */
  lookBeforeEnd = 0;
}

const EMPTY = Buffer.alloc(0);

/** Thrown through a command when it needs what is not cached. It carries no stack and is never an error. */
export const MISS: unique symbol = Symbol("miss");

/** A tree's id: unique within a generation on this node, never reused; not the same on other replicas. */
export type TreeId = number;
/** A page's number within its tree, from 1; 0 is no page. */
export type PageNumber = number;

/** What an edit of a page does to it: beside its header (HEADER_BYTES of page.ts), the bytes [from, to). */
export class PageChange {
  /** The least length that the page must have, in bytes. */
  capacity = 0;
  from = 0;
  to: number = Number.MAX_SAFE_INTEGER;
}

/** What a command has done to a field of a hash. `expired`: it has removed or replaced one whose time was over. */
export type FieldChange = "expired" | "set" | "scheduled" | "persisted" | "deleted";

/**
 * Is given a key, which is valid during the call only. `endMs` is the time from which the key counts as absent, or 0 for never.
 * Returns whether it wants more. It may read the transaction, but not write to it or scan it.
 */
export type KeyVisitor = (key: View, type: RecordType, endMs: number) => boolean;

export interface Transaction {
  /** max(wall clock, the slot's nowMs) for reads; the entry's nowMs for writes. Milliseconds since 1970. */
  readonly nowMs: number;
  /** Seeded from the log entry. Drawing from it is allowed to commands with the flag `random` only. */
  readonly random: Prng;
  /** The table's hash key: order of hashed trees, SCAN cursors. */
  readonly hashKey: HashKey;
  /**
   * The database that records are read, written, scanned and counted in: 0 to 15, or INTERNAL_DATABASE. It is 0 when the
   * transaction begins, and whoever runs a command sets it first. Trees belong to the slot, so a value can change its database.
   */
  database: number;
  /** The number of its slot. Absent in a trial or a snapshot. */
  readonly slot?: number | undefined;
  /** Nothing that it writes is committed, so a copy of a value may name the trees of the original. */
  readonly mayShareTrees?: boolean;

  /**
   * Finds the record of the user key `buf[start, end)`, whatever its expiry, and points `out` at its value
   * (docs/formats/keys.md: header, then payload). False, with `out` untouched, where there is none.
   */
  readRecord(buf: Buffer, start: number, end: number, out: View): boolean;
  /**
   * Makes the record's value the bytes of `head` followed by `body[bodyStart, bodyEnd)`.
   * Key and body ranges may lie in the command's input: they are copied at commit; `head` must not change until then.
   * The first byte of the value shows whether the record has an expiry; the engine keeps the expiry index.
   */
  writeRecord(
    key: { readonly buf: Buffer; readonly start: number; readonly end: number },
    head: Buffer,
    body: Buffer,
    bodyStart: number,
    bodyEnd: number,
  ): void;
  /**
   * Lends a buffer of at least `sizeBytes` until the transaction ends, for the body of one record. `writeRecord` may overwrite
   * the bytes in front of that body. Undefined if the transaction has no buffer to spare.
   */
  borrowBuffer?(sizeBytes: number): Buffer | undefined;
  /** Removes the record if there is one. Its trees must be discarded by the caller (`discardTree`). */
  deleteRecord(buf: Buffer, start: number, end: number): void;

  /** A new tree's id. It depends on the slot's writes alone: a transaction that ends without any gives its ids back. */
  newTreeId(): TreeId;
  /** Points `out` at a page. The page must exist: a missing one is corruption (OperatingError StoreCorrupt). */
  readPage(tree: TreeId, page: PageNumber, out: View): void;
  /**
   * After a read has thrown MISS: has another page, which the command will want as well, read together with what was
   * missed. False where it is cached. An implementation without it reads one thing at a time.
   */
  missAlso?(tree: TreeId, page: PageNumber): boolean;
  /** Writes a whole page. `bytes` belongs to the transaction from then on: it may be handed out by readPage and must not be changed except through `editPage`. */
  writePage(tree: TreeId, page: PageNumber, bytes: Buffer): void;
  /** As `writePage`, for bytes of the command's input, which must stay as they are until the end. `editPage` copies them first. */
  lendPage?(tree: TreeId, page: PageNumber, bytes: Buffer): void;
  /**
   * A page for changing in place, `change.capacity` bytes long or as long as it was, whichever is more; what is added is
   * zeros. Of the bytes that have a meaning to their reader only those that `change` names may be changed: a rollback
   * brings back no others. The same bytes for each call within the transaction unless more room is asked for. The View is
   * the transaction's and holds until the next call.
   */
  editPage(tree: TreeId, page: PageNumber, change: PageChange): View;
  deletePage(tree: TreeId, page: PageNumber): void;
  /** Gives all pages of a tree to the garbage collector, at commit. */
  discardTree(tree: TreeId): void;

  /**
   * Visits records of the database in the order of (hash, key), from hash `fromHash` on, the overlay included,
   * until `visit` returns false. All records of one hash are visited before it may stop. Returns the hash
   * to go on from, or -1 at the end. Of a value only the header and the first SCANNED_VALUE_BYTES are sure to be there.
   * @param expectedCount about how many records `visit` will take. It only sizes the first read of the database.
   */
  scanRecords(fromHash: number, visit: (key: View, value: View) => boolean, expectedCount?: number): number;
  /** Whether the slot's ordered index is complete. Replicas differ in this, so no write's effect may depend on it. */
  hasKeyIndex(): boolean;
  /**
   * Visits the database's keys within `span` in byte order, the overlay and expired keys included. It needs `hasKeyIndex`.
   * Returns the rest of the span, or undefined at its end. It stops when `visit` returns false, and may stop earlier, even
   * before the first key, to keep a call short. It throws MISS only before the first visit.
   */
  scanKeys(span: KeySpan, visit: KeyVisitor): KeySpan | undefined;
  /** Records of the database, expired ones that are not collected yet included. */
  recordCount(): number;
  /** The keys that have an expiry. */
  expiringCount(): number;
  /** Empties the database. Like the next two, it takes the same time however many records there are. */
  flushDatabase(): void;
  /** Empties all databases but the internal one. */
  flushAll(): void;
  /** Gives each of two databases the records of the other. */
  swapDatabases(one: number, other: number): void;

  /** From this time on the command would have another effect, because a field expires. For commands that run in steps. */
  noteDeadline?(atMs: number): void;
  /** Notes a change to the key that was looked up last. For keyspace events. */
  noteFieldChange?(change: FieldChange): void;
}
