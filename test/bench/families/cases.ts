/**
 * The command cases of the benchmark `families`. Each family has small and large inputs.
 * A case's step can be repeated for ever, and leaves the data at about its size.
 */

import { randomBytes } from "node:crypto";
import type { Command, Words } from "../../support/clients/resp-client.ts";

export interface CommandCase {
  readonly title: string;
  /** Returns the commands of step `i`. A string is split at spaces. */
  readonly step: (i: number) => readonly Command[];
  /** The number of steps in one pipeline. */
  readonly depth: number;
}

export interface Family {
  /** The server to compare with, if redis-server 7.0 lacks the commands. */
  readonly rival?: "Kvrocks" | "redis-server 7.4";
  /** Returns the commands that create the data of all cases, on an empty server. */
  readonly fill: () => readonly Command[];
  readonly cases: readonly CommandCase[];
}

/** The number of small keys of a family, and of elements in a large collection. */
const KEYS = 1000;
const LARGE = 60_000;
const FILL_BATCH = 2000;
const TEXT = randomBytes(3 * 2 ** 20).toString("base64");

const piped = (title: string, step: CommandCase["step"]): CommandCase => ({ title, step, depth: 16 });
/** For large commands, and for those that applications do not pipeline. */
const single = (title: string, step: CommandCase["step"]): CommandCase => ({ title, step, depth: 1 });
/** Maps consecutive numbers to scattered ones below `limit`. */
const scatter = (i: number, limit: number) => (i * 7919) % limit;
const key = (i: number) => `key:${scatter(i, KEYS)}`;
const member = (i: number) => `member:${scatter(i, LARGE)}`;
const text = (length: number, i = 0) => TEXT.slice(scatter(i, 2 ** 20), scatter(i, 2 ** 20) + length);
const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));
const words = (count: number, make: (i: number) => string) => times(count, make).join(" ");
const point = (i: number) => `${13 + scatter(i, 1009) / 1000} ${52 + (i % 997) / 1000}`;
const order = (i: number) => ({ id: i, state: "open", total: 12.5, tags: ["new", "web"], note: text(40, i) });

/** Returns commands that begin with `head`, and together add `count` elements. */
function addAll(head: string, count: number, element: (i: number) => string): string[] {
  const batch = (first: number) => words(Math.min(FILL_BATCH, count - first), (i) => element(first + i));
  return times(Math.ceil(count / FILL_BATCH), (i) => `${head} ${batch(i * FILL_BATCH)}`);
}

const script = (source: string, ...rest: Words): Words => ["EVAL", source, ...rest];
const LIMITER = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n";
const JSON_EDIT = "local o = cjson.decode(ARGV[1]) o.id = 1 return redis.call('SET', KEYS[1], cjson.encode(o))";
const READ_LOOP = "for i = 1, 500 do redis.call('HGET', KEYS[1], 'member:' .. i) end";
const SUM = "local n = 0 for _, v in ipairs(redis.call('HGETALL', KEYS[1])) do n = n + #v end return n";
const LIBRARY = "#!lua name=bench\nredis.register_function('count', function(k) return redis.call('INCR', k[1]) end)";

export const FAMILIES: Readonly<Record<string, Family>> = {
  strings: {
    fill: () => [...times(KEYS, (i) => `SET ${key(i)} ${text(300, i)}`), `SET blob ${text(700_000)}`],
    cases: [
      piped("GETEX of 300 B", (i) => [`GETEX ${key(i)} EX 900`]),
      piped("SET NX PX and GETDEL", (i) => [`SET lock:${i} ${text(20, i)} NX PX 30000`, `GETDEL lock:${i}`]),
      piped("INCRBYFLOAT", (i) => [`INCRBYFLOAT sum:${i % KEYS} 0.37`]),
      piped("MGET of 30 keys", (i) => [`MGET ${words(30, (k) => key(30 * i + k))}`]),
      piped("SETRANGE and GETRANGE in 700 kB", (i) => [
        `SETRANGE blob ${scatter(i, 690_000)} ${text(64, i)}`,
        `GETRANGE blob ${scatter(i, 600_000)} ${scatter(i, 600_000) + 999}`,
      ]),
      single("SET of 40 kB", (i) => [`SET page:${i % 50} ${text(40_000, i)}`]),
      single("SET of 700 kB", (i) => [`SET blob:${i % 8} ${text(700_000, i)}`]),
      single("GET of 700 kB", () => ["GET blob"]),
      single("200 APPENDs of 150 B", () => ["DEL log", ...times(200, (k) => `APPEND log ${text(150, k)}`)]),
    ],
  },
  keys: {
    fill: () => [
      ...addAll("MSET", 20 * KEYS, (i) => `key:${i} ${text(60, i)}`),
      ...addAll("HSET {h}a", 3000, (i) => `${member(i)} ${text(30, i)}`),
      ...addAll("RPUSH ids", 3000, (i) => `${scatter(i, LARGE)}`),
    ],
    cases: [
      piped("EXPIRE, TTL and PERSIST", (i) => [`EXPIRE ${key(i)} 900`, `TTL ${key(i)}`, `PERSIST ${key(i)}`]),
      piped("EXISTS and TYPE", (i) => [`EXISTS ${key(i)}`, `TYPE ${key(i)}`]),
      piped("SET and RENAME", (i) => [`SET new:${i} ${text(60, i)}`, `RENAME new:${i} ${key(i)}`]),
      single("MSET and UNLINK of 300 keys", () => [
        `MSET ${words(300, (k) => `old:${k} 1`)}`,
        `UNLINK ${words(300, (k) => `old:${k}`)}`,
      ]),
      single("SCAN with MATCH and COUNT 700", () => ["SCAN 0 MATCH key:1* COUNT 700"]),
      single("COPY of a hash of 3,000", () => ["COPY {h}a {h}b REPLACE"]),
      single("DUMP of a hash of 3,000", () => ["DUMP {h}a"]),
      single("SORT of 3,000 numbers", () => ["SORT ids LIMIT 0 50"]),
    ],
  },
  hashes: {
    fill: () => [
      ...times(KEYS, (i) => `HSET ${key(i)} ${words(24, (k) => `field:${k} ${text(25, i + k)}`)}`),
      ...addAll("HSET large", LARGE, (i) => `${member(i)} ${text(40, i)}`),
      ...addAll("HSET medium", 2500, (i) => `${member(i)} ${text(40, i)}`),
    ],
    cases: [
      piped("HSET of 24 fields", (i) => [`HSET ${key(i)} ${words(24, (k) => `field:${k} ${text(25, 3 * i + k)}`)}`]),
      piped("HINCRBY and HMGET", (i) => [`HINCRBY ${key(i)} visits 1`, `HMGET ${key(i)} field:3 field:20 visits`]),
      piped("HGETALL of 24 fields", (i) => [`HGETALL ${key(i)}`]),
      single("HMGET of 400 among 60,000", (i) => [`HMGET large ${words(400, (k) => member(400 * i + k))}`]),
      single("HDEL and HSET of 400 among 60,000", (i) => [
        `HDEL large ${words(400, (k) => member(400 * i + k))}`,
        `HSET large ${words(400, (k) => `${member(400 * i + k)} ${text(40, k)}`)}`,
      ]),
      single("HGETALL of 2,500", () => ["HGETALL medium"]),
      single("HSCAN with COUNT 700", () => ["HSCAN large 0 COUNT 700"]),
    ],
  },
  "field-expiries": {
    rival: "redis-server 7.4",
    fill: () => [
      ...times(KEYS, (i) => `HSET ${key(i)} ${words(8, (k) => `field:${k} ${text(25, i + k)}`)}`),
      ...addAll("HSET large", LARGE, (i) => `${member(i)} 1`),
    ],
    cases: [
      piped("HEXPIRE and HTTL", (i) => [`HEXPIRE ${key(i)} 900 FIELDS 1 field:2`, `HTTL ${key(i)} FIELDS 1 field:2`]),
      single("HEXPIRE of 400 among 60,000", (i) => [
        `HEXPIRE large 900 FIELDS 400 ${words(400, (k) => member(400 * i + k))}`,
      ]),
    ],
  },
  lists: {
    fill: () => [
      ...times(KEYS, (i) => `RPUSH ${key(i)} ${words(30, (k) => text(35, i + k))}`),
      ...addAll("RPUSH {q}large", LARGE, (i) => text(70, i)),
    ],
    cases: [
      piped("LPUSH and LTRIM to 30", (i) => [`LPUSH ${key(i)} ${text(35, i)}`, `LTRIM ${key(i)} 0 29`]),
      single("RPUSH, BLMOVE and LREM in a queue of 60,000", (i) => [
        `RPUSH {q}large ${text(70, i)}`,
        "BLMOVE {q}large {q}active RIGHT LEFT 1",
        `LREM {q}active 1 ${text(70, i)}`,
      ]),
      piped("LINDEX and LSET among 60,000", (i) => [
        `LINDEX {q}large ${scatter(i, LARGE)}`,
        `LSET {q}large ${scatter(i, LARGE)} ${text(70, i)}`,
      ]),
      single("RPUSH and LPOP of 600", () => [`RPUSH {q}large ${words(600, (k) => text(70, k))}`, "LPOP {q}large 600"]),
      single("LRANGE of 2,500", () => ["LRANGE {q}large 30000 32499"]),
    ],
  },
  sets: {
    fill: () => [
      ...times(KEYS, (i) => `SADD {s}${key(i)} ${words(40, (k) => member((i % 30) + k))}`),
      ...addAll("SADD {s}large", LARGE, member),
      ...addAll("SADD {s}medium", 2500, (i) => member(3 * i)),
    ],
    cases: [
      piped("SADD, SISMEMBER and SREM", (i) => ["SADD", "SISMEMBER", "SREM"].map((name) => `${name} {s}${key(i)} new`)),
      piped("SINTER of two sets of 40", (i) => [`SINTER {s}${key(i)} {s}${key(i + 1)}`]),
      single("SMISMEMBER of 400 among 60,000", (i) => [
        `SMISMEMBER {s}large ${words(400, (k) => member(400 * i + k))}`,
      ]),
      single("SMEMBERS of 2,500", () => ["SMEMBERS {s}medium"]),
      single("SINTERCARD of 2,500 and 60,000", () => ["SINTERCARD 2 {s}medium {s}large"]),
      single("SRANDMEMBER of 400 among 60,000", () => ["SRANDMEMBER {s}large 400"]),
      single("SADD of 2,000, and four SPOPs of 500", () => [
        `SADD pool ${words(2000, member)}`,
        ...times(4, () => "SPOP pool 500"),
      ]),
    ],
  },
  "sorted-sets": {
    fill: () => [
      ...times(KEYS, (i) => `ZADD ${key(i)} ${words(40, (k) => `${k} ${member(k)}`)}`),
      ...["board", "jobs"].flatMap((name) => addAll(`ZADD ${name}`, LARGE, (i) => `${i} ${member(i)}`)),
      ...["a", "b"].flatMap((name) => addAll(`ZADD {z}${name}`, 1500, (i) => `${i} ${member(i)}`)),
    ],
    cases: [
      piped("a sliding window of 40", (i) => [
        `ZREMRANGEBYSCORE ${key(i)} 0 0`,
        `ZADD ${key(i)} 0 ${member(0)}`,
        `ZCARD ${key(i)}`,
      ]),
      piped("ZINCRBY and ZREVRANK among 60,000", (i) => [
        `ZINCRBY board 17 ${member(i)}`,
        `ZREVRANK board ${member(i)}`,
      ]),
      piped("ZRANGE of 25 WITHSCORES", (i) => [
        `ZRANGE board ${scatter(i, 50_000)} ${scatter(i, 50_000) + 24} WITHSCORES`,
      ]),
      piped("ZPOPMIN and ZADD among 60,000", () => ["ZPOPMIN jobs", `ZADD jobs 0 ${member(0)}`]),
      ...[300, 2500].map((count) =>
        single(`ZREMRANGEBYRANK and ZADD of ${count.toLocaleString("en")} among 60,000`, () => [
          `ZREMRANGEBYRANK jobs 0 ${count - 1}`,
          `ZADD jobs ${words(count, (k) => `${k} ${member(k)}`)}`,
        ]),
      ),
      single("ZRANGEBYSCORE of 2,500 WITHSCORES", () => ["ZRANGEBYSCORE jobs 30000 32499 WITHSCORES"]),
      single("ZUNIONSTORE of two sets of 1,500", () => ["ZUNIONSTORE {z}out 2 {z}a {z}b"]),
    ],
  },
  streams: {
    fill: () => [
      ...times(20_000, (i) => `XADD events ${i + 1}-0 kind click user ${i} body ${text(80, i)}`),
      "XGROUP CREATE jobs workers $ MKSTREAM",
      "XGROUP CREATE events readers 0",
      "XREADGROUP GROUP readers first COUNT 2000 STREAMS events >",
    ],
    cases: [
      piped("XADD with MAXLEN, and XREADGROUP", (i) => [
        `XADD jobs MAXLEN ~ 3000 * body ${text(120, i)}`,
        "XREADGROUP GROUP workers first COUNT 1 NOACK STREAMS jobs >",
      ]),
      piped("XREVRANGE of 10", () => ["XREVRANGE events + - COUNT 10"]),
      single("XRANGE of 1,500", () => ["XRANGE events 5000 + COUNT 1500"]),
      single("XAUTOCLAIM and XPENDING of 300", (i) => [
        `XAUTOCLAIM events readers reader:${i % 2} 0 0 COUNT 300`,
        "XPENDING events readers - + 300",
      ]),
      single("XREADGROUP and XACK of 300", () => [
        "XGROUP SETID events readers 9999",
        "XREADGROUP GROUP readers second COUNT 300 STREAMS events >",
        `XACK events readers ${words(300, (k) => `${10_000 + k}-0`)}`,
      ]),
    ],
  },
  bitmaps: {
    fill: () => ["a", "b"].map((name, i) => `SET {b}${name} ${text(600_000, i)}`),
    cases: [
      piped("SETBIT and GETBIT in 600 kB", (i) => [
        `SETBIT {b}a ${scatter(97 * i, 4_800_000)} ${i % 2}`,
        `GETBIT {b}b ${scatter(89 * i, 4_800_000)}`,
      ]),
      piped("BITFIELD with three counters", (i) => [`BITFIELD ${key(i)} ${words(3, (k) => `INCRBY u16 #${k} 1`)}`]),
      single("BITCOUNT of 600 kB", () => ["BITCOUNT {b}a"]),
      single("BITOP AND of 600 kB", () => ["BITOP AND {b}out {b}a {b}b"]),
    ],
  },
  hyperloglogs: {
    fill: () => times(7, (day) => addAll(`PFADD {p}${day}`, 8000, (i) => member(3000 * day + i))).flat(),
    cases: [
      piped("PFADD to a small counter", (i) => [`PFADD ${key(i)} ${member(i % 89)}`]),
      piped("PFADD and PFCOUNT of a large counter", (i) => [`PFADD {p}0 visitor:${i}`, "PFCOUNT {p}0"]),
      single("PFCOUNT of seven large counters", () => [`PFCOUNT ${words(7, (day) => `{p}${day}`)}`]),
      single("PFMERGE of seven large counters", () => [`PFMERGE {p}week ${words(7, (day) => `{p}${day}`)}`]),
    ],
  },
  geo: {
    fill: () => addAll("GEOADD places", LARGE, (i) => `${point(i)} ${member(i)}`),
    cases: [
      piped("GEOADD and GEODIST among 60,000", (i) => [
        `GEOADD places ${point(3 * i)} ${member(i)}`,
        `GEODIST places ${member(i)} ${member(i + 1)}`,
      ]),
      piped("GEOSEARCH of 500 m", (i) => [`GEOSEARCH places FROMLONLAT ${point(i)} BYRADIUS 500 m ASC WITHDIST`]),
      single("GEOSEARCH of 8 km", () => ["GEOSEARCH places FROMLONLAT 13.5 52.5 BYRADIUS 8 km ASC WITHCOORD"]),
    ],
  },
  transactions: {
    fill: () => [],
    cases: [
      piped("MULTI with INCR and EXPIRE", (i) => ["MULTI", `INCR ${key(i)}`, `EXPIRE ${key(i)} 60`, "EXEC"]),
      single("WATCH, GET and MULTI with SET", (i) => [
        `WATCH ${key(i)}`,
        `GET ${key(i)}`,
        "MULTI",
        `SET ${key(i)} 1`,
        "EXEC",
      ]),
      single("MULTI with 400 HSETs", (i) => ["MULTI", ...times(400, (k) => `HSET user:${k} seen ${i}`), "EXEC"]),
    ],
  },
  scripts: {
    fill: () => [["FUNCTION", "LOAD", "REPLACE", LIBRARY], ...addAll("HSET medium", 1500, (i) => `member:${i} ${i}`)],
    cases: [
      piped("EVAL of a rate limiter", (i) => [script(LIMITER, 1, key(i))]),
      piped("FCALL of a counter", (i) => [`FCALL count 1 ${key(i)}`]),
      piped("EVAL with cjson", (i) => [script(JSON_EDIT, 1, `order:${i % KEYS}`, JSON.stringify(order(i)))]),
      single("EVAL with 500 HGETs", () => [script(READ_LOOP, 1, "medium")]),
      single("EVAL with HGETALL of 1,500", () => [script(SUM, 1, "medium")]),
    ],
  },
  pubsub: {
    fill: () => [],
    cases: [
      piped("PUBLISH of 200 B", (i) => [`PUBLISH news ${text(200, i)}`]),
      single("PUBLISH of 60 kB", (i) => [`PUBLISH news ${text(60_000, i)}`]),
    ],
  },
  connections: {
    fill: () => [],
    cases: [
      piped("PING, SELECT and CLIENT SETNAME", () => ["PING", "SELECT 0", "CLIENT SETNAME worker"]),
      single("INFO", () => ["INFO"]),
      single("DBSIZE", () => ["DBSIZE"]),
    ],
  },
  json: {
    rival: "Kvrocks",
    fill: () => [
      ...times(KEYS, (i) => `JSON.SET ${key(i)} $ ${JSON.stringify(order(i))}`),
      `JSON.SET orders $ ${JSON.stringify(times(700, order))}`,
    ],
    cases: [
      piped("JSON.NUMINCRBY and JSON.GET", (i) => [`JSON.NUMINCRBY ${key(i)} $.total 1`, `JSON.GET ${key(i)}`]),
      single("JSON.SET and JSON.GET in an array of 700", (i) => [
        `JSON.SET orders $[${scatter(i, 700)}].state "paid"`,
        "JSON.GET orders $[*].id",
      ]),
    ],
  },
  bloom: {
    rival: "Kvrocks",
    fill: () => ["BF.RESERVE seen 0.001 300000"],
    cases: [
      piped("BF.ADD and BF.EXISTS", (i) => [`BF.ADD seen ${member(i)}`, `BF.EXISTS seen other:${i}`]),
      single("BF.MADD of 400", (i) => [`BF.MADD seen ${words(400, (k) => member(400 * i + k))}`]),
    ],
  },
};

/** Returns the commands that create `keyCount` small keys of five types, and three collections with as many elements. */
export function mixedData(keyCount: number): string[] {
  const kinds = [
    (i: number) => `SET key:${i} ${text(250, i)} EX 90000`,
    (i: number) => `HSET key:${i} ${words(12, (k) => `field:${k} ${text(25, i + k)}`)}`,
    (i: number) => `RPUSH key:${i} ${words(8, (k) => text(35, i + k))}`,
    (i: number) => `SADD key:${i} ${words(8, (k) => member(i + k))}`,
    (i: number) => `ZADD key:${i} ${words(8, (k) => `${k} ${member(i + k)}`)}`,
  ];
  return [
    ...kinds.flatMap((make, kind) => times(keyCount / kinds.length, (i) => make(kinds.length * i + kind))),
    ...addAll("HSET hash", keyCount, (i) => `field:${i} ${text(40, i)}`),
    ...addAll("ZADD board", keyCount, (i) => `${scatter(i, LARGE)} user:${i}`),
    ...addAll("RPUSH queue", keyCount, (i) => text(70, i)),
  ];
}
