/**
 * The state of one slot's data on this node: generation, applied position, counts, and what of it is not yet in the
 * database. A plain object without timers; what only a busy slot needs is made when it is needed.
 *
 * Invariants
 * - `flushed` is exactly what the database's slot record says (or would say: a slot that was never flushed has none).
 * - A dirty entry is in `dirty` when its parity flag equals `parity`, else in `frozen.list`.
 * - `isComplete` means: every record and page of the generation is cached, so what is not cached does not exist.
 * - `isTracked` means: it was complete once, and every record that has left the cache since then is in the EvictedFilter.
 */

import { assert } from "../base/assert.ts";
import type { HashKey } from "../base/bytes/hash.ts";
import { FLAG_PARITY } from "./cache/cache-entry.ts";
import { type DirtyList, type EarlyWrites, KeyPack } from "./cache/dirty-list.ts";
import { DeadBytes } from "./cleanup/dead-bytes.ts";
import { DatabaseMap } from "./format/database-map.ts";
import type { Generation } from "./format/key-codec.ts";
import { MAX_TERM_ENDS, type SlotRecord } from "./format/slot-record.ts";
import type { RecordWriter } from "./long-records/record-writer.ts";
import { builtShare } from "./ordered/build-position.ts";
import type { FrozenIndex, SlotIndex } from "./ordered/slot-index.ts";
import type { ExpiryGaps } from "./reads/expiry-gaps.ts";
import type { TreeId } from "./transaction.ts";

/** A slot's dirty set at one applied index, on its way to the database. */
export interface FrozenSet {
  readonly list: DirtyList;
  readonly hashKey: HashKey;
  readonly writer: RecordWriter;
  /** What the slot record will say with it. */
  record: SlotRecord;
  readonly droppedTrees: ReadonlySet<TreeId>;
  readonly droppedGenerations: readonly Generation[];
  /** Entries of the expiry index that are of no more use. */
  readonly staleExpiryKeys: KeyPack;
  readonly index: FrozenIndex | undefined;
  /** See SlotSpace. */
  unseenPages: KeyPack;
  /** `dirtySinceMs` of the slot when it was frozen. */
  readonly dirtySinceMs: number;
  /** The earliest expiry among what it writes. */
  nextExpiryMs: number;
  /** Entries that changed after the freeze, as they were at the freeze. */
  early: EarlyWrites;
  /** By position in `list`: 1 for the pages that were written ahead of the batch. */
  writtenAhead?: Uint8Array;
  /** `held` waits for its turn, `encoding` is being put into a batch, `writing` is with the database. */
  phase: "held" | "encoding" | "writing";
  /** The slot's data was dropped or switched to another generation meanwhile: must not be written (or settled). */
  isAbandoned: boolean;
}

/** Pages of a committed value that the cache does not know under the slot's generation yet (value-draft.ts). */
export interface ArrivingPages {
  readonly trees: readonly TreeId[];
  /** Makes them all dirty pages of the slot, now. */
  finish(): void;
}

export interface SlotIdentity {
  readonly table: number;
  readonly slot: number;
  /** Orders the slot's records; the table's. */
  readonly hashKey: HashKey;
}

export class SlotSpace {
  readonly table: number;
  readonly slot: number;
  readonly hashKey: HashKey;
  replica: number;
  generation: Generation;
  appliedIndex: number;
  appliedTerm: number;
  appliedCrc: number;
  termEnds: SlotRecord["termEnds"];
  /** Never goes back. Milliseconds since 1970. */
  nowMs: number;
  /** All records of the generation: those of every database, and those that wait for the collector. */
  keyCount: number;
  /** The keys that have an expiry, over or not. */
  expiringCount: number;
  /** Undefined while the generation has used database 0 alone. */
  databases: DatabaseMap | undefined;
  nextTreeId: number;
  /** Keys and values of records and pages, estimated. */
  sizeBytes: number;
  /** See SlotRecord. */
  isSizeVerified: boolean;
  /** Set while the slot's table has a size limit, or has been a standby. */
  deadBytes: DeadBytes | undefined;
  isComplete: boolean;
  isTracked: boolean;
  parity = 0;
  dirty: DirtyList | undefined;
  frozen: FrozenSet | undefined;
  droppedTrees: TreeId[] = [];
  droppedGenerations: Generation[] = [];
  flushed: SlotRecord;
  /** Whether it waits in the queue of slots that differ from the database, and since which tick. */
  isQueued = false;
  queuedSinceTick = 0;
  /** DirtyTracker.changedBytes at that time. */
  queuedAtBytes = 0;
  /** No change that waits in `dirty` is older than this. Wall clock, milliseconds since 1970. */
  dirtySinceMs = 0;
  /** Grows whenever dirty entries became clean: what was read from the database before may be out of date. */
  settleCount = 0;
  /** The highest `settleCount` of generations before this one, which the slot may go back to. */
  #settledBefore = 0;
  /** The share of long records among the latest reads of records on the thread pool. */
  longReadShare = 0;
  /** No freeze before this tick, so that a scan that read a piece can use it. */
  holdUntilTick = 0;
  /** No expiry entry in the database is due before this: 0 where that is not known yet. Milliseconds since 1970. */
  nextExpiryMs = 0;
  /** While the expirer searches the index, this holds the former `nextExpiryMs`, and that covers only newer entries. */
  searchedExpiryMs = Number.POSITIVE_INFINITY;
  /** No dirty record expires before this. Milliseconds since 1970. */
  dirtyExpiryMs = Number.POSITIVE_INFINITY;
  /** Entries of the expiry index to be deleted by the next flush, and where the expirer goes on behind them. */
  staleExpiryKeys = new KeyPack();
  expiryCursor: Buffer | undefined;
  /** Set once eviction has read the expiry index of this generation. */
  expiryGaps: ExpiryGaps | undefined;
  /** Pages that were deleted without being read (LTRIM does): `sizeBytes` still has them, until the flush looks. */
  unseenPages = new KeyPack();
  /** Whether the database may have marks of dropped trees in the generation. */
  mayHaveDroppedTrees = false;
  isDropped = false;
  /** The part of `sizeBytes` that belongs to a value which is still arriving from another slot. Only a leader sets it. */
  stagedBytes = 0;
  /** Lasting transactions that are open on it. No record is removed in the background meanwhile. */
  lastingCount = 0;
  /** Generations that were marked as incoming, because pages of them were written before a slot record named them. */
  markedGenerations: ReadonlySet<Generation> | undefined;
  /** In the space of a draft (value-draft.ts): the slot from which it reads the pages that it has not changed. */
  origin: SlotSpace | undefined;
  arriving: ArrivingPages | undefined;
  /** The ordered index, also while it is built or removed. Set by ordered/index-switch.ts alone. */
  index: SlotIndex | undefined;
  /** Undefined until the slot learns what its table wants. */
  isIndexWanted: boolean | undefined;
  /** A batch with index entries was refused since the last flush. They may appear when the database is opened again. */
  isIndexInDoubt = false;
  /** A batch of the slot was refused since the database was opened, and may appear when it is opened again. */
  isInDoubt = false;

  constructor(identity: SlotIdentity, record: SlotRecord, isComplete: boolean) {
    this.table = identity.table;
    this.slot = identity.slot;
    this.hashKey = identity.hashKey;
    this.replica = record.replica;
    this.generation = record.generation;
    this.appliedIndex = record.applied.index;
    this.appliedTerm = record.applied.term;
    this.appliedCrc = record.applied.crc;
    this.termEnds = record.termEnds;
    this.nowMs = record.nowMs;
    this.keyCount = record.keyCount;
    this.expiringCount = record.expiringCount;
    this.databases = record.databases && new DatabaseMap(record.databases);
    this.nextTreeId = record.nextTreeId;
    this.sizeBytes = record.sizeBytes;
    this.isSizeVerified = record.isSizeVerified === true;
    this.isComplete = isComplete;
    this.isTracked = isComplete;
    this.flushed = record;
  }

  /** Records of key spaces that no database has any more. */
  get abandonedCount(): number {
    return this.databases === undefined ? 0 : this.keyCount - this.databases.keptCount;
  }

  /** What a quota counts: `sizeBytes` without the stage, and without what was deleted, as far as that is known. */
  get usedBytes(): number {
    return Math.max(0, (this.deadBytes?.liveBytes(this) ?? this.sizeBytes) - this.stagedBytes);
  }

  get hasKeyIndex(): boolean {
    return this.index?.isComplete === true;
  }

  /** How much of the ordered index is built, from 0 to 1. */
  get indexedShare(): number {
    if (this.index?.buildFrom === undefined) return Number(this.hasKeyIndex);
    return builtShare(this.index.buildFrom, this.flushed.databases);
  }

  /** Bytes of entries that no freeze has taken yet. */
  get dirtyBytes(): number {
    return this.dirty?.sizeBytes ?? 0;
  }

  /**
   * The log's entry `index` and all before it are contained in the data as they are now. Called after the commit
   * of the entry, in the same turn; `nowMs` is the entry's.
   */
  setApplied(index: number, term: number, crc: number): void {
    assert(index > this.appliedIndex, "the applied index only grows");
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.appliedCrc = crc;
  }

  /** Must be called before pages of a tree are looked for in the cache. */
  completeTree(tree: TreeId): void {
    if (this.arriving?.trees.includes(tree)) this.arriving.finish();
  }

  /** The entry that is applied next is of a later term. */
  endTerm(): void {
    this.termEnds = [...(this.termEnds ?? []), { term: this.appliedTerm, index: this.appliedIndex }].slice(
      -MAX_TERM_ENDS,
    );
  }

  /** The slot's time goes on to `nowMs`, never back. */
  advanceTime(nowMs: number): void {
    if (nowMs > this.nowMs) this.nowMs = nowMs;
  }

  /** The slot record as of now. */
  toRecord(): SlotRecord {
    return {
      replica: this.replica,
      generation: this.generation,
      applied: { index: this.appliedIndex, term: this.appliedTerm, crc: this.appliedCrc },
      nowMs: this.nowMs,
      keyCount: this.keyCount,
      expiringCount: this.expiringCount,
      nextTreeId: this.nextTreeId,
      sizeBytes: Math.max(0, this.sizeBytes),
      ...(this.isSizeVerified && { isSizeVerified: true }),
      termEnds: this.termEnds,
      databases: this.databases?.toRecord(),
    };
  }

  /** The slot has just been given a new generation. */
  startEmpty(): void {
    this.keyCount = 0;
    this.expiringCount = 0;
    this.databases = undefined;
    this.sizeBytes = 0;
    this.deadBytes &&= new DeadBytes();
    this.isComplete = true;
    this.isTracked = true;
    this.droppedTrees = [];
    this.#settledBefore = Math.max(this.#settledBefore, this.settleCount);
    this.settleCount = 0;
    this.nextExpiryMs = Number.POSITIVE_INFINITY;
    this.dirtyExpiryMs = Number.POSITIVE_INFINITY;
    this.staleExpiryKeys = new KeyPack();
    this.unseenPages = new KeyPack();
    this.expiryCursor = undefined;
    this.expiryGaps = undefined;
    this.mayHaveDroppedTrees = false;
  }

  /** Goes back to what the slot record in the database says. The entries are the caller's concern. */
  restoreFlushed(): void {
    const { flushed } = this;
    this.generation = flushed.generation;
    this.appliedIndex = flushed.applied.index;
    this.appliedTerm = flushed.applied.term;
    this.appliedCrc = flushed.applied.crc;
    this.termEnds = flushed.termEnds;
    this.nowMs = flushed.nowMs;
    this.keyCount = flushed.keyCount;
    this.expiringCount = flushed.expiringCount;
    this.databases = flushed.databases && new DatabaseMap(flushed.databases);
    this.nextTreeId = flushed.nextTreeId;
    this.sizeBytes = flushed.sizeBytes;
    this.isSizeVerified = flushed.isSizeVerified === true;
    this.deadBytes &&= new DeadBytes();
    this.isComplete = false;
    this.isTracked = false;
    this.nextExpiryMs = 0;
    this.dirtyExpiryMs = Number.POSITIVE_INFINITY;
    this.staleExpiryKeys = new KeyPack();
    this.unseenPages = new KeyPack();
    this.expiryCursor = undefined;
    this.expiryGaps = undefined;
    this.mayHaveDroppedTrees = true;
    this.droppedTrees = [];
    this.droppedGenerations = [];
    this.settleCount = Math.max(this.#settledBefore, this.settleCount) + 1;
  }

  /** The list that holds a dirty entry with these flags. */
  listOf(flags: number): DirtyList {
    const list = (flags & FLAG_PARITY) === this.parity ? this.dirty : this.frozen?.list;
    assert(list !== undefined, "a dirty entry is in a list of its slot");
    return list;
  }
}
