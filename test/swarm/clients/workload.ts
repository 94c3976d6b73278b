/** What a workload provides, and what workloads share to send commands and check replies. */

import { type Decoded, isErrorReply } from "../../support/clients/reply-decoder.ts";
import { ReplyError, type RespClient, type Words, WrongReply } from "../../support/clients/resp-client.ts";

/** The part of a plan's `Sequence` that a workload needs. */
export interface Place {
  readonly key: string;
  readonly spansSlots: boolean;
  /** It is read in a restored table, whose expiries may be shifted or dropped. */
  readonly isRestored?: true;
  /** The `promote.expiries` of a promoted standby. */
  readonly expiries?: unknown;
}

/** Each function throws what the connection throws, and `WrongReply` for a reply that contradicts itself. */
export interface Workload {
  /** @returns the new length, or undefined if the write was not executed although there was no error. */
  append(connection: RespClient, place: Place, value: number): Promise<number | undefined>;
  /** @returns 0 for an empty sequence. */
  readLast(connection: RespClient, place: Place): Promise<number>;
  /** Runs while nobody writes. */
  readAll(connection: RespClient, place: Place): Promise<number[]>;
  /** Every write invalidates what `readLast` has read, so a tracking client can cache it. */
  readonly isCacheable?: true;
  /** Each operation is one small request, so a busy client can pipeline many. */
  readonly isLight?: true;
  /** A write publishes its number, on the channel that is named like the key. */
  readonly publishes?: true;
  /** A node with a memory limit may refuse it. */
  readonly needsMemory?: true;
  /** Its data expire `EXPIRY_MS` after the last write. */
  readonly expires?: true;
  /** Its commands need feature level 4 or higher, so it cannot run while the level is held. */
  readonly needsLevel4?: true;
  /** The first release that can run it, if that is later than its feature level says. */
  readonly since?: string;
}

export const numbers = (reply: Decoded | undefined): number[] => ((reply ?? []) as Decoded[]).map(Number);

export function demand(isRight: boolean, what: string): void {
  if (!isRight) throw new WrongReply(what);
}

/** The replies of the commands, run in MULTI and EXEC; null if a watched key has changed. @throws ReplyError for any error. */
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

/** Undefined in place of an error reply that contains `text`. */
export async function unless<T>(text: string, reply: Promise<T>): Promise<T | undefined> {
  try {
    return await reply;
  } catch (error) {
    if (error instanceof ReplyError && error.message.includes(text)) return undefined;
    throw error;
  }
}

/** All pages of SCAN, HSCAN or SSCAN. */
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

/** A second key, in another slot or range where the table allows that. */
export const twinOf = ({ key, spansSlots }: Place) => (spansSlots ? `z:${key.replace(/[{}]/g, "")}` : `${key}:twin`);

export const list: Workload = {
  append: async (connection, { key }, value) => Number(await connection.ask("RPUSH", key, value)),
  readLast: async (connection, { key }) => Number(await connection.ask("LINDEX", key, -1)),
  readAll: async (connection, { key }) => numbers(await connection.ask("LRANGE", key, 0, -1)),
  isCacheable: true,
};
