/**
 * Whether two replies are the same. They are compared byte for byte, except where Redis leaves the answer open or
 * docs/reference/redis-compatibility.md names a difference. All such cases are in this file.
 */

import { UNLOGGED_MS } from "../../node/commands/stream/empty-polls.ts";
import { lineEnd, replyEnd } from "../../node/resp/reply-scan.ts";
import type { RedisVersion } from "../support/random-commands/family.ts";
import type { Step, Words } from "./round.ts";

type Normalize = (reply: string, command: Words) => string;

/** Expiries beyond 2^53 ms are cut off here. This many seconds are near that. */
const NEVER = 9e12;

/** The elements of an array, a set or a map, as bytes. Undefined for other replies. */
export function elementsOf(reply: string): string[] | undefined {
  if (!/^[*~%]\d/.test(reply)) return undefined;
  const bytes = Buffer.from(reply, "latin1");
  const elements: string[] = [];
  for (let at = lineEnd(bytes, 0); at < bytes.length; at += (elements.at(-1) as string).length) {
    elements.push(reply.slice(at, replyEnd(bytes, at)));
  }
  return elements;
}

/** In any order of groups of `width` elements. */
function sorted(reply: string, width: number): string {
  const elements = elementsOf(reply);
  if (elements === undefined) return reply;
  const groups = Array.from({ length: elements.length / width }, (_, i) =>
    elements.slice(i * width, (i + 1) * width).join(""),
  );
  return reply.slice(0, reply.indexOf("\n") + 1) + groups.sort().join("");
}

const anyOrder: Normalize = (reply) => sorted(reply, 1);
const kindOnly: Normalize = (reply) => (/^[-_]|^\$-1/.test(reply) ? reply : reply.charAt(0));
const farTime: Normalize = (reply) => (Number(reply.slice(1)) > NEVER ? "never" : reply);

function scanned(width: number): Normalize {
  return (reply) => elementsOf(reply)?.reduce((cursor, found) => cursor + sorted(found, width)) ?? reply;
}

/** Distances that STOREDIST stores differ in their last digits. */
const distances: Normalize = (reply, [, key]) =>
  key === "g:distances"
    ? reply.replace(/(?:\$\d+\r\n|,)([\d.e+-]+)\r\n/g, (_, text) => `${Number(text).toPrecision(10)} `)
    : reply;

/**
 * Drops the values of a group's `entries-read` and `lag`, which Redis 7.0 counts wrongly once entries were removed.
 * test/node/datatypes/stream/lag.test.ts compares these two with Redis 8.
 */
export function withoutLag(reply: string): string {
  return reply.replaceAll(/(?<=\n(?:entries-read|lag)\r\n)(?::-?\d+|\$-1|_)/g, "");
}

const NORMALIZERS: Readonly<Record<string, Normalize>> = {
  ...Object.fromEntries(
    "keys hkeys hvals smembers sinter sunion sdiff spop srandmember".split(" ").map((name) => [name, anyOrder]),
  ),
  hgetall: (reply) => sorted(reply, 2),
  hrandfield: (reply) => sorted(reply, 1),
  scan: scanned(1),
  sscan: scanned(1),
  hscan: (reply, command) => scanned(command.includes("novalues") ? 1 : 2)(reply, command),
  zscan: scanned(2),
  ttl: farTime,
  pttl: farTime,
  expiretime: farTime,
  pexpiretime: farTime,
  // Both count a key that has expired until they collect it, each at a time of its own.
  dbsize: kindOnly,
  randomkey: kindOnly,
  // OBJECT replies can differ. We derive the encoding from the current value, not from its history, and never share values.
  object: kindOnly,
  // Sizes differ, and Redis also measures a key that has expired.
  memory: (reply) => (reply.startsWith("-") ? reply : "a size or nil"),
  // Both write Redis's format, but choose other encodings within it.
  dump: kindOnly,
  zrange: distances,
  // PFCOUNT of one key stores its count in Redis alone.
  get: (reply, [, key]) => (key === "counted" ? reply.replace(/(?<=HYLL.{4}).{8}/s, "") : reply),
  xinfo: (reply) => withoutLag(reply).replaceAll(/(?<=radix-tree-\w+\r\n:)\d+/g, ""),
};

/** Redis 7.0 creates a consumer only when it gets something. So those without pending entries are dropped, and the counts. */
function withoutIdleConsumers(reply: string): string {
  const elements = elementsOf(reply);
  if (elements === undefined) return reply;
  const at = (name: string) => elements.indexOf(`$${name.length}\r\n${name}\r\n`);
  const isConsumer = at("name") >= 0 && (at("idle") >= 0 || at("seen-time") >= 0);
  if (isConsumer && elements[at(at("idle") >= 0 ? "pending" : "pel-count") + 1] === ":0\r\n") return "";
  const countAt = at("name") >= 0 && elements[at("consumers") + 1]?.startsWith(":") ? at("consumers") + 1 : -1;
  return `[${elements.map((element, i) => (i === countAt ? "" : withoutIdleConsumers(element))).join("")}]`;
}

/** Without the named pairs, in XINFO's maps at any depth. The others are sorted, as a script's map has no order. */
function withoutFields(reply: string, names: RegExp): string {
  const elements = elementsOf(reply);
  if (elements === undefined) return reply;
  const inner = elements.map((element) => withoutFields(element, names));
  if (!inner.some((element) => /^\$\d+\r\n(entries-added|pel-count)\r/.test(element))) return `[${inner.join("")}]`;
  const pairs = inner.flatMap((name, i) => (i % 2 === 1 || names.test(name) ? [] : [name + inner[i + 1]]));
  return `[${pairs.sort().join("")}]`;
}

/** Gives one spelling to the bulk strings that match, whose number is the first group. */
function asNumbers(pattern: RegExp): Normalize {
  return (reply) => reply.replaceAll(pattern, (_, text) => `$${`${Number(text)}`.length}\r\n${Number(text)}`);
}

/** What differs from one version alone. These come before the others. */
const BY_VERSION: Readonly<Record<RedisVersion, Readonly<Record<string, Normalize>>>> = {
  "7.0": {
    // Of a small sorted set, its ZSCAN prints the integer that it stores, where its other commands print an exponent.
    zscan: asNumbers(/\$\d+\r\n(-?\d{18,19}|-?[\d.]+e\+1[78])(?=\r\n)/g),
    xinfo: withoutIdleConsumers,
    xgroup: (reply, [, subcommand]) => (subcommand === "createconsumer" ? kindOnly(reply, []) : reply),
  },
  "7.4": {
    // Of a large sorted set, its ZSCAN still prints scores as 7.0 does.
    zscan: asNumbers(/\$\d+\r\n(-?\d[\d.e+-]*)(?=\r\n)/g),
  },
  "8": {
    xread: (reply) => reply.replace("ID, '+', or", "ID or"),
    // The fields of idempotent producers and of XNACK, which are not supported.
    xinfo: (reply) => withoutFields(reply, /^\$\d+\r\n(idmp-|pids-|iids-|nacked-)/),
  },
};

export interface Replies {
  readonly ours: string;
  readonly theirs: string;
  /** Of the Redis that gave `theirs`. */
  readonly version: RedisVersion;
  /** An earlier step of the round `movesKeys`. */
  readonly hasMovedKeys?: boolean;
}

/** Whether the step may give a stream another key or database, where the leader's unlogged polls do not follow it. */
export function movesKeys({ command: [name = ""], inner = [] }: Step): boolean {
  return /^(rename|renamenx|copy|move|swapdb)$/.test(name) || inner.some(movesKeys);
}

/** Our XINFO with Redis's time of each last attempt that ours precedes by less than UNLOGGED_MS. */
function withUnloggedPolls(ours: string, theirs: string): string {
  const attempts = /\n(seen-time|idle)\r\n:(\d+)/g;
  const known = [...theirs.matchAll(attempts)];
  return ours.replaceAll(attempts, (own, field, value) => {
    const other = known.shift();
    const earlierMs = (Number(other?.[2]) - Number(value)) * (field === "idle" ? -1 : 1);
    return other !== undefined && earlierMs > 0 && earlierMs < UNLOGGED_MS ? other[0] : own;
  });
}

/** A WATCH here goes by whether the value has changed. With these commands Redis does not. */
const WATCHED_OTHERWISE = new Set(
  "ltrim lmove rpoplpush bitfield xsetid xgroup xreadgroup xack xackdel xdelex xclaim xautoclaim".split(" "),
);

/** Redis also stores a key whose time has passed, for a moment. */
function isWatchedOtherwise([name = "", ...words]: Words): boolean {
  return WATCHED_OTHERWISE.has(name) || (name === "set" && words.some((word) => /^[ep]xat$/i.test(word)));
}

/** The innermost step whose replies differ, with these. Undefined where all is the same. */
export function findDifference(step: Step, replies: Replies): [Step, string, string] | undefined {
  const { theirs, version, hasMovedKeys } = replies;
  const mayLackPolls = hasMovedKeys && version !== "7.0" && step.command[0] === "xinfo";
  const ours = mayLackPolls ? withUnloggedPolls(replies.ours, theirs) : replies.ours;
  if (ours === theirs || isWatchedOtherwise(step.after ?? [])) return undefined;
  const { command, inner } = step;
  const [own, other] = inner === undefined ? [] : [elementsOf(ours), elementsOf(theirs)];
  if (inner !== undefined && own?.length === inner.length && other?.length === inner.length) {
    return inner
      .map((one, i) => findDifference(one, { ...replies, ours: own[i] as string, theirs: other[i] as string }))
      .find(Boolean);
  }
  return normalize(ours, command, version) === normalize(theirs, command, version) ? undefined : [step, ours, theirs];
}

function normalize(reply: string, command: Words, version: RedisVersion): string {
  const [name = ""] = command;
  // A score of −0 is stored as 0.
  const unsigned = /^b?z/.test(name) ? reply.replaceAll("$2\r\n-0\r", "$$1\r\n0\r").replaceAll(",-0\r", ",0\r") : reply;
  const shared = BY_VERSION[version][name]?.(unsigned, command) ?? unsigned;
  return NORMALIZERS[name]?.(shared, command) ?? shared;
}
