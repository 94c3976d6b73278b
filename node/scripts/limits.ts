/** The time and memory limits of scripts. docs/reference/limits.md documents them. */

import { getHeapStatistics } from "node:v8";
import { OperatingError } from "../base/errors.ts";
import { commandLimit } from "../resp/limits.ts";
import { lackOfMemory } from "../resp/memory-shortage.ts";
import { transactionLimitBytes } from "../resp/transaction-limit.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";

const MIB = 1024 * 1024;

/** A script that runs longer than this is restarted in time slices, so that other commands can run in between. */
export const SHORT_RUN_MS = 30;
/** The time limit for running a library's code during FUNCTION LOAD, as in Redis. It also applies to compiling a script. */
export const LOAD_MS = 500;
/** The size limit for the source of one script or library, which is sent to every node. */
export const MAX_SOURCE_BYTES = 4 * MIB;
/** The limit on the total stored size of one table's function libraries. */
export const MAX_LIBRARY_BYTES = 8 * MIB;
export const MAX_SANDBOXES = 64;
/**
 * A script may use this much memory before the node checks whether it has enough.
 * Every node can spare that much, and the check takes longer than a small script.
 */
const UNMEASURED_BYTES = 4 * MIB;
const UNMEASURED_STEP_BYTES = MIB / 4;
/**
 * The overheads of one write. WRITE_OBJECT_BYTES is its use of V8's heap until the commit.
 * COMMITTED_OVERHEAD_BYTES is its size in the log or the cache, excluding its arguments.
 */
const WRITE_OBJECT_BYTES = 768;
const COMMITTED_OVERHEAD_BYTES = 48;
const HEAP_LIMIT_BYTES = getHeapStatistics().heap_size_limit;

/** Returns the size limit of the script cache, for all tables together. */
export function cacheLimitBytes(): number {
  return Math.min(64 * MIB, commandLimit.bytes);
}

/**
 * Returns the memory limit for one running script's Lua values, including garbage.
 * It is about half of the memory that the node sets aside for commands, and at most 512 MiB.
 */
function scriptLimitBytes(memory: WorkingMemory): number {
  return Math.min(512 * MIB, 2 * memory.maxReplyBytes);
}

/** Returns the limit on the memory that all sandboxes together retain between script runs. */
export function keptLimitBytes(memory: WorkingMemory): number {
  return Math.min(512 * MIB, memory.maxReplyBytes) / 4;
}

/** Tracks and limits the memory of a script's writes and published messages, which are buffered until the script commits. */
export class KeptWrites {
  #count = 0;
  #argumentBytes = 0;
  #measuredAtBytes = UNMEASURED_BYTES;

  /**
   * Accounts for the memory of one write command or published message of the script.
   * @throws OperatingError `CommandRefused` if the node has no memory for it.
   */
  add(memory: WorkingMemory, argumentBytes: number): void {
    this.#argumentBytes += argumentBytes;
    const objectBytes = ++this.#count * WRITE_OBJECT_BYTES;
    if (objectBytes + this.#argumentBytes < this.#measuredAtBytes) return;
    this.#measuredAtBytes = objectBytes + this.#argumentBytes + UNMEASURED_STEP_BYTES;
    const limitBytes = transactionLimitBytes();
    if (this.#argumentBytes > limitBytes)
      throw refusal(`ERR Script writes more than ${limitBytes} bytes, and was rolled back`);
    // Count each write twice, because the commit copies it into both the log and the cache.
    const commitBytes = 2 * (this.#argumentBytes + this.#count * COMMITTED_OVERHEAD_BYTES);
    if (objectBytes > HEAP_LIMIT_BYTES / 2) {
      throw refusal(
        `OOM Script has made ${this.#count} writes, this node has no memory for more, and it was rolled back: let each call write less`,
      );
    }
    if (!memory.tryMakeRoom(commitBytes))
      throw lackOfMemory(memory, `Script has made ${this.#count} writes, and`, commitBytes);
  }
}

/** Returns an error that, when thrown, rolls back the whole transaction and replies with `text`. */
export function refusal(text: string): OperatingError {
  return new OperatingError("CommandRefused", text);
}

export function requireScriptMemory(memory: WorkingMemory, totalBytes: number, moreBytes: number): void {
  if (totalBytes <= UNMEASURED_BYTES) return;
  const limitBytes = scriptLimitBytes(memory);
  if (totalBytes > limitBytes)
    throw refusal(`OOM Script needs more than ${limitBytes} bytes of memory, and was rolled back`);
  if (moreBytes > UNMEASURED_STEP_BYTES && !memory.tryMakeRoom(moreBytes))
    throw lackOfMemory(memory, "Script", moreBytes);
}
