/**
 * Computes digests of values of Redis's five basic types, for comparing servers. Unlike `readTable`, it reads each value once.
 */

import { hash } from "node:crypto";
import { present } from "../../node/base/assert.ts";
import type { RespClient } from "../support/clients/resp-client.ts";

/** Maps each key to a digest of its type, value and expiries. */
export type Digests = Record<string, string>;

const READERS: Readonly<Record<string, (client: RespClient, key: string) => Promise<unknown>>> = {
  string: (client, key) => client.ask("GET", key),
  list: (client, key) => client.ask("LRANGE", key, 0, -1),
  zset: (client, key) => client.ask("ZRANGE", key, 0, -1, "WITHSCORES"),
  set: async (client, key) => ((await client.ask("SMEMBERS", key)) as string[]).sort(),
  async hash(client, key) {
    const fields = ((await client.ask("HKEYS", key)) as string[]).sort();
    const reads = [
      ["HMGET", key, ...fields],
      ["HPEXPIRETIME", key, "FIELDS", fields.length, ...fields],
    ];
    return [fields, await client.askAll(reads)];
  },
};

/** Reads the selected database, and closes the client. */
export async function readDigests(client: RespClient): Promise<Digests> {
  const read = async (key: string): Promise<[string, string]> => {
    const [type, expiresMs] = await client.askAll([
      ["TYPE", key],
      ["PEXPIRETIME", key],
    ]);
    const value = await present(READERS[String(type)], `a reader for the type ${type}`)(client, key);
    return [key, hash("sha1", JSON.stringify([type, expiresMs, value]))];
  };
  try {
    return Object.fromEntries(await Promise.all(((await client.ask("KEYS", "*")) as string[]).map(read)));
  } finally {
    client.close();
  }
}
