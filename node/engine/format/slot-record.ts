/**
 * Encodes and decodes the slot record. It stores a slot's generation, its counts, and the last log entry that was applied.
 * A flush writes it in the same batch as the slot's dirty records, so the data and the log position always agree.
 * The format is specified in docs/formats/keys.md, "Slot record". Version 1 has 80 bytes, big-endian:
 *
 *   version u8 · flags u8 (1: size verified) · 0 u16 · crc u32 · replica u64 · generation u64 · index u64 · term u64 ·
 *   nowMs u64 · key count u64 · next tree id u64 · bytes u64 · expiring count u64
 *
 * Version 2 is written only if the record has `termEnds`. It appends (term u64 · index u64) for each of them.
 * Version 3 is written if the record has `databases`. Before the term ends, it inserts the next key space u32, and then
 * (key space u32 · key count u64 · expiring count u64) for each of the 17 databases.
 * Version 4 is that of an approximate slot. Its flags also have 2 (databases follow), 4 (bodies) and 8 (guarded records).
 * After the 80 bytes, it inserts blind count u64 · record bytes u64 · earliest expiry u64 · correction count u32.
 *
 * Example: the record of replica 2 with generation 7 and no applied entry starts with
 * 01 00 0000 00000000 0000000000000002 0000000000000007. The other fields are 0, except for the next tree id, which is 1.
 * The decoder refuses an unknown version or length.
 */

import { readU32, readU64, writeU32, writeU64 } from "../../base/bytes/bytes.ts";
import { OperatingError } from "../../base/errors.ts";
import { haveOwnKeyspaces, INTERNAL_DATABASE, type SlotDatabases } from "../../meta/tables/databases.ts";

const SLOT_RECORD_BYTES = 80;
const DATABASE_BYTES = 20;
const DATABASES_BYTES = 4 + (INTERNAL_DATABASE + 1) * DATABASE_BYTES;
const TERM_END_BYTES = 16;
const APPROXIMATION_BYTES = 28;
const APPROXIMATE_VERSION = 4;
const SIZE_VERIFIED = 1;
const HAS_DATABASES = 2;
const HAS_BODIES = 4;
const HAS_GUARDED = 8;
/** A slot records the log index at which each earlier term ended. Only this many of the latest terms are kept. */
export const MAX_TERM_ENDS = 16;

/** The position of a term's last entry in a slot's history. */
export interface TermEnd {
  readonly term: number;
  readonly index: number;
}

/** The last log entry that was applied to a slot. All fields are 0 before the first entry. */
export interface AppliedPosition {
  readonly index: number;
  readonly term: number;
  /** The CRC-32 of the last applied entry. The next log entry refers to it. */
  readonly crc: number;
}

/** The stored state of an approximate slot (counts/approximation.ts). A flush completes the last three fields while it encodes. */
export interface StoredApproximation {
  /** The blind writes that no sweep has counted yet. */
  readonly blindCount: number;
  /** How often a sweep has corrected the counts, modulo 2^32. */
  readonly correctionCount: number;
  /** The part of `sizeBytes` that belongs to records. Only this part can be too high, unless the size is not verified. */
  readonly recordBytes: number;
  /** No record is due before this time, in ms since 1970. It is 0 if unknown, and Infinity if no record has an expiry. */
  earliestExpiryMs: number;
  /** Whether long records, and guarded records, may be stored. */
  hasBodies: boolean;
  hasGuarded: boolean;
}

export interface SlotRecord {
  readonly replica: number;
  readonly generation: number;
  readonly applied: AppliedPosition;
  /** The slot's time, in milliseconds since 1970. It never decreases. */
  readonly nowMs: number;
  /** The number of records in the generation, across all databases. It includes abandoned records that are not collected yet. */
  readonly keyCount: number;
  /** The keys that have an expiry. */
  readonly expiringCount: number;
  readonly nextTreeId: number;
  /** Estimated bytes of keys and values of records and pages. */
  readonly sizeBytes: number;
  /**
   * Whether `sizeBytes` was verified by measuring the stored data (size-check.ts).
   * Older releases ignore this flag, and clear it when they rewrite the slot record.
   */
  readonly isSizeVerified?: boolean;
  /** The last entries of the terms before `applied.term`, oldest first. They are stored from feature level 2 on. */
  readonly termEnds?: readonly TermEnd[] | undefined;
  /** The key space and the counts of each numbered database. Undefined if the generation has only ever used database 0. */
  readonly databases?: SlotDatabases | undefined;
  /** Present if the slot's table has `keyCount: Approximate`. */
  readonly approximation?: StoredApproximation | undefined;
}

export function encodeSlotRecord(record: SlotRecord): Buffer {
  const { termEnds = [], databases, approximation } = record;
  const extraBytes = (approximation ? APPROXIMATION_BYTES : 0) + (databases ? DATABASES_BYTES : 0);
  const out = Buffer.alloc(SLOT_RECORD_BYTES + extraBytes + termEnds.length * TERM_END_BYTES);
  out[0] = approximation ? APPROXIMATE_VERSION : versionOf(databases !== undefined, termEnds.length);
  out[1] = flagsOf(record);
  writeU32(out, 4, record.applied.crc);
  let at = writeU64(out, 8, record.replica);
  at = writeU64(out, at, record.generation);
  at = writeU64(out, at, record.applied.index);
  at = writeU64(out, at, record.applied.term);
  at = writeU64(out, at, record.nowMs);
  at = writeU64(out, at, record.keyCount);
  at = writeU64(out, at, record.nextTreeId);
  at = writeU64(out, at, record.sizeBytes);
  at = writeU64(out, at, record.expiringCount);
  if (approximation !== undefined) at = writeApproximation(out, at, approximation);
  if (databases !== undefined) at = writeDatabases(out, at, databases);
  for (const { term, index } of termEnds) at = writeU64(out, writeU64(out, at, term), index);
  return out;
}

/**
 * Decodes a stored slot record.
 * @throws OperatingError StoreCorrupt if `buf` is not a valid slot record of version 1 to 4.
 */
export function decodeSlotRecord(buf: Buffer): SlotRecord {
  const isApproximate = buf[0] === APPROXIMATE_VERSION;
  const hasDatabases = isApproximate ? ((buf[1] as number) & HAS_DATABASES) !== 0 : buf[0] === 3;
  const databasesAt = SLOT_RECORD_BYTES + (isApproximate ? APPROXIMATION_BYTES : 0);
  const termEndsAt = databasesAt + (hasDatabases ? DATABASES_BYTES : 0);
  const length = (buf.length - termEndsAt) / TERM_END_BYTES;
  if (length < 0 || !Number.isInteger(length) || !(isApproximate || buf[0] === versionOf(hasDatabases, length))) {
    throw new OperatingError(
      "StoreCorrupt",
      `a slot record has version ${buf[0]} and ${buf.length} bytes; this program knows version 1 with ${SLOT_RECORD_BYTES} bytes and versions 2 to 4 with more: the data directory is damaged or was written by a newer version`,
    );
  }
  return {
    replica: readNumber(buf, 8),
    generation: readNumber(buf, 16),
    applied: { index: readNumber(buf, 24), term: readNumber(buf, 32), crc: readU32(buf, 4) },
    nowMs: readNumber(buf, 40),
    keyCount: readNumber(buf, 48),
    nextTreeId: readNumber(buf, 56),
    sizeBytes: readNumber(buf, 64),
    expiringCount: readNumber(buf, 72),
    ...(((buf[1] as number) & SIZE_VERIFIED) !== 0 && { isSizeVerified: true }),
    ...(length > 0 && {
      termEnds: Array.from({ length }, (_, i) => readTermEnd(buf, termEndsAt + i * TERM_END_BYTES)),
    }),
    ...(hasDatabases && { databases: readDatabases(buf, databasesAt) }),
    ...(isApproximate && { approximation: readApproximation(buf) }),
  };
}

function flagsOf({ isSizeVerified, databases, approximation }: SlotRecord): number {
  const flags = isSizeVerified ? SIZE_VERIFIED : 0;
  if (approximation === undefined) return flags;
  const { hasBodies, hasGuarded } = approximation;
  return flags | (databases ? HAS_DATABASES : 0) | (hasBodies ? HAS_BODIES : 0) | (hasGuarded ? HAS_GUARDED : 0);
}

function writeApproximation(out: Buffer, start: number, stored: StoredApproximation): number {
  let at = writeU64(out, start, stored.blindCount);
  at = writeU64(out, at, Math.max(0, stored.recordBytes));
  at = writeU64(out, at, Math.min(Number.MAX_SAFE_INTEGER, stored.earliestExpiryMs));
  return out.writeUInt32BE(stored.correctionCount, at);
}

function readApproximation(buf: Buffer): StoredApproximation {
  const flags = buf[1] as number;
  const earliestMs = readNumber(buf, SLOT_RECORD_BYTES + 16);
  return {
    blindCount: readNumber(buf, SLOT_RECORD_BYTES),
    correctionCount: readU32(buf, SLOT_RECORD_BYTES + 24),
    recordBytes: readNumber(buf, SLOT_RECORD_BYTES + 8),
    earliestExpiryMs: earliestMs === Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : earliestMs,
    hasBodies: (flags & HAS_BODIES) !== 0,
    hasGuarded: (flags & HAS_GUARDED) !== 0,
  };
}

/** Returns the lowest version of the slot record's format that can store these fields. */
function versionOf(hasDatabases: boolean, termEndCount: number): number {
  if (hasDatabases) return 3;
  return termEndCount === 0 ? 1 : 2;
}

function writeDatabases(out: Buffer, start: number, { nextKeyspace, states }: SlotDatabases): number {
  let at = out.writeUInt32BE(nextKeyspace, start);
  for (const { keyspace, keyCount, expiringCount } of states) {
    at = writeU64(out, writeU64(out, out.writeUInt32BE(keyspace, at), keyCount), expiringCount);
  }
  return at;
}

function readDatabases(buf: Buffer, start: number): SlotDatabases {
  const states = Array.from({ length: INTERNAL_DATABASE + 1 }, (_, database) => {
    const at = start + 4 + database * DATABASE_BYTES;
    return { keyspace: readU32(buf, at), keyCount: readNumber(buf, at + 4), expiringCount: readNumber(buf, at + 12) };
  });
  const databases = { nextKeyspace: readU32(buf, start), states };
  if (haveOwnKeyspaces(databases)) return databases;
  throw new OperatingError(
    "StoreCorrupt",
    "a slot record gives two databases one key space: the data directory is damaged",
  );
}

function readTermEnd(buf: Buffer, at: number): TermEnd {
  return { term: readNumber(buf, at), index: readNumber(buf, at + 8) };
}

function readNumber(buf: Buffer, at: number): number {
  if (readU32(buf, at) < 2 ** 21) return readU64(buf, at);
  throw new OperatingError("StoreCorrupt", "a slot record has a number beyond 2^53: the data directory is damaged");
}
