/**
 * Rate-limits the user changes of each table. In memory only.
 * Each change rewrites the table's record and creates a new epoch, so a loop of ACL SETUSER would fill etcd with old revisions.
 */

import type { TableId } from "../../../node/meta/ids.ts";

/**
 * A table's users may be changed 20 times a second, or by 200 kB a second.
 * One limiter enforces both, by charging time: `CHANGE_MS` for each change, plus 1 ms for every `BYTES_PER_MS` bytes of users.
 */
const CHANGE_MS = 50;
const BYTES_PER_MS = 200;
/**
 * The burst size of the rate limit on a table's user changes. A burst may use up this many ms of the rate in advance.
 * At `CHANGE_MS` each, that is up to 300 changes.
 */
const BURST_MS = 15_000;

export class UserPace {
  /** The rate limiter's state for each table: the monotonic time from which a full burst of user changes is allowed again. */
  readonly #paidMs = new Map<TableId, number>();

  allows(table: TableId, nowMs: number): boolean {
    return (this.#paidMs.get(table) ?? nowMs) - nowMs < BURST_MS;
  }

  noteChange(table: TableId, sizeBytes: number, nowMs: number): void {
    for (const [other, paidMs] of this.#paidMs) if (paidMs <= nowMs) this.#paidMs.delete(other);
    this.#paidMs.set(table, (this.#paidMs.get(table) ?? nowMs) + CHANGE_MS + sizeBytes / BYTES_PER_MS);
  }
}
