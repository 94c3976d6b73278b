/**
 * Reads the key counts of a table with `keyCount: Approximate`, and waits until its sweeps have made them exact.
 * An inexact count proves neither that a database has keys nor that it is empty. SCAN decides that.
 */

import { type Clock, delay } from "../../node/base/clock.ts";
import { DATABASE_COUNT } from "../../node/meta/tables/databases.ts";
import type { Command } from "./command-socket.ts";
import type { Reply } from "./reply-parser.ts";
import { itemsOf, stringsOf, unlessRefused } from "./server.ts";

/** Sends a command to the table. It rejects with `Refused` for an error reply. */
export type Ask = (command: Command) => Promise<Reply>;

export interface DatabaseCounts {
  readonly all: number;
  /** The keys without an expiry. */
  readonly lasting: number;
}

export interface TableCounts extends DatabaseCounts {
  /** By number. Databases whose count is 0 are left out. */
  readonly databases: ReadonlyMap<number, DatabaseCounts>;
  /** False if the counts may be too high, or if the user may not see whether they are. */
  readonly isExact: boolean;
}

export interface CountWait {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The wait's limit for an empty table. It grows with the number of keys. */
  readonly leastMs: number;
  /** Called at the start and every few seconds, with a line for the user. */
  readonly report: (text: string) => void;
}

/** The wait's limit for each key. One disk read on a cloud's volume takes as long, and a sweep needs a tenth of that. */
const KEY_MS = 0.3;
const POLL_MS = 250;
const REPORT_MS = 10_000;
const SCANNED_KEYS = 20;

/** @param info the fields of INFO server. */
export function isApproximate(info: ReadonlyMap<string, string>): boolean {
  return info.get("table_key_count") === "approximate";
}

/** Reads the counts of an approximate table. They and `isExact` come from one reply, so they belong together. */
export async function readTableCounts(ask: Ask): Promise<TableCounts> {
  const reply = await unlessRefused(ask(["PIKA", "KEYSPACE"]));
  if (reply !== undefined) {
    const numbers = itemsOf(reply).map(Number);
    const rows = Array.from({ length: DATABASE_COUNT }, (_, at) => [at, ...numbers.slice(2 * at, 2 * at + 2)]);
    // The last number counts the slots whose counts may be too high.
    return toCounts(rows, !numbers[2 * DATABASE_COUNT]);
  }
  const text =
    (await unlessRefused(ask(["INFO", "stats", "keyspace"]))) ?? (await unlessRefused(ask(["INFO", "keyspace"])));
  return parseTableCounts(String(text ?? ""), /^key_counts_exact:1/m.test(String(text)));
}

/** Parses the lines of INFO keyspace. */
export function parseTableCounts(text: string, isExact: boolean): TableCounts {
  const lines = [...text.matchAll(/^db(\d+):keys=(\d+),expires=(\d+)/gm)];
  const rows = lines.map((line) => line.slice(1).map(Number));
  return toCounts(rows, isExact);
}

/** @param rows each has a database's number, its keys, and its keys with an expiry. */
function toCounts(rows: readonly (readonly number[])[], isExact: boolean): TableCounts {
  const counts = { all: 0, lasting: 0, databases: new Map<number, DatabaseCounts>(), isExact };
  for (const [database = 0, all = 0, expiring = 0] of rows) {
    if (all > 0) counts.databases.set(database, { all, lasting: all - expiring });
    counts.all += all;
    counts.lasting += all - expiring;
  }
  return counts;
}

/**
 * Reads the counts until they are exact or the time is up, and returns the last reading.
 * @param who the table's name in the progress lines, such as `the target`.
 */
export async function awaitExactCounts(
  who: string,
  read: () => Promise<TableCounts>,
  { clock, signal, leastMs, report }: CountWait,
): Promise<TableCounts> {
  let counts = await read();
  const startMs = clock.monotonicMs();
  const limitMs = leastMs + KEY_MS * counts.all;
  for (let reportMs = 0; !counts.isExact; counts = await read()) {
    const waitedMs = clock.monotonicMs() - startMs;
    if (waitedMs + POLL_MS > limitMs) break;
    if (waitedMs >= reportMs) {
      const leftSeconds = Math.ceil((limitMs - waitedMs) / 1000);
      report(`waiting up to ${leftSeconds} s until ${who} has corrected its approximate key counts`);
      reportMs += REPORT_MS;
    }
    await delay(clock, POLL_MS, signal);
  }
  return counts;
}

/**
 * Finds the databases that have a live key, by SCAN. If the user may not select or scan a database, it is `found` if its count
 * is above 0, and otherwise `unchecked`.
 * @param askIn returns the function that sends commands to one database. The databases are scanned one after another.
 * @param isIgnored selects keys that do not count.
 */
export async function scanForDatabases(
  { databases }: TableCounts,
  askIn: (database: number) => Promise<Ask>,
  isIgnored: (database: number, key: Buffer) => boolean = () => false,
): Promise<{ readonly found: number[]; readonly unchecked: number[] }> {
  const hasKey = async (database: number): Promise<boolean> => {
    const ask = await askIn(database);
    let cursor = "0";
    do {
      const [next, keys] = itemsOf(await ask(["SCAN", cursor, "COUNT", SCANNED_KEYS]));
      if (stringsOf(keys).some((key) => !isIgnored(database, key))) return true;
      cursor = String(next);
    } while (cursor !== "0");
    return false;
  };
  const found: number[] = [];
  const unchecked: number[] = [];
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const isFound = await unlessRefused(hasKey(database));
    if (isFound ?? databases.has(database)) found.push(database);
    else if (isFound === undefined) unchecked.push(database);
  }
  return { found, unchecked };
}
