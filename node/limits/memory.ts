/**
 * Divides a node's memory limit among the cache, the storage engine and client buffers,
 * so that no client traffic gets the node OOM-killed.
 * - The size limits of commands and replies assume the smallest cache, because the cache shrinks for them (memory-account.ts).
 * - A configured cache size is kept even if it is too large for the memory limit.
 *   The other budgets are then computed as if the cache had the largest size that fits.
 */

import { IO_THREAD_BYTES } from "../base/process/io-threads.ts";
import { cacheBytesFor, cacheFloorFor, DEFAULT_CACHE_BYTES } from "../base/process/memory-limit.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

export interface MemoryBudget {
  readonly cacheBytes: number;
  /** The size of each of RocksDB's two memtables, and the size of its block cache. */
  readonly memtableBytes: number;
  readonly blockCacheBytes: number;
  /** The memory for the indexes and filters of open SST files. They may also borrow from the cache (index-limit.ts). */
  readonly indexBytes: number;
  /**
   * The limit on the memory of the process plus its kernel socket buffers. It is checked when a client needs more memory.
   * The rest of the node's memory limit is left to the kernel.
   */
  readonly processBytes: number;
  /**
   * The memory for buffers other than the cache, when the cache is full.
   * It covers client buffers, and data that is being executed, logged or flushed.
   */
  readonly bufferBytes: number;
  /** The limit for the input, output and queued commands of all clients together. */
  readonly clientBytes: number;
  /** The largest command that a client may send. There is memory for two SETs of this size at once, including their cached values. */
  readonly commandBytes: number;
  /** The largest reply to one command. */
  readonly replyBytes: number;
}

/**
 * The fixed memory use of Node.js, our code, V8's young generation, and RocksDB without its buffers.
 * The HTTP thread's 12 MiB are deliberately omitted, because including them would lower the size limit for commands.
 * The check against `processBytes` still covers them, because it measures actual use.
 */
const RUNTIME_BYTES = 116 * MIB;
/** The bounds of the memtable size that is set aside before all other budgets. Spare memory enlarges the memtables later. */
const LEAST_MEMTABLE_BYTES = 4 * MIB;
const MAX_RESERVED_MEMTABLE_BYTES = 16 * MIB;
const CACHE_BYTES_PER_MEMTABLE_BYTE = 16;
/** The memory that is set aside for the database's buffers, as a multiple of the memtable size. */
const PEAK_MEMTABLES = 2.5;
/** The block cache is small, because hot records are in the record cache. */
const MAX_BLOCK_CACHE_BYTES = 8 * MIB;
/** Redis's client-query-buffer-limit. */
const MAX_COMMAND_BYTES = GIB;
/**
 * The upper bound for `replyBytes`. It equals the default `client-output-buffer-limit`,
 * above which a client is disconnected anyway.
 */
const MAX_REPLY_BYTES = GIB;
/** The buffer memory that the log, the database and sockets use at all times. */
const OTHER_BUFFER_BYTES = 16 * MIB;
const MAX_MEMTABLE_BYTES = 64 * MIB;
/** The memory taken by the JavaScript worker thread of RocksStore. */
const STORE_THREAD_BYTES = 12 * MIB;
const PROCESS_SHARE = 0.82;
const LEAST_KERNEL_BYTES = 64 * MIB;
/**
 * How many copies of a command must fit in memory. The size limit for commands is the higher of two cases:
 * - `besideCache`: the cache stays full, and the copies must fit in the buffers.
 * - `inPlaceOfCache`: the cache shrinks for the command. More copies are needed, to leave room for the flush.
 *   For example, an MSET in one slot is in the log's buffer, the cache, two batches and the memtable at once.
 */
const COMMAND_COPIES = { besideCache: 4, inPlaceOfCache: 5.6 };
const LEAST_COMMAND_BYTES = 4 * MIB;

/**
 * @param limitBytes the node's memory limit, or Infinity if there is none.
 * @param chosenCacheBytes the option cacheBytes, or 0 if it is unset.
 */
export function memoryBudget(limitBytes: number, chosenCacheBytes: number, ioThreads = 0): MemoryBudget {
  // Compute these limits without the I/O threads' memory, so that enabling the threads never makes a node refuse a command.
  const { processBytes, commandBytes, replyBytes } = shareOut(limitBytes, chosenCacheBytes);
  const shares = shareOut(limitBytes - ioThreads * IO_THREAD_BYTES, chosenCacheBytes);
  return { ...shares, processBytes, commandBytes, replyBytes };
}

function shareOut(limitBytes: number, chosenCacheBytes: number): MemoryBudget {
  const fittingBytes = cacheBytesFor(limitBytes);
  const cacheBytes = chosenCacheBytes === 0 ? Math.min(DEFAULT_CACHE_BYTES, fittingBytes) : chosenCacheBytes;
  const countedBytes = Math.min(cacheBytes, fittingBytes);
  // Size the memtable by the largest cache that would fit. A smaller configured cache does not imply fewer writes.
  const reservedMemtableBytes = between(
    LEAST_MEMTABLE_BYTES,
    fittingBytes / CACHE_BYTES_PER_MEMTABLE_BYTE,
    MAX_RESERVED_MEMTABLE_BYTES,
  );
  const leftBytes = limitBytes - RUNTIME_BYTES - PEAK_MEMTABLES * reservedMemtableBytes - countedBytes;
  const bufferBytes = Math.max(8 * LEAST_COMMAND_BYTES, Math.floor((3 * leftBytes) / 4));
  const workBytes = leftBytes + countedBytes - cacheFloorFor(countedBytes);
  const commandBytes = Math.max(
    (bufferBytes - OTHER_BUFFER_BYTES) / COMMAND_COPIES.besideCache,
    ((3 * workBytes) / 4 - OTHER_BUFFER_BYTES) / COMMAND_COPIES.inPlaceOfCache,
  );
  return {
    cacheBytes,
    blockCacheBytes: Math.min(MAX_BLOCK_CACHE_BYTES, reservedMemtableBytes / 2),
    ...shareSpare(leftBytes / 4, reservedMemtableBytes, cacheBytes),
    processBytes: Math.max(limitBytes * PROCESS_SHARE, limitBytes - LEAST_KERNEL_BYTES),
    bufferBytes,
    clientBytes: Math.max(2 * LEAST_COMMAND_BYTES, Math.floor(leftBytes / 5)),
    commandBytes: between(1.5 * LEAST_COMMAND_BYTES, commandBytes, MAX_COMMAND_BYTES),
    replyBytes: between(2 * LEAST_COMMAND_BYTES, workBytes / 4, MAX_REPLY_BYTES),
  };
}

/**
 * Sizes RocksDB's memtables and indexes. Larger memtables mean fewer compactions.
 * But a small cache suggests that the user wants a small process, so the memtables then stay small too.
 * @param spareBytes The memory that is left after the budget for buffers.
 */
function shareSpare(
  spareBytes: number,
  reservedMemtableBytes: number,
  cacheBytes: number,
): Pick<MemoryBudget, "memtableBytes" | "indexBytes"> {
  const wantedBytes = Math.min(0.4 * spareBytes, cacheBytes / 2);
  const memtableBytes = between(reservedMemtableBytes, wantedBytes, MAX_MEMTABLE_BYTES);
  const extraBytes = 2 * memtableBytes - PEAK_MEMTABLES * reservedMemtableBytes + STORE_THREAD_BYTES;
  return { memtableBytes, indexBytes: between(0, spareBytes - extraBytes, Number.MAX_SAFE_INTEGER) };
}

function between(least: number, value: number, most: number): number {
  return Math.floor(Math.min(most, Math.max(least, value)));
}
