/**
 * Statistics of this node's clients, for one table or for all: commands, their latency, error replies and rejected connections.
 * clients/admin/statistics.ts adds to the counters. They only grow, and CONFIG RESETSTAT does not reset them.
 * All counters are in one array, so that counting a command needs no allocation and no lookup.
 */

import { DURATION_BUCKETS, type Durations } from "../base/durations.ts";

/** `other` is a command that is not about keys, such as PING, PUBLISH, MULTI or EXEC. */
export const COMMAND_KINDS = ["read", "write", "other"] as const;
export type CommandKind = (typeof COMMAND_KINDS)[number];

/** The categories by which error replies are counted. `command` means a mistake by the client, such as WRONGTYPE. */
export const ERROR_REASONS = ["command", "denied", "redirect", "full", "unavailable"] as const;
export type ErrorReason = (typeof ERROR_REASONS)[number];

/** Each command kind has a row of cells: the latency buckets, the sum of the durations, and the count of untimed commands. */
const SUM = DURATION_BUCKETS;
const UNTIMED = SUM + 1;
const ROW_CELLS = UNTIMED + 1;
const ERRORS_ROW = COMMAND_KINDS.length * ROW_CELLS;
const REJECTED_CONNECTIONS = ERRORS_ROW + ERROR_REASONS.length;

/** Returns the `row` argument of `add` for a command kind. Compute it once, and not for each command. */
export function rowOfKind(kind: CommandKind): number {
  return COMMAND_KINDS.indexOf(kind) * ROW_CELLS;
}

export class CommandCounts {
  readonly #cells = new Float64Array(REJECTED_CONNECTIONS + 1);

  /**
   * Counts one command and its duration.
   * @param row the result of `rowOfKind` for the command's kind.
   * @param bucket the result of `findDurationBucket(elapsedMs)`.
   */
  add(row: number, bucket: number, elapsedMs: number): void {
    const cells = this.#cells;
    (cells[row + bucket] as number)++;
    (cells[row + SUM] as number) += elapsedMs;
  }

  addUntimed(row: number): void {
    (this.#cells[row + UNTIMED] as number)++;
  }

  addError(reason: ErrorReason): void {
    (this.#cells[ERRORS_ROW + ERROR_REASONS.indexOf(reason)] as number)++;
  }

  addRejectedConnection(): void {
    (this.#cells[REJECTED_CONNECTIONS] as number)++;
  }

  /** The number of connections that were rejected because of `quota.maxConnections`. */
  get rejectedConnections(): number {
    return this.#cells[REJECTED_CONNECTIONS] as number;
  }

  /** Returns the number of commands of one kind, or of all kinds if `kind` is omitted. */
  commands(kind?: CommandKind): number {
    if (kind === undefined) return COMMAND_KINDS.reduce((sum, one) => sum + this.commands(one), 0);
    const row = rowOfKind(kind);
    let count = this.#cells[row + UNTIMED] as number;
    for (let bucket = 0; bucket < DURATION_BUCKETS; bucket++) count += this.#cells[row + bucket] as number;
    return count;
  }

  /** Returns the number of error replies with this reason. Without a reason, it counts all of them, including MOVED. */
  errors(reason?: ErrorReason): number {
    if (reason === undefined) return ERROR_REASONS.reduce((sum, one) => sum + this.errors(one), 0);
    return this.#cells[ERRORS_ROW + ERROR_REASONS.indexOf(reason)] as number;
  }

  /** Returns a copy of the latency histogram of one command kind, or of all kinds if `kind` is omitted. */
  latency(kind?: CommandKind): Durations {
    const counts = new Array<number>(DURATION_BUCKETS).fill(0);
    let sumMs = 0;
    for (const one of kind === undefined ? COMMAND_KINDS : [kind]) {
      const row = rowOfKind(one);
      for (let bucket = 0; bucket < DURATION_BUCKETS; bucket++) {
        (counts[bucket] as number) += this.#cells[row + bucket] as number;
      }
      sumMs += this.#cells[row + SUM] as number;
    }
    return { counts, sumMs };
  }

  /** Adds what was counted from `before` to `after`. */
  addDifference(after: CommandCounts, before: CommandCounts): void {
    const cells = this.#cells;
    for (let i = 0; i < cells.length; i++) {
      (cells[i] as number) += (after.#cells[i] as number) - (before.#cells[i] as number);
    }
  }

  copyFrom(other: CommandCounts): void {
    this.#cells.set(other.#cells);
  }
}
