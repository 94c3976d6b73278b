/** Limits the memory for the keys that a node's clients WATCH. */

import { getHeapStatistics } from "node:v8";
import { SharedLimit } from "../base/shared-limit.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import { commandLimit } from "../resp/limits.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { Tables } from "./tables.ts";

/** The overhead that is counted for each watched key, in addition to its length. */
const KEY_BYTES = 64;
/** The ratio of a short key's real memory use to its counted size. */
const MEMORY_FACTOR = 8;
/** Watches may have half of V8's heap. */
const HEAP_SHARE_BYTES = getHeapStatistics().heap_size_limit / 2;
/** While the cluster has one table, each connection may watch this many bytes, regardless of other connections. */
const ASSURED_BYTES = 1024 * 1024;
/** The limit for one connection. It is half of the watched bytes that a leader accepts from one link. */
const CONNECTION_BYTES = 32 * 1024 * 1024;
const TOO_MANY_IN_TABLE = "ERR too many keys are watched by the clients of this table at this node: UNWATCH first";

/** Returns the size that watching these keys charges to the limit. */
export function watchedBytesOf(keys: readonly DatabaseKey[]): number {
  return keys.reduce((sum, { key }) => sum + key.length + KEY_BYTES, 0);
}

/** The limit for all connections of a node. Tables share it. */
function watchLimitBytes(): number {
  return Math.floor(Math.max(ASSURED_BYTES, Math.min(commandLimit.bytes / 2, HEAP_SHARE_BYTES / MEMORY_FACTOR)));
}

export class WatchLimit {
  readonly #tables: Tables;
  readonly #bytes = new SharedLimit(watchLimitBytes);
  readonly #memory: WorkingMemory;

  constructor(tables: Tables, memory: WorkingMemory) {
    this.#memory = memory;
    this.#tables = tables;
  }

  /**
   * Charges `sizeBytes` of new keys for a connection that already watches `ownBytes`.
   * Returns the error text if a limit is exceeded.
   */
  take(table: TableId, sizeBytes: number, ownBytes: number): string | undefined {
    const wantedBytes = ownBytes + sizeBytes;
    const limitBytes = Math.min(CONNECTION_BYTES, watchLimitBytes());
    if (wantedBytes > limitBytes)
      return `ERR too many keys are watched: UNWATCH first (they count as ${wantedBytes} bytes, and the limit is ${limitBytes})`;
    const isAssured = !this.#tables.hasSeveral && wantedBytes <= ASSURED_BYTES;
    if (!isAssured && !this.#bytes.hasRoom(table, sizeBytes)) return TOO_MANY_IN_TABLE;
    if (sizeBytes > ASSURED_BYTES && !this.#memory.tryMakeRoom(MEMORY_FACTOR * sizeBytes))
      return `OOM this node has no memory for ${sizeBytes} bytes of watched keys now: watch fewer keys`;
    this.#bytes.add(table, sizeBytes);
    return undefined;
  }

  release(table: TableId, sizeBytes: number): void {
    this.#bytes.add(table, -sizeBytes);
  }
}
