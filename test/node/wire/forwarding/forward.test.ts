import * as fc from "fast-check";
import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { ByteReader } from "../../../../node/base/bytes/byte-reader.ts";
import { type Forward, forwardCodec, forwardSizeBytes } from "../../../../node/wire/forwarding/forward.ts";
import { protocolError } from "../../../../node/wire/protocol-error.ts";
import {
  anyBytes,
  anyU32,
  anyU64,
  anyWatchedKeys,
  anyWatchMark,
  describeCodec,
  encodeMessage,
} from "../../../support/replication/codec-suite.ts";

const anyCaller = fc.record({ login: fc.string(), rules: fc.string({ unit: "grapheme" }), clientId: anyU64 });
const anyCommand = fc
  .tuple(
    fc.array(anyBytes, { minLength: 1, maxLength: 20 }),
    fc.constantFrom(0, 0, 1, 15),
    fc.option(anyCaller, { nil: undefined, freq: 2 }),
  )
  .map(([parts, database, caller]) => Object.assign(Argv.of(...parts), { database, caller }));
const anyCommands = fc.oneof(
  fc.record({ isExec: fc.constant(true), commands: fc.array(anyCommand, { maxLength: 4 }) }),
  fc.record({ isExec: fc.constant(false), commands: anyCommand.map((command) => [command]) }),
);
const anyHeader = fc.record({
  table: anyU32,
  scope: fc.record({ slot: fc.oneof(fc.nat(16383), fc.constant("leading" as const)) }),
  epoch: anyU64,
  protocol: fc.constantFrom(2 as const, 3 as const),
  watchId: fc.option(anyU32, { nil: undefined }),
  lane: anyU32,
});
const anyForward: fc.Arbitrary<Forward> = fc
  .tuple(anyHeader, anyCommands)
  .map(([header, commands]) => ({ ...header, ...commands }));
const anySince = fc.record({
  epoch: anyU64,
  watched: fc.array(fc.record({ mark: anyWatchMark, keys: anyWatchedKeys }), { maxLength: 3 }),
});

const partsOf = (m: Forward) => ({
  ...m,
  contexts: m.commands.map(({ database, caller }) => ({ database, caller: caller && { ...caller } })),
  commands: m.commands.map((argv) => Array.from({ length: argv.count }, (_, i) => argv.view(i).toString("hex"))),
});

describeCodec({
  name: "forward",
  codec: forwardCodec,
  golden: {
    message: {
      table: 1,
      scope: { slot: 3 },
      epoch: 9,
      protocol: 2,
      commands: [Argv.of("GET", "k")],
      isExec: false,
      watchId: undefined,
      lane: 2,
    },
    hex: "00000001 0003 0000000000000009 08 00000002 01 02 03474554 016b",
  },
  arbitrary: fc
    .tuple(anyForward, fc.option(anySince, { nil: undefined }))
    .map(([m, since]): Forward => ({ ...m, since })),
  normalize: partsOf,
});

it("an encoded Forward message is never larger than forwardSizeBytes", async () => {
  await fc.assert(
    fc.property(anyForward, (message) => {
      expect(encodeMessage(forwardCodec, message).length).toBeLessThanOrEqual(forwardSizeBytes(message.commands));
    }),
  );
});

it.each([0, 2])("a Forward message that is not an EXEC is rejected if it has %i commands", (count) => {
  const input = new ByteReader(protocolError);
  const commands = Array.from({ length: count }, () => Argv.of("PING"));
  const scope = { slot: 3 };
  const bytes = encodeMessage(forwardCodec, {
    table: 1,
    scope,
    epoch: 9,
    protocol: 2,
    commands,
    isExec: false,
    watchId: undefined,
    lane: 2,
  });
  input.reset(bytes, 0, bytes.length);
  expect(() => forwardCodec.read(input)).toThrow(`${count} commands that are no EXEC`);
});
