/**
 * Converts between a node's cache size and the memory limit that the node needs under any load.
 * Pure. Nodes, the operator and `pika up` all use these figures.
 *
 * They were measured under a cgroup limit, with SETs of 4 kB,
 * large values, many clients and pipelines (test/e2e/memory-limit.test.ts).
 * Node.js and our code take about 60 MiB, V8's young generation 48 MiB, and the database 2.5 times its memtable.
 */

const MIB = 1024 * 1024;

/** The cache size if none is configured and the memory limit allows it. */
export const DEFAULT_CACHE_BYTES = 256 * MIB;
/** The minimum cache size. */
export const LEAST_CACHE_BYTES = 4 * MIB;

/** Returns the room that the cache keeps for clean entries, even when it shrinks to free memory for commands. */
export function cacheFloorFor(cacheBytes: number): number {
  return Math.max(LEAST_CACHE_BYTES, cacheBytes / 16);
}

/** The part of a node's memory that does not depend on the cache size. */
const FIXED_BYTES = 176 * MIB;
/**
 * The memory needed per byte of cache, up to the default cache size.
 * It includes copies for flushes and client buffers, which scale with the cache.
 */
const SMALL_FACTOR = 1.8125;
/** The memory needed per byte of cache above the default size. It is lower because batches and buffers stop growing there. */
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
 * Returns the memory limit for each node of a cluster that runs on one machine with `totalBytes`. The managers and etcd together
 * count as one more node. Each node gets the default limit plus half of the remaining memory. So two nodes can peak at once, as a
 * leader and its follower do with a large value. The result is never less than an equal share.
 */
export function shareMemory(totalBytes: number, nodeCount: number): number {
  const ordinaryBytes = memoryLimitFor(DEFAULT_CACHE_BYTES);
  const spareBytes = totalBytes - (nodeCount + 1) * ordinaryBytes;
  return Math.floor(Math.max(totalBytes / (nodeCount + 1), ordinaryBytes + spareBytes / 2));
}

/** Returns the first of 256Mi, 384Mi, 512Mi, 768Mi and so on that has room, so that a condition that quotes it rarely changes. */
export function findLeastLimit(hasRoom: (limitBytes: number) => boolean): number {
  for (let powerBytes = 256 * MIB; ; powerBytes *= 2) {
    const limitBytes = [powerBytes, 1.5 * powerBytes].find(hasRoom);
    if (limitBytes !== undefined) return limitBytes;
  }
}
