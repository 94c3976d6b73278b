/**
 * Compares sets, hashes and sorted sets. The elements of one side are read in batches, and looked up by name on the other side.
 * So it does not matter in which order a scan returns them, or whether it repeats some.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf } from "../../node/base/errors.ts";
import { MAX_COMMAND_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import type { Side } from "../../operator/redis/address.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { itemsOf } from "../../operator/redis/server.ts";
import { isAtLeast } from "../../operator/redis/survey.ts";
import { FieldExpiryReader } from "../../operator/redis/writer/field-expiries.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import type { Elements } from "../../operator/redis/writer/values.ts";
import { LARGEST_REPLY_BYTES, PIECE_BYTES } from "../import/value-reader.ts";
import { type Both, type CompareEnd, contrast, type Difference, differ, identityOf } from "./sides.ts";

type MemberType = "set" | "hash" | "zset";

interface MatchRules {
  readonly type: MemberType;
  /** The side from which the elements were read. They are looked up on the other side. */
  readonly side: Side;
  /** How far the two expiries of a hash field may be apart. */
  readonly toleranceMs: number;
  readonly clock: Clock;
}

interface Member {
  readonly name: Buffer;
  /** A hash field's value, or a sorted set member's score. For a set member, it is the same as `name`. */
  readonly value: Buffer;
  /** When a hash field expires, in ms since 1970. 0 means never. */
  readonly expiryMs: number;
}

/** How far a server's clock may be ahead of this machine's clock. */
const CLOCK_MARGIN_MS = 1000;

const LOOKUPS = {
  set: { one: "SISMEMBER", many: "SMISMEMBER" },
  hash: { one: "HGET", many: "HMGET" },
  zset: { one: "ZSCORE", many: "ZMSCORE" },
} as const;

/**
 * Checks that each element of `own` is also in `other`, with the same value, score and expiry.
 * Returns the first difference, if any.
 */
export function findUnmatched(own: Elements, other: Elements, rules: MatchRules): Difference | undefined {
  return matchMembers(toMembers(rules.type, own), other, rules);
}

/** Looks up given members of a set, a hash or a sorted set on one server. */
export class MemberLookup {
  readonly #end: CompareEnd;
  readonly #expiries: FieldExpiryReader;

  constructor(end: CompareEnd) {
    this.#end = end;
    this.#expiries = new FieldExpiryReader(end.server, end.facts);
  }

  /** Looks up the elements of `piece`, which is from the other side, on this server. Returns the first difference. */
  async findUnmatched(key: Buffer, piece: Elements, rules: MatchRules): Promise<Difference | undefined> {
    return await this.#search(key, toMembers(rules.type, piece), rules);
  }

  async #search(key: Buffer, members: readonly Member[], rules: MatchRules): Promise<Difference | undefined> {
    const names = members.map(({ name }) => name);
    try {
      return matchMembers(members, await this.#read(key, rules.type, names), rules);
    } catch (error) {
      // If the reply was too large, read the members one by one.
      // The batch was sized for the other server, whose values may be smaller.
      if (codeOf(error) !== "TooLarge" || members.length === 1) throw error;
    }
    for (const member of members) {
      const difference = await this.#search(key, [member], rules);
      if (difference !== undefined) return difference;
    }
    return undefined;
  }

  async #read(key: Buffer, type: MemberType, names: readonly Buffer[]): Promise<Elements> {
    const replies = await this.#ask(key, type, names);
    if (type === "set") return names.filter((_, index) => replies[index] === 1);
    const pairs = names.flatMap((name, index) => {
      const reply = replies[index];
      return Buffer.isBuffer(reply) ? [name, reply] : [];
    });
    return type === "hash" ? await this.#expiries.addTo(key, pairs) : pairs;
  }

  async #ask(key: Buffer, type: MemberType, names: readonly Buffer[]): Promise<readonly Reply[]> {
    const { server, facts } = this.#end;
    const { one, many } = LOOKUPS[type];
    const isOld = facts.product === "Pika" || (facts.product === "Redis" && !isAtLeast(facts, 6, 2));
    if (isOld && type !== "hash") return await Promise.all(names.map((name) => server.call([one, key, name])));
    if (names.length === 1) return [await server.call([one, key, ...names], LARGEST_REPLY_BYTES)];
    return itemsOf(await server.call([many, key, ...names], 2 * PIECE_BYTES));
  }
}

function matchMembers(own: readonly Member[], other: Elements, rules: MatchRules): Difference | undefined {
  const { type, side, toleranceMs } = rules;
  const expiredMs = rules.clock.wallMs() + Math.min(toleranceMs, CLOCK_MARGIN_MS);
  const others = new Map(toMembers(type, other).map((member) => [identityOf(member.name), member]));
  for (const member of own) {
    const match = others.get(identityOf(member.name));
    const element = member.name;
    // Skip a missing field that may have expired between the reads of the two sides.
    if (match === undefined && member.expiryMs !== 0 && member.expiryMs <= expiredMs) continue;
    if (match === undefined) return differ("value", `${describe(type, member)} is only in the ${side}`, { element });
    const pair = side === "source" ? { source: member, target: match } : { source: match, target: member };
    const difference = compareMember(type, pair, toleranceMs);
    if (difference !== undefined) return difference;
  }
  return undefined;
}

function compareMember(type: MemberType, pair: Both<Member>, toleranceMs: number): Difference | undefined {
  const { source, target } = pair;
  const element = source.name;
  if (type === "zset" && toScore(source.value) !== toScore(target.value)) {
    const scores = contrast(pair, ({ value }) => String(toScore(value)).replace("Infinity", "inf"));
    return differ("value", `${describe(type, source)} has the score ${scores}`, { element });
  }
  if (type !== "hash") return undefined;
  if (!source.value.equals(target.value)) {
    const text = `${describe(type, source)} is ${contrast(pair, ({ value }) => quote(value))}`;
    return differ("value", text, { element, values: [source.value, target.value] });
  }
  const isOneLasting = (source.expiryMs === 0) !== (target.expiryMs === 0);
  if (!isOneLasting && Math.abs(source.expiryMs - target.expiryMs) <= toleranceMs) return undefined;
  const times = contrast(pair, ({ expiryMs }) => (expiryMs === 0 ? "never" : `at ${new Date(expiryMs).toISOString()}`));
  return differ("expiry", `${describe(type, source)} expires ${times}`, { element });
}

function toMembers(type: MemberType, elements: Elements): Member[] {
  if (type === "set") return elements.map((name) => ({ name, value: name, expiryMs: 0 }));
  return Array.from({ length: elements.length >> 1 }, (_, index) => ({
    name: elements[2 * index] as Buffer,
    value: elements[2 * index + 1] as Buffer,
    // Cap the expiry as an import does. Valkey accepts later expiry times than Redis.
    expiryMs: Math.min(elements.expiries?.[index] ?? 0, MAX_COMMAND_EXPIRY_MS),
  }));
}

function toScore(text: Buffer): number {
  return Number(text.toString("latin1").replace(/inf$/i, "Infinity"));
}

function describe(type: MemberType, { name }: Member): string {
  return `${type === "hash" ? "field" : "member"} ${quote(name)}`;
}
