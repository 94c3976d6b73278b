/**
 * Reads all data of two servers with ioredis, and lists the differences. This checker imports nothing from the product and does
 * not use DUMP, so it cannot share a bug with the import or with `pika compare`. No client may write while it reads.
 */

import { isDeepStrictEqual } from "node:util";
import { Redis } from "ioredis";

/** How much later a copied key may expire. The copy gains the time that its write waited, which can include a target failover. */
const MOST_EXTRA_LIFE_MS = 60_000;
/** How much earlier a copied key may expire, because the two servers read their clocks at different points of a command. */
const MOST_LOST_LIFE_MS = 1000;

export interface Place {
  /** A single URL for a server or a table. For a Redis Cluster, one URL for each master. */
  readonly urls: readonly string[];
  readonly databases: readonly number[];
}

export interface Entry {
  readonly type: string;
  readonly value: unknown;
  /** For a stream, its consumer groups with their consumers and pending entries. */
  readonly groups?: unknown;
  /** Infinity if the key does not expire. */
  readonly expiresAtMs: number;
}

/** All keys of a server. Each map key is the database number and the Redis key, as in `0 counter:1`. */
export type Contents = ReadonlyMap<string, Entry>;

/**
 * Returns one line for each difference, beginning with `missing`, `extra`, `value`, `groups` or `expiry`. Call it right after
 * reading both sides, because it uses the current time to excuse keys that expire.
 */
export function listDifferences(source: Contents, target: Contents): string[] {
  const nowMs = Date.now();
  const lines: string[] = [];
  const show = (value: unknown) => JSON.stringify(value).slice(0, 600);
  for (const [name, wanted] of source) {
    const found = target.get(name);
    if (found === undefined) {
      if (wanted.expiresAtMs > nowMs + MOST_LOST_LIFE_MS) lines.push(`missing ${name}`);
    } else if (found.type !== wanted.type || !isDeepStrictEqual(found.value, wanted.value)) {
      lines.push(`value ${name}: ${show(found.value)} instead of ${show(wanted.value)}`);
    } else if (!isDeepStrictEqual(found.groups, wanted.groups)) {
      lines.push(`groups ${name}: ${show(found.groups)} instead of ${show(wanted.groups)}`);
    } else if (
      found.expiresAtMs < wanted.expiresAtMs - MOST_LOST_LIFE_MS ||
      found.expiresAtMs > wanted.expiresAtMs + MOST_EXTRA_LIFE_MS
    ) {
      lines.push(`expiry ${name}: ${found.expiresAtMs} instead of ${wanted.expiresAtMs}`);
    }
  }
  for (const [name, found] of target)
    if (!source.has(name) && found.expiresAtMs > nowMs + MOST_EXTRA_LIFE_MS) lines.push(`extra ${name}`);
  return lines;
}

export async function readContents({ urls, databases }: Place): Promise<Contents> {
  const contents = new Map<string, Entry>();
  for (const url of urls) {
    for (const database of databases) {
      const redis = new Redis(url, { db: database, protocol: 2, retryStrategy: () => null }).on("error", () => {});
      const read = async (key: Buffer) => {
        const entry = await readEntry(redis, key);
        if (entry) contents.set(`${database} ${key.toString("latin1")}`, entry);
      };
      try {
        await Promise.all((await redis.keysBuffer("*")).map(read));
      } finally {
        redis.disconnect();
      }
    }
  }
  return contents;
}

/** Reads one key. Returns undefined if the key has expired since it was listed. */
async function readEntry(redis: Redis, key: Buffer): Promise<Entry | undefined> {
  const ask = async (command: string, ...args: (string | number | Buffer)[]) =>
    toText(await redis.callBuffer(command, ...args));
  const type = await redis.type(key);
  if (type === "none") return undefined;
  const readers: Record<string, () => Promise<Pick<Entry, "value" | "groups">>> = {
    string: async () => ({ value: await ask("GET", key) }),
    list: async () => ({ value: await ask("LRANGE", key, 0, -1) }),
    set: async () => ({ value: ((await ask("SMEMBERS", key)) as string[]).toSorted() }),
    hash: async () => ({ value: toRecord(await ask("HGETALL", key)) }),
    zset: async () => {
      const scores = Object.entries(toRecord(await ask("ZRANGE", key, 0, -1, "WITHSCORES")));
      // Servers print the same score with different numbers of digits.
      return { value: Object.fromEntries(scores.map(([member, score]) => [member, Number(score)])) };
    },
    stream: async () => describeStream(toRecord(await ask("XINFO", "STREAM", key, "FULL", "COUNT", 0))),
  };
  const reader = readers[type];
  if (reader === undefined) throw new Error(`the checker cannot read ${key}, which is a ${type}`);
  const data = await reader();
  const expiry = await redis.pexpiretime(key);
  if (expiry === -2) return undefined;
  return { type, ...data, expiresAtMs: expiry === -1 ? Number.POSITIVE_INFINITY : expiry };
}

/** Extracts the comparable parts of XINFO STREAM FULL. Omits timestamps, and figures about the server's internal layout. */
function describeStream(info: Record<string, unknown>): Pick<Entry, "value" | "groups"> {
  const groups = (info.groups as unknown[]).map(toRecord).map((group) => ({
    name: group.name,
    lastDeliveredId: group["last-delivered-id"],
    entriesRead: group["entries-read"],
    consumers: (group.consumers as unknown[]).map((consumer) => toRecord(consumer).name),
    pending: (group.pending as unknown[][]).map(([id, consumer, , deliveryCount]) => [id, consumer, deliveryCount]),
  }));
  const fields = ["last-generated-id", "max-deleted-entry-id", "entries-added", "length", "entries"];
  return { value: Object.fromEntries(fields.map((field) => [field, info[field]])), groups };
}

function toText(reply: unknown): unknown {
  if (Buffer.isBuffer(reply)) return reply.toString("latin1");
  return Array.isArray(reply) ? reply.map(toText) : reply;
}

function toRecord(pairs: unknown): Record<string, unknown> {
  if (!Array.isArray(pairs)) throw new Error(`expected names and values, but got ${JSON.stringify(pairs)}`);
  return Object.fromEntries(pairs.flatMap((name, index) => (index % 2 === 0 ? [[name, pairs[index + 1]]] : [])));
}
