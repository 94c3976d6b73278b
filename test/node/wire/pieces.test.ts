import * as fc from "fast-check";
import { expect, it } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { forwardCodec, forwardPieces } from "../../../node/wire/forwarding/forward.ts";
import { forwardReplyCodec, forwardReplyPieces } from "../../../node/wire/forwarding/forward-reply.ts";
import { forwardRunReplyCodec, runReplyPieces } from "../../../node/wire/forwarding/forward-run.ts";
import { readJoined } from "../../../node/wire/pieces.ts";
import { anyBytes, encodeMessage } from "../../support/replication/codec-suite.ts";

function cutAt(pieces: readonly Buffer[], cuts: readonly number[]): Buffer[] {
  const whole = Buffer.concat(pieces);
  const places = [0, ...cuts.map((cut) => cut % whole.length).sort((a, b) => a - b)];
  return places.map((place, i) => whole.subarray(place, places[i + 1]));
}

it("a request that is encoded in pieces has the same bytes as one encoded at once", async () => {
  const argument = fc.constantFrom(0, 3, 4096, 4097).map((size) => Buffer.alloc(size, "abc"));
  const anyCommands = fc.array(fc.array(argument, { minLength: 1, maxLength: 4 }), { maxLength: 3 });
  await fc.assert(
    fc.property(anyCommands, (all) => {
      const commands = all.map((parts) => Argv.of(...parts));
      const message = {
        table: 1,
        scope: { slot: 2 },
        epoch: 3,
        protocol: 2 as const,
        commands,
        isExec: true,
        watchId: 4,
        lane: 5,
      };
      return Buffer.concat(forwardPieces(message)).equals(encodeMessage(forwardCodec, message));
    }),
  );
});

it("a reply decodes to the same bytes however it is fragmented", async () => {
  await fc.assert(
    fc.property(fc.array(anyBytes), fc.array(fc.nat()), fc.nat(1023), (reply, cuts, first) => {
      const whole = Buffer.concat(reply);
      const alone = forwardReplyCodec.readPieces?.(cutAt(forwardReplyPieces(reply), cuts));
      expect(alone?.kind === "longReply" && Buffer.concat(alone.pieces)).toEqual(whole);
      const sent = cutAt(runReplyPieces(first, 9, reply), cuts);
      const ofRun = forwardRunReplyCodec.readPieces?.(sent);
      expect([ofRun?.first, Buffer.concat(ofRun?.pieces ?? [])]).toEqual([first, whole]);
      const { buf, start } = readJoined(forwardRunReplyCodec, sent);
      expect(buf.subarray(start)).toEqual(whole);
    }),
  );
});

it.each([forwardReplyCodec, forwardRunReplyCodec])(
  "decoding random fragments throws no error other than PeerProtocolError",
  async (codec) => {
    await fc.assert(
      fc.property(fc.constantFrom("", "0001"), fc.array(anyBytes), (head, pieces) => {
        try {
          codec.readPieces?.([Buffer.from(head, "hex"), ...pieces]);
        } catch (error) {
          expect(codeOf(error)).toBe("PeerProtocolError");
        }
      }),
    );
  },
);
