/**
 * The progress of an ordered index's build. The build walks the stored records in the order of their database keys: key space 0,
 * then all others.
 * A position is a record's database key without the generation, so it stays valid in a snapshot.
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
/** The highest progress that a running build reports. Only a complete index reports 100 %. */
const MAX_SHARE = 0.99;

export const BUILD_START = positionOf(keyspacesRange(0, 0, 1).gte);
/** The position at which the key spaces above 0 begin. Pages and expiry entries sort between key space 0 and this position. */
const OTHER_KEYSPACES = positionOf(keyspacesRange(0, 1, KEYSPACES).gte);

export function positionOf(key: Buffer): Buffer {
  return Buffer.from(key.subarray(GENERATION_BYTES));
}

/**
 * Returns the range of database keys that an index build reads next, starting at `position`.
 * Records are stored in two separate ranges: key space 0, and all other key spaces. The result ends with the range of `position`.
 */
export function buildRange(generation: Generation, position: Buffer): StoreRange {
  const { lt } = isInFirstKeyspace(position)
    ? keyspacesRange(generation, 0, 1)
    : keyspacesRange(generation, 1, KEYSPACES);
  return { gte: keyAt(generation, position), lt };
}

/**
 * Called when an index build has reached the end of its `buildRange`.
 * After key space 0, returns the start of the other key spaces if the slot has any.
 * Otherwise returns undefined: the build is done.
 */
export function afterRange(position: Buffer, hasDatabases: boolean): Buffer | undefined {
  return hasDatabases && isInFirstKeyspace(position) ? OTHER_KEYSPACES : undefined;
}

/** Estimates the share of a slot's records that sort before `position`. It relies on the even distribution of their hashes. */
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
