/**
 * Lets the records of all key spaces share the cache, the overlay and the expiry index, without storing a key space number.
 * All three identify a record by its key and its salted hash. The salted hash is the key's hash xor the salt of its key space.
 * Each key space has a different salt. So a key's salted hash differs between key spaces, and the key space can be recovered from
 * key and salted hash.
 * Key space 0 has the salt 0. Source: docs/formats/keys.md.
 *
 * Example: key space 1 has the salt 0x9e3779b1, so the hash 0x9d3c01f2 becomes 0x030b7843.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";

/**
 * A salt is the key space times this factor. The factor is odd, so the multiplication is invertible.
 * It also keeps a key that is rewritten after each FLUSHDB from clustering in the cache's index.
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
