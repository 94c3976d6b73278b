/**
 * Encodes a record's key space in its hash, so that the cache, the overlay and the expiry index need no key space field.
 * They identify a record by its key and its salted hash:
 *
 *   salted hash = hash(key) xor salt(key space)
 *
 * Each key space has a different salt, so the same key in two key spaces gives two different entries.
 * Hashing the key again reveals the salt, and so the key space. Key space 0 has the salt 0. See docs/formats/keys.md.
 *
 * Example: key space 1 has the salt 0x9e3779b1, so the hash 0x9d3c01f2 becomes 0x030b7843.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";

/**
 * A salt is the key space's number times this factor, modulo 2^32. The factor is odd, so INVERSE_FACTOR can undo that.
 * The factor spreads the salts of consecutive key spaces. Otherwise a key that is written again after each FLUSHDB would fill
 * adjacent buckets of the cache's index.
 */
const FACTOR = 0x9e3779b1;
const INVERSE_FACTOR = 0x0e8b2f51;

/** Returns the salt of a key space, as a signed 32-bit integer. */
export function saltOf(keyspace: Keyspace): number {
  return Math.imul(keyspace, FACTOR);
}

export function keyspaceOf(saltedHash: number, hash: number): Keyspace {
  return Math.imul(saltedHash ^ hash, INVERSE_FACTOR) >>> 0;
}
