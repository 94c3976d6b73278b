/** The `Workload` interface, and the functions that workloads share for sending commands and checking replies. */

import { type Decoded, isErrorReply } from "../../support/clients/reply-decoder.ts";
import { ReplyError, type RespClient, type Words, WrongReply } from "../../support/clients/resp-client.ts";

/** The part of a plan's `Sequence` that a workload needs. */
export interface Place {
  readonly key: string;
  readonly spansSlots: boolean;
  /** Set when the sequence is read from a restored table, in which expiries may have been shifted or dropped. */
  readonly isRestored?: true;
  /** Set when the sequence is read from a promoted standby, to the value of its `promote.expiries`. */
  readonly expiries?: unknown;
}

/**
 * A way to store a sequence of numbers. Each method passes on connection errors, and throws `WrongReply` for inconsistent data.
 */
export interface Workload {
  /**
   * Appends `value`. Returns the new length, or undefined if the write was skipped without an error, as after a WATCH conflict.
   */
  append(connection: RespClient, place: Place, value: number): Promise<number | undefined>;
  /** Returns the last number, or 0 for an empty sequence. */
  readLast(connection: RespClient, place: Place): Promise<number>;
  /** Reads back the numbers of all writes that the key holds. It is called only while no client writes. */
  readAll(connection: RespClient, place: Place): Promise<number[]>;
  /** Whether a tracking client can cache the result of `readLast`. This requires that every write invalidates it. */
  readonly isCacheable?: true;
  /** Whether each operation is one small request, so that a busy client can pipeline many. */
  readonly isLight?: true;
  /** Whether `readLast` sends a blocking command that writes, such as BLMOVE. */
  readonly pops?: true;
  /** Whether each write also publishes its number, on a channel with the same name as the key. */
  readonly publishes?: true;
  /** Whether the workload needs so much memory that a node with a memory limit may refuse its commands. */
  readonly needsMemory?: true;
  /** Whether the workload's keys expire `EXPIRY_MS` after the last write. */
  readonly expires?: true;
}

/** A TTL that is longer than any seed runs, but shorter than the jump that the fault `clock` gives a node's clock. */
export const EXPIRY_MS = 30 * 60_000;

export const numbers = (reply: Decoded | undefined): number[] => ((reply ?? []) as Decoded[]).map(Number);

export function demand(isRight: boolean, what: string): void {
  if (!isRight) throw new WrongReply(what);
}

/**
 * Runs the commands in MULTI and EXEC. Returns their replies, or null if a watched key has changed.
 * @throws ReplyError for any error reply, including one inside the reply of EXEC.
 */
export async function tryTransaction(connection: RespClient, ...commands: Words[]): Promise<Decoded[] | null> {
  const results = (await connection.askAll([["MULTI"], ...commands, ["EXEC"]])).at(-1) as Decoded[] | null;
  const failed = results?.find(isErrorReply);
  if (failed) throw new ReplyError(failed.error);
  return results;
}

export async function transact(connection: RespClient, ...commands: Words[]): Promise<Decoded[]> {
  const results = await tryTransaction(connection, ...commands);
  demand(results !== null, "EXEC returned nil without WATCH");
  return results ?? [];
}

/** Returns the reply, or undefined if the reply is an error that contains `text`. Other errors are thrown. */
export async function unless<T>(text: string, reply: Promise<T>): Promise<T | undefined> {
  try {
    return await reply;
  } catch (error) {
    if (error instanceof ReplyError && error.message.includes(text)) return undefined;
    throw error;
  }
}

/** Iterates SCAN, HSCAN or SSCAN to the end, and returns the elements of all pages. */
export async function scan(connection: RespClient, command: Words, ...options: Words): Promise<string[]> {
  const pages: string[][] = [];
  let cursor = "0";
  do {
    const [next, page] = (await connection.ask(...command, cursor, ...options)) as [string, string[]];
    pages.push(page);
    cursor = next;
  } while (cursor !== "0");
  return pages.flat();
}

/** Returns a second key for the sequence. If `spansSlots` is set, the key has no hash tag and lies in another slot or range. */
export const twinOf = ({ key, spansSlots }: Place) => (spansSlots ? `z:${key.replace(/[{}]/g, "")}` : `${key}:twin`);

export const list: Workload = {
  append: async (connection, { key }, value) => Number(await connection.ask("RPUSH", key, value)),
  readLast: async (connection, { key }) => Number(await connection.ask("LINDEX", key, -1)),
  readAll: async (connection, { key }) => numbers(await connection.ask("LRANGE", key, 0, -1)),
  isCacheable: true,
};
