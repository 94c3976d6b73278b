/**
 * The RDB versions that RESTORE accepts, and the types of each version.
 * The log contains the payloads, so accepting another version or type needs a new feature level.
 */

import { RDB_TYPE } from "../../base/bytes/rdb-payload.ts";
import { type RdbReader, refuseUnless } from "./rdb-reader.ts";

/** The RDB version of Redis 7.0, which DUMP writes by default. */
export const RDB_VERSION = 10;
/** Redis 7.2 and Valkey up to 8 write 11, Redis 7.4 to 8.4 write 12, and 8.6 and 8.8 write 13 and 14. */
export const REDIS_8_8_VERSION = 14;
/** Valkey 9 started its own version numbers here. It also gives the RDB types from 22 on its own meanings. */
export const VALKEY_VERSION = 80;
/** The newest versions whose types are all known. Redis 8.10 writes 15. A type never changes its layout. */
export const NEWEST_VERSIONS = { redis: 17, valkey: 81 };
/** The feature level from which RESTORE takes the versions after Redis 8.8 and Valkey 9.1. */
export const LATER_VERSIONS_LEVEL = 5;

function isOfValkey(version: number): boolean {
  return version >= VALKEY_VERSION;
}

export function isKnownRdbVersion(version: number): boolean {
  return version <= NEWEST_VERSIONS[isOfValkey(version) ? "valkey" : "redis"];
}

/** True for a known version that needs LATER_VERSIONS_LEVEL. */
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
