/** Sequences of commands that many tests send to a server: bulk writes, reading a field of INFO, and dumping a table. */

import { readValue } from "../commands/random-values.ts";
import type { Decoded } from "./reply-decoder.ts";
import type { Command, RespClient } from "./resp-client.ts";

/** Sends `count` commands in one pipeline. */
export function sendMany(client: RespClient, count: number, commandOf: (i: number) => Command): Promise<Decoded[]> {
  return client.pipeline(...Array.from({ length: count }, (_, i) => commandOf(i)));
}

/** Sends `count` commands in pipelines of 200. @throws ReplyError if a command fails. */
export async function sendLoad(client: RespClient, count: number, commandOf: (i: number) => Command): Promise<void> {
  for (let from = 0; from < count; from += 200) {
    await client.askAll(Array.from({ length: Math.min(200, count - from) }, (_, i) => commandOf(from + i)));
  }
}

export async function readInfoNumber(client: RespClient, name: string): Promise<number> {
  return Number(new RegExp(`^${name}:(\\d+)`, "m").exec(String(await client.ask("INFO")))?.[1]);
}

/**
 * Returns all keys of all databases with their values and expiries, and the function libraries. Leaves the client in database 0.
 */
export async function readTable(client: RespClient): Promise<Record<string, unknown>> {
  const all: Record<string, unknown> = { functions: await client.ask("FUNCTION", "LIST", "WITHCODE") };
  for (let database = 15; database >= 0; database--) {
    await client.ask("SELECT", database);
    const read = async (key: string) => {
      const value = await readValue((...words) => client.call(words), key);
      all[`${database} ${key}`] = [value, await client.ask("PEXPIRETIME", key)];
    };
    await Promise.all(((await client.ask("KEYS", "*")) as string[]).map(read));
  }
  return all;
}
