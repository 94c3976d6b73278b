/** The data set on a cold node's disk, and a short notation for commands on that data. */

import { hash } from "node:crypto";
import type { Words } from "../support/clients/resp-client.ts";

/** The number of small keys of each type. It is also the default number of repetitions for `[ … ]` in `expand`. */
export const MANY = 200;
/** The number of elements in a large collection. That makes over a hundred pages, so commands on it run in steps. */
export const ELEMENTS = 4400;
/** The keys `volatile:#`, and the fields of `fields` and `volatile-hash:#`, expire after this time. */
export const TTL_SECONDS = 100_000;

const READ_KEYS = "for i = 1, 200 do redis.call('GET', 'string:' .. i) end return 1";
export const SCRIPTS = {
  /** Runs its arguments as one Redis command. */
  call: "return redis.call(unpack(ARGV))",
  /** Like `call`, but first reads so many cold keys that the script takes exclusive use of its table. */
  late: "for i = 9, 60 do redis.call('GET', 'spare:' .. i) end redis.call('INCR', 'last') return redis.call(unpack(ARGV))",
  /** Reads 200 keys without declaring them in KEYS. */
  read: READ_KEYS,
  /** Each key's value names the next key, so the node cannot read ahead. */
  chain: "local n = 1 for i = 1, 200 do n = redis.call('INCR', 'string:' .. n) end return n",
} as const;

const TEXTS: Readonly<Record<string, string>> = {
  ...SCRIPTS,
  sha: hash("sha1", READ_KEYS),
  library: `#!lua name=cold\nredis.register_function{function_name='read', flags={'no-writes'}, callback=function() ${READ_KEYS} end}`,
  large: "v".repeat(600_000),
  medium: "v".repeat(400_000),
  long: "v".repeat(3000),
  ones: "\xff".repeat(600_000),
  empty: "",
  document: JSON.stringify({ items: Array(600).fill("v".repeat(1000)), flag: true, number: 2, text: "a", object: {} }),
};

/**
 * Splits a command at its spaces, and replaces:
 *
 *   [ words ]   by `count` copies of the words, in which # counts from 1, and % counts evenly up to the last element
 *   9[ words ]  by nine such copies
 *   @7          by the name of element 7, of 100 bytes
 *   <large>     by that entry of TEXTS
 */
export function expand(line: string, count = MANY): string[] {
  const repeated = line.replaceAll(/(\d*)\[ (.*?) \]/g, (_, own: string, words: string) =>
    repeat(words, Number(own) || count).join(" "),
  );
  return repeated.split(" ").map((word) => {
    if (word.startsWith("@")) return word.slice(1).padStart(5, "0").padEnd(100, "e");
    return word.startsWith("<") ? (TEXTS[word.slice(1, -1)] ?? word) : word;
  });
}

function repeat(words: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) =>
    words.replaceAll("#", `${i + 1}`).replaceAll("%", `${((i + 1) * ELEMENTS) / count}`),
  );
}

/** Expands the line into `count` commands, in which # stands for the command's number, counted from 1. */
export function expandEach(line: string, count = MANY): string[][] {
  return repeat(line, count).map((one) => expand(one));
}

export function fillCommands(): Words[] {
  const small = [
    "SET string:# #",
    "SET long:# <long>",
    "SET spare:# #",
    `SET volatile:# # EX ${TTL_SECONDS}`,
    "HSET volatile-hash:# kept # field #",
    `HEXPIRE volatile-hash:# ${TTL_SECONDS} FIELDS 1 field`,
    "SADD set:# shared #",
    "ZADD zset:# 0 shared # #",
    "XADD stream:# 1 field #",
    "XGROUP CREATE stream:# group 0",
    "PFADD hll:# #",
    "JSON.SET json:# $ #",
    "RPUSH numbers #",
  ];
  const large = [
    "SET string <large>",
    "SET medium <medium>",
    "SET ones <ones>",
    "RPUSH list [ @# ]",
    "HSET hash [ @# # ]",
    "HSET fields kept 1 [ @# # ]",
    `HEXPIRE fields ${TTL_SECONDS} FIELDS ${ELEMENTS} [ @# ]`,
    "SADD set [ @# ]",
    "ZADD zset [ # @# ]",
    "ZADD lex [ 0 @# ]",
    "GEOADD geo [ 10.# 50.# @# ]",
    "XGROUP CREATE stream group 0",
    "XGROUP CREATE stream fresh 0",
    "XREADGROUP GROUP group @1 STREAMS stream >",
    "JSON.SET json $ <document>",
    "BF.RESERVE bloom 0.001 300000",
    "BF.MADD bloom [ # ]",
    "FUNCTION LOAD <library>",
  ];
  return [
    ...small.flatMap((line) => expandEach(line)),
    ...expandEach("XADD stream # field @#", ELEMENTS),
    ...large.map((line) => expand(line, ELEMENTS)),
    expand("HSET medium-hash [ @# # ]", ELEMENTS / 2),
  ];
}
