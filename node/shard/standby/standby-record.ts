/**
 * What a standby's slot stores about its claim, its cuts and its staged entries (docs/formats/standby.md has an example).
 *
 * Grammar
 *   record   = version u8 (1) · flags u8 (1 cut, 2 staged, 4 sealed) · claim u64 · piece count u32 · [mark] · [staged] · [mark]
 *   staged   = mark · index before the part u64 · position
 *   mark     = number u64 · timeMs u64 · digest, 16 bytes
 *   position = term u64 · index u64 · crc u32
 */

import { assert } from "../../base/assert.ts";
import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { OperatingError } from "../../base/errors.ts";
import { SOURCE_POSITION_BYTES, writeSourcePosition } from "../../binlog/source-trailer.ts";
import type { CutMark, SourcePosition } from "../../meta/tables/standby.ts";

const VERSION = 1;
const HAS_CUT = 1;
const HAS_STAGED = 2;
const HAS_SEALED = 4;
const DIGEST_BYTES = 16;
const MAX_RECORD_BYTES = 138;

export interface StagedEntries {
  readonly cut: CutMark;
  /** The source index that the slot had applied when these entries were staged. */
  readonly afterIndex: number;
  readonly last: SourcePosition;
}

export interface StandbyRecord {
  readonly claim: number;
  /**
   * How many pieces of the source's entry stream are stored. They are numbered from 0.
   * If `staged` is unset, either the stream is still incomplete, or the pieces are waiting to be deleted.
   */
  readonly pieceCount: number;
  readonly cut?: CutMark | undefined;
  readonly staged?: StagedEntries | undefined;
  readonly sealed?: CutMark | undefined;
}

export const NO_RECORD: StandbyRecord = { claim: 0, pieceCount: 0 };

export function encodeRecord({ claim, pieceCount, cut, staged, sealed }: StandbyRecord): Buffer {
  const out = new ByteWriter(Buffer.allocUnsafe(MAX_RECORD_BYTES));
  out.u8(VERSION);
  out.u8((cut ? HAS_CUT : 0) | (staged ? HAS_STAGED : 0) | (sealed ? HAS_SEALED : 0));
  out.u64(claim);
  out.u32(pieceCount);
  if (cut) writeMark(out, cut);
  if (staged) {
    writeMark(out, staged.cut);
    out.u64(staged.afterIndex);
    out.raw(encodePosition(staged.last), 0, SOURCE_POSITION_BYTES);
  }
  if (sealed) writeMark(out, sealed);
  return out.written();
}

/** @throws OperatingError StoreCorrupt */
export function decodeRecord(value: Buffer): StandbyRecord {
  const input = new ByteReader(damaged, value);
  const version = input.u8();
  if (version !== VERSION) throw damaged(`the unknown version ${version}`);
  const flags = input.u8();
  const record: StandbyRecord = {
    claim: input.u64(),
    pieceCount: input.u32(),
    cut: flags & HAS_CUT ? readMark(input) : undefined,
    staged:
      flags & HAS_STAGED ? { cut: readMark(input), afterIndex: input.u64(), last: readPosition(input) } : undefined,
    sealed: flags & HAS_SEALED ? readMark(input) : undefined,
  };
  input.finish();
  return record;
}

export function encodePosition(position: SourcePosition): Buffer {
  const value = Buffer.allocUnsafe(SOURCE_POSITION_BYTES);
  writeSourcePosition(value, 0, position);
  return value;
}

/** @throws OperatingError StoreCorrupt */
export function decodePosition(value: Buffer): SourcePosition {
  return readPosition(new ByteReader(damaged, value));
}

export function isSamePosition(one: SourcePosition | undefined, other: SourcePosition): boolean {
  return one?.index === other.index && one.term === other.term && one.crc === other.crc;
}

function writeMark(out: ByteWriter, { number, timeMs, digest }: CutMark): void {
  assert(digest.length === DIGEST_BYTES, "a cut's digest has 16 bytes");
  out.u64(number);
  out.u64(timeMs);
  out.raw(digest, 0, DIGEST_BYTES);
}

function readMark(input: ByteReader): CutMark {
  return { number: input.u64(), timeMs: input.u64(), digest: input.raw(DIGEST_BYTES) };
}

function readPosition(input: ByteReader): SourcePosition {
  return { term: input.u64(), index: input.u64(), crc: input.u32() };
}

function damaged(problem: string): OperatingError {
  return new OperatingError("StoreCorrupt", `the standby record of a slot is damaged: it has ${problem}`);
}
