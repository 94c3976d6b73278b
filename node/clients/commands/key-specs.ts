/**
 * What commands do to their keys, for COMMAND GETKEYSANDFLAGS and the key specifications of COMMAND INFO: data alone, in the
 * words of redis.io/docs/latest/develop/reference/key-specs. RO, RW, OW and RM say whether a value is read, changed,
 * overwritten or removed; access, update, insert and delete what becomes of the user's data.
 */

import type { Argv } from "../../base/argv.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/** Keys that are used in the same way. */
export interface KeyUse {
  readonly flags: readonly string[];
  /** Position of the first key, or of the number of keys where `isCounted`. */
  readonly first: number;
  /** Behind the first; below 0 from the end of the command. */
  readonly last: number;
  readonly step: number;
  readonly isCounted: boolean;
  /** The keys follow this word, which is looked for from `first` on. If they reach to the end, only the first half are keys. */
  readonly keyword: string | undefined;
  /** Only the command itself can find these keys. */
  readonly isUnknown: boolean;
}

/**
 * `access@first`, `access@first..last` with `last` as in KeyUse, `/step` behind it, or `access@#n` where argument n is the
 * number of keys that follow it. `access@first:WORD` has its keys behind a word, and `access@?` one at no fixed place.
 * Flags are joined by `+`.
 */
const USES: Readonly<Record<string, string>> = {
  "RO+access@1":
    "get getrange substr ttl pttl expiretime pexpiretime dump lrange lindex lpos hget hmget hgetall hkeys hvals hrandfield " +
    "hscan smismember smembers srandmember sscan zscore zmscore zrank zrevrank zrandmember zscan zrange zrevrange " +
    "zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex zcount zlexcount getbit bitcount bitpos bitfield_ro " +
    "geopos geohash geodist geosearch georadius_ro georadiusbymember_ro hscanx pkhscanrange pkhrscanrange xrange xrevrange xpending",
  "RO+access@2": "xinfo|stream xinfo|groups xinfo|consumers",
  "RO+access@1..-1:STREAMS": "xread",
  "RO+access@4..-1:STREAMS": "xreadgroup",
  "RO+access@1..-1": "mget sinter sunion sdiff",
  "RO+access@#1": "sintercard zunion zinter zdiff zintercard",
  "RO+access@#2": "eval_ro evalsha_ro fcall_ro",
  "RW+access+update@#2": "eval evalsha fcall",
  "RO@1": "strlen type llen hlen hexists hstrlen sismember scard zcard xlen",
  "RO@1..-1": "exists touch",
  "RO@2": "object|encoding object|refcount object|idletime object|freq memory|usage debug|object",
  "OW+insert@1": "setnx",
  "OW+insert@1..-1/2": "msetnx",
  "OW+update@1": "setex psetex restore pksetexat",
  "OW+update@1..-1/2": "mset",
  "RM+delete@1..-1": "del unlink",
  "RW+access+delete@1": "getdel delvx lpop rpop spop zpopmin zpopmax",
  "RW+access+delete@1..-2": "blpop brpop bzpopmin bzpopmax",
  "RW+access+delete@#1": "lmpop zmpop",
  "RW+access+delete@#2": "blmpop bzmpop",
  "RW+access+update@1": "getex getset incr decr incrby decrby incrbyfloat hincrby hincrbyfloat zincrby setbit move",
  "RW+access+update+variable_flags@1": "set bitfield",
  "RW+delete@1": "ltrim lrem hdel srem zrem zremrangebyrank zremrangebyscore zremrangebylex xdel xtrim xautoclaim",
  "RW+insert@1": "append lpush rpush lpushx rpushx linsert hsetnx sadd pfadd",
  "RW+update@1":
    "setrange expire pexpire expireat pexpireat persist lset hset hmset zadd geoadd xadd xsetid xack xclaim",
  "RW+delete@2": "xgroup|destroy xgroup|delconsumer",
  "RW+insert@2": "xgroup|create xgroup|createconsumer",
  "RW+update@2": "xgroup|setid",
  "RO+access@1 OW+update@2": "copy",
  "RW+access+delete@1 OW+update@2": "rename",
  "RW+access+delete@1 OW+insert@2": "renamenx",
  "RW+access+delete@1 RW+insert@2": "lmove rpoplpush blmove brpoplpush smove",
  "OW+update@1 RO+access@2": "zrangestore geosearchstore",
  "RO+access@1 OW+update@6:STORE OW+update@6:STOREDIST": "georadius",
  "RO+access@1 OW+update@5:STORE OW+update@5:STOREDIST": "georadiusbymember",
  "RO+access@1 RO+access@? OW+update@?": "sort",
  "RO+access@1 RO+access@?": "sort_ro",
  "OW+update@1 RO+access@2..-1": "sunionstore sdiffstore",
  "RW+update@1 RO+access@2..-1": "sinterstore",
  "OW+update@1 RO+access@#2": "zunionstore zinterstore zdiffstore",
  "OW+update@2 RO+access@3..-1": "bitop",
  "RW+access+insert@1 RO+access@2..-1": "pfmerge",
  "RO+access@1..1": "lcs",
  "not_key@1": "spublish",
  "not_key@1..-1": "ssubscribe sunsubscribe",
  "RW+access@1..-1": "pfcount",
};

const BY_NAME: ReadonlyMap<string, readonly KeyUse[]> = new Map(
  Object.entries(USES).flatMap(([uses, names]) => {
    const parsed = uses.split(" ").map(parseUse);
    return names.split(" ").map((name) => [name, parsed] as const);
  }),
);

function parseUse(text: string): KeyUse {
  const [flags = "", search = ""] = text.split("@");
  const isUnknown = search === "?";
  // A key at no fixed place comes behind the first one.
  const [place = "", keyword] = isUnknown ? ["2"] : search.split(":");
  const [range = "", step = "1"] = place.split("/");
  const [first = "", last = "0"] = range.split("..");
  const isCounted = first.startsWith("#");
  return {
    flags: flags.split("+"),
    first: Number(first.replace("#", "")),
    last: Number(last),
    step: Number(step),
    isCounted,
    keyword,
    isUnknown,
  };
}

/** None for a command without keys. */
export function keyUsesOf(name: string): readonly KeyUse[] {
  return BY_NAME.get(name) ?? [];
}

/** What the key at `position` of a valid command line is used for. */
export function flagsOfKey(name: string, argv: Argv, position: number): readonly string[] {
  const uses = keyUsesOf(name);
  const use = uses.findLast(({ first }) => first <= position) ?? uses[0];
  if (use?.flags.includes("variable_flags") !== true) return use?.flags ?? [];
  if (name === "bitfield") return hasOnlyGets(argv) ? ["RO", "access"] : ["RW", "access", "update"];
  // SET reads only with GET or VX.
  for (let i = 3; i < argv.count; i++) if (/^(get|vx)$/i.test(argv.text(i))) return ["RW", "access", "update"];
  return ["OW", "update"];
}

/** Whether a BITFIELD is well-formed and writes nothing. */
function hasOnlyGets(argv: Argv): boolean {
  let at = 2;
  while (at < argv.count) {
    const word = argv.text(at).toLowerCase();
    if (word !== "get" && word !== "overflow") return false;
    at += word === "get" ? 3 : 2;
  }
  return at === argv.count;
}

/** One specification as COMMAND INFO has it. */
export function replyKeyUse(reply: ReplyWriter, use: KeyUse): void {
  reply.map(3);
  reply.bulkText("flags");
  reply.set(use.flags.length);
  for (const flag of use.flags) reply.simple(flag);
  if (use.isUnknown) {
    for (const name of ["begin_search", "find_keys"]) replyPart(reply, [name, "unknown"], {});
    return;
  }
  if (use.keyword === undefined) replyPart(reply, ["begin_search", "index"], { index: use.first });
  else replyPart(reply, ["begin_search", "keyword"], { keyword: use.keyword, startfrom: use.first });
  const limit = use.keyword !== undefined && use.last < 0 ? 2 : 0;
  if (use.isCounted) replyPart(reply, ["find_keys", "keynum"], { keynumidx: 0, firstkey: 1, keystep: use.step });
  else replyPart(reply, ["find_keys", "range"], { lastkey: use.last, keystep: use.step, limit });
}

type Part = readonly [name: string, type: string];

function replyPart(reply: ReplyWriter, [name, type]: Part, spec: Readonly<Record<string, number | string>>): void {
  reply.bulkText(name);
  reply.map(2);
  reply.bulkText("type");
  reply.bulkText(type);
  reply.bulkText("spec");
  const fields = Object.entries(spec);
  reply.map(fields.length);
  for (const [field, value] of fields) {
    reply.bulkText(field);
    if (typeof value === "string") reply.bulkText(value);
    else reply.integer(value);
  }
}
