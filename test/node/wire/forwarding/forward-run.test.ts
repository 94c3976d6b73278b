import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { ByteReader } from "../../../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../../../node/base/bytes/byte-writer.ts";
import {
  forwardRunCodec,
  forwardRunReplyCodec,
  writeRunCommand,
  writeRunPlace,
} from "../../../../node/wire/forwarding/forward-run.ts";
import { FrameWriter } from "../../../../node/wire/frame.ts";
import { protocolError } from "../../../../node/wire/protocol-error.ts";

const hex = (text: string) => text.replaceAll(" ", "");

function framed(type: number, write: (out: FrameWriter) => void): string {
  const out = new FrameWriter();
  out.beginFrame(type, 7);
  write(out);
  out.endFrame();
  return out.written().toString("hex");
}

function runOf(...commands: readonly [slot: number, argv: Argv][]) {
  const body = new ByteWriter();
  for (const [slot, argv] of commands) {
    writeRunPlace(body, slot, { laneNumber: 2 });
    writeRunCommand(body, argv);
  }
  return { table: 1, epoch: 9, protocol: 2 as const, count: commands.length, lanes: [], slots: [], commands: [], body };
}

function read<T>(codec: { read(input: ByteReader): T }, bytes: Buffer): T {
  const input = new ByteReader(protocolError);
  input.reset(bytes, 0, bytes.length);
  const message = codec.read(input);
  input.finish();
  return message;
}

const REPLY = { first: 0, count: 1, epoch: 9, lengths: [5], buf: Buffer.from("+OK\r\n"), start: 0 };

it("ForwardRun and its reply are encoded as documented", () => {
  expect(framed(0x16, (out) => forwardRunCodec.write(out, runOf([3, Argv.of("GET", "k")])))).toBe(
    hex(
      "00 00 00 1b 92 ad 36 b0 16 00 00 00 00 00 00 07 00 00 00 01 00 00 00 00 00 00 00 09 02 01 00 00 00 02 00 03 02 03 47 45 54 01 6b",
    ),
  );
  expect(framed(0x17, (out) => forwardRunReplyCodec.write(out, REPLY))).toBe(
    hex("00 00 00 10 ed 5c 52 a5 17 00 00 00 00 00 00 07 00 01 00 00 00 00 00 00 00 09 05 2b 4f 4b 0d 0a"),
  );
});

it("a batch of forwarded commands and its replies round-trip through encoding", () => {
  const out = new ByteWriter();
  forwardRunCodec.write(out, runOf([3, Argv.of("GET", "k")], [16_383, Argv.of("SET", "", "x".repeat(300))]));
  const run = read(forwardRunCodec, out.written());
  expect([run.count, run.slots[0], run.slots[1]]).toEqual([2, 3, 16_383]);
  expect(run.commands[0]?.text(1)).toBe("k");
  expect([run.commands[1]?.count, run.commands[1]?.lengthOf(1), run.commands[1]?.lengthOf(2)]).toEqual([3, 0, 300]);
  const reply = new ByteWriter();
  forwardRunReplyCodec.write(reply, { ...REPLY, first: 4, count: 2, lengths: [0, 5] });
  const got = read(forwardRunReplyCodec, reply.written());
  expect([got.first, got.count, got.epoch, got.lengths[0], got.lengths[1]]).toEqual([4, 2, 9, 0, 5]);
  expect(got.buf.toString("latin1", got.start, got.start + 5)).toBe("+OK\r\n");
});

it("the writes of a batch keep their tickets, and its reads get none", () => {
  const run = runOf([3, Argv.of("GET", "k")]);
  writeRunPlace(run.body, 16_383, { laneNumber: 2, ticket: { number: 7, term: 300 } });
  writeRunCommand(run.body, Argv.of("DEL", "k"));
  const out = new ByteWriter();
  forwardRunCodec.write(out, { ...run, count: 2, sender: { id: 2 ** 47, lowest: 5 } });
  const { slots, tickets } = read(forwardRunCodec, out.written());
  expect([slots[1], tickets]).toEqual([16_383, [undefined, { sender: 2 ** 47, number: 7, lowest: 5, term: 300 }]]);
});

it.each([
  ["an empty batch", forwardRunCodec, "00000001 0000000000000009 02 00"],
  ["unknown flags", forwardRunCodec, "00000001 0000000000000009 0a 01 00000002 0003 01 0141"],
  ["a ticket without a sender", forwardRunCodec, "00000001 0000000000000009 02 01 00000002 8003 00000007 02 01 0141"],
  ["a batch without lanes", forwardRunCodec, "00000001 0000000000000009 00 01 0003 01 0141"],
  ["a command without a name", forwardRunCodec, "00000001 0000000000000009 02 01 00000002 0003 00 00"],
  ["a truncated batch", forwardRunCodec, "00000001 0000000000000009 02 01 00000002 0003 02 0141"],
  [
    "a batch with too many commands",
    forwardRunCodec,
    `00000001 0000000000000009 02 8110 ${"0000000200030101".repeat(2100)}`,
  ],
  ["an empty list of replies", forwardRunReplyCodec, "00 00 0000000000000009"],
  ["replies beyond the maximum batch size", forwardRunReplyCodec, "ff07 02 0000000000000009 0000"],
  ["a truncated reply", forwardRunReplyCodec, "00 01 0000000000000009 05 2b4f"],
])("the decoder rejects %s", (_what, codec, bytes) => {
  expect(() => read<unknown>(codec, Buffer.from(hex(bytes), "hex"))).toThrow(/a peer sent/);
});
