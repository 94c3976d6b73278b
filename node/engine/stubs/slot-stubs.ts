/**
 * The stubs of one slot's generation: a map from a key to its record's type, expiry and length. stubs.ts says when they are valid.
 *
 * The top bits of a record's salted hash choose a *root part*, so a sweep fills one part after the other. A stub does not store
 * those bits, so a part cannot be split. A part that is full at its largest size gets children, chosen by further bits.
 *
 * Keys are not stored. Within a part, a key is identified by a fingerprint of 70 bits, of which 64 are hashed with random seeds
 * that never leave the process. At 100,000 lookups of keys without a stub each second, a false match takes about 100,000 years.
 *
 * Invariants
 * 1. A key has at most one stub, in its root part or in a descendant on its path.
 * 2. After `put`, the key has the given stub or none. It never keeps an older one, even if there is no memory.
 * 3. All memory is taken from `StubMemory`, and `free` returns it.
 */

import { randomInt } from "node:crypto";
import { assert } from "../../base/assert.ts";
import type { BufferRange } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { type Generation, recordRange } from "../format/key-codec.ts";
import {
  hasFieldExpiries,
  isRecordTree,
  RECORD_TYPES,
  type RecordType,
  recordExpireAtMs,
  recordHeaderBytes,
  recordType,
  writeRecordHeader,
} from "../format/record-format.ts";
import { MAX_PLACES, partBytes, STUB_BYTES, STUB_WORDS, StubPart, TAG_MASK } from "./stub-part.ts";

const TWO_32 = 2 ** 32;
/** The stubs of a root part, if the slot keeps the number of keys that it had when its stubs were opened. */
const ROOT_STUBS = 4096;
/** The share of its places that a new root part is expected to use. A part below `least` shrinks to `shrunk`. */
const LOAD = { planned: 0.8, least: 0.35, shrunk: 0.7 };
export const BYTES_PER_KEY = STUB_BYTES / LOAD.planned;
const LEAST_PLACES = 16;
/** A part doubles up to this size, and then grows by a quarter. */
const DOUBLED_PLACES = 512;
const TAG_BITS = 6;
const CHILD_BITS = 4;
const [TYPE_SHIFT, LENGTH_SHIFT, EXPIRY_SHIFT] = [6, 9, 24];
/** A stub stores its record's type minus 1 in three bits. All eight values are taken, and a ninth would spill into the length. */
const TYPE_MASK = (1 << (LENGTH_SHIFT - TYPE_SHIFT)) - 1;
assert(
  RECORD_TYPES.every((type) => type >= 1 && type - 1 <= TYPE_MASK),
  "every record type fits the type bits of a stub",
);
const MAX_RECORD_BYTES = 0x7fff;
/** A stub holds an expiry within 17 years before or after the opening of the slot's stubs. */
const EXPIRY_SPAN_MS = 2 ** 40;

/** The stub that is being looked up or stored. */
const probe = new Int32Array(STUB_WORDS);

/** What a stub says about a record. `value` is only the record's header, and `sizeBytes` the length of the whole record. */
export interface Stub {
  readonly value: Buffer;
  readonly sizeBytes: number;
}

/** A record whose header, or head, is at `buf[start]`. */
export interface RecordStart {
  readonly buf: Buffer;
  readonly start: number;
  readonly sizeBytes: number;
}

export interface StubMemory {
  /** Takes that much more memory and returns true, or returns false if there is no room. */
  tryTake(sizeBytes: number): boolean;
  release(sizeBytes: number): void;
}

/** Whether a write can replace the record if it knows only the stub. Trees must be discarded, and expiring fields counted. */
export function fitsStub({ buf, start, sizeBytes }: RecordStart): boolean {
  return sizeBytes <= MAX_RECORD_BYTES && !isRecordTree(buf, start) && !hasFieldExpiries(buf, start);
}

export class SlotStubs {
  sizeBytes = 0;
  /** The database key from which stored records may lack their stubs, or undefined if no sweep is needed. */
  sweepFrom: Buffer | undefined;
  readonly #generation: Generation;
  readonly #memory: StubMemory;
  readonly #roots: (StubPart | undefined)[];
  readonly #rootPlaces: number;
  readonly #baseMs: number;
  readonly #firstSeed = drawSeed();
  readonly #secondSeed = drawSeed();

  /** @param wallMs the present time, in ms since 1970. */
  constructor(
    slot: { readonly generation: Generation; readonly keyCount: number; readonly isComplete: boolean },
    wallMs: number,
    memory: StubMemory,
  ) {
    const rootCount = Math.max(1, Math.ceil(slot.keyCount / ROOT_STUBS));
    this.#generation = slot.generation;
    this.#memory = memory;
    this.#roots = new Array(rootCount).fill(undefined);
    this.#rootPlaces = Math.max(LEAST_PLACES, Math.ceil(slot.keyCount / rootCount / LOAD.planned));
    this.#baseMs = Math.floor(wallMs) - EXPIRY_SPAN_MS / 2;
    if (!slot.isComplete) this.#sweepAgain(0);
  }

  /** `hash` is the record's salted hash, here and below. */
  find(hash: number, key: BufferRange): Stub | undefined {
    let part = this.#roots[this.#rootOf(hash)];
    if (part !== undefined) this.#setFingerprint(hash, key);
    for (let depth = 0; part !== undefined; part = part.children?.[childOf(hash, depth++)]) {
      const at = part.find(probe);
      if (at >= 0) return this.#decode(part.words[at + 2] as number, part.words[at + 3] as number);
    }
    return undefined;
  }

  /** Whether the key is in a part that has memory, or no sweep is due. Otherwise it has no stub, and the sweep will make one. */
  isReached(hash: number): boolean {
    return this.sweepFrom === undefined || this.#roots[this.#rootOf(hash)] !== undefined;
  }

  /** Replaces the key's stub, or removes it if no stub can describe the record. Returns false if there was no memory. */
  put(hash: number, key: BufferRange, record: RecordStart): boolean {
    const expiry = this.#encodeExpiry(record);
    if (expiry === undefined || !fitsStub(record)) {
      this.remove(hash, key);
      return true;
    }
    this.#setFingerprint(hash, key);
    const type = recordType(record.buf, record.start) - 1;
    const highBits = Math.floor(expiry / TWO_32);
    probe[2] = expiry;
    probe[3] =
      (highBits << EXPIRY_SHIFT) | (record.sizeBytes << LENGTH_SHIFT) | (type << TYPE_SHIFT) | (hash & TAG_MASK);
    if (this.#tryReplace(hash) || this.#tryAdd(hash)) return true;
    if (this.sweepFrom === undefined) this.#sweepAgain(0);
    return false;
  }

  remove(hash: number, key: BufferRange): void {
    let part = this.#roots[this.#rootOf(hash)];
    if (part !== undefined) this.#setFingerprint(hash, key);
    for (let depth = 0; part !== undefined; part = part.children?.[childOf(hash, depth++)]) {
      const at = part.find(probe);
      if (at < 0) continue;
      part.remove(at);
      if (part.count < LOAD.least * part.placeCount && part.placeCount > LEAST_PLACES) this.#shrink(part);
      return;
    }
  }

  /** Frees root parts from the last one on, until they have returned `sizeBytes` or none is left. */
  free(sizeBytes = Number.POSITIVE_INFINITY): void {
    const targetBytes = this.sizeBytes - sizeBytes;
    let position = this.#roots.length;
    while (position > 0 && this.sizeBytes > targetBytes) {
      this.#release(measureTree(this.#roots[--position]));
      this.#roots[position] = undefined;
    }
    if (position < this.#roots.length) this.#sweepAgain(Math.floor((position * TWO_32) / this.#roots.length));
  }

  #tryReplace(hash: number): boolean {
    let part = this.#roots[this.#rootOf(hash)];
    for (let depth = 0; part !== undefined; part = part.children?.[childOf(hash, depth++)]) {
      const at = part.find(probe);
      if (at < 0) continue;
      part.set(at, probe, 0);
      return true;
    }
    return false;
  }

  #tryAdd(hash: number): boolean {
    let part = this.#ensurePart(this.#roots, this.#rootOf(hash), this.#rootPlaces);
    for (let depth = 0; part?.isFull && part.placeCount === MAX_PLACES; depth++) {
      part.children ??= new Array(1 << CHILD_BITS).fill(undefined);
      part = this.#ensurePart(part.children, childOf(hash, depth), LEAST_PLACES);
    }
    if (part === undefined || (part.isFull && !this.#tryGrow(part))) return false;
    part.add(probe, 0);
    return true;
  }

  #ensurePart(parts: (StubPart | undefined)[], position: number, placeCount: number): StubPart | undefined {
    if (parts[position] === undefined && this.#tryTake(partBytes(placeCount)))
      parts[position] = new StubPart(placeCount);
    return parts[position];
  }

  #tryGrow(part: StubPart): boolean {
    const factor = part.placeCount < DOUBLED_PLACES ? 2 : 1.25;
    const wanted = Math.ceil(factor * part.placeCount);
    // A last step of a few places would not make room for another stub.
    const placeCount = wanted + LEAST_PLACES > MAX_PLACES ? MAX_PLACES : wanted;
    if (!this.#tryTake(STUB_BYTES * (placeCount - part.placeCount))) return false;
    part.resize(placeCount);
    return true;
  }

  #shrink(part: StubPart): void {
    const placeCount = Math.max(LEAST_PLACES, Math.ceil(part.count / LOAD.shrunk));
    this.#release(STUB_BYTES * (part.placeCount - placeCount));
    part.resize(placeCount);
  }

  #tryTake(sizeBytes: number): boolean {
    if (!this.#memory.tryTake(sizeBytes)) return false;
    this.sizeBytes += sizeBytes;
    return true;
  }

  #release(sizeBytes: number): void {
    this.sizeBytes -= sizeBytes;
    if (sizeBytes > 0) this.#memory.release(sizeBytes);
  }

  #sweepAgain(fromHash: number): void {
    const { gte } = recordRange({ generation: this.#generation, keyspace: 0 }, fromHash);
    if (this.sweepFrom === undefined || gte.compare(this.sweepFrom) < 0) this.sweepFrom = gte;
  }

  #rootOf(hash: number): number {
    return Math.floor(((hash >>> 0) * this.#roots.length) / TWO_32);
  }

  /** The salted hash differs in each key space, so a key has another fingerprint in each, whichever database uses it. */
  #setFingerprint(hash: number, { buf, start, end }: BufferRange): void {
    probe[0] = hash32(this.#firstSeed, buf, start, end) ^ hash;
    probe[1] = hash32(this.#secondSeed, buf, start, end);
    probe[3] = hash & TAG_MASK;
  }

  /** Returns 0 for a record without an expiry, and undefined if the expiry is out of range. */
  #encodeExpiry({ buf, start }: RecordStart): number | undefined {
    const expireAtMs = recordExpireAtMs(buf, start);
    if (expireAtMs === 0) return 0;
    const expiry = expireAtMs - this.#baseMs;
    return expiry > 0 && expiry < EXPIRY_SPAN_MS ? expiry : undefined;
  }

  #decode(low: number, high: number): Stub {
    const expiry = (high >>> EXPIRY_SHIFT) * TWO_32 + (low >>> 0);
    const type = (((high >>> TYPE_SHIFT) & TYPE_MASK) + 1) as RecordType;
    const header = { type, isTree: false, expireAtMs: expiry === 0 ? 0 : this.#baseMs + expiry };
    const value = Buffer.allocUnsafe(recordHeaderBytes(header));
    writeRecordHeader(value, 0, header);
    return { value, sizeBytes: (high >>> LENGTH_SHIFT) & MAX_RECORD_BYTES };
  }
}

function drawSeed(): HashKey {
  return { k0: randomInt(TWO_32) | 0, k1: randomInt(TWO_32) | 0 };
}

function childOf(hash: number, depth: number): number {
  return (hash >>> (TAG_BITS + CHILD_BITS * depth)) & ((1 << CHILD_BITS) - 1);
}

function measureTree(part: StubPart | undefined): number {
  if (part === undefined) return 0;
  return (part.children ?? []).reduce((sum, child) => sum + measureTree(child), partBytes(part.placeCount));
}
