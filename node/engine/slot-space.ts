/**
 * The state of one slot's data on this node: its generation, applied position, counts and unflushed changes.
 * It is a plain object without timers. Structures that only a busy slot needs are created on demand.
 *
 * Invariants
 * - `flushed` equals the slot record in the database. Before the first flush, it describes the empty slot.
 * - `parity` flips each time a flush freezes the slot's changes. A dirty cache entry is listed in `dirty` if its FLAG_PARITY bit
 *   equals `parity`, and otherwise in `frozen.list`.
 * - If `isComplete` is set, every record and page of the generation is cached. So a key that is not cached does not exist.
 * - If `isTracked` is set, `isComplete` was once true, and every record that was evicted since is in the cache's filter.
 */

import { assert } from "../base/assert.ts";
import type { HashKey } from "../base/bytes/hash.ts";
import { FLAG_PARITY } from "./cache/cache-entry.ts";
import { type DirtyList, type EarlyWrites, KeyPack } from "./cache/dirty-list.ts";
import { DeadBytes } from "./cleanup/dead-bytes.ts";
import { Approximation, EMPTY_APPROXIMATION } from "./counts/approximation.ts";
import { DatabaseMap } from "./format/database-map.ts";
import type { Generation } from "./format/key-codec.ts";
import { MAX_TERM_ENDS, type SlotRecord } from "./format/slot-record.ts";
import { builtShare } from "./ordered/build-position.ts";
import type { FrozenIndex, SlotIndex } from "./ordered/slot-index.ts";
import type { ExpiryGaps } from "./reads/expiry-gaps.ts";
import type { SlotStubs } from "./stubs/slot-stubs.ts";
import type { TreeId } from "./transaction.ts";
import type { KeySnapshot } from "./transactions/key-snapshot.ts";
import type { UnconfirmedWrites } from "./transactions/unconfirmed-writes.ts";

/** A slot's dirty state at one applied index, frozen for a flush. */
export interface FrozenSet {
  readonly list: DirtyList;
  readonly hashKey: HashKey;
  /** The slot record that this flush will store. */
  record: SlotRecord;
  readonly approximation: Approximation | undefined;
  readonly droppedTrees: ReadonlySet<TreeId>;
  readonly droppedGenerations: readonly Generation[];
  /** The obsolete entries of the expiry index, which this flush deletes. */
  readonly staleExpiryKeys: KeyPack;
  /** The entries that this flush adds for records that it may not write (cleanup/entry-moves.ts). */
  readonly movedExpiryKeys: KeyPack;
  readonly index: FrozenIndex | undefined;
  /** The keys of pages that were deleted without being read. This flush looks up their sizes, to correct the slot's size. */
  unseenPages: KeyPack;
  /** `dirtySinceMs` of the slot when it was frozen. */
  readonly dirtySinceMs: number;
  /** The earliest expiry among the records that this flush writes. */
  nextExpiryMs: number;
  /**
   * If a command changes an entry before this flush has finished encoding,
   * the entry's frozen content is saved here for the batch.
   */
  early: EarlyWrites;
  /** One flag for each position in `list`. It is 1 if that page was already written in an earlier batch (pages-ahead.ts). */
  writtenAhead?: Uint8Array;
  /** `held`: waiting to be flushed. `encoding`: being put into a batch. `writing`: the batch is complete and being written. */
  phase: "held" | "encoding" | "writing";
  /** Set if the slot's data was dropped or replaced after the freeze. The set must then be neither written nor marked clean. */
  isAbandoned: boolean;
}

/**
 * After a draft is committed, its cached pages move into the slot a few at a time (value-draft.ts).
 * This is such an unfinished move.
 */
export interface ArrivingPages {
  readonly trees: readonly TreeId[];
  /** Completes the move now: all remaining pages of the draft become dirty pages of the slot. */
  finish(): void;
}

export interface SlotIdentity {
  readonly table: number;
  readonly slot: number;
  /** The table's hash key, which determines the order of the slot's records. */
  readonly hashKey: HashKey;
  /** Whether a new replica gets approximate counts. A stored replica keeps its kind. */
  readonly isApproximate?: boolean | undefined;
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
  /** The slot's time, in milliseconds since 1970. It never goes back. */
  nowMs: number;
  /** The number of records in the generation, across all databases. It includes abandoned records that are not collected yet. */
  keyCount: number;
  /** The number of keys with an expiry, including expired keys that are not removed yet. */
  expiringCount: number;
  /** The key space and the counts of each numbered database. Undefined if the generation has only ever used database 0. */
  databases: DatabaseMap | undefined;
  /** Set if the slot's counts are approximate. It is replaced whenever the slot is emptied or rolled back. */
  approximation: Approximation | undefined;
  /** The stubs of uncached records, while the slot's table wants them (stubs/stubs.ts). */
  stubs: SlotStubs | undefined = undefined;
  /** Set while this replica leads its slot in a synchronous table. */
  unconfirmed: UnconfirmedWrites | undefined = undefined;
  /** The snapshots of running KEYS commands, each with the slot's time at its start. Never empty. */
  keySnapshots: Map<KeySnapshot, number> | undefined = undefined;
  nextTreeId: number;
  /** The estimated size of all records and pages, with their keys. */
  sizeBytes: number;
  /** Whether `sizeBytes` is known to be correct. Old releases could store a wrong size (cleanup/size-check.ts). */
  isSizeVerified: boolean;
  /** How much data a running check of the size has read so far. 0 while no check runs. */
  checkedBytes = 0;
  /**
   * Estimates how much of `sizeBytes` is deleted data.
   * It is set only if the slot's table has a size quota, or has been a standby.
   */
  deadBytes: DeadBytes | undefined;
  isComplete: boolean;
  isTracked: boolean;
  parity = 0;
  dirty: DirtyList | undefined;
  frozen: FrozenSet | undefined;
  droppedTrees: TreeId[] = [];
  droppedGenerations: Generation[] = [];
  flushed: SlotRecord;
  /** Whether the slot is in the flush queue, and since which tick of the flusher. */
  isQueued = false;
  queuedSinceTick = 0;
  /** The value of DirtyTracker.changedBytes when the slot was queued. */
  queuedAtBytes = 0;
  /** A lower bound for the time of the oldest change in `dirty`, in wall-clock milliseconds since 1970. */
  dirtySinceMs = 0;
  /** Increases whenever a flush makes dirty entries clean. A database read that began before an increase may be stale. */
  settleCount = 0;
  /**
   * The highest `settleCount` before a new generation reset it to 0.
   * If the slot is reverted, `settleCount` continues above this value, so that an old read cannot be mistaken for a current read.
   */
  #settledBefore = 0;
  /**
   * The share of the slot's recent thread-pool reads that found a long record.
   * If it is high, `readWhole` looks up each record's body together with its head.
   */
  longReadShare = 0;
  /**
   * A scan sets this to postpone the slot's periodic flush until this tick of the flusher.
   * A flush would invalidate the records that the scan has loaded.
   */
  holdUntilTick = 0;
  /** No stored record is due before this time, in milliseconds since 1970. It is 0 while unknown. */
  nextExpiryMs: number;
  /**
   * The value that `nextExpiryMs` had when the expirer's current search began, or Infinity between searches.
   * The search resets `nextExpiryMs`, so that it can detect entries that are flushed meanwhile.
   */
  searchedExpiryMs = Number.POSITIVE_INFINITY;
  /** No dirty record expires before this. Milliseconds since 1970. */
  dirtyExpiryMs = Number.POSITIVE_INFINITY;
  /**
   * The entries of the expiry index that the next flush deletes.
   * `expiryCursor` is the key at which the expirer's next search starts.
   */
  staleExpiryKeys = new KeyPack();
  expiryCursor: Buffer | undefined;
  /** The entries that the next flush adds, and the slot's time up to which the expirer has searched them (cleanup/entry-moves.ts). */
  movedExpiryKeys = new KeyPack();
  movesSearchedMs = 0;
  /**
   * If the expirer's last search has met kept entries: the earliest expiry among the expired records of that search,
   * or a time after the search if there were none. The lag counts from there, because a kept entry is due before its record.
   */
  lagFromMs = 0;
  /** See transactions/expiry-refresh.ts. */
  refreshBalance = 0;
  /** The ranges of the expiry index that eviction can skip. It is created when eviction first reads this generation's index. */
  expiryGaps: ExpiryGaps | undefined;
  /**
   * The keys of pages that were deleted without being read, as by LTRIM.
   * They count in `sizeBytes` until the next flush measures them.
   */
  unseenPages = new KeyPack();
  /** Whether the garbage collector must search this slot for dropped trees whose pages are still stored. */
  mayHaveDroppedTrees = false;
  isDropped = false;
  /** The part of `sizeBytes` that belongs to a value which is still arriving from another slot. Only a leader sets it. */
  stagedBytes = 0;
  /**
   * The number of open transactions from `Engine.beginLasting`.
   * While there are any, background work removes no records of the slot.
   */
  lastingCount = 0;
  /**
   * The new generations for which a large flush has written pages before the slot record (pages-ahead.ts).
   * Each got an "incoming" marker in the database, which must be deleted when the flush completes or the slot is dropped.
   */
  markedGenerations: ReadonlySet<Generation> | undefined;
  /** If this SlotSpace holds a draft (value-draft.ts), `origin` is the real slot, from which the draft reads its unchanged pages. */
  origin: SlotSpace | undefined;
  arriving: ArrivingPages | undefined;
  /** The slot's ordered index. It is also set while the index is being built or removed. Only ordered/index-switch.ts assigns it. */
  index: SlotIndex | undefined;
  /** Whether the slot's table wants an ordered index. Undefined until the slot learns the table's setting. */
  isIndexWanted: boolean | undefined;
  /**
   * Whether a batch that changed the ordered index has failed since the last flush.
   * The stored index cannot be trusted then, because that batch may still appear when the database is reopened.
   */
  isIndexInDoubt = false;
  /** Whether a batch of this slot has failed on a full disk. The batch may still appear when the database is reopened. */
  isInDoubt = false;
  /** The index of the last log entry that flushed or swapped databases, or 0 if none has since the slot was opened or reverted. */
  remappedIndex = 0;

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
    this.approximation = record.approximation && new Approximation(record.approximation);
    this.nextExpiryMs = record.approximation?.earliestExpiryMs ?? 0;
    this.nextTreeId = record.nextTreeId;
    this.sizeBytes = record.sizeBytes;
    this.isSizeVerified = record.isSizeVerified === true;
    this.isComplete = isComplete;
    this.isTracked = isComplete;
    this.flushed = record;
  }

  /** The number of records in abandoned key spaces. */
  get abandonedCount(): number {
    return this.databases === undefined ? 0 : this.keyCount - this.databases.keptCount;
  }

  /** The size that counts against a quota: `sizeBytes` without `stagedBytes`, and without the estimated size of deleted data. */
  get usedBytes(): number {
    return Math.max(0, (this.deadBytes?.liveBytes(this) ?? this.sizeBytes) - this.stagedBytes);
  }

  /** Whether the counts and the size are known to be right. */
  get hasExactCounts(): boolean {
    return (this.approximation?.blindCount ?? 0) === 0;
  }

  get hasKeyIndex(): boolean {
    return this.index?.isComplete === true;
  }

  /** How much of the ordered index is built, from 0 to 1. */
  get indexedShare(): number {
    if (this.index?.buildFrom === undefined) return Number(this.hasKeyIndex);
    return builtShare(this.index.buildFrom, this.flushed.databases);
  }

  /** The bytes of the dirty entries that are not frozen. */
  get dirtyBytes(): number {
    return this.dirty?.sizeBytes ?? 0;
  }

  /** Records that the slot's data now includes all log entries up to `index`. Call it after the entry's commit, in the same turn. */
  setApplied(index: number, term: number, crc: number): void {
    assert(index > this.appliedIndex, "the applied index only grows");
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.appliedCrc = crc;
  }

  /**
   * If the tree's pages are still arriving from a draft, moves them all now.
   * Call it before looking up the tree's pages in the cache.
   */
  completeTree(tree: TreeId): void {
    if (this.arriving?.trees.includes(tree)) this.arriving.finish();
  }

  /** Records the applied position as the end of its term. Call it before applying the first entry of a later term. */
  endTerm(): void {
    this.termEnds = [...(this.termEnds ?? []), { term: this.appliedTerm, index: this.appliedIndex }].slice(
      -MAX_TERM_ENDS,
    );
  }

  /** Advances the slot's time to `nowMs`. An earlier time is ignored. */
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
      ...(this.approximation && { approximation: this.approximation.toStored(this.nextExpiryMs) }),
    };
  }

  /** Resets the slot's state after it was given a new, empty generation. */
  startEmpty(): void {
    this.dropStubs();
    this.keyCount = 0;
    this.expiringCount = 0;
    this.databases = undefined;
    this.sizeBytes = 0;
    this.approximation &&= new Approximation(EMPTY_APPROXIMATION);
    this.isSizeVerified ||= this.approximation !== undefined;
    this.deadBytes &&= new DeadBytes();
    this.isComplete = true;
    this.isTracked = true;
    this.droppedTrees = [];
    this.#settledBefore = Math.max(this.#settledBefore, this.settleCount);
    this.settleCount = 0;
    this.nextExpiryMs = Number.POSITIVE_INFINITY;
    this.#forgetUnflushed();
    this.mayHaveDroppedTrees = false;
  }

  /** Resets the slot's state to the stored slot record. The caller must drop the dirty cache entries. */
  restoreFlushed(): void {
    const { flushed } = this;
    this.dropStubs();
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
    this.approximation = flushed.approximation && new Approximation(flushed.approximation);
    this.nextExpiryMs = flushed.approximation?.earliestExpiryMs ?? 0;
    this.#forgetUnflushed();
    this.mayHaveDroppedTrees = true;
    this.droppedTrees = [];
    this.droppedGenerations = [];
    this.remappedIndex = 0;
    this.settleCount = Math.max(this.#settledBefore, this.settleCount) + 1;
  }

  /** Forgets what the next flush would have changed besides the dirty entries, and what is known of the expiry index. */
  #forgetUnflushed(): void {
    this.dirtyExpiryMs = Number.POSITIVE_INFINITY;
    this.staleExpiryKeys = new KeyPack();
    this.movedExpiryKeys = new KeyPack();
    this.movesSearchedMs = 0;
    this.lagFromMs = 0;
    this.unseenPages = new KeyPack();
    this.expiryCursor = undefined;
    this.expiryGaps = undefined;
  }

  dropStubs(): void {
    this.stubs?.free();
    this.stubs = undefined;
  }

  /** The list that holds a dirty entry with these flags. */
  listOf(flags: number): DirtyList {
    const list = (flags & FLAG_PARITY) === this.parity ? this.dirty : this.frozen?.list;
    assert(list !== undefined, "a dirty entry is in a list of its slot");
    return list;
  }
}
