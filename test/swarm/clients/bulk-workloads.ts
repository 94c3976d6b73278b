/**
 * Workloads that store their sequence in a list, and run a large operation before some of their appends. The large operations are
 * rare, because the swarm's disks are small.
 */

import { createHash } from "node:crypto";
import { PIECE_BYTES } from "../../../node/commands/multi-slot/paged-value.ts";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import type { RespClient, Words } from "../../support/clients/resp-client.ts";
import { demand, EXPIRY_MS, list, type Place, scan, transact, twinOf, unless, type Workload } from "./workload.ts";

/** One in this many appends is preceded by a large operation. */
const PERIOD = 40;
/** The number of 1,000-byte fields that makes a hash larger than `PIECE_BYTES`, so that it moves between slots in two pieces. */
export const FIELD_COUNT = Math.ceil((1.2 * PIECE_BYTES) / 1000);

const CREATE_SCRIPT = `if redis.call('EXISTS', KEYS[1]) == 0 then
  for field = 1, ARGV[2] do redis.call('HSET', KEYS[2], field, string.rep(redis.sha1hex(field), 25)) end
end
return redis.call('RPUSH', KEYS[1], ARGV[1])`;

/** Returns the two keys between which the hash is renamed. They are in different slots if `place.spansSlots` is set. */
const namesOf = (place: Place) => [`${place.key}:hash`, twinOf(place)] as const;

/** Returns false if the source does not exist. */
async function rename(connection: RespClient, source: string, target: string): Promise<boolean> {
  return (await unless("no such key", connection.ask("RENAME", source, target))) !== undefined;
}

/** Returns whether the hash exists. @throws WrongReply if any of its fields is missing or wrong. */
async function checkHash(connection: RespClient, name: string): Promise<boolean> {
  const fields = Array.from({ length: FIELD_COUNT }, (_, index) => `${index + 1}`);
  const [length, values] = (await connection.askAll([
    ["HLEN", name],
    ["HMGET", name, ...fields],
  ])) as [number, Decoded[]];
  if (length === 0) return false;
  const isRight = (field: string, at: number) =>
    values[at] === createHash("sha1").update(field).digest("hex").repeat(25);
  const rightCount = fields.filter(isRight).length;
  demand(
    length === FIELD_COUNT && rightCount === FIELD_COUNT,
    `${name} has ${length} fields, and ${rightCount} of the ${FIELD_COUNT} that were written`,
  );
  return true;
}

/**
 * The first append creates a large hash. Some later appends rename it back and forth between two keys, or copy it. The hash must
 * always be complete, and exist under exactly one of the two keys.
 */
const renamed: Workload = {
  async append(connection, place, value) {
    const [one, other] = namesOf(place);
    if (value % (PERIOD / 2) === 0 && !(await rename(connection, one, other))) await rename(connection, other, one);
    if (value % PERIOD === 1) {
      await connection.askAll([
        ["COPY", one, `${other}:copy`, "REPLACE"],
        ["COPY", other, `${one}:copy`, "REPLACE"],
      ]);
    }
    return Number(await connection.ask("EVAL", CREATE_SCRIPT, 2, place.key, one, value, FIELD_COUNT));
  },
  async readLast(connection, place) {
    const counts = namesOf(place).map((name) => ["HLEN", name]);
    const [last, ...lengths] = await transact(connection, ["LINDEX", place.key, -1], ...counts);
    demand(
      `${lengths.toSorted()}` === `0,${last === null ? 0 : FIELD_COUNT}`,
      `a renamed hash has ${lengths.join(" and ")} fields under its two names`,
    );
    return Number(last);
  },
  async readAll(connection, place) {
    const all = await list.readAll(connection, place);
    let nameCount = 0;
    for (const name of namesOf(place)) {
      if (await checkHash(connection, name)) nameCount++;
      await checkHash(connection, `${name}:copy`);
    }
    demand(nameCount === Math.min(1, all.length), `a renamed hash exists under ${nameCount} names`);
    return all;
  },
};

const PAGE = "p".repeat(60_000);
/** This many copies of PAGE make 12 MB in each direction, which is more than the socket buffers hold. */
const PAGE_COUNT = 200;

/** Sends a pipeline of commands with large replies, followed by large requests, and reads no reply until all of it is sent. */
const unread: Workload = {
  async append(connection, place, value) {
    if (value % PERIOD === 0) {
      const page = `${place.key}:page`;
      await connection.ask("SETNX", page, PAGE);
      const repeat = (...command: Words) => Array.from({ length: PAGE_COUNT }, () => command);
      const { socket } = connection;
      socket.pause();
      const reading = connection.askAll([...repeat("GET", page), ...repeat("LPOS", place.key, PAGE)]);
      socket.write("", () => socket.resume());
      const replies = await reading;
      // GET may return nil, because a failover can lose the key `page`, and a follower may not have it yet.
      const wrongAt = replies.findIndex((reply, at) => reply !== null && (at >= PAGE_COUNT || reply !== PAGE));
      demand(wrongAt < 0, `reply ${wrongAt} of an unread pipeline is wrong`);
    }
    return await list.append(connection, place, value);
  },
  readLast: list.readLast,
  readAll: list.readAll,
  needsMemory: true,
};

/** The first 10 appends add 1,500 fields each, which makes the hash large enough to be stored with write buffers. */
const FILL = { appends: 10, fields: 1500 };
const ADDED_FIELDS = 4;
/** Each append adds fields to the hash. Some appends also overwrite a recent field, or delete a recent and an old field. */
const BUFFERED_SCRIPT = `local n = redis.call('RPUSH', KEYS[1], ARGV[1])
local function lastOf(n) return ${FILL.fields} * math.min(n, ${FILL.appends}) + ${ADDED_FIELDS} * n end
local last = lastOf(n)
local function put(field) redis.call('HSET', KEYS[2], field, n .. string.rep('b', 300 + n % 11)) end
for field = lastOf(n - 1) + 1, last do put(field) end
if n % 5 == 0 then put(last - 100) end
if n % 3 == 0 then redis.call('HDEL', KEYS[2], n, last - 50) end
return n`;

function bufferedFieldsAfter(appendCount: number): Map<string, string> {
  const fields = new Map<string, string>();
  for (let n = 1, last = 0; n <= appendCount; n++) {
    const put = (field: number) => fields.set(`${field}`, n + "b".repeat(300 + (n % 11)));
    while (last < FILL.fields * Math.min(n, FILL.appends) + ADDED_FIELDS * n) put(++last);
    if (n % 5 === 0) put(last - 100);
    if (n % 3 === 0) for (const field of [n, last - 50]) fields.delete(`${field}`);
  }
  return fields;
}

/** Changes a large hash with each append. The expected content of the hash is computed from the length of the list. */
const buffered: Workload = {
  async append(connection, { key }, value) {
    return Number(await connection.ask("EVAL", BUFFERED_SCRIPT, 2, key, `${key}:hash`, value));
  },
  readLast: list.readLast,
  async readAll(connection, place) {
    const all = await list.readAll(connection, place);
    const wanted = bufferedFieldsAfter(all.length);
    const name = `${place.key}:hash`;
    const whole = (await connection.ask("HGETALL", name)) as string[];
    for (const found of [whole, await scan(connection, ["HSCAN", name], "COUNT", 500)]) {
      const right = new Set(found.filter((field, at) => at % 2 === 0 && wanted.get(field) === found[at + 1]));
      demand(
        found.length === 2 * wanted.size && right.size === wanted.size,
        `${name} has ${found.length / 2} fields, and ${right.size} of the ${wanted.size} that were written`,
      );
    }
    return all;
  },
  needsMemory: true,
};

/** The sessions exceed the smallest cache, so a node makes stubs for them, and keeps their expiry entries. */
const SESSIONS = { count: 6000, perAppend: 100, bytes: 700 };
const SESSIONS_SCRIPT = `local n = redis.call('RPUSH', KEYS[1], ARGV[1])
redis.call('PEXPIRE', KEYS[1], ${EXPIRY_MS})
for i = (n - 1) * ${SESSIONS.perAppend}, n * ${SESSIONS.perAppend} - 1 do
  redis.call('SET', KEYS[1] .. ':' .. i % ${SESSIONS.count}, ARGV[1] .. string.rep('s', ${SESSIONS.bytes}), 'PX', ${EXPIRY_MS})
end
return n`;

/** Each append refreshes the next sessions in rotation. A session that the list accounts for must have its last value. */
const sessions: Workload = {
  async append(connection, { key }, value) {
    return Number(await connection.ask("EVAL", SESSIONS_SCRIPT, 1, key, value));
  },
  readLast: list.readLast,
  async readAll(connection, place) {
    const all = await list.readAll(connection, place);
    const firstAt = Math.max(0, all.length - SESSIONS.count / SESSIONS.perAppend);
    for (const [at, value] of all.entries().drop(firstAt)) {
      const numbers = Array.from(
        { length: SESSIONS.perAppend },
        (_, i) => (at * SESSIONS.perAppend + i) % SESSIONS.count,
      );
      const found = (await connection.ask("MGET", ...numbers.map((number) => `${place.key}:${number}`))) as Decoded[];
      const wrongCount = found.filter((one) => one !== value + "s".repeat(SESSIONS.bytes)).length;
      demand(wrongCount === 0, `${wrongCount} sessions lack the value of append ${at + 1}`);
    }
    return all;
  },
  expires: true,
};

export const BULK_WORKLOADS = { renamed, unread, buffered, sessions } as const;
