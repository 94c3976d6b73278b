/**
 * The payloads of pub/sub's topics on the bus (docs/formats/peer-wire.md). Names are text of one character a byte.
 *
 * Examples: two listeners of channel `c` in table 1 = `00 00 00 01  00  01 63  02`;
 * `m` published to `c`, which the pattern `*` matches = `00 00 00 01  00  01 63  01 6d  01  01 2a`.
 */

import type { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

/** By their numbers. */
export const SUBSCRIPTION_KINDS = ["channel", "shard", "pattern"] as const;
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number];

/** V8 hashes a longer string by its length alone, which would make a table of such names slow. */
export const MAX_NAME_BYTES = 16_383;

export interface Interest {
  readonly table: number;
  readonly kind: SubscriptionKind;
  readonly name: string;
  /** The sender's listeners now. */
  readonly count: number;
}

export const interestsCodec: MessageCodec<readonly Interest[]> = {
  write(out, interests) {
    for (const { table, kind, name, count } of interests) {
      out.u32(table);
      out.u8(SUBSCRIPTION_KINDS.indexOf(kind));
      writeName(out, name);
      out.varint(count);
    }
  },
  read(input) {
    const interests: Interest[] = [];
    while (input.remaining > 0) {
      const table = input.u32();
      const kind = SUBSCRIPTION_KINDS[input.u8()];
      if (kind === undefined) throw protocolError("a subscription of an unknown kind");
      interests.push({ table, kind, name: readName(input), count: input.varint() });
    }
    return interests;
  },
};

export interface SentPublication {
  readonly table: number;
  readonly isSharded: boolean;
  readonly channel: Buffer;
  readonly message: Buffer;
  /** Those of the receiver's patterns that match the channel. */
  readonly patterns: readonly string[];
}

export const publicationsCodec: MessageCodec<readonly SentPublication[]> = {
  write(out, publications) {
    for (const { table, isSharded, channel, message, patterns } of publications) {
      out.u32(table);
      out.u8(isSharded ? 1 : 0);
      out.bytes(channel, 0, channel.length);
      out.bytes(message, 0, message.length);
      out.varint(patterns.length);
      for (const pattern of patterns) writeName(out, pattern);
    }
  },
  read(input) {
    const publications: SentPublication[] = [];
    while (input.remaining > 0) {
      const table = input.u32();
      const kind = input.u8();
      if (kind > 1) throw protocolError("a publication of an unknown kind");
      const channel = input.bytes();
      const message = input.bytes();
      const patterns: string[] = [];
      for (let count = input.count(1); count > 0; count--) patterns.push(readName(input));
      publications.push({ table, isSharded: kind === 1, channel, message, patterns });
    }
    return publications;
  },
};

function writeName(out: ByteWriter, name: string): void {
  out.varint(name.length);
  out.reserve(name.length);
  out.length += out.buf.write(name, out.length, "latin1");
}

function readName(input: ByteReader): string {
  const bytes = input.bytes();
  if (bytes.length > MAX_NAME_BYTES) throw protocolError("a subscription with too long a name");
  return bytes.toString("latin1");
}
