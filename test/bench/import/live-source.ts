/**
 * The source of the import benchmark: its keys, a steady load of writes, and a comparison with the target.
 * Of every ten keys, six are strings of 100 B, two are such strings with an expiry, one is a hash of five fields, and one is
 * a list, a set or a sorted set of five elements.
 */

import { randomBytes, randomInt } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import type { Word } from "../../support/clients/resp-client.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { pause } from "../harness/server-process.ts";

type Kind = "string" | "session" | "hash" | "list" | "set" | "zset";

const FILL_KEYS = 20_000;
const SESSION_SECONDS = 86_400;
const COUNTERS = 100;
/** The number of lock keys, which the load keeps creating and deleting. */
const LOCKS = 100;
const TICK_MS = 10;
/** The comparison samples this many recently written keys, and the same number of random keys. */
const COMPARED_KEYS = 10_000;

/** The script's choice of data types must match `kindOf`. Values are SHA-1 digests, so compression favours neither server. */
const FILL_SCRIPT = `
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key, digit, a = 'key:' .. n, n % 10, redis.sha1hex(n)
  local b = redis.sha1hex(a)
  if digit < 6 then redis.call('SET', key, a .. b .. a:reverse():sub(1, 20))
  elseif digit < 8 then redis.call('SET', key, a .. b .. a:reverse():sub(1, 20), 'EX', ${SESSION_SECONDS})
  else
    local c, d, e, f = a:sub(1, 20), a:sub(21), b:sub(1, 20), b:sub(21)
    if digit == 8 then redis.call('HSET', key, 'id', n, 'name', c, 'mail', d, 'city', e, 'token', f)
    elseif n % 30 == 9 then redis.call('RPUSH', key, n, c, d, e, f)
    elseif n % 30 == 19 then redis.call('SADD', key, n, c, d, e, f)
    else redis.call('ZADD', key, 1, n, 2, c, 3, d, 4, e, 5, f) end
  end
end`;

function kindOf(number: number): Kind {
  const digit = number % 10;
  if (digit < 9) return digit < 6 ? "string" : digit < 8 ? "session" : "hash";
  return number % 30 === 9 ? "list" : number % 30 === 19 ? "set" : "zset";
}

export async function fill(source: RespClient, keyCount: number): Promise<void> {
  for (let first = 0; first < keyCount; first += FILL_KEYS) {
    await source.ask("EVAL", FILL_SCRIPT, 0, first, Math.min(first + FILL_KEYS, keyCount) - 1);
  }
}

/** A steady write load. 90 % of the writes change a random key. The rest increment counters, or create and delete lock keys. */
export class WriteLoad {
  /** The indexes of the most recently written keys. */
  readonly recent: number[] = [];
  readonly #keyCount: number;
  #writeCount = 0;
  #isStopped = false;
  #running: Promise<number> | undefined;

  constructor(keyCount: number) {
    this.#keyCount = keyCount;
  }

  start(port: number, writesPerSecond: number): void {
    this.#running = this.#run(port, writesPerSecond);
    // Avoid an unhandled rejection. `stop` rethrows the failure.
    this.#running.catch(() => {});
  }

  /** Stops the load, and waits until the last write is acknowledged. Returns the achieved writes per second. */
  async stop(): Promise<number> {
    this.#isStopped = true;
    return (await this.#running) ?? 0;
  }

  async #run(port: number, writesPerSecond: number): Promise<number> {
    const client = await RespClient.connect(port);
    const startMs = performance.now();
    try {
      for (;;) {
        await pause(TICK_MS);
        const dueCount = Math.floor(((performance.now() - startMs) * writesPerSecond) / 1000) - this.#writeCount;
        if (dueCount > 0) await client.askAll(Array.from({ length: dueCount }, () => this.#drawWrite()));
        if (this.#isStopped) return (1000 * this.#writeCount) / (performance.now() - startMs);
      }
    } finally {
      client.close();
    }
  }

  #drawWrite(): Word[] {
    const turn = this.#writeCount++;
    if (turn % 20 === 0) return ["INCR", `counter:${randomInt(COUNTERS)}`];
    if (turn % 40 === 1) return ["SET", `lock:${randomInt(LOCKS)}`, turn];
    if (turn % 40 === 21) return ["DEL", `lock:${randomInt(LOCKS)}`];
    const number = randomInt(this.#keyCount);
    this.recent[turn % COMPARED_KEYS] = number;
    const key = `key:${number}`;
    switch (kindOf(number)) {
      case "string":
        return ["SET", key, randomBytes(50).toString("hex")];
      case "session":
        return ["SET", key, randomBytes(50).toString("hex"), "EX", SESSION_SECONDS];
      case "hash":
        return ["HSET", key, "token", turn];
      case "list":
        return ["RPUSH", key, turn];
      case "set":
        return ["SADD", key, turn];
      case "zset":
        return ["ZADD", key, turn, "latest"];
    }
  }
}

/**
 * Compares the source and the target: their key counts, and the values and expiries of a sample. Returns the sample size.
 * @throws Error if they differ.
 */
export async function compareEnds(
  ends: readonly [RespClient, RespClient],
  keyCount: number,
  recent: readonly number[],
): Promise<number> {
  const spread = Array.from({ length: COMPARED_KEYS }, () => randomInt(keyCount));
  const reads = [
    ...[...new Set([...Object.values(recent), ...spread])].map(readOf),
    ...Array.from({ length: COUNTERS }, (_, index) => ["GET", `counter:${index}`]),
    ...Array.from({ length: LOCKS }, (_, index) => ["GET", `lock:${index}`]),
  ];
  const commands = [["DBSIZE"], ...reads, ...reads.map(([, key = ""]) => ["PTTL", key])];
  const [ours = [], theirs = []] = await Promise.all(ends.map((end) => end.askAll(commands)));
  for (const [index, command] of commands.entries()) {
    const pair = [ours[index], theirs[index]].map((reply) => normalize(command[0], reply ?? null));
    if (!isDeepStrictEqual(pair[0], pair[1])) throw new Error(`${command.join(" ")} differs: ${JSON.stringify(pair)}`);
  }
  return reads.length;
}

function readOf(number: number): Word[] {
  const key = `key:${number}`;
  const kind = kindOf(number);
  if (kind === "list") return ["LRANGE", key, 0, -1];
  if (kind === "zset") return ["ZRANGE", key, 0, -1, "WITHSCORES"];
  return [kind === "hash" ? "HGETALL" : kind === "set" ? "SMEMBERS" : "GET", key];
}

function normalize(name: Word | undefined, reply: Decoded): unknown {
  if (name === "PTTL") return Math.min(Number(reply), 0);
  if (!Array.isArray(reply)) return reply;
  if (name === "HGETALL") return new Map(reply.flatMap((field, at) => (at % 2 === 0 ? [[field, reply[at + 1]]] : [])));
  return name === "SMEMBERS" ? reply.toSorted() : reply;
}
