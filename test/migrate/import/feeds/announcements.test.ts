/**
 * Runs every write command of a server, and checks that the change feed reports each key whose value or expiry changed.
 * If a server gains a write command, this test fails until the command has a case.
 */

import { describe, expect, it } from "vitest";
import { startFeed } from "../../../support/backup/feed-bench.ts";
import { openEnd, startProgram, startRedis, startTable, type TestEnd } from "../../../support/backup/import-bench.ts";
import { hasNewerServers, NEWER_SERVERS, type NewerServer, programOf } from "../../../support/redis/field-servers.ts";
import { waitFor } from "../../../support/wait-for.ts";

const FAR = "4000000000";
/**
 * The commands that create the keys used by the cases. The key `new` does not exist.
 * The key `e` and the field `f` of the hash `he` have expiries.
 */
const FIXTURES: Readonly<Record<string, string>> = {
  s: "SET s 10",
  e: `SET e 10 EXAT ${FAR}`,
  h: "HSET h f 1 g 2",
  he: `HSET he f 1 g 2; HEXPIREAT he ${FAR} FIELDS 1 f`,
  l: "RPUSH l 3 1 2",
  t: "SADD t 1 2 3",
  u: "SADD u 3 4",
  z: "ZADD z 1 a 2 b 3 c",
  geo: "GEOADD geo 13 38 a",
  p: "PFADD p a b c",
  x: "XADD x 1-1 f v; XADD x 2-1 f v; XADD x 3-1 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g c COUNT 2 STREAMS x >",
  ar: "ARSET ar 0 a b c",
  vs: "VADD vs VALUES 2 1 2 a",
  j: 'JSON.SET j $ {"a":[1]}; JSON.SET j $.n 2; JSON.SET j $.b true; JSON.SET j $.w "x"',
  bf: "BF.ADD bf a",
  new: "",
};

const split = (text: string) => text.split(/\s*[,\n]\s*/).filter(Boolean);
const CASES = split(`
  SET s 1, SET s 10 EX 99, SET e 1 KEEPTTL, SET e 10, SET s 1 PXAT 1, SETEX s 99 1, PSETEX s 99000 1, SETNX new 1, GETSET s 1
  GETDEL s, GETEX s EX 99, GETEX e PERSIST, GETEX s PXAT 1, MSET s 1 new 1, MSETNX new 1, MSETEX 1 s 1 EX 99, APPEND s 1
  APPEND new "", SETRANGE s 5 x, INCR s, DECR s, INCRBY s 2, DECRBY s 2, INCRBYFLOAT s 0.5, INCREX s, INCREX s BYINT 0 EX 99
  DELEX s IFEQ 10, DELIFEQ s 10, SETBIT s 1 1, SETBIT s 99 0, BITOP NOT new s, BITOP AND s new, BITFIELD s SET u8 0 1
  BITFIELD s SET u8 800 0, BITFIELD s OVERFLOW FAIL INCRBY u2 800 9, BITFIELD new OVERFLOW FAIL INCRBY u2 0 9
  PFADD p d, PFADD new, PFCOUNT p, PFMERGE new p, PFMERGE p, PFDEBUG TODENSE p, PFDEBUG GETREG p
  DEL s, PKPATTERNMATCHDEL s, UNLINK s, EXPIRE s 99, EXPIRE s -1, PEXPIRE s 99000, EXPIREAT s ${FAR}, PEXPIREAT s 1, PERSIST e, RENAME s new, RENAME s h
  RENAMENX s new, MOVE s 1, COPY s new, COPY s s DB 1, COPY s h REPLACE, RESTORE new 0 PAYLOAD, RESTORE s 1 PAYLOAD REPLACE ABSTTL
  RESTORE-ASKING new 0 PAYLOAD, SORT l STORE new, SORT new STORE s, FLUSHDB s, FLUSHALL s, SWAPDB 0 1 s
  HSET h f 2, HMSET h f 2, HSETNX h n 1, HDEL h f, HDEL h f g, HINCRBY h f 1, HINCRBYFLOAT h f 0.5, HSET he f 1
  HEXPIRE h 99 FIELDS 1 f, HEXPIRE h 0 FIELDS 1 f, HPEXPIRE he 99000 FIELDS 1 f, HEXPIREAT h ${FAR} FIELDS 1 f
  HPEXPIREAT h 1 FIELDS 2 f g, HPERSIST he FIELDS 1 f, HGETDEL h FIELDS 1 f, HGETEX h EX 99 FIELDS 1 f, HGETEX he PERSIST FIELDS 1 f
  HGETEX h PXAT 1 FIELDS 1 f, HSETEX h EX 99 FIELDS 1 f 1, HSETEX h PXAT 1 FIELDS 1 f 1, HSETEX he FIELDS 1 f 1
  LPUSH l a, RPUSH l a, LPUSHX l a, RPUSHX l a, LPOP l, RPOP l 3, LINSERT l BEFORE 1 a, LSET l 0 a, LREM l 0 1, LTRIM l 0 0
  LMOVE l new LEFT LEFT, LMOVE l l LEFT RIGHT, RPOPLPUSH l new, LMPOP 1 l LEFT, BLPOP l 1, BRPOP l 1, BLMOVE l new LEFT LEFT 1
  BRPOPLPUSH l new 1, BLMPOP 1 1 l LEFT
  SADD t 9, SREM t 1, SPOP t, SPOP t 2, SPOP t 9, SMOVE t u 1, SMOVE t u 3, SINTERSTORE new t u, SINTERSTORE s new, SUNIONSTORE new t u
  SDIFFSTORE new t u, ZADD z 5 a, ZINCRBY z 1 a, ZREM z a, ZPOPMIN z, ZPOPMAX z, ZMPOP 1 z MIN, BZPOPMIN z 1, BZPOPMAX z 1
  BZMPOP 1 1 z MIN, ZREMRANGEBYRANK z 0 0, ZREMRANGEBYSCORE z 1 1, ZREMRANGEBYLEX z - +, ZRANGESTORE new z 0 1, ZRANGESTORE s new 0 1
  ZUNIONSTORE new 1 z, ZINTERSTORE new 1 z, ZDIFFSTORE new 1 z, ZUNIONSTORE s 1 new, GEOADD geo 14 38 b
  GEORADIUS geo 13 38 9 km STORE new, GEORADIUS new 13 38 9 km STORE s, GEORADIUSBYMEMBER geo a 9 km STOREDIST new
  GEOSEARCHSTORE new geo FROMMEMBER a BYRADIUS 9 km
  XADD x * f v, XDEL x 1-1, XTRIM x MAXLEN 1, XSETID x 9-9, XGROUP CREATE x n 0, XGROUP CREATE new g 0 MKSTREAM, XGROUP SETID x g 0
  XGROUP DESTROY x g, XGROUP CREATECONSUMER x g n, XGROUP DELCONSUMER x g c, XREADGROUP GROUP g c STREAMS x >, XACK x g 1-1
  XCLAIM x g n 0 1-1, XAUTOCLAIM x g n 0 0, XDELEX x IDS 1 3-1, XDELEX x DELREF IDS 1 1-1, XACKDEL x g IDS 1 1-1
  XACKDEL x g ACKED IDS 1 1-1, XNACK x g FAIL IDS 1 1-1, XCFGSET x IDMP-DURATION 50, XIDMPRECORD x p i 1-1
  ARSET ar 1 n, ARMSET ar 1 n, ARDEL ar 1, ARDELRANGE ar 0 1, ARINSERT ar n, ARRING ar 2 n, ARSEEK ar 7
  VADD vs VALUES 2 2 1 b, VREM vs a, VSETATTR vs a {}, DELVX s 10, PKSETEXAT s 1 ${FAR}
  JSON.SET j $.n 3, JSON.MSET j $.n 3, JSON.MERGE j $.n 3, JSON.DEL j $.n, JSON.FORGET j, JSON.CLEAR j, JSON.TOGGLE j $.b
  JSON.NUMINCRBY j $.n 2, JSON.NUMMULTBY j $.n 2, JSON.NUMPOWBY j $.n 2, JSON.STRAPPEND j $.w "y", JSON.ARRAPPEND j $.a 2
  JSON.ARRINSERT j $.a 0 2, JSON.ARRPOP j $.a, JSON.ARRTRIM j $.a 1 1
  BF.RESERVE new 0.1 9, BF.ADD bf b, BF.MADD bf b c, BF.INSERT bf ITEMS b, BF.LOADCHUNK bf 1 CHUNK
  EVAL redis.call('incr';KEYS[1]) 1 s, EVAL redis.call('incr';KEYS[1])error() 1 s
`);
/** The write commands that need no case: they change no key on this server, need cluster mode, or behave like EVAL. */
const WITHOUT_CASE = /^(function\|.*|migrate|sflush|trimslots|cluster\|.*|evalsha|fcall)$/;
/** Commands that change only a stream's groups or ids. The feed need not report them, because `finish` copies that state. */
const STREAM_STATE = /^(X(SETID|GROUP \w+|ACK|CLAIM|AUTOCLAIM|NACK) x|XREADGROUP) /;

const toCommand = (line: string) => line.split(" ").map((word) => (word === '""' ? "" : word.replaceAll(";", ",")));
const isError = (reply: unknown) => reply instanceof Object && "error" in reply;

/** Reads the value and the expiries of each key, in databases 1 and 0. */
async function readKeys(source: TestEnd, keys: readonly string[]): Promise<string[]> {
  const reads = (key: string) => [`DUMP ${key}`, `PEXPIRETIME ${key}`, `HPEXPIRETIME ${key} FIELDS 1 f`];
  const states: string[] = [];
  for (const key of keys) {
    states.push(
      JSON.stringify(await source.send(["SELECT 1", ...reads(key), "SELECT 0", ...reads(key)].map(toCommand))),
    );
  }
  return states;
}

async function causesFinalPass(source: TestEnd, command: readonly string[]): Promise<boolean> {
  const { feed, take } = await startFeed(source.url);
  await source.ask(...command);
  await take();
  feed.stop();
  return feed.finalPassReason?.includes(String(command[0])) === true;
}

async function listWrites(source: TestEnd): Promise<string[]> {
  type Row = [name: string, arity: number, flags: string[], ...rest: Row[][]];
  const rows = ((await source.ask("COMMAND")) as Row[]).flatMap((row) => [row, ...(row[9] ?? [])]);
  return rows.filter(([, , flags]) => flags.includes("write")).map(([name]) => name.toLowerCase());
}

/** Returns the cases that changed a key without the feed reporting it, and the write commands that have no case. */
async function audit(source: TestEnd): Promise<{ unnoticed: string[]; untested: string[] }> {
  const { take } = await startFeed(source.url);
  const untested = new Set(await listWrites(source));
  const unnoticed: string[] = [];
  await source.ask("SET", "s", "other");
  const [, scanned] = await source.send(["BF.RESERVE bf 0.1 9", "BF.SCANDUMP bf 0"].map(toCommand));
  const binaries = new Map([
    ["PAYLOAD", String(await source.ask("DUMP", "s"))],
    ["CHUNK", Array.isArray(scanned) ? String(scanned[1]) : "none"],
  ]);
  for (const line of CASES) {
    const words = toCommand(line);
    const keys = [...new Set(words.filter((word) => word in FIXTURES))];
    const setup = keys.flatMap((key) => [
      "SELECT 1",
      `DEL ${key}`,
      "SELECT 0",
      `DEL ${key}`,
      ...split((FIXTURES[key] as string).replaceAll(";", ",")),
    ]);
    await source.send(setup.map(toCommand));
    const [before] = await Promise.all([readKeys(source, keys), take()]);
    // FLUSH and SWAP commands take no key. Their cases end with the key that they should change, so remove that word.
    const command = /^(FLUSH|SWAP)/.test(line) ? words.slice(0, -1) : words;
    const reply = await source.ask(...command.map((word) => binaries.get(word) ?? word));
    const heard = await take();
    const after = await readKeys(source, keys);
    const changed = keys.filter((_, index) => before[index] !== after[index]);
    const isHeard = (key: string) => heard.keys.some((name) => name.replace(/^\d\//, "") === key);
    const isNoticed = heard.resets.length > 0 || changed.every(isHeard);
    if (!isNoticed && !STREAM_STATE.test(line) && !(await causesFinalPass(source, command))) unnoticed.push(line);
    if (isError(reply)) continue;
    for (const name of [words[0], `${words[0]}|${words[1]}`]) untested.delete(String(name).toLowerCase());
  }
  return {
    unnoticed,
    untested: [...untested].filter((name) => !WITHOUT_CASE.test(name)),
  };
}

const WITHOUT_TRACKING = [
  "--notify-keyspace-events",
  "KA",
  "--user",
  "default",
  "on",
  "nopass",
  "~*",
  "&*",
  "+@all",
  "-client",
];
type Source = readonly [name: string, start: () => Promise<TestEnd>];
const startThreaded = (pinned: NewerServer) => startProgram(programOf(pinned), ["--save", "", "--io-threads", "2"]);
const NEWER_SOURCES: readonly Source[] = [
  ["Redis 8", () => startThreaded(NEWER_SERVERS.redis8)],
  ["Valkey 9", () => startThreaded(NEWER_SERVERS.valkey9)],
];
const SOURCES: readonly Source[] = [
  ["a table", () => startTable({ slots: 1 })],
  ["Redis 7.0", () => startRedis()],
  ["Redis 7.0 without tracking", () => startRedis(...WITHOUT_TRACKING)],
  ...(hasNewerServers ? NEWER_SOURCES : []),
];

describe.each(SOURCES)("the change feed of %s", (_, start) => {
  it("reports the keys that any write command changes", async () => {
    expect(await audit(await start())).toEqual({ unnoticed: [], untested: [] });
  });

  it("reports the destination key of a BLMOVE that had to block", async () => {
    const source = await start();
    const blocked = await openEnd(source.port);
    const { take } = await startFeed(source.url);
    const takeNames = async () => (await take()).keys.map((name) => name.replace(/^\d\//, ""));
    const moved = blocked.ask("BLMOVE", "{a}from", "{a}to", "LEFT", "LEFT", "0");
    await waitFor(async () => String(await source.ask("INFO", "clients")).includes("blocked_clients:1"));
    await source.ask("RPUSH", "{a}from", "v");
    await moved;
    expect(await takeNames()).toEqual(["{a}from", "{a}to"]);
  });
});

it.each(SOURCES.slice(1))("the change feed reports evicted keys: %s", async (_, start) => {
  const source = await start();
  await source.ask("SET", "evicted", "v");
  const { take } = await startFeed(source.url);
  await source.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1");
  await waitFor(async () => (await source.ask("DBSIZE")) === 0);
  expect((await take()).keys).toEqual([expect.stringMatching(/evicted$/)]);
});

it("a table's change feed reports writes to large values, including long-running commands and transactions", async () => {
  const source = await startTable({ slots: 4 });
  const { take } = await startFeed(source.url);
  const many = Array.from({ length: 12_000 }, (_, index) => String(index));
  const steps: readonly (readonly [keys: string, ...commands: (readonly string[])[]])[] = [
    ["t", ["SADD", "t", ...many]],
    ["h", ["HSET", "h", ...many]],
    ["l", ["RPUSH", "l", ...many]],
    ["s", ["SET", "s", "x".repeat(2 ** 21)]],
    ["h l s", ["HSET", "h", "6000", "6002"], ["LSET", "l", "6000", "6002"], ["SETRANGE", "s", "999999", "y"]],
    ["{t}u", ["SUNIONSTORE", "{t}u", "t"]],
    ["b {t}u", ["RENAME", "{t}u", "b"]],
    ["c", ["COPY", "h", "c", "DB", "1"]],
    ["h t", ["MULTI"], ["HDEL", "h", "2"], ["SREM", "t", "2"], ["EXEC"]],
  ];
  for (const [keys, ...commands] of steps) {
    expect((await source.send(commands)).filter(isError)).toEqual([]);
    expect((await take()).keys.join(" ")).toBe(keys);
  }
});
