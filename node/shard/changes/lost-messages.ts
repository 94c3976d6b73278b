/**
 * Remembers the channels of the keyspace events and script messages that were dropped at a limit, so that their subscribers can
 * be closed. Pure.
 *
 * Invariants
 * 1. `take` yields each dropped message's channel, or a prefix of it.
 * 2. The exact names of keys and channels take at most MAX_LOST_BYTES. Of any further names, only their common prefix is kept.
 */

import type { KeyEvent } from "../../commands/events/key-events.ts";

/** The memory for the names in one record of lost messages: enough for about 12,000 short ones. */
export const MAX_LOST_BYTES = 1024 * 1024;
/** The memory counted for each remembered name, in addition to its bytes. */
export const LOST_NAME_BYTES = 64;
/** Of a longer channel, only this many bytes are kept. No client can subscribe to such a channel by its name. */
const MAX_CHANNEL_BYTES = 16 * 1024;

/** A channel that has lost a message. With `isPrefix`, any channel that begins like this may have. */
export interface Loss {
  /** `name` is a key for `keyspace`, an event for `keyevent`, and otherwise the whole channel. It is a latin1 string. */
  readonly kind: "keyspace" | "keyevent" | "channel" | "shard";
  readonly database: number;
  readonly name: string;
  readonly isPrefix: boolean;
}

/** The lost channels of one kind and database. */
interface Family extends Pick<Loss, "kind" | "database"> {
  readonly names: Set<string>;
  /** The common prefix of the names that are not in `names`. */
  prefix: string | undefined;
}

export class LostMessages {
  readonly #families = new Map<string, Family>();
  #sizeBytes = 0;

  add(what: { readonly isSharded: boolean; readonly channel: Buffer } | KeyEvent | LostMessages): void {
    if (what instanceof LostMessages) for (const loss of what.take()) this.#note(loss);
    else if ("key" in what) {
      const { database, key, event } = what;
      this.#note({ kind: "keyspace", database, name: key, isPrefix: false });
      this.#note({ kind: "keyevent", database, name: event, isPrefix: false });
    } else {
      const name = what.channel.toString("latin1", 0, MAX_CHANNEL_BYTES);
      const isPrefix = what.channel.length > MAX_CHANNEL_BYTES;
      this.#note({ kind: what.isSharded ? "shard" : "channel", database: 0, name, isPrefix });
    }
  }

  /** Yields the losses. Add nothing once this has begun. */
  *take(): Generator<Loss, void> {
    for (const { kind, database, names, prefix } of this.#families.values()) {
      if (prefix !== undefined) yield { kind, database, name: prefix, isPrefix: true };
      for (const name of names) yield { kind, database, name, isPrefix: false };
    }
  }

  #note({ kind, database, name, isPrefix }: Loss): void {
    const create = (): Family => ({ kind, database, names: new Set(), prefix: undefined });
    const family = this.#families.getOrInsertComputed(`${kind} ${database}`, create);
    if (!isPrefix && family.names.has(name)) return;
    // There are only some dozens of event names, so they always fit.
    const sizeBytes = kind === "keyevent" ? 0 : LOST_NAME_BYTES + name.length;
    if (isPrefix || this.#sizeBytes + sizeBytes > MAX_LOST_BYTES) {
      family.prefix = findCommonPrefix(family.prefix ?? name, name);
    } else {
      family.names.add(name);
      this.#sizeBytes += sizeBytes;
    }
  }
}

function findCommonPrefix(one: string, other: string): string {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length++;
  return one.slice(0, length);
}
