/**
 * How records of all key spaces share the cache, the overlay and the expiry index without a byte more: these know a record by
 * its key and its salted hash, which is the key's hash xor the salt of its key space. Each key space has another salt, so
 * the same key never has the same salted hash in two of them, and key and salted hash give the key space back.
 * Key space 0 has the salt 0. Source: docs/formats/keys.md.
 *
 * Example: key space 1 has the salt 0x9e3779b1, so the hash 0x9d3c01f2 becomes 0x030b7843.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";

/** It is odd, so multiplying by it can be undone. It also spreads a key that is written after each flush over the cache's index. */
const FACTOR = 0x9e3779b1;
const INVERSE_FACTOR = 0x0e8b2f51;

/** Signed. */
export function saltOf(keyspace: Keyspace): number {
  return Math.imul(keyspace, FACTOR);
}

export function keyspaceOf(saltedHash: number, hash: number): Keyspace {
  return Math.imul(saltedHash ^ hash, INVERSE_FACTOR) >>> 0;
}
