/**
 * The Transaction over the record cache. Reads try the overlay, the cache, stubs and pins, and then the database.
 * Writes stay in the overlay until `commit`.
 * One object serves all commands, one at a time: `begin`, the command, then `commit` or `rollback`.
 * Additional transactions may be open on other slots (side-transactions.ts). Pages are handled in overlay-pages.ts.
 *
 * Invariants
 * - Cache entries that the transaction has looked up do not change until it ends, so Views into them stay valid.
 *   Other entries may be evicted (`RecordCache.shrink`). Values from the database stay in the overlay until the end.
 * - A write knows whether the record existed and whether it had an expiry, so the slot's counts are exact.
 *   The exception is a blind write in an approximate slot. Its old record is unknown, and is never cached as absent.
 * - A command on small cached records allocates nothing. Overlay entries are pooled, and the last lookup is remembered.
 *
 * A lasting transaction is a separate object that stays open over many event-loop iterations.
 * Other transactions may read its slot, but not change it.
 * Between two of its commands, the cache may evict, move and flush entries. So a lasting transaction:
 * - copies the bytes that it writes, and edits no page in place;
 * - caches values from the database at once;
 * - looks up its cache entries again at the commit.
 */

import { assert, present } from "../../base/assert.ts";
import { type BufferRange, copyRange } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { Prng } from "../../base/prng.ts";
import { INTERNAL_DATABASE, type Keyspace, type ReplacedDatabases } from "../../meta/tables/databases.ts";
import { FLAG_DIRTY, FLAG_PARITY } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { type DeadBytes, visitTrees } from "../cleanup/dead-bytes.ts";
import { recordKey } from "../format/key-codec.ts";
import type { KeySpan } from "../format/key-span.ts";
import { hasAnyExpiry, isRecordTree, recordEndMs } from "../format/record-format.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { StoredValue } from "../long-records/point-reads.ts";
import { scanOrdered } from "../ordered/key-scan.ts";
import { OverlayKeys } from "../ordered/overlay-keys.ts";
import type { PinnedCopy } from "../pins/pins.ts";
import type { MissedEntry, ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { StubCheck } from "../stubs/stub-check.ts";
import {
  type KeyVisitor,
  type PageChange,
  type PageNumber,
  type RecordNeed,
  type Transaction,
  type TreeId,
  View,
} from "../transaction.ts";
import { DatabaseOverlay } from "./database-overlay.ts";
import type { Loads } from "./loads.ts";
import { Misses, missedRecord } from "./misses.ts";
import { Overlay, type TouchedVisitor } from "./overlay.ts";
import { OverlayCommit } from "./overlay-commit.ts";
import { OVERLAY_DELETED, OVERLAY_KNOWN, OVERLAY_LOADED, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";
import { OverlayPages } from "./overlay-pages.ts";
import { PageEdits } from "./page-edits.ts";
import { RecordBuffers } from "./record-buffers.ts";
import { scanKeyspace } from "./record-scan.ts";
import { ScanOrder } from "./scan-order.ts";
import type { SlotChanges, TransactionDeps } from "./transaction-deps.ts";
import type { UnconfirmedWrites } from "./unconfirmed-writes.ts";

const EMPTY = Buffer.alloc(0);
/** The `#lastRef` of a lookup that has skipped the stored record, for a blind write. */
const UNREAD: Ref = -1;
/** A record is cached whole once its head or stub has answered this many lookups, because a cached record is found faster. */
const HEADER_USES = 16;
const NO_HASH_KEY: HashKey = { k0: 0, k1: 0 };

export class OverlayTransaction implements Transaction {
  nowMs = 0;
  readonly random = new Prng(0);
  hashKey: HashKey = NO_HASH_KEY;
  /** The number of cache hits, including keys that are known to be absent. */
  hitCount = 0;
  readonly #cache: RecordCache;
  readonly #reads: ReadPath;
  readonly #stubCheck: StubCheck;
  readonly #misses: Misses;
  readonly #changes: SlotChanges;
  readonly #isBeside: boolean;
  readonly #isLasting: boolean;
  readonly #overlay: Overlay;
  readonly #databases = new DatabaseOverlay();
  readonly #edits: PageEdits;
  readonly #commit: OverlayCommit;
  readonly #pages: OverlayPages;
  readonly #buffers = new RecordBuffers();
  readonly #view = new View();
  readonly #discarded: TreeId[] = [];
  /**
   * The original values of the records with trees that this transaction read from the database.
   * If it discards such a tree, the commit takes the tree's size from here. They are collected only if the slot has `deadBytes`.
   */
  #loadedValues: Buffer[] | undefined;
  #space: SlotSpace | undefined;
  #hasWrites = false;
  /** The next tree id. Only a commit with writes stores it in the slot, so a replay allocates the same ids as the first execution. */
  #nextTreeId = 1;
  /** The overlay's records in hash order. The transaction's first `scanRecords` creates it. */
  #scanOrder: ScanOrder | undefined;
  /** The overlay's records in key order. The first `scanKeys` after a write creates it. */
  #overlayKeys: OverlayKeys | undefined;
  #countDelta = 0;
  /**
   * The value of `syncReadCount` when `endCommand` last trimmed the cache.
   * Before its commit, a lasting transaction adds to the cache only by reads. So no trim is needed while that count is unchanged.
   */
  #trimmedAtReads = 0;
  /** The key and the result of the last cache lookup by `readRecord`. A following write of the same key reuses them. */
  #lastBuf: Buffer = EMPTY;
  #lastStart = 0;
  #lastEnd = -1;
  #lastHash = 0;
  #lastSalt = 0;
  #lastRef: Ref = 0;

  constructor(deps: TransactionDeps) {
    this.#isBeside = deps.isBeside ?? false;
    this.#isLasting = deps.isLasting ?? false;
    this.#cache = deps.cache;
    this.#overlay = new Overlay({ isBeside: this.#isBeside });
    this.#edits = new PageEdits(deps.cache);
    this.#commit = new OverlayCommit(this.#overlay, this.#edits, deps);
    this.#reads = deps.reads;
    this.#stubCheck = deps.stubCheck;
    this.#misses = new Misses(deps.reads, this.#isLasting);
    this.#changes = deps.changes;
    const parts = { overlay: this.#overlay, databases: this.#databases, edits: this.#edits, misses: this.#misses };
    this.#pages = new OverlayPages(this, parts, deps);
  }

  /** After `begin`, these are the transaction's own loads. A command that has its own sets them before its first read. */
  get loads(): Loads {
    return this.#misses.loads;
  }

  set loads(loads: Loads) {
    this.#misses.loads = loads;
  }

  get slot(): number | undefined {
    return this.#space?.slot;
  }

  get isApproximate(): boolean {
    return this.activeSpace().approximation !== undefined;
  }

  get hasExactCounts(): boolean {
    return this.activeSpace().hasExactCounts;
  }

  /** The number of cache misses. */
  get missCount(): number {
    return this.#misses.count;
  }

  /**
   * Starts a transaction on a slot. The previous transaction must have ended. See `Transaction.nowMs` for `nowMs`.
   * `seed` comes from the log entry.
   */
  begin(space: SlotSpace, nowMs: number, seed: number): void {
    assert(this.#space === undefined, "a transaction ends before the next begins");
    this.#space = space;
    this.#databases.begin(space);
    this.#nextTreeId = space.nextTreeId;
    this.nowMs = nowMs;
    this.hashKey = space.hashKey;
    this.random.reseed(seed);
    this.#misses.forget();
    if (this.#isLasting) space.lastingCount++;
  }

  /** Must be called after each command of a lasting transaction. It invalidates all Views into the cache. */
  endCommand(): void {
    this.#cache.slab.unpinAll();
    if (this.#trimmedAtReads === this.#reads.syncReadCount) return;
    this.#trimmedAtReads = this.#reads.syncReadCount;
    this.#cache.trim();
  }

  /**
   * Makes the rest of the transaction read on this thread. Recovery and replication use this, and so does a command that has
   * missed many times.
   */
  readSynchronously(isForced = true): void {
    this.#misses.isForcedSync = isForced;
  }

  get isOpen(): boolean {
    return this.#space !== undefined;
  }

  /** Whether a commit would change anything. */
  get hasWrites(): boolean {
    return this.#hasWrites;
  }

  get database(): number {
    return this.#databases.database;
  }

  set database(database: number) {
    if (database !== this.#databases.database) this.#databases.select(database);
  }

  /**
   * Selects a key space for background work.
   * `database` becomes the key space's database, or NO_DATABASE if the key space is abandoned.
   */
  enterKeyspace(keyspace: Keyspace): void {
    this.#databases.enter(keyspace);
  }

  get replaced(): ReplacedDatabases {
    return this.#databases;
  }

  forEachTouched(visit: TouchedVisitor): void {
    this.#overlay.forEachTouched(visit);
  }

  /** Applies the overlay's writes to the slot atomically. Returns whether there were any writes. */
  commit(): boolean {
    try {
      return this.#keep();
    } catch (error) {
      return this.#changes.fail(error);
    }
  }

  #keep(): boolean {
    const space = this.activeSpace();
    const hadWrites = this.#hasWrites;
    if (this.#isLasting) this.#findEntriesAgain(space);
    else if (this.#overlay.count === 0 && !hadWrites) {
      this.#space = undefined;
      this.#scanOrder = undefined;
      this.#misses.isForcedSync = false;
      this.#lastEnd = -1;
      if (!this.#isBeside) this.#cache.slab.unpinAll();
      return false;
    }
    const abandoned = this.#databases.isEmptied ? this.#changes.switchGeneration(space) : undefined;
    if (hadWrites) {
      space.nextTreeId = this.#nextTreeId;
      space.databases = this.#databases.map;
      if ((this.#databases.flushed | this.#databases.swapped) !== 0) space.remappedIndex = space.appliedIndex + 1;
      const { deadBytes, unconfirmed, keySnapshots } = space;
      if (keySnapshots)
        for (const [one, thenMs] of keySnapshots) one.noteCommit(this.#overlay, this.#databases, thenMs);
      if (unconfirmed !== undefined) this.#noteChanges(unconfirmed);
      if (deadBytes !== undefined && this.#discarded.length > 0) this.#noteDropped(deadBytes);
      this.#commit.writeTo(space);
      space.keyCount += this.#countDelta;
      if (deadBytes !== undefined && this.#databases.flushed !== 0) deadBytes.noteFlushed(space);
      for (const tree of this.#discarded) space.droppedTrees.push(tree);
      this.#cache.dirty.enqueue(space);
    }
    if (abandoned !== undefined) this.#cache.dropListed(abandoned);
    this.#end(space);
    return hadWrites;
  }

  #noteChanges(unconfirmed: UnconfirmedWrites): void {
    const { isEmptied, flushed, swapped } = this.#databases;
    if (isEmptied || (flushed | swapped) !== 0) unconfirmed.noteReplaced();
    for (let i = 0; i < this.#overlay.count; i++) {
      const { state, pageFlag, hash } = this.#overlay.at(i);
      if (pageFlag === 0 && (state === OVERLAY_WRITTEN || state === OVERLAY_DELETED)) unconfirmed.noteWritten(hash);
    }
  }

  /** Reports the discarded trees to `deadBytes`. Their sizes come from their records' values before the transaction. */
  #noteDropped(deadBytes: DeadBytes): void {
    const discarded = new Set(this.#discarded);
    const note = (tree: TreeId, sizeBytes: number) => discarded.has(tree) && deadBytes.noteDropped(tree, sizeBytes);
    for (const buf of this.#loadedValues ?? []) visitTrees({ buf, start: 0, end: buf.length }, note);
    for (let i = 0; i < this.#overlay.count; i++) {
      const { pageFlag, ref } = this.#overlay.at(i);
      if (pageFlag === 0 && ref !== 0 && this.#cache.view(ref, this.#view)) visitTrees(this.#view, note);
    }
  }

  /** Ends the transaction and discards its writes. Unchanged values that it read from the database are added to the cache. */
  rollback(): void {
    const space = this.activeSpace();
    try {
      this.#undoEdits(space);
      this.#databases.isEmptied = false;
      this.#end(space);
    } catch (error) {
      this.#changes.fail(error);
    }
  }

  /**
   * Loads the data for which the last attempt threw MISS, and pins it in `pins`. Call it right after `rollback`.
   * Rejects with the database's OperatingError.
   */
  loadMissed(pins = this.loads.pins): Promise<void> {
    if (pins !== undefined) for (const entry of this.#misses.entries) pins.pinMissed(entry);
    return this.#misses.load();
  }

  get hasPendingReads(): boolean {
    return this.#reads.isBusy;
  }

  /**
   * Checks before a command runs whether its first key would throw MISS. This saves a wasted attempt and an exception.
   * If it returns true, the caller must call `rollback` and `loadMissed`, as after a MISS.
   * While no other reads are pending on the thread pool, it skips the check and returns false.
   */
  wouldMiss(key: BufferRange, need: RecordNeed): boolean {
    if (!this.#reads.isBusy || this.#overlay.count !== 0 || this.#isLasting || this.#databases.isEmptied) return false;
    const space = this.activeSpace();
    const { buf, start, end } = key;
    const hash = (hash32(this.hashKey, buf, start, end) ^ this.#databases.salt) >>> 0;
    const isCached = this.#cache.index.find(space.generation, hash, buf, start, end) !== 0;
    if (isCached || !this.#cache.mayBeStored(space, hash)) return false;
    if (need === "nothing" && this.#reads.maySkip(space, this.database, hash)) return false;
    if (this.#cache.stubs.find({ space, key, need }, hash) !== undefined) return false;
    if (this.#findPinned(hash, key, false) !== undefined) return false;
    const missed = this.#describe(hash, key, need);
    if (this.#misses.mustMiss(missed.databaseKey)) {
      this.#misses.noteEntry(missed);
      return true;
    }
    const stored = this.#reads.readRecordSync(missed, this.loads.kind);
    if (stored !== undefined) this.#addLoaded(hash, key, stored);
    return false;
  }

  /**
   * Tells the transaction what the database holds for a key, so that it is not read again. A cached record wins.
   * `stored` may be a head, so only the header of an inline record may be used. It is not added to the cache.
   */
  assumeStored(key: BufferRange, stored: Buffer): void {
    const { buf, start, end } = key;
    const hash = (hash32(this.hashKey, buf, start, end) ^ this.#databases.salt) >>> 0;
    assert(this.#overlay.count === 0, "a record is assumed before the transaction's first lookup");
    if (this.#cache.index.find(this.activeSpace().generation, hash, buf, start, end) !== 0) return;
    this.#addKnown(hash, key, { value: stored, sizeBytes: wholeRecordBytes(stored, 0, stored.length) }).setWhole(
      stored,
    );
  }

  readRecord(buf: Buffer, start: number, end: number, out: View): boolean {
    const { salt } = this.#databases;
    const hash = (hash32(this.hashKey, buf, start, end) ^ salt) >>> 0;
    const space = this.activeSpace();
    space.unconfirmed?.noteRead(hash);
    if (this.#overlay.count !== 0) {
      const entry = this.#overlay.findRecord(hash, buf, start, end);
      if (entry !== undefined) return entry.viewPresent(out);
    }
    if (this.#databases.isEmptied) return false;
    let ref = this.#cache.index.find(space.generation, hash, buf, start, end);
    if (ref !== 0 || !this.#cache.mayBeStored(space, hash)) this.hitCount++;
    else if (out.need === "nothing" && this.#reads.maySkip(space, this.database, hash)) ref = UNREAD;
    else {
      const key = { buf, start, end };
      if (this.#viewStub(hash, key, out)) return true;
      const stored = this.#findPinned(hash, key, out.need === "value") ?? this.#readStored(hash, key, out.need);
      if ("pin" in stored) return this.#viewPinned(stored, { hash, key }, out);
      if (!this.#isLasting) return this.#addLoaded(hash, key, stored).viewPresent(out);
      ref = this.#cacheRecord(hash, key, stored);
    }
    this.#lastBuf = buf;
    this.#lastStart = start;
    this.#lastEnd = end;
    this.#lastHash = hash;
    this.#lastSalt = salt;
    this.#lastRef = ref;
    return ref !== 0 && ref !== UNREAD && this.#cache.view(ref, out);
  }

  writeRecord(
    key: { readonly buf: Buffer; readonly start: number; readonly end: number },
    head: Buffer,
    body: Buffer,
    bodyStart: number,
    bodyEnd: number,
  ): void {
    const entry = this.#recordToChange(key.buf, key.start, key.end);
    if (!entry.isPresent) this.#countDelta++;
    entry.database = this.#databases.database;
    if (entry.database !== 0) this.#databases.requireMap(this.activeSpace());
    entry.state = OVERLAY_WRITTEN;
    if (this.#isLasting) entry.setWhole(Buffer.concat([head, body.subarray(bodyStart, bodyEnd)]));
    else if (body === this.#buffers.last && bodyStart >= head.length) {
      // The body is in a buffer from `borrowBuffer`, so copy the header right in front of it.
      // A later read in this transaction then need not concatenate the two.
      copyRange(head, 0, head.length, body, bodyStart - head.length);
      entry.setValue(EMPTY, body, bodyStart - head.length, bodyEnd);
    } else entry.setValue(head, body, bodyStart, bodyEnd);
    this.#hasWrites = true;
  }

  /**
   * Returns a pooled scratch buffer, but only in the engine's main transaction.
   * Every slot can have its own side or lasting transaction, so pools for those would take too much memory.
   */
  borrowBuffer(sizeBytes: number): Buffer | undefined {
    return this.#isBeside || this.#isLasting ? undefined : this.#buffers.take(sizeBytes);
  }

  deleteRecord(buf: Buffer, start: number, end: number): void {
    if (this.#lastRef === UNREAD) this.#lastEnd = -1;
    const entry = this.#recordToChange(buf, start, end);
    if (entry.isPresent) {
      this.#countDelta--;
      this.#hasWrites = true;
      entry.state = OVERLAY_DELETED;
      entry.database = this.database;
    }
  }

  newTreeId(): TreeId {
    return this.#nextTreeId++;
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    if (this.#pages.read(tree, page, out)) this.hitCount++;
  }

  missAlso(tree: TreeId, page: PageNumber): boolean {
    return this.#pages.missAlso(tree, page);
  }

  writePage(tree: TreeId, page: PageNumber, bytes: Buffer): void {
    this.#pages.write(tree, page, bytes);
    this.#hasWrites = true;
  }

  lendPage(tree: TreeId, page: PageNumber, bytes: Buffer): void {
    this.#pages.write(tree, page, bytes).markLent();
    this.#hasWrites = true;
  }

  editPage(tree: TreeId, page: PageNumber, change: PageChange): View {
    const edited = this.#pages.edit(tree, page, change);
    this.#hasWrites = true;
    return edited;
  }

  deletePage(tree: TreeId, page: PageNumber): void {
    this.#pages.delete(tree, page);
    this.#hasWrites = true;
  }

  discardTree(tree: TreeId): void {
    this.#overlay.discardTree(tree);
    this.#discarded.push(tree);
    this.#hasWrites = true;
  }

  scanRecords(fromHash: number, visit: (key: View, value: View) => boolean, expectedCount = 0): number {
    const space = this.activeSpace();
    const { keyspace, isEmptied } = this.#databases;
    const isBlank = isEmptied || (space.databases === undefined && keyspace !== 0);
    this.#scanOrder ??= new ScanOrder(this.#overlay, this.#cache);
    const sources = { cache: this.#cache, misses: this.#misses, order: this.#scanOrder };
    return scanKeyspace({ ...sources, space, keyspace, isBlank, expectedCount }, fromHash, (key, value) => {
      if (hasAnyExpiry(value.buf, value.start)) this.#noteScanned(key, recordEndMs(value.buf, value.start));
      return visit(key, value);
    });
  }

  hasKeyIndex(): boolean {
    return this.activeSpace().hasKeyIndex;
  }

  scanKeys(span: KeySpan, visit: KeyVisitor): KeySpan | undefined {
    const space = this.activeSpace();
    assert(space.hasKeyIndex, "keys are scanned in order only where the index is complete");
    const { database, keyspace, isEmptied, map } = this.#databases;
    assert(database !== INTERNAL_DATABASE, "the internal database has no ordered index");
    const isBlank = isEmptied || (map?.keyCounts[database] ?? (database === 0 ? space.keyCount : 0)) === 0;
    if (this.#hasWrites) this.#overlayKeys ??= new OverlayKeys(this.#overlay);
    const index = isBlank ? undefined : space.index;
    const target = { space, keyspace, index, changed: this.#overlayKeys, misses: this.#misses };
    return scanOrdered(target, span, (key, type, endMs) => {
      this.#noteScanned(key, endMs);
      return visit(key, type, endMs);
    });
  }

  /** Reports a scanned key to the slot's key snapshots if it has expired since they were opened. */
  #noteScanned(key: View, endMs: number): void {
    if (endMs === 0 || endMs > this.nowMs) return;
    for (const [one, thenMs] of this.activeSpace().keySnapshots ?? [])
      if (endMs > thenMs) one.noteChange(this.database, key, true);
  }

  recordCount(): number {
    return this.#databases.countsOf(this.activeSpace(), this.#overlay, this.database).keyCount;
  }

  expiringCount(): number {
    return this.#databases.countsOf(this.activeSpace(), this.#overlay, this.database).expiringCount;
  }

  flushDatabase(): void {
    if (this.#databases.flush(this.activeSpace(), this.database)) this.#hasWrites = true;
    else if (this.database === 0) this.flushAll();
  }

  flushAll(): void {
    const space = this.activeSpace();
    if (this.#databases.flushBesideInternal(space, this.#overlay)) {
      this.#hasWrites = true;
      return;
    }
    this.#hasWrites ||=
      this.isApproximate || space.keyCount > 0 || space.sizeBytes > 0 || space.databases !== undefined;
    if (this.#hasWrites) this.#databases.empty();
    this.#undoEdits(space);
    this.#overlay.clear();
    this.#scanOrder = undefined;
    this.#overlayKeys = undefined;
    this.#discarded.length = 0;
    this.#loadedValues = undefined;
    this.#countDelta = 0;
    this.#lastEnd = -1;
  }

  swapDatabases(one: number, other: number): void {
    if (this.#databases.swap(this.activeSpace(), one, other)) this.#hasWrites = true;
  }

  #undoEdits(space: SlotSpace): void {
    for (let i = 0; i < this.#overlay.count; i++) this.#edits.undo(space, this.#overlay.at(i));
  }

  #end(space: SlotSpace): void {
    if (this.#overlay.hasLoaded) this.#loadedValues = undefined;
    if (this.#overlay.hasLoaded && !this.#databases.isEmptied) {
      for (let i = 0; i < this.#overlay.count; i++) {
        const entry = this.#overlay.at(i);
        if (entry.state === OVERLAY_LOADED) this.#cache.insertLoaded(space, entry);
      }
    }
    if (this.#isLasting) space.lastingCount--;
    this.#overlay.clear();
    this.#scanOrder = undefined;
    this.#overlayKeys = undefined;
    this.#edits.end();
    this.#buffers.giveBackAll();
    if (this.#discarded.length > 0) this.#discarded.length = 0;
    this.#space = undefined;
    this.#misses.isForcedSync = false;
    this.#hasWrites = false;
    this.#countDelta = 0;
    this.#lastEnd = -1;
    this.#lastBuf = EMPTY;
    if (!this.#isBeside) this.#cache.trim();
  }

  /**
   * Points `out` at the last record read, and returns false if that is unknown.
   * A page that is read next nearly always belongs to this record.
   */
  viewLastRecord(out: View): boolean {
    const loaded = this.#overlay.count === 1 ? this.#overlay.at(0) : undefined;
    if (loaded?.pageFlag === 0 && loaded.state === OVERLAY_LOADED) return loaded.viewPresent(out);
    return (
      this.#lastEnd >= 0 && this.#lastRef !== 0 && this.#lastRef !== UNREAD && this.#cache.view(this.#lastRef, out)
    );
  }

  activeSpace(): SlotSpace {
    const space = this.#space;
    assert(space !== undefined, "a transaction has begun");
    return space;
  }

  /** Returns the overlay's entry for a record that is about to be written or deleted, with the record's previous state filled in. */
  #recordToChange(buf: Buffer, start: number, end: number): OverlayEntry {
    const { salt, keyspace } = this.#databases;
    const isSameKey =
      buf === this.#lastBuf && start === this.#lastStart && end === this.#lastEnd && salt === this.#lastSalt;
    const isLast = isSameKey && !this.#isLasting;
    const hash = isLast ? this.#lastHash : (hash32(this.hashKey, buf, start, end) ^ salt) >>> 0;
    if (this.#overlay.count !== 0) {
      const known = this.#overlay.findRecord(hash, buf, start, end);
      if (known !== undefined) return known;
    }
    const space = this.activeSpace();
    const isBlind = isSameKey && this.#lastRef === UNREAD;
    let ref: Ref = 0;
    if (!this.#databases.isEmptied && !isBlind) {
      ref = isLast ? this.#lastRef : this.#cache.index.find(space.generation, hash, buf, start, end);
      if (ref === 0 && this.#cache.mayBeStored(space, hash)) {
        const key = { buf, start, end };
        const stub = this.#cache.stubs.find({ space, key, need: "replacement" }, hash);
        if (stub !== undefined) return this.#addKnown(hash, key, stub);
        const stored = this.#findPinned(hash, key, false) ?? this.#readStored(hash, key, "value");
        if ("pin" in stored) return this.#addKnown(hash, key, stored);
        if (!this.#isLasting) return this.#addLoaded(hash, key, stored);
        ref = this.#cacheRecord(hash, key, stored);
      }
    }
    const entry = this.#isLasting
      ? this.#overlay.addRecord(hash, Buffer.from(buf.subarray(start, end)), 0, end - start)
      : this.#overlay.addRecord(hash, buf, start, end);
    entry.keyspace = keyspace;
    this.#setPrevious(entry, ref);
    entry.isBlind = isBlind;
    entry.state = OVERLAY_KNOWN;
    return entry;
  }

  #setPrevious(entry: OverlayEntry, ref: Ref): void {
    const flags = this.#cache.describe(ref, entry);
    if (!entry.existed || entry.pageFlag !== 0) return;
    const isNew = (flags & FLAG_DIRTY) !== 0 && (flags & FLAG_PARITY) === this.activeSpace().parity;
    // An unflushed value (`isNew`) has no entry in the stored expiry index that the commit would have to delete.
    // A lasting transaction must assume that it has one, because a flush may store the value before the commit.
    this.#cache.copyExpiry(ref, entry, !isNew || this.#isLasting);
  }

  /** Refreshes the refs of a lasting transaction's entries. The cache may have moved or evicted them since they were looked up. */
  #findEntriesAgain(space: SlotSpace): void {
    if (this.#databases.isEmptied) return;
    const { index, readers } = this.#cache;
    for (let i = 0; i < this.#overlay.count; i++) {
      const entry = this.#overlay.at(i);
      const { tree, page, hash, keyBuf, keyStart, keyEnd } = entry;
      // Let value snapshots preserve the old page. The write did so already, but another snapshot may have been opened since.
      if (entry.pageFlag !== 0) readers.beforeChange(space.generation, tree, page);
      entry.ref =
        entry.pageFlag === 0
          ? index.find(space.generation, hash, keyBuf, keyStart, keyEnd)
          : this.#pages.findCached(tree, page, 0);
      if (entry.ref !== 0) this.#setPrevious(entry, entry.ref);
    }
  }

  /** Points `out` at the header in an uncached record's stub. Returns false if there is no stub, or `out` needs more. */
  #viewStub(hash: number, key: BufferRange, out: View): boolean {
    const space = this.activeSpace();
    const { stubs } = this.#cache;
    const stub = stubs.find({ space, key, need: out.need }, hash);
    if (stub === undefined) return false;
    this.hitCount++;
    stubs.noteUsed(space);
    if (this.#stubCheck.isDue)
      void this.#stubCheck.compare(space, this.#describe(hash, key, "value").databaseKey, stub);
    if (out.need === "header" && stubs.repeats.count(hash) % HEADER_USES === 0)
      this.#reads.loadAhead(this.#describe(hash, key, "value"), this.loads.kind);
    this.#lastEnd = -1;
    out.buf = stub.value;
    out.start = 0;
    out.end = stub.value.length;
    return true;
  }

  /** Returns the copy that an uncached record has left in its pin, if any. */
  #findPinned(hash: number, { buf, start, end }: BufferRange, needsValue: boolean): PinnedCopy | undefined {
    const { pins } = this.#cache;
    if (pins.count === 0) return undefined;
    return pins.findCopy({ space: this.activeSpace(), pageFlag: 0, hash, key: buf.subarray(start, end) }, needsValue);
  }

  #viewPinned({ value, pin }: PinnedCopy, { hash, key }: { hash: number; key: BufferRange }, out: View): boolean {
    this.#lastEnd = -1;
    if (value === undefined) return false;
    if (out.need === "header" && pin.holderCount === 1 && ++pin.useCount === HEADER_USES)
      this.#reads.loadAhead(this.#describe(hash, key, "value"), this.loads.kind);
    out.buf = value;
    out.start = 0;
    out.end = value.length;
    return true;
  }

  /** Like `#recordToChange`, for a record whose previous header and size are known, for example from its pin or stub. */
  #addKnown(
    hash: number,
    { buf, start, end }: BufferRange,
    { value, sizeBytes }: Omit<PinnedCopy, "pin">,
  ): OverlayEntry {
    const entry = this.#isLasting
      ? this.#overlay.addRecord(hash, Buffer.from(buf.subarray(start, end)), 0, end - start)
      : this.#overlay.addRecord(hash, buf, start, end);
    entry.keyspace = this.#databases.keyspace;
    entry.state = OVERLAY_KNOWN;
    entry.setPrevious(0, value !== undefined, value === undefined ? 0 : end - start + sizeBytes);
    if (value !== undefined) entry.setPreviousExpiry(value, 0, true);
    this.#overlay.hasLoaded = true;
    if (!this.#isLasting) this.#noteTrees(value);
    return entry;
  }

  #addLoaded(hash: number, { buf, start, end }: BufferRange, stored: StoredValue): OverlayEntry {
    const { value } = stored;
    const entry = this.#overlay.addRecord(hash, buf, start, end);
    entry.stored = stored;
    entry.keyspace = this.#databases.keyspace;
    this.#overlay.setLoaded(entry, value);
    this.#noteTrees(value);
    return entry;
  }

  #noteTrees(value: Buffer | undefined): void {
    if (this.activeSpace().deadBytes !== undefined && value !== undefined && isRecordTree(value, 0)) {
      this.#loadedValues ??= [];
      this.#loadedValues.push(value);
    }
  }

  /** Caches a record that was just read. An insert neither evicts nor moves entries, so the command's Views stay valid. */
  #cacheRecord(hash: number, { buf, start, end }: BufferRange, { value, head }: StoredValue): Ref {
    const { generation } = this.activeSpace();
    this.#cache.insertRead({ generation, pageFlag: 0, hash, key: buf.subarray(start, end), value, head });
    return this.#cache.index.find(generation, hash, buf, start, end);
  }

  /** Reads a record from the database, or throws MISS. Returns a pinned copy if only a head was read. */
  #readStored(hash: number, key: BufferRange, need: RecordNeed): StoredValue | PinnedCopy {
    const missed = this.#describe(hash, key, need);
    if (this.#misses.mustMiss(missed.databaseKey)) this.#misses.missEntry(missed);
    return (
      this.#reads.readRecordSync(missed, this.loads.kind) ??
      present(this.#findPinned(hash, key, false), "the pin of a head")
    );
  }

  #describe(hash: number, key: BufferRange, need: RecordNeed): MissedEntry {
    const space = this.activeSpace();
    const { salt, keyspace } = this.#databases;
    const databaseKey = recordKey({ generation: space.generation, keyspace }, (hash ^ salt) >>> 0, key);
    return missedRecord(space, { hash, databaseKey, need });
  }
}
