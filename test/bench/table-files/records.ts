/** The keys and values that the SST file benchmark (`large-database`) writes. */

import { randomBytes } from "node:crypto";

const text = makeText(16 * 1024 * 1024);
let seed = 1;

/** Builds a key with the layout of a real record's key: the generation, a kind byte, a four-byte hash, and the user's key. */
export function keyOf(hash: number): Buffer {
  const key = Buffer.alloc(25);
  key.writeUInt32BE(1, 4);
  key.writeUInt32BE(hash, 9);
  key.write(`key:${hash}`.slice(0, 12), 13);
  return key;
}

export function newValue(sizeBytes: number): Buffer {
  const at = randomBelow(text.length - sizeBytes);
  return text.subarray(at, at + sizeBytes);
}

/** Returns a pseudo-random integer from a fixed seed, so that the runs with different settings read the same keys. */
export function randomBelow(limit: number): number {
  seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
  return Math.floor((seed / 2 ** 32) * limit);
}

/** Generates typical application JSON, which Snappy compresses to half its size. */
function makeText(sizeBytes: number): Buffer {
  const all = Buffer.alloc(sizeBytes, " ");
  for (let at = 0, id = 0; at < sizeBytes; id++) {
    at += all.write(`{"id":${id},"user":"${randomBytes(12).toString("hex")}","state":"active","tags":["a","b"]},`, at);
  }
  return all;
}

/** Record `i` has the hash `i * HASH_STEP`. The hashes in between are free for new keys. */
export const HASH_STEP = 64;
