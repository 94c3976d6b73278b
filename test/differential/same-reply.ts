/**
 * Decides whether our reply matches Redis's. Replies are compared byte for byte, except where Redis leaves the result
 * unspecified, or where docs/reference/redis-compatibility.md lists a difference. All these exceptions are in this file.
 */

import { UNLOGGED_MS } from "../../node/commands/stream/empty-polls.ts";
import { lineEnd, replyEnd } from "../../node/resp/reply-scan.ts";
import type { RedisVersion } from "../support/random-commands/family.ts";
import type { Step, Words } from "./round.ts";

type Normalize = (reply: string, command: Words) => string;

/** Expiry times above this value count as equal. Our nodes cap an expiry at 2^53 ms, which is about this many seconds. */
const NEVER = 9e12;

/** Splits a RESP array, set or map into its elements, which stay encoded. Returns undefined for any other reply. */
export function elementsOf(reply: string): string[] | undefined {
  if (!/^[*~%]\d/.test(reply)) return undefined;
  const bytes = Buffer.from(reply, "latin1");
  const elements: string[] = [];
  for (let at = lineEnd(bytes, 0); at < bytes.length; at += (elements.at(-1) as string).length) {
    elements.push(reply.slice(at, replyEnd(bytes, at)));
  }
  return elements;
}

/** Sorts the elements of a reply in groups of `width`, so that their order does not affect the comparison. */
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

/** Rounds the distances that STOREDIST has stored, because the two servers differ in the last digits. */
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

/** Like `withoutLag`, but also removes the names. A map that passes through a script loses its fields whose value is nil. */
function withoutLagFields(reply: string): string {
  const elements = elementsOf(reply);
  if (elements === undefined) return reply;
  const isName = (at: number) => at % 2 === 0 && /^\$\d+\r\n(entries-read|lag)\r\n$/.test(elements[at] ?? "");
  const kept = elements.filter((_, at) => !isName(at) && !isName(at - 1)).map(withoutLagFields);
  return `${reply.charAt(0)}${reply.startsWith("%") ? kept.length / 2 : kept.length}\r\n${kept.join("")}`;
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
  // Both servers count an expired key until they remove it, and they remove it at different times.
  dbsize: kindOnly,
  randomkey: kindOnly,
  // OBJECT replies can differ. We derive the encoding from the current value, not from its history, and never share values.
  object: kindOnly,
  // The reported sizes differ, and Redis also reports a size for a key that has expired.
  memory: (reply) => (reply.startsWith("-") ? reply : "a size or nil"),
  // Both servers dump in Redis's format, but they choose different encodings within it.
  dump: kindOnly,
  zrange: distances,
  // Ignore the cached count in a HyperLogLog's header. Redis's PFCOUNT of a single key updates it, and ours does not.
  get: (reply, [, key]) => (key === "counted" ? reply.replace(/(?<=HYLL.{4}).{8}/s, "") : reply),
  xinfo: (reply) => reply.replaceAll(/(?<=radix-tree-\w+\r\n:)\d+/g, ""),
};

/**
 * Removes from an XINFO reply the consumers without pending entries, and the consumer counts.
 * These differ because Redis 7.0 creates a consumer only when the consumer receives an entry.
 */
function withoutIdleConsumers(reply: string): string {
  const elements = elementsOf(reply);
  if (elements === undefined) return reply;
  const at = (name: string) => elements.indexOf(`$${name.length}\r\n${name}\r\n`);
  const isConsumer = at("name") >= 0 && (at("idle") >= 0 || at("seen-time") >= 0);
  if (isConsumer && elements[at(at("idle") >= 0 ? "pending" : "pel-count") + 1] === ":0\r\n") return "";
  const countAt = at("name") >= 0 && elements[at("consumers") + 1]?.startsWith(":") ? at("consumers") + 1 : -1;
  return `[${elements.map((element, i) => (i === countAt ? "" : withoutIdleConsumers(element))).join("")}]`;
}

/**
 * Removes the fields that match `names` from an XINFO reply, at any depth.
 * The remaining fields are sorted, because a map that passes through a script loses its order.
 */
function withoutFields(reply: string, names: RegExp): string {
  const elements = elementsOf(reply);
  if (elements === undefined) return reply;
  const inner = elements.map((element) => withoutFields(element, names));
  if (!inner.some((element) => /^\$\d+\r\n(entries-added|pel-count)\r/.test(element))) return `[${inner.join("")}]`;
  const pairs = inner.flatMap((name, i) => (i % 2 === 1 || names.test(name) ? [] : [name + inner[i + 1]]));
  return `[${pairs.sort().join("")}]`;
}

/** Returns a normalizer that gives equal numbers the same spelling. `pattern` matches a bulk string, and captures its number. */
function asNumbers(pattern: RegExp): Normalize {
  return (reply) => reply.replaceAll(pattern, (_, text) => `$${`${Number(text)}`.length}\r\n${Number(text)}`);
}

/** Normalizers for differences that only one Redis version has. They run before those in NORMALIZERS. */
const BY_VERSION: Readonly<Record<RedisVersion, Readonly<Record<string, Normalize>>>> = {
  "7.0": {
    // For a small sorted set, Redis 7.0's ZSCAN prints a large score as an integer, while its other commands use an exponent.
    zscan: asNumbers(/\$\d+\r\n(-?\d{18,19}|-?[\d.]+e\+1[78])(?=\r\n)/g),
    xinfo: withoutIdleConsumers,
    xgroup: (reply, [, subcommand]) => (subcommand === "createconsumer" ? kindOnly(reply, []) : reply),
  },
  "7.4": {
    // For a large sorted set, Redis 7.4's ZSCAN still prints scores in the format of 7.0.
    zscan: asNumbers(/\$\d+\r\n(-?\d[\d.e+-]*)(?=\r\n)/g),
  },
  "8": {
    xread: (reply) => reply.replace("ID, '+', or", "ID or"),
    // Ignore Redis 8's fields for idempotent producers and XNACK, which our nodes do not support.
    xinfo: (reply) => withoutFields(reply, /^\$\d+\r\n(idmp-|pids-|iids-|nacked-)/),
  },
};

export interface Replies {
  readonly ours: string;
  readonly theirs: string;
  /** The version of the Redis that sent `theirs`. */
  readonly version: RedisVersion;
  /** Whether `movesKeys` was true for an earlier step of the round. */
  readonly hasMovedKeys?: boolean;
}

/**
 * Whether the step may move a stream to another key or database.
 * The leader keeps the times of consumers' empty polls only in memory, and loses them in such a move.
 */
export function movesKeys({ command: [name = ""], inner = [] }: Step): boolean {
  return /^(rename|renamenx|copy|move|swapdb)$/.test(name) || inner.some(movesKeys);
}

/**
 * Returns our XINFO reply with Redis's `seen-time` and `idle`, wherever our time is earlier by less than UNLOGGED_MS.
 * Our times can be that much too early once the leader has lost the times of empty polls, which it keeps only in memory.
 */
function withUnloggedPolls(ours: string, theirs: string): string {
  const attempts = /\n(seen-time|idle)\r\n:(\d+)/g;
  const known = [...theirs.matchAll(attempts)];
  return ours.replaceAll(attempts, (own, field, value) => {
    const other = known.shift();
    const earlierMs = (Number(other?.[2]) - Number(value)) * (field === "idle" ? -1 : 1);
    return other !== undefined && earlierMs > 0 && earlierMs < UNLOGGED_MS ? other[0] : own;
  });
}

/** Commands that can trigger a WATCH differently than in Redis. Our WATCH depends only on whether the value has changed. */
const WATCHED_OTHERWISE = new Set(
  "ltrim lmove rpoplpush bitfield xsetid xgroup xreadgroup xack xackdel xdelex xclaim xautoclaim".split(" "),
);

/**
 * Whether the command can trigger a WATCH differently than in Redis.
 * This includes SET with an absolute expiry, because Redis briefly stores the key even if that time has passed.
 */
function isWatchedOtherwise([name = "", ...words]: Words): boolean {
  return WATCHED_OTHERWISE.has(name) || (name === "set" && words.some((word) => /^[ep]xat$/i.test(word)));
}

/** Returns the innermost step whose replies differ, with our reply and Redis's. Returns undefined if the replies match. */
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
  // Our nodes store a score of −0 as 0, so ignore the sign of zero.
  const unsigned = /^b?z/.test(name) ? reply.replaceAll("$2\r\n-0\r", "$$1\r\n0\r").replaceAll(",-0\r", ",0\r") : reply;
  const plain = name === "xinfo" ? withoutLagFields(reply) : unsigned;
  const shared = BY_VERSION[version][name]?.(plain, command) ?? plain;
  return NORMALIZERS[name]?.(shared, command) ?? shared;
}
