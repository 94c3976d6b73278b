/** Detects writes to a table by comparing two readings of its log positions (docs/decisions/0068-imports.md#evidence-for-imports). */

import { z } from "zod";
import { type Server, unlessRefused } from "./server.ts";
import { readInfo, type ServerFacts } from "./survey.ts";

const count = z.int().nonnegative();

export const logReadingSchema = z.object({
  tableId: z.string(),
  /**
   * The reply to PIKA LOGS, with one row per slot. The first three columns are the slot, its term and its last log index.
   * The other three count no-op entries, expiries of hash fields, and evictions.
   */
  slots: z.array(z.tuple([count, count, count, count, count, count])).min(1),
});

/** A table's log positions and counters at one moment, across all of its databases. */
export type LogReading = z.infer<typeof logReadingSchema>;

/** The numbers of log entries written between two `LogReading`s. Slots whose term has changed in between are not counted. */
export interface LogChange {
  readonly writeCount: number;
  /** The number of log entries that removed expired hash fields. Each entry concerns one hash. */
  readonly fieldExpiryCount: number;
  readonly evictionCount: number;
  /** Whether the counts cover all slots. If not, a count of 0 does not prove that nothing was written. */
  readonly isComplete: boolean;
}

const REPLY_BYTES = 64 * 1024 * 1024;

/**
 * Reads a table's log positions with PIKA LOGS. Returns undefined in these cases:
 * - The server is not a Pika cluster.
 * - The user may not run the command.
 * - The table is a standby.
 * @param facts undefined if the user may not run INFO. The reading then has an empty `tableId`.
 */
export async function readLogs(server: Server, facts: ServerFacts | undefined): Promise<LogReading | undefined> {
  if (facts !== undefined && facts.product !== "Pika cluster") return undefined;
  const [info, slots] = await Promise.all([
    unlessRefused(readInfo(server, server.entry, "server")),
    unlessRefused(server.call(["PIKA", "LOGS"], REPLY_BYTES)),
  ]);
  // The growth of a standby's log does not show whether clients have written, so return undefined.
  // That log also grows through the replicator's bookkeeping, and through background work in the source table.
  if (info?.has("table_standby")) return undefined;
  return logReadingSchema.safeParse({ tableId: facts ? info?.get("table_id") : "", slots }).data;
}

/** Counts the log entries between two readings. Undefined if either reading is missing. */
export function compareLogs(before: LogReading | undefined, now: LogReading | undefined): LogChange | undefined {
  if (before === undefined || now === undefined) return undefined;
  const uncompared = new Map(before.slots.map((row) => [row[0], row]));
  let [writeCount, fieldExpiryCount, evictionCount] = [0, 0, 0];
  for (const row of before.tableId === now.tableId ? now.slots : []) {
    const earlier = uncompared.get(row[0]);
    if (earlier === undefined) continue;
    const growth = row.map((number, column) => number - (earlier[column] as number)) as typeof row;
    const [, terms, entries, noops, fieldExpiries, evictions] = growth;
    const writes = entries - noops - fieldExpiries - evictions;
    if (terms !== 0 || Math.min(writes, ...growth) < 0) continue;
    uncompared.delete(row[0]);
    writeCount += writes;
    fieldExpiryCount += fieldExpiries;
    evictionCount += evictions;
  }
  return {
    writeCount,
    fieldExpiryCount,
    evictionCount,
    isComplete: uncompared.size === 0 && before.slots.length === now.slots.length,
  };
}
