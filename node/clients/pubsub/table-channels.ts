/**
 * The audiences of one table, and which of them get a message. Patterns are filed by the plain bytes that they begin
 * with, so a message is matched only against those that can fit.
 */

import { type ByteRange, type GlobWork, matchesGlob } from "../../datatypes/glob.ts";
import type { TableId } from "../../meta/ids.ts";
import { MAX_NAME_BYTES, type SubscriptionKind } from "../../wire/bus/pubsub.ts";
import { Audience } from "./audience.ts";

/** A pattern is filed by at most so many of its first bytes. */
const MAX_PREFIX_BYTES = 64;

export class TableChannels {
  /** What the subscriptions of this node's connections are counted as. */
  subscribedBytes = 0;
  /** The same for those of other nodes. Each of these counts a name once. */
  remoteBytes = 0;
  readonly audiences: Readonly<Record<SubscriptionKind, Map<string, Audience>>> = {
    channel: new Map(),
    shard: new Map(),
    pattern: new Map(),
  };
  readonly #table: TableId;
  /** By the length of the prefix, then by the prefix. */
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

  /** The channel's own audience first, then those of patterns. Incomplete if `work` is used up afterwards. */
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

  #file(audience: Audience): void {
    const prefix = prefixOf(audience.name);
    const byPrefix = this.#patterns.get(prefix.length) ?? new Map<string, Map<Audience, ByteRange>>();
    const patterns = byPrefix.get(prefix) ?? new Map<Audience, ByteRange>();
    patterns.set(audience, rangeOf(audience.name));
    this.#patterns.set(prefix.length, byPrefix.set(prefix, patterns));
  }
}

/** The bytes of a name, in memory of their own: a slice of the buffers' pool would keep all of it alive. */
export function rangeOf(name: string): ByteRange {
  const buf = Buffer.alloc(name.length, name, "latin1");
  return { buf, start: 0, end: buf.length };
}

/** The plain bytes that a pattern begins with. */
export function prefixOf(pattern: string): string {
  const head = pattern.slice(0, MAX_PREFIX_BYTES);
  const special = head.search(/[*?[\\]/);
  return special < 0 ? head : head.slice(0, special);
}
