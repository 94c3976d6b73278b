/**
 * The audiences (subscribed channels and patterns) of one table. Patterns are indexed by their literal prefix, so a message is
 * tested only against patterns that can match it.
 */

import { type ByteRange, type GlobWork, matchesGlob } from "../../datatypes/glob.ts";
import type { TableId } from "../../meta/ids.ts";
import { MAX_NAME_BYTES, SUBSCRIPTION_KINDS, type SubscriptionKind } from "../../wire/bus/pubsub.ts";
import { Audience } from "./audience.ts";

/** The maximum length of the literal prefix by which a pattern is indexed. */
const MAX_PREFIX_BYTES = 64;

export class TableChannels {
  /** The estimated memory of the subscriptions of this node's connections. */
  subscribedBytes = 0;
  /** The estimated memory of other nodes' subscriptions. A name counts once per node. */
  remoteBytes = 0;
  readonly audiences: Readonly<Record<SubscriptionKind, Map<string, Audience>>> = {
    channel: new Map(),
    shard: new Map(),
    pattern: new Map(),
  };
  readonly #table: TableId;
  /** The patterns, indexed by the length of their literal prefix and then by the prefix. */
  readonly #patterns = new Map<number, Map<string, Map<Audience, ByteRange>>>();

  constructor(table: TableId) {
    this.#table = table;
  }

  get isEmpty(): boolean {
    const { channel, shard, pattern } = this.audiences;
    return channel.size + shard.size + pattern.size === 0;
  }

  /** The audience of that name, which is made if there is none. */
  obtain(kind: SubscriptionKind, name: string): Audience {
    const known = this.audiences[kind].get(name);
    if (known !== undefined) return known;
    const audience = new Audience(this.#table, kind, name);
    this.audiences[kind].set(name, audience);
    if (kind === "pattern") this.#file(audience);
    return audience;
  }

  remove(audience: Audience): void {
    this.audiences[audience.kind].delete(audience.name);
    if (audience.kind !== "pattern") return;
    const prefix = prefixOf(audience.name);
    const byPrefix = this.#patterns.get(prefix.length);
    const patterns = byPrefix?.get(prefix);
    patterns?.delete(audience);
    if (patterns?.size === 0) byPrefix?.delete(prefix);
    if (byPrefix?.size === 0) this.#patterns.delete(prefix.length);
  }

  /**
   * Returns the audiences that get a message: the channel's own, then those of matching patterns.
   * The result is incomplete if `work.leftSteps` ends up negative.
   */
  match(channel: Buffer, isSharded: boolean, work: GlobWork): Audience[] {
    const name = channel.toString("latin1", 0, MAX_NAME_BYTES + 1);
    const own = this.audiences[isSharded ? "shard" : "channel"].get(name);
    const found = own === undefined ? [] : [own];
    if (isSharded || this.#patterns.size === 0) return found;
    const text = { buf: channel, start: 0, end: channel.length };
    for (const [length, byPrefix] of this.#patterns) {
      const patterns = length <= name.length ? byPrefix.get(name.slice(0, length)) : undefined;
      for (const [audience, pattern] of patterns ?? []) {
        if (matchesGlob(pattern, text, work)) found.push(audience);
        if (work.leftSteps < 0) return found;
      }
    }
    return found;
  }

  /**
   * Returns the audiences that may get a message, judging each pattern by its literal prefix alone.
   * With `isPrefix`, the message's channel only begins with `name`.
   */
  listCandidates(name: string, { isSharded, isPrefix }: { isSharded: boolean; isPrefix: boolean }): Audience[] {
    const named = this.audiences[isSharded ? "shard" : "channel"];
    const channels = isPrefix ? named.keys().filter((channel) => channel.startsWith(name)) : [name];
    const found = [...channels].flatMap((channel) => named.get(channel) ?? []);
    for (const byPrefix of isSharded ? [] : this.#patterns.values()) {
      for (const [literal, patterns] of byPrefix) {
        const mayMatch = name.startsWith(literal) || (isPrefix && literal.startsWith(name));
        if (mayMatch) for (const audience of patterns.keys()) found.push(audience);
      }
    }
    return found;
  }

  *all(): Iterable<Audience> {
    for (const kind of SUBSCRIPTION_KINDS) yield* this.audiences[kind].values();
  }

  #file(audience: Audience): void {
    const prefix = prefixOf(audience.name);
    const byPrefix = this.#patterns.get(prefix.length) ?? new Map<string, Map<Audience, ByteRange>>();
    const patterns = byPrefix.get(prefix) ?? new Map<Audience, ByteRange>();
    patterns.set(audience, rangeOf(audience.name));
    this.#patterns.set(prefix.length, byPrefix.set(prefix, patterns));
  }
}

/** Copies a name into an unpooled buffer. A slice of Node's buffer pool would keep the whole pool alive. */
export function rangeOf(name: string): ByteRange {
  const buf = Buffer.alloc(name.length, name, "latin1");
  return { buf, start: 0, end: buf.length };
}

/** Returns a pattern's literal prefix: the bytes before its first special character, up to MAX_PREFIX_BYTES. */
export function prefixOf(pattern: string): string {
  const head = pattern.slice(0, MAX_PREFIX_BYTES);
  const special = head.search(/[*?[\\]/);
  return special < 0 ? head : head.slice(0, special);
}
