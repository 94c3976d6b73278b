/**
 * The pieces of old log that are in memory. They are read on the thread pool, and all readers of the node share them.
 *
 * Invariants
 * 1. A piece holds only written bytes, which never change. So neither a truncated slot nor a deleted segment invalidates it.
 * 2. Pieces do not overlap. A record may begin in one piece and end in another.
 * 3. Only pieces that are still loading can take the window past `limitBytes` or MAX_PIECES.
 */

import { assert } from "../base/assert.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import { viewOf } from "./entry.ts";
import type { FileSystem } from "./file-system.ts";
import type { Segment } from "./log-index.ts";

/** The window's size, and its size while the memory account has no room. */
const LIMIT_BYTES = 16 * 1024 * 1024;
const TIGHT_LIMIT_BYTES = 4 * 1024 * 1024;
const MAX_PIECES = 256;
/** The size of the largest read. It takes 8 ms on a gp3 volume. */
const PIECE_BYTES = 1024 * 1024;

/** The bytes `[start, end)` of a segment's file. */
export interface Extent {
  readonly segment: Segment;
  readonly start: number;
  readonly end: number;
}

export interface Piece extends Extent {
  readonly buf: Buffer;
  readonly view: DataView;
  isLoaded: boolean;
}

export interface LogWindowDeps {
  readonly files: FileSystem;
  readonly memory: WorkingMemory;
  /** Is called when a read has ended. If the read has failed or was short, the piece is not loaded, and has left the window. */
  readonly onSettled: (piece: Piece) => void;
}

export class LogWindow {
  limitBytes = LIMIT_BYTES;
  sizeBytes = 0;
  loadingCount = 0;
  readonly #deps: LogWindowDeps;
  /** Oldest first. */
  #pieces: Piece[] = [];
  #lastFound: Piece | undefined;

  constructor(deps: LogWindowDeps) {
    this.#deps = deps;
  }

  /** Returns the piece that has the byte at `offset`, even if it is still loading. */
  find(segment: Segment, offset: number): Piece | undefined {
    const last = this.#lastFound;
    if (last !== undefined && contains(last, segment, offset)) return last;
    this.#lastFound = this.#pieces.findLast((piece) => contains(piece, segment, offset));
    return this.#lastFound;
  }

  /** Whether all of `extent` is in memory, some of it is still loading, or some of it has not been requested. */
  stateOf({ segment, start, end }: Extent): "loaded" | "loading" | "missing" {
    let isLoaded = true;
    for (let at = start; at < end;) {
      const piece = this.find(segment, at);
      if (piece === undefined) return "missing";
      isLoaded &&= piece.isLoaded;
      at = piece.end;
    }
    return isLoaded ? "loaded" : "loading";
  }

  /** Returns a copy of an extent that is loaded, for a record that spans several pieces. */
  join({ segment, start, end }: Extent): Buffer {
    const joined = Buffer.allocUnsafe(end - start);
    for (let at = start; at < end;) {
      const piece = this.find(segment, at);
      assert(piece?.isLoaded === true, "only loaded pieces are joined");
      at += piece.buf.copy(joined, at - start, at - piece.start);
    }
    return joined;
  }

  /**
   * Starts to read the missing parts of `extent`, as far as the segment is written. Returns the bytes requested.
   * @param isNeeded whether a reader is about to use a piece. Other pieces are evicted first.
   */
  load({ segment, start, end }: Extent, isNeeded: (piece: Piece) => boolean): number {
    const writtenEnd = Math.min(end, segment.sizeBytes);
    let requestedBytes = 0;
    for (let at = start; at < writtenEnd;) {
      let piece = this.find(segment, at);
      if (piece === undefined) {
        const later = this.#pieces.filter((other) => other.segment === segment && other.start > at);
        const pieceEnd = Math.min(writtenEnd, at + PIECE_BYTES, ...later.map((other) => other.start));
        this.#makeRoom(pieceEnd - at, isNeeded);
        piece = this.#read({ segment, start: at, end: pieceEnd });
        requestedBytes += pieceEnd - at;
      }
      at = piece.end;
    }
    return requestedBytes;
  }

  /** Frees the loaded pieces. */
  clear(): void {
    for (const piece of this.#pieces) if (piece.isLoaded) this.#remove(piece);
  }

  #makeRoom(sizeBytes: number, isNeeded: (piece: Piece) => boolean): void {
    if (this.sizeBytes + sizeBytes <= LIMIT_BYTES) {
      this.limitBytes = this.#deps.memory.tryMakeRoom(sizeBytes) ? LIMIT_BYTES : TIGHT_LIMIT_BYTES;
    }
    while (this.sizeBytes + sizeBytes > this.limitBytes || this.#pieces.length >= MAX_PIECES) {
      const loaded = this.#pieces.filter(({ isLoaded }) => isLoaded);
      const evicted = loaded.find((piece) => !isNeeded(piece)) ?? loaded[0];
      if (evicted === undefined) return;
      this.#remove(evicted);
    }
  }

  #read(extent: Extent): Piece {
    const { files, onSettled } = this.#deps;
    assert(extent.end <= extent.segment.sizeBytes, "a piece holds only written bytes");
    assert(!this.#pieces.some((other) => overlaps(other, extent)), "pieces do not overlap");
    const buf = Buffer.allocUnsafeSlow(extent.end - extent.start);
    const piece: Piece = { ...extent, buf, view: viewOf(buf), isLoaded: false };
    this.#pieces.push(piece);
    this.sizeBytes += buf.length;
    this.loadingCount++;
    const isWithinLimits = this.sizeBytes <= this.limitBytes && this.#pieces.length <= MAX_PIECES;
    assert(isWithinLimits || this.loadingCount === this.#pieces.length, "only loading pieces exceed the limits");
    const settle = (readBytes: number): void => {
      this.loadingCount--;
      piece.isLoaded = readBytes === buf.length;
      if (!piece.isLoaded) this.#remove(piece);
      onSettled(piece);
    };
    // The error is dropped, because a reader that still needs these bytes repeats the read itself, and then gets the error.
    files.readInBackground(extent.segment.path, buf, extent.start).then(settle, () => settle(0));
    return piece;
  }

  #remove(piece: Piece): void {
    this.#pieces = this.#pieces.filter((other) => other !== piece);
    this.sizeBytes -= piece.buf.length;
    this.#lastFound = undefined;
  }
}

function overlaps(one: Extent, other: Extent): boolean {
  return one.segment === other.segment && one.start < other.end && other.start < one.end;
}

function contains(extent: Extent, segment: Segment, offset: number): boolean {
  return extent.segment === segment && offset >= extent.start && offset < extent.end;
}
