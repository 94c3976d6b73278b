/**
 * The RDB versions that RESTORE accepts, and the value types of each version.
 * Accepting more needs a new replay rule: the binlog contains RESTORE's payload, and every replica must be able to read it.
 */

import { RDB_TYPE } from "../../base/bytes/rdb-payload.ts";
import { type RdbReader, refuseUnless } from "./rdb-reader.ts";

/** The RDB version of Redis 7.0, which DUMP writes by default. */
export const RDB_VERSION = 10;
/** The RDB version of Redis 8.8. Earlier versions are 11 (Redis 7.2, Valkey up to 8), 12 (Redis 7.4 to 8.4) and 13 (Redis 8.6). */
export const REDIS_8_8_VERSION = 14;
/**
 * The first of Valkey's own RDB versions, which Valkey 9 introduced.
 * In these versions, type bytes from 22 on differ from Redis's.
 */
export const VALKEY_VERSION = 80;
/**
 * The newest RDB versions that RESTORE accepts, because all of their value types are known. Redis 8.10 writes version 15.
 * A new version never changes the layout of an existing type.
 */
export const NEWEST_VERSIONS = { redis: 17, valkey: 81 };

function isOfValkey(version: number): boolean {
  return version >= VALKEY_VERSION;
}

export function isKnownRdbVersion(version: number): boolean {
  return version <= NEWEST_VERSIONS[isOfValkey(version) ? "valkey" : "redis"];
}

/** Whether this RDB version is newer than those of Redis 8.8 and Valkey 9.1. */
export function isLaterRdbVersion(version: number): boolean {
  return version > (isOfValkey(version) ? VALKEY_VERSION : REDIS_8_8_VERSION);
}

/** Reads and returns a payload's type byte. @throws RefusedPayload if the type is unsupported in this RDB version. */
export function readRdbType(reader: RdbReader, version: number): number {
  const type = reader.u8();
  refuseUnless(type !== RDB_TYPE.oldModule);
  if (type <= RDB_TYPE.stream2) return type;
  refuseUnless(version > RDB_VERSION);
  if (type <= RDB_TYPE.stream3) return type;
  if (isOfValkey(version)) refuseUnless(type === RDB_TYPE.valkeyHashWithExpiries);
  else if (type === RDB_TYPE.templateHashListpack || type === RDB_TYPE.templateHash)
    refuseUnless(version > REDIS_8_8_VERSION);
  else refuseUnless(type >= RDB_TYPE.hashWithExpiries && type <= RDB_TYPE.stream5);
  return type;
}
