/**
 * Reads pieces of ordered indexes for scans, and caches them briefly. All pieces that are requested in one event-loop iteration
 * are read together, because a scan of a hash-distributed table seeks in every slot.
 *
 * Invariant: the node's cached pieces stay within KEPT_BYTES. Pieces that no scan has used yet are evicted last.
 */

import { assert } from "../../base/assert.ts";
import { nextTurn } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import type { KeySpan } from "../format/key-span.ts";
import { SlicePacker, sliceBytes, unpackSlices } from "../store/range-slice.ts";
import { isStoreDamage, type RangeRead, type RangeSlice } from "../store/store.ts";
import { IndexPiece } from "./index-piece.ts";
import { PieceReader } from "./piece-reader.ts";
import type { SlotIndex } from "./slot-index.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const PIECE = { leastCount: 16, mostCount: 4096, mostBytes: 256 * KIB };
/**
 * When a scan uses up a piece, the next piece that is read for it has this many times as many entries.
 * Such a scan needs more entries than expected, because it skips deleted keys or its filter matches few keys.
 */
const GROWTH = 4;
/** The most that one read request to the store may cover. A request must be short, because it delays the store's writes. */
const TRIP = { pieceCount: 256, entryCount: 32 * 1024, sizeBytes: 4 * MIB };
/**
 * Two limits on the total size of the cached pieces. Above `used`, the pieces that a scan has already read are evicted.
 * Above `all`, even the pieces that are still waiting for their scan are evicted.
 */
const KEPT_BYTES = { used: 4 * MIB, all: 32 * MIB };
/**
 * Once a slot has this many cached pieces, loading another evicts the oldest piece that a scan has already read.
 * The number is small because `find` searches a slot's pieces linearly.
 */
const KEPT_USED_PER_SLOT = 4;
/** How long a piece stays cached, in ticks of the flusher's timer. */
const KEPT_TICKS = 12;
/** A piece's memory overhead in addition to its entries. */
const PIECE_BYTES = 512;

export interface PieceRequest {
  readonly index: SlotIndex;
  readonly keyspace: Keyspace;
  readonly span: KeySpan;
}

export interface PieceLoaderDeps {
  /** Reads the ranges from the store. Resolves to undefined if the database was closed meanwhile. */
  readonly read: (reads: readonly RangeRead[]) => Promise<readonly RangeSlice[] | undefined>;
  readonly tick: () => number;
  readonly account: () => TimeAccount;
}

interface Trip {
  readonly pieces: IndexPiece[];
  readonly done: Promise<void>;
}

export class PieceLoader {
  /** Pieces that were read since the start. */
  readCount = 0;
  /** The total memory of the cached pieces. */
  sizeBytes = 0;
  readonly #deps: PieceLoaderDeps;
  /** Maps each piece that is cached or being read to the slot index that it belongs to. The oldest piece is first. */
  readonly #owners = new Map<IndexPiece, SlotIndex>();
  readonly #used = new Set<IndexPiece>();
  #nextTrip: Trip | undefined;

  constructor(deps: PieceLoaderDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the newest cached piece with which a scan of the span can start.
   * If the read for this span hit damage, it throws that error once.
   */
  find({ index, keyspace, span }: PieceRequest): IndexPiece | undefined {
    let found: IndexPiece | undefined;
    for (const piece of index.pieces) if (piece.serves(keyspace, span)) found = piece;
    if (found === undefined) this.#throwDamage({ index, keyspace, span });
    else if (!found.isUsed) {
      found.isUsed = true;
      this.#used.add(found);
    }
    return found;
  }

  #throwDamage({ index, keyspace, span }: PieceRequest): void {
    for (const piece of index.pieces) {
      if (piece.damage === undefined || !piece.isFor(keyspace, span)) continue;
      this.drop(piece);
      throw piece.damage;
    }
  }

  /** Creates an empty piece for the request, and chooses how many entries `load` will read into it. The span's bounds are copied. */
  prepare({ index, keyspace, span }: PieceRequest): IndexPiece {
    // Read one entry more than expected, to learn whether the span has further keys.
    let limit = Math.max(PIECE.leastCount, Math.ceil(span.expectedCount) + 1);
    for (const piece of index.pieces) if (piece.precedes(keyspace, span)) limit = Math.max(limit, GROWTH * piece.limit);
    return new IndexPiece(keyspace, span, Math.min(limit, PIECE.mostCount));
  }

  /** Reads a piece. Resolves when the piece is cached, has hit damage, or was dropped. Rejects with any other error of the store. */
  load(index: SlotIndex, piece: IndexPiece): Promise<void> {
    if (index.pieces.size >= KEPT_USED_PER_SLOT) {
      const oldest = index.pieces.values().find(({ isUsed }) => isUsed);
      if (oldest !== undefined) this.drop(oldest);
    }
    index.pieces.add(piece);
    this.#owners.set(piece, index);
    if (this.#nextTrip === undefined || this.#nextTrip.pieces.length === TRIP.pieceCount) {
      const pieces: IndexPiece[] = [];
      this.#nextTrip = { pieces, done: nextTurn().then(() => this.#read(pieces)) };
    }
    this.#nextTrip.pieces.push(piece);
    return this.#nextTrip.done;
  }

  drop(piece: IndexPiece): void {
    const index = this.#owners.get(piece);
    if (index === undefined) return;
    index.pieces.delete(piece);
    this.#owners.delete(piece);
    this.#used.delete(piece);
    this.sizeBytes -= sizeOf(piece);
    assert(this.#owners.size > 0 || this.sizeBytes === 0, "only kept pieces are counted");
  }

  dropOld(): void {
    const oldestTick = this.#deps.tick() - KEPT_TICKS;
    for (const piece of this.#owners.keys()) if (isRead(piece) && piece.tick < oldestTick) this.drop(piece);
  }

  async #read(asked: readonly IndexPiece[]): Promise<void> {
    if (this.#nextTrip?.pieces === asked) this.#nextTrip = undefined;
    try {
      for (let left = asked; left.length > 0;) left = await this.#readSteady(left);
    } catch (error) {
      if (!isStoreDamage(error)) throw error;
      const unread = asked.filter((piece) => !isRead(piece));
      // Retry each piece separately, so that one damaged piece does not fail the scans of other slots and tables.
      if (asked.length > 1) for (const piece of unread) await this.#read([piece]);
      else for (const piece of unread) [piece.damage, piece.tick] = [error, this.#deps.tick()];
    } finally {
      for (const piece of asked) if (!isRead(piece)) this.drop(piece);
    }
    this.#trim();
    assert(this.sizeBytes <= KEPT_BYTES.all, "the kept pieces stay within their limit");
  }

  /**
   * Reads the pieces from the store and caches them. A read is invalid if a merge step of the same index is written meanwhile.
   * Returns the pieces that the caller must retry for that reason.
   */
  async #readSteady(asked: readonly IndexPiece[]): Promise<readonly IndexPiece[]> {
    const moving = asked.map((piece) => this.#owners.get(piece)?.moving).find((move) => move !== undefined);
    if (moving !== undefined) return await moving.then(() => asked);
    const pieces = asked.filter((piece) => this.#owners.has(piece));
    const maxCount = Math.floor(TRIP.entryCount / pieces.length);
    const maxBytes = Math.min(PIECE.mostBytes, TRIP.sizeBytes / pieces.length);
    const plans = pieces.map((piece) => {
      const index = this.#owners.get(piece) as SlotIndex;
      const reader = new PieceReader(index, piece, { limit: Math.min(piece.limit, maxCount), maxBytes });
      return { piece, index, reader, moveCount: index.moveCount };
    });
    const slices = await this.#deps.read(plans.flatMap(({ reader }) => reader.reads));
    if (slices === undefined) return [];
    const isSteady = plans.map(({ index, moveCount }) => index.moveCount === moveCount);
    const packer = new SlicePacker();
    const pace = new Pace(this.#deps.account(), "command");
    const ends: (Buffer | undefined)[] = [];
    for (let i = 0, at = 0; i < plans.length; i++) {
      if (pace.isOver()) await pace.nextSlice();
      const { reader } = plans[i] as (typeof plans)[number];
      ends.push(isSteady[i] ? reader.pack(slices.slice(at, at + reader.reads.length), packer) : undefined);
      at += reader.reads.length;
      packer.endSlice(ends[i] === undefined);
    }
    for (const [i, slice] of unpackSlices(packer.take()).entries()) {
      if (isSteady[i]) this.#keep(pieces[i] as IndexPiece, slice, ends[i]);
    }
    return pieces.filter((_, i) => !isSteady[i]);
  }

  #keep(piece: IndexPiece, slice: RangeSlice, end: Buffer | undefined): void {
    if (!this.#owners.has(piece)) return;
    piece.fill(slice, end, this.#deps.tick());
    this.sizeBytes += sizeOf(piece);
    this.readCount++;
  }

  #trim(): void {
    for (const piece of this.#used) {
      if (this.sizeBytes <= KEPT_BYTES.used) return;
      this.drop(piece);
    }
    for (const piece of this.#owners.keys()) {
      if (this.sizeBytes <= KEPT_BYTES.all) return;
      if (piece.slice !== undefined) this.drop(piece);
    }
  }
}

function isRead({ slice, damage }: IndexPiece): boolean {
  return slice !== undefined || damage !== undefined;
}

function sizeOf({ slice, gte, lt }: IndexPiece): number {
  if (slice === undefined) return 0;
  return PIECE_BYTES + sliceBytes(slice) + slice.bounds.byteLength + gte.length + (lt?.length ?? 0);
}
