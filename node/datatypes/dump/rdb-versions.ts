/**
 * The RDB versions that RESTORE accepts, and the value types of each version.
 * Accepting more needs a new replay rule: the binlog contains RESTORE's payload, and every replica must be able to read it.
 */

import { RDB_TYPE } from "../../base/bytes/rdb-payload.ts";

/** The RDB version that Dragonfly writes, although it has later types, and its own from 30 on. */
const DRAGONFLY_VERSION = 9;
/** The RDB version of Redis 7.0, which DUMP writes by default. */
export const RDB_VERSION = 10;
/** The last RDB version that both Redis and Valkey wrote. In later versions of Redis, type 22 is a hash of 7.4's release candidates. */
const LAST_SHARED_VERSION = 11;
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

/** Whether a server that writes this RDB version has the type, and RESTORE supports it. */
export function isTypeOfVersion(type: number, version: number): boolean {
  if (type <= RDB_TYPE.stream2) return type !== RDB_TYPE.oldModule;
  if (version <= RDB_VERSION) return false;
  if (type <= RDB_TYPE.stream3) return true;
  if (isOfValkey(version)) return type === RDB_TYPE.valkeyHashWithExpiries;
  if (type === RDB_TYPE.templateHashListpack || type === RDB_TYPE.templateHash) return version > REDIS_8_8_VERSION;
  return type >= RDB_TYPE.hashWithExpiries && type <= RDB_TYPE.stream5;
}

/**
 * Whether RESTORE supports the type in a successor of this RDB version. Redis and Valkey go by a payload's type alone, so tools
 * such as RedisShake put an old version into every footer. The version still decides where products give a number two meanings.
 */
export function isTypeOfLaterVersion(type: number, version: number): boolean {
  if (isOfValkey(version)) return false;
  if (type === RDB_TYPE.valkeyHashWithExpiries) return version <= LAST_SHARED_VERSION;
  if (type === RDB_TYPE.templateHash && version === DRAGONFLY_VERSION) return false;
  return isTypeOfVersion(type, NEWEST_VERSIONS.redis);
}
