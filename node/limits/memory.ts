/**
 * How a node shares out the memory that it may take: the cache, the storage engine, and what clients can fill. So that the node
 * stays within its limit whatever they send, and is not ended by the kernel.
 * The cache gives way to large commands and replies (memory-account.ts), so their limits count only its floor.
 * A cache that was chosen larger than the limit allows is kept: then clients get what a cache of the right size would leave.
 */

import { IO_THREAD_BYTES } from "../base/process/io-threads.ts";
import { cacheBytesFor, cacheFloorFor, DEFAULT_CACHE_BYTES } from "../base/process/memory-limit.ts";
import { LEVEL_BLOCK_CACHE_BYTES, LEVEL_WRITE_BUFFER_BYTES } from "../engine/engine-options.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

export interface MemoryBudget {
  readonly cacheBytes: number;
  /** LevelDB's write buffer, of which it has two, and its cache of blocks. */
  readonly writeBufferBytes: number;
  readonly blockCacheBytes: number;
  /** Indexes of the database's open tables. */
  readonly indexBytes: number;
  /** RocksDB's counterparts of `writeBufferBytes` and `indexBytes`. Its indexes may also borrow from the cache. */
  readonly rocks: { readonly writeBufferBytes: number; readonly indexBytes: number };
  /** What the process and its socket buffers may take when a client asks for more. The kernel needs the rest of the limit. */
  readonly processBytes: number;
  /** What all buffers together may take beside a full cache: those of clients, and what is being executed, logged and flushed. */
  readonly bufferBytes: number;
  /** What all clients together may fill: input, output, queued commands. */
  readonly clientBytes: number;
  /** The largest command that a client may send. Two SETs of this size have room, each with its value in the cache. */
  readonly commandBytes: number;
  /** The largest reply to one command. */
  readonly replyBytes: number;
}

/**
 * Node itself and the program, young objects, and LevelDB without its buffers. The HTTP thread's 12 MiB are left out, so that
 * they do not lower the largest command. They count against `processBytes`, which is compared with what is measured.
 */
const RUNTIME_BYTES = 116 * MIB;
const LEAST_WRITE_BUFFER_BYTES = 4 * MIB;
const CACHE_BYTES_A_WRITE_BUFFER_BYTE = 16;
/** Two write buffers, and what is written of one while a third begins. */
const WRITE_BUFFERS = 2.5;
/** Redis's client-query-buffer-limit. */
const MAX_COMMAND_BYTES = GIB;
/** Beyond it a client is closed by default, since so much waits for it (client-output-buffer-limit). */
const MAX_REPLY_BYTES = GIB;
/** What the log, the database and sockets have of the buffers at any time. */
const OTHER_BUFFER_BYTES = 16 * MIB;
/** This is enough for the 50,000 tables that LevelDB keeps open at most. */
const MAX_INDEX_BYTES = 13 * GIB;
const MAX_ROCKS_BUFFER_BYTES = 64 * MIB;
/** RocksStore's own JavaScript thread. */
const STORE_THREAD_BYTES = 12 * MIB;
const PROCESS_SHARE = 0.82;
const LEAST_KERNEL_BYTES = 64 * MIB;
/**
 * The buffers hold the largest command four times beside a full cache. A command that needs the cache's memory too must leave
 * room for its flush: an MSET in one slot is then in the log's buffer, the cache, two batches and the memtable at once.
 */
const COMMAND_COPIES = { besideCache: 4, inPlaceOfCache: 5.6 };
const LEAST_COMMAND_BYTES = 4 * MIB;

/**
 * @param limitBytes what the node may take; Infinity where there is no limit.
 * @param chosenCacheBytes the option cacheBytes; 0 where nobody chose it.
 */
export function memoryBudget(limitBytes: number, chosenCacheBytes: number, ioThreads = 0): MemoryBudget {
  // The threads do not lower these limits, so that a command that a node accepts without them is also accepted with them.
  const { processBytes, commandBytes, replyBytes } = shareOut(limitBytes, chosenCacheBytes);
  const shares = shareOut(limitBytes - ioThreads * IO_THREAD_BYTES, chosenCacheBytes);
  return { ...shares, processBytes, commandBytes, replyBytes };
}

function shareOut(limitBytes: number, chosenCacheBytes: number): MemoryBudget {
  const fittingBytes = cacheBytesFor(limitBytes);
  const cacheBytes = chosenCacheBytes === 0 ? Math.min(DEFAULT_CACHE_BYTES, fittingBytes) : chosenCacheBytes;
  const countedBytes = Math.min(cacheBytes, fittingBytes);
  // By the cache that there is room for: one that was chosen smaller says nothing of how much is written.
  const writeBufferBytes = between(
    LEAST_WRITE_BUFFER_BYTES,
    fittingBytes / CACHE_BYTES_A_WRITE_BUFFER_BYTE,
    LEVEL_WRITE_BUFFER_BYTES,
  );
  const leftBytes = limitBytes - RUNTIME_BYTES - WRITE_BUFFERS * writeBufferBytes - countedBytes;
  const bufferBytes = Math.max(8 * LEAST_COMMAND_BYTES, Math.floor((3 * leftBytes) / 4));
  const workBytes = leftBytes + countedBytes - cacheFloorFor(countedBytes);
  const commandBytes = Math.max(
    (bufferBytes - OTHER_BUFFER_BYTES) / COMMAND_COPIES.besideCache,
    ((3 * workBytes) / 4 - OTHER_BUFFER_BYTES) / COMMAND_COPIES.inPlaceOfCache,
  );
  return {
    cacheBytes,
    writeBufferBytes,
    blockCacheBytes: Math.min(LEVEL_BLOCK_CACHE_BYTES, writeBufferBytes / 2),
    indexBytes: between(0, leftBytes / 8, MAX_INDEX_BYTES),
    rocks: rocksBudget(leftBytes / 4, writeBufferBytes, cacheBytes),
    processBytes: Math.max(limitBytes * PROCESS_SHARE, limitBytes - LEAST_KERNEL_BYTES),
    bufferBytes,
    clientBytes: Math.max(2 * LEAST_COMMAND_BYTES, Math.floor(leftBytes / 5)),
    commandBytes: between(1.5 * LEAST_COMMAND_BYTES, commandBytes, MAX_COMMAND_BYTES),
    replyBytes: between(2 * LEAST_COMMAND_BYTES, workBytes / 4, MAX_REPLY_BYTES),
  };
}

/**
 * Larger memtables mean fewer compactions. A small cache keeps them small, because whoever chooses it wants a small process.
 * @param spareBytes what the buffers leave.
 */
function rocksBudget(spareBytes: number, countedBufferBytes: number, cacheBytes: number): MemoryBudget["rocks"] {
  const wantedBytes = Math.min(0.4 * spareBytes, cacheBytes / 2);
  const writeBufferBytes = between(countedBufferBytes, wantedBytes, MAX_ROCKS_BUFFER_BYTES);
  const extraBytes = 2 * writeBufferBytes - WRITE_BUFFERS * countedBufferBytes + STORE_THREAD_BYTES;
  return { writeBufferBytes, indexBytes: between(0, spareBytes - extraBytes, Number.MAX_SAFE_INTEGER) };
}

function between(least: number, value: number, most: number): number {
  return Math.floor(Math.min(most, Math.max(least, value)));
}
