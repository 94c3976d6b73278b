/** Asks a table's logs whether anybody has written to it between two readings (docs/decisions/0081-evidence-for-imports.md). */

import { z } from "zod";
import { type Server, unlessRefused } from "./server.ts";
import { readInfo, type ServerFacts } from "./survey.ts";

const count = z.int().nonnegative();

export const logReadingSchema = z.object({
  tableId: z.string(),
  /** The reply to PIKA LOGS. A row has the slot, term, last index, no-ops, field expiries and evictions. */
  slots: z.array(z.tuple([count, count, count, count, count, count])).min(1),
});

/** It covers all databases of the table. */
export type LogReading = z.infer<typeof logReadingSchema>;

/** The log entries between two readings, in the slots that have kept their term. */
export interface LogChange {
  readonly writeCount: number;
  /** Each of these entries removes expired fields of one hash. */
  readonly fieldExpiryCount: number;
  readonly evictionCount: number;
  /** Whether all slots could be compared. Only then does a count of 0 prove anything. */
  readonly isComplete: boolean;
}

const REPLY_BYTES = 64 * 1024 * 1024;

/** Undefined for another product, a cluster below feature level 6, and a user who may not ask. */
export async function readLogs(server: Server, { product }: ServerFacts): Promise<LogReading | undefined> {
  if (product !== "Pika cluster") return undefined;
  const [info, slots] = await Promise.all([
    unlessRefused(readInfo(server, server.entry, "server")),
    unlessRefused(server.call(["PIKA", "LOGS"], REPLY_BYTES)),
  ]);
  // A standby's log also has its replicator's bookkeeping, and the housekeeping of its source.
  if (info?.has("table_standby")) return undefined;
  return logReadingSchema.safeParse({ tableId: info?.get("table_id"), slots }).data;
}

/** Undefined unless there are both readings. */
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
