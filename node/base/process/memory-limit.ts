/**
 * How much memory a node with a certain cache needs under any load, and the other way round: what the limit of a container
 * leaves for the cache. Pure: nodes, the operator and `pika up` reckon with the same figures.
 *
 * Measured in a container limited by a cgroup, with SETs of 4 kB, large values, many clients and pipelines (test/e2e/memory-limit.test.ts):
 * Node and the program take about 60 MiB, young objects 48, LevelDB two and a half of its write buffers.
 */

const MIB = 1024 * 1024;

/** The cache of a node that is given none, where its limit allows it. */
export const DEFAULT_CACHE_BYTES = 256 * MIB;
/** The least that a cache can be. */
export const LEAST_CACHE_BYTES = 4 * MIB;

/** What a cache keeps for clean entries when the node needs its memory for commands. */
export function cacheFloorFor(cacheBytes: number): number {
  return Math.max(LEAST_CACHE_BYTES, cacheBytes / 16);
}

/** What a node takes beside its cache and what grows with that. */
const FIXED_BYTES = 176 * MIB;
/** Beside each byte of the cache: copies of what is flushed, and buffers of clients in the same measure. */
const SMALL_FACTOR = 1.8125;
/** The same of what a cache has beyond the default: batches and buffers grow no more. */
const LARGE_FACTOR = 1.25;
const DEFAULT_LIMIT_BYTES = FIXED_BYTES + SMALL_FACTOR * DEFAULT_CACHE_BYTES;

/** The limit of memory that a node with this cache needs: 640 MiB for 256 MiB. */
export function memoryLimitFor(cacheBytes: number): number {
  const smallBytes = Math.min(cacheBytes, DEFAULT_CACHE_BYTES);
  return Math.ceil(FIXED_BYTES + SMALL_FACTOR * smallBytes + LARGE_FACTOR * (cacheBytes - smallBytes));
}

/** The largest cache, in whole MiB, that a limit of memory allows: the inverse of `memoryLimitFor`. */
export function cacheBytesFor(limitBytes: number): number {
  const smallBytes = (Math.min(limitBytes, DEFAULT_LIMIT_BYTES) - FIXED_BYTES) / SMALL_FACTOR;
  const largeBytes = Math.max(0, limitBytes - DEFAULT_LIMIT_BYTES) / LARGE_FACTOR;
  return Math.max(LEAST_CACHE_BYTES, MIB * Math.floor((smallBytes + largeBytes) / MIB));
}

/**
 * What each node of a local cluster may take of the memory that they share with the managers and etcd: enough for two of them to be full at a
 * time, since a large value is its leader's and its follower's, while the others take what ordinary work needs. An equal share
 * where that is more.
 */
export function shareMemory(totalBytes: number, nodeCount: number): number {
  const ordinaryBytes = memoryLimitFor(DEFAULT_CACHE_BYTES);
  const spareBytes = totalBytes - (nodeCount + 1) * ordinaryBytes;
  return Math.floor(Math.max(totalBytes / (nodeCount + 1), ordinaryBytes + spareBytes / 2));
}
