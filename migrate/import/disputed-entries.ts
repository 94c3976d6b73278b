/**
 * Finds "disputed" listpack entries: strings of exactly 16,378 or 2,097,146 bytes.
 * Redis 8.8 and Valkey 9.1 encode the end of such an entry differently from Redis 7.0.
 * A server may accept the other encoding in RESTORE, and then crash when the value is read.
 */

import { RDB_TYPE } from "../../node/base/bytes/rdb-payload.ts";
import { RdbReader, RefusedPayload } from "../../node/datatypes/dump/rdb-reader.ts";

const DISPUTED_HEADS = [Buffer.from("f0fa3f0000", "hex"), Buffer.from("f0faff1f00", "hex")];
/** A listpack that decompresses to more than this is not searched. To be safe, it is assumed to have an entry of a disputed size. */
const MAX_UNPACKED_BYTES = 64 * 1024 * 1024;

/** Returns whether these uncompressed listpacks may contain a string of exactly 16,378 or 2,097,146 bytes. */
export function hasDisputedEntry(listpacks: Buffer): boolean {
  return DISPUTED_HEADS.some((head) => listpacks.includes(head));
}

/**
 * Returns whether a DUMP payload may contain a listpack entry that Redis versions encode differently (see the file's header).
 * Compressed listpacks are searched too.
 */
export function isDisputedPayload(payload: Buffer): boolean {
  const reader = new RdbReader({ buf: payload, start: 1, end: payload.length }, (sizeBytes) => {
    if (sizeBytes > MAX_UNPACKED_BYTES) throw new RefusedPayload();
  });
  const isNextDisputed = () => {
    const { buf, start, end } = reader.string();
    return hasDisputedEntry(buf.subarray(start, end));
  };
  const isAnyNodeDisputed = (skipHead: () => unknown) => {
    for (let left = reader.length(); left > 0; left--) {
      skipHead();
      if (isNextDisputed()) return true;
    }
    return false;
  };
  try {
    switch (payload[0]) {
      case RDB_TYPE.hashListpack:
      case RDB_TYPE.zsetListpack:
      case RDB_TYPE.setListpack:
        return isNextDisputed();
      case RDB_TYPE.hashListpackWithExpiries:
        // Skip the hash's earliest field expiry, which is stored before the listpack.
        reader.skip(8);
        return isNextDisputed();
      case RDB_TYPE.quicklist2:
        return isAnyNodeDisputed(() => reader.length());
      case RDB_TYPE.stream1:
      case RDB_TYPE.stream2:
      case RDB_TYPE.stream3:
      case RDB_TYPE.stream4:
      case RDB_TYPE.stream5:
        return isAnyNodeDisputed(() => reader.string());
      default:
        return false;
    }
  } catch (error) {
    if (error instanceof RefusedPayload) return true;
    throw error;
  }
}
