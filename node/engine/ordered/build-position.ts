/**
 * How far the build of an ordered index has come. It walks the stored records in the order of their database keys: key space 0,
 * then all others. A position is such a key without its generation, so that it stays valid in a snapshot.
 */

import type { Keyspace, SlotDatabases } from "../../meta/tables/databases.ts";
import {
  type Generation,
  generationRange,
  KEYSPACES,
  keyspacesRange,
  recordKeyHash,
  recordKeyOffset,
  recordKeyspace,
} from "../format/key-codec.ts";
import type { StoreRange } from "../store/store.ts";

const GENERATION_BYTES = 8;
const HASHES = 2 ** 32;
/** Only a complete index counts as whole. */
const MAX_SHARE = 0.99;

export const BUILD_START = positionOf(keyspacesRange(0, 0, 1).gte);
/** Pages and expiry entries lie between key space 0 and this. */
const OTHER_KEYSPACES = positionOf(keyspacesRange(0, 1, KEYSPACES).gte);

export function positionOf(key: Buffer): Buffer {
  return Buffer.from(key.subarray(GENERATION_BYTES));
}

/** The records from the position on, as far as they lie together. */
export function buildRange(generation: Generation, position: Buffer): StoreRange {
  const { lt } = isInFirstKeyspace(position)
    ? keyspacesRange(generation, 0, 1)
    : keyspacesRange(generation, 1, KEYSPACES);
  return { gte: keyAt(generation, position), lt };
}

/** Where the build goes on after the position's `buildRange`. Undefined at its end. */
export function afterRange(position: Buffer, hasDatabases: boolean): Buffer | undefined {
  return hasDatabases && isInFirstKeyspace(position) ? OTHER_KEYSPACES : undefined;
}

/** The share of a slot's records that lie before the position. Their hashes are evenly spread. */
export function builtShare(position: Buffer, databases: SlotDatabases | undefined): number {
  const key = keyAt(0, position);
  const keyspace: Keyspace = recordKeyspace(key);
  const ownShare = key.length < recordKeyOffset(key) ? 0 : (recordKeyHash(key) >>> 0) / HASHES;
  let [builtCount, allCount] = [0, 0];
  for (const state of databases?.states ?? [{ keyspace: 0, keyCount: 1 }]) {
    allCount += state.keyCount;
    if (state.keyspace <= keyspace) builtCount += state.keyCount * (state.keyspace === keyspace ? ownShare : 1);
  }
  return Math.min(MAX_SHARE, builtCount / Math.max(1, allCount));
}

function isInFirstKeyspace(position: Buffer): boolean {
  return position[0] === BUILD_START[0];
}

function keyAt(generation: Generation, position: Buffer): Buffer {
  return Buffer.concat([generationRange(generation).gte.subarray(0, GENERATION_BYTES), position]);
}
