/**
 * Five test values (a hash, a set, a sorted set, a list and a string) that grow and shrink as a writer appends to another list.
 * In every 16 appends, each value grows from empty through its storage formats (long record, then B+tree) and shrinks back. The
 * length of the writer's list alone determines their contents.
 */

import { isDeepStrictEqual } from "node:util";

const PEAK = 8;
const STEP = 40;
/** Sized so that the set and the sorted set outgrow a record by element count, and the other values by size in bytes. */
const PADDING = { member: 30, value: 70 };
const TYPES = ["hash", "set", "zset", "list", "string"];

const SCRIPT = `local function count(length) return ${STEP} * (${PEAK} - math.abs(length % ${2 * PEAK} - ${PEAK})) end
local length = redis.call('LLEN', KEYS[1])
local before, after = count(length - 1), count(length)
local members, values, fields, scored = {}, {}, {}, {}
for i = math.min(before, after), math.max(before, after) - 1 do
  local member, value, n = i .. string.rep('m', ${PADDING.member}), i .. string.rep('v', ${PADDING.value}), #members + 1
  members[n], values[n], fields[2 * n - 1], fields[2 * n], scored[2 * n - 1], scored[2 * n] = member, value, member, value, i, member
end
if after > before then
  redis.call('HSET', KEYS[2], unpack(fields))
  redis.call('SADD', KEYS[3], unpack(members))
  redis.call('ZADD', KEYS[4], unpack(scored))
  redis.call('RPUSH', KEYS[5], unpack(values))
  redis.call('APPEND', KEYS[6], table.concat(values))
else
  redis.call('HDEL', KEYS[2], unpack(members))
  redis.call('SREM', KEYS[3], unpack(members))
  redis.call('ZREM', KEYS[4], unpack(members))
  redis.call('RPOP', KEYS[5], ${STEP})
  redis.call('SET', KEYS[6], redis.call('GET', KEYS[6]):sub(1, -1 - #table.concat(values)))
end`;

/**
 * Returns the EVAL command that updates the five values. Send it after each append to `list`, in the same transaction.
 * The keys that begin with `prefix` must be in the slot of `list`.
 */
export function swingCommand(list: string, prefix: string): [string, ...string[]] {
  return ["EVAL", SCRIPT, `${1 + TYPES.length}`, list, ...TYPES.map((type) => prefix + type)];
}

/** Returns the keys whose values differ from those that `swingCommand` produces for a list of `length` elements. */
export async function findWrongSwings(
  ask: (name: string, ...words: string[]) => Promise<unknown>,
  prefix: string,
  length: number,
): Promise<string[]> {
  const count = STEP * (PEAK - Math.abs((length % (2 * PEAK)) - PEAK));
  const members = Array.from({ length: count }, (_, i) => i + "m".repeat(PADDING.member));
  const values = members.map((_, i) => i + "v".repeat(PADDING.value));
  const wanted = [[count, [null, ...values]], members.toSorted(), members, values, values.join("")];
  const found = [
    [await ask("HLEN", `${prefix}hash`), await ask("HMGET", `${prefix}hash`, "absent", ...members)],
    ((await ask("SMEMBERS", `${prefix}set`)) as string[]).toSorted(),
    await ask("ZRANGE", `${prefix}zset`, "0", "-1"),
    await ask("LRANGE", `${prefix}list`, "0", "-1"),
    (await ask("GET", `${prefix}string`)) ?? "",
  ];
  return TYPES.filter((_, i) => !isDeepStrictEqual(found[i], wanted[i])).map((type) => prefix + type);
}
