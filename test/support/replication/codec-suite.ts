/**
 * The tests that every codec of the peer protocol must pass: golden bytes, and round trips of random messages.
 * Truncated or random bytes must decode to a message or throw PeerProtocolError, and never throw another error.
 */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ByteReader } from "../../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { MessageCodec } from "../../../node/wire/message-codec.ts";
import { protocolError } from "../../../node/wire/protocol-error.ts";

export interface CodecCase<T> {
  readonly name: string;
  readonly codec: MessageCodec<T>;
  readonly golden: { readonly message: T; readonly hex: string };
  readonly arbitrary: fc.Arbitrary<T>;
  /** Returns the part of a message that must survive a round trip. By default, the whole message must. */
  readonly normalize?: (message: T) => unknown;
}

export function encodeMessage<T>(codec: MessageCodec<T>, message: T): Buffer {
  const out = new ByteWriter(8);
  codec.write(out, message);
  return Buffer.from(out.written());
}

function decodeMessage<T>(codec: MessageCodec<T>, payload: Buffer): T {
  const input = new ByteReader(protocolError);
  input.reset(payload, 0, payload.length);
  const message = codec.read(input);
  input.finish();
  return message;
}

/** Decodes a payload, or returns undefined if the codec throws PeerProtocolError. Any other error fails the test. */
function tryDecode<T>(codec: MessageCodec<T>, payload: Buffer): T | undefined {
  try {
    return decodeMessage(codec, payload);
  } catch (error) {
    if (error instanceof OperatingError && error.code === "PeerProtocolError") return undefined;
    throw error;
  }
}

export const anyU32 = fc.nat(0xffffffff);
export const anyU16 = fc.nat(0xffff);
export const anyU64 = fc.nat({ max: Number.MAX_SAFE_INTEGER });
export const anyBytes = fc.uint8Array({ maxLength: 60 }).map((bytes) => Buffer.from(bytes));
export const anyId128 = fc
  .uint8Array({ minLength: 16, maxLength: 16 })
  .map((bytes) => Buffer.from(bytes).toString("hex"));
export const anyWatchedKeys = fc.array(fc.record({ database: fc.constantFrom(0, 0, 1, 15), key: anyBytes }), {
  minLength: 1,
  maxLength: 4,
});
export const anyWatchMark = fc.record({
  position: fc.record({ term: anyU64, index: anyU64, crc: anyU32 }),
  lastExpiredMs: anyU64,
  nextExpiryMs: anyU64,
});

export function describeCodec<T>(suite: CodecCase<T>): void {
  const { name, codec, golden, arbitrary, normalize = (message: T) => message } = suite;
  describe(name, () => {
    it("the sample message encodes to the documented bytes, and decodes from them", () => {
      const hex = golden.hex.replaceAll(" ", "");
      expect(encodeMessage(codec, golden.message).toString("hex")).toBe(hex);
      expect(normalize(decodeMessage(codec, Buffer.from(hex, "hex")))).toEqual(normalize(golden.message));
    });
    it("random messages round-trip through the codec", async () => {
      await fc.assert(
        fc.property(arbitrary, (message) => {
          expect(normalize(decodeMessage(codec, encodeMessage(codec, message)))).toEqual(normalize(message));
        }),
      );
    });
    it("a truncated message is refused, unless it is itself a valid message", async () => {
      await fc.assert(
        fc.property(arbitrary, fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), (message, part) => {
          const whole = encodeMessage(codec, message);
          const cut = whole.subarray(0, Math.floor(whole.length * part));
          const read = tryDecode(codec, cut);
          if (read !== undefined) expect(encodeMessage(codec, read)).toEqual(cut);
        }),
      );
    });
    it("decoding random bytes throws no error other than PeerProtocolError", async () => {
      await fc.assert(
        fc.property(fc.uint8Array({ maxLength: 120 }), (bytes) => void tryDecode(codec, Buffer.from(bytes))),
      );
    });
  });
}
