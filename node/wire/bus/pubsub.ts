/**
 * The bus messages that implement pub/sub across nodes (docs/formats/peer-wire.md).
 * Channel names and patterns are held as latin1 strings, with one character for each byte.
 *
 * Examples: channel `c` in table 1 has two subscribers = `00 00 00 01  00  01 63  02`;
 * the message `m` is published to `c`, and matches the pattern `*` = `00 00 00 01  00  01 63  01 6d  01  01 2a`.
 */

import { BOOLEAN, LATIN1, type Layout, list, oneOf, record, U32, untilEnd, VARINT, type ValueOf } from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";
import { protocolError } from "../protocol-error.ts";

/** A kind's index is its number on the wire. */
export const SUBSCRIPTION_KINDS = ["channel", "shard", "pattern"] as const;
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number];

/** The longest channel name or pattern. V8 hashes longer strings only by their length, which would make a Map of them slow. */
export const MAX_NAME_BYTES = 16_383;

const NAME: Layout<string> = {
  ...LATIN1,
  read(input) {
    const bytes = input.bytes();
    if (bytes.length > MAX_NAME_BYTES) throw protocolError("a subscription with too long a name");
    return bytes.toString("latin1");
  },
};

const KIND = oneOf("kind of subscription", SUBSCRIPTION_KINDS);

const INTEREST = record({
  table: U32,
  kind: KIND,
  name: NAME,
  /** The current number of subscribers on the sending node. */
  count: VARINT,
});
export type Interest = ValueOf<typeof INTEREST>;

export const interestsCodec = untilEnd(INTEREST);

/**
 * Names the receiver's subscriptions that have lost a message. Every subscription of one of `tables` may have.
 * Example: only the channel `c` in table 1 = `00  01  00 00 00 01  00  01 63`.
 */
export const lossNoticeCodec = record({
  tables: list(U32),
  audiences: list(record({ table: U32, kind: KIND, name: NAME })),
});
export type LossNotice = ValueOf<typeof lossNoticeCodec>;

export interface SentPublication {
  readonly table: number;
  readonly isSharded: boolean;
  readonly channel: Buffer;
  readonly message: Buffer;
  /** The receiver's patterns that match the channel. */
  readonly patterns: readonly string[];
}

const PATTERNS = list(NAME);

export const publicationsCodec: MessageCodec<readonly SentPublication[]> = {
  write(out, publications) {
    for (const { table, isSharded, channel, message, patterns } of publications) {
      out.u32(table);
      BOOLEAN.write(out, isSharded);
      out.bytes(channel, 0, channel.length);
      out.bytes(message, 0, message.length);
      PATTERNS.write(out, patterns);
    }
  },
  read(input) {
    const publications: SentPublication[] = [];
    while (input.remaining > 0) {
      const table = input.u32();
      const isSharded = BOOLEAN.read(input);
      publications.push({
        table,
        isSharded,
        channel: input.bytes(),
        message: input.bytes(),
        patterns: PATTERNS.read(input),
      });
    }
    return publications;
  },
};
