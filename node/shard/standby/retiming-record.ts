/**
 * The record of a sealed slot's progress in counting, shifting or dropping its expiries.
 * docs/formats/standby.md, "Expiries at a promotion", has an example.
 *
 * Grammar: mode u8 (0 keep, 1 shift, 2 drop) · opensMs u64 · key count u64 · field count u64 · database u8 · hash u32 ·
 * field hash u32 · key, to the end
 */

import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { OperatingError } from "../../base/errors.ts";
import { EXPIRY_MODES, type ExpiredCounts, type ExpiryMode } from "../../meta/tables/expiry-modes.ts";

const HEAD_BYTES = 34;

/** The position at which the walk over the expiries resumes. The walk is ordered by database, key hash, key, and field hash. */
export interface WalkPosition {
  /** The database being walked, or DATABASE_COUNT once the walk is complete. */
  readonly database: number;
  readonly hash: number;
  readonly key: Buffer;
  readonly fieldHash: number;
}

export interface RetimingRecord extends ExpiredCounts {
  readonly mode: ExpiryMode;
  /** When the scan of the expiries began. In mode `shift`, each key's remaining TTL starts to run from this time. */
  readonly opensMs: number;
  readonly position: WalkPosition;
}

export function encodeRetiming({ mode, opensMs, keyCount, fieldCount, position }: RetimingRecord): Buffer {
  const { database, hash, fieldHash, key } = position;
  const out = new ByteWriter(Buffer.allocUnsafe(HEAD_BYTES + key.length));
  out.u8(EXPIRY_MODES.indexOf(mode));
  for (const number of [opensMs, keyCount, fieldCount]) out.u64(number);
  out.u8(database);
  out.u32(hash);
  out.u32(fieldHash);
  out.raw(key, 0, key.length);
  return out.written();
}

/** @throws OperatingError StoreCorrupt */
export function decodeRetiming(value: Buffer): RetimingRecord {
  const input = new ByteReader(damaged, value);
  const mode = EXPIRY_MODES[input.u8()];
  if (mode === undefined) throw damaged("an unknown mode");
  const head = { mode, opensMs: input.u64(), keyCount: input.u64(), fieldCount: input.u64() };
  const place = { database: input.u8(), hash: input.u32(), fieldHash: input.u32() };
  return { ...head, position: { ...place, key: value.subarray(HEAD_BYTES) } };
}

function damaged(problem: string): OperatingError {
  return new OperatingError("StoreCorrupt", `the record of a promotion's expiries is damaged: it has ${problem}`);
}
