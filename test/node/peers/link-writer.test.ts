import type { Socket } from "node:net";
import { expect, it } from "vitest";
import { LinkWindow, SharedWindows } from "../../../node/peers/core/link-window.ts";
import { LinkWriter, type MessageRow, TURN_WRITE_BYTES } from "../../../node/peers/link-writer.ts";
import { FrameReader, FrameWriter, PART_BYTES } from "../../../node/wire/frame.ts";
import { MESSAGES } from "../../../node/wire/messages.ts";
import { messagesIn } from "../../support/replication/link-ends.ts";

const MIB = 1024 * 1024;
const rowOf = (type: number): MessageRow<Buffer> => ({
  type,
  codec: { write: (out, bytes) => out.raw(bytes, 0, bytes.length), read: () => Buffer.alloc(0) },
});
const REPLY = rowOf(MESSAGES.forwardReply.type);
const LOG = rowOf(MESSAGES.binlogSync.type);

/** Creates a `LinkWriter` on a fake socket that accepts every write immediately. Nothing answers its Marks, so the tests ignore the window. */
function open() {
  const written: Buffer[] = [];
  const socket = { writableLength: 0, write: (bytes: Buffer) => written.push(Buffer.from(bytes)) };
  const writer: LinkWriter = new LinkWriter(socket as unknown as Socket, {
    window: new LinkWindow(new SharedWindows()),
    clock: { monotonicMs: () => 0 },
    pumpAgain: () => writer.pump(true),
  });
  const arrived = async () => {
    writer.pump(true);
    while (writer.largeBytes + writer.bulkBytes > 0) await new Promise(setImmediate);
    return messagesIn(Buffer.concat(written)).filter(({ type }) => type !== MESSAGES.mark.type);
  };
  return { writer, written, arrived, order: async () => (await arrived()).map(({ id }) => id) };
}

it("a large message is written in bounded parts per tick, so small messages can overtake it", async () => {
  const { writer, written, order } = open();
  writer.addLarge(REPLY.type, 1, [Buffer.alloc(5 * MIB)]);
  writer.addLarge(REPLY.type, 2, [Buffer.alloc(1)]);
  writer.pump(true);
  writer.add(REPLY, 3, Buffer.alloc(1));
  writer.pump(true);
  expect(Buffer.concat(written).length).toBeLessThan(TURN_WRITE_BYTES + PART_BYTES);
  expect(await order()).toEqual([3, 1, 2]);
});

it("a small message does not overtake a partly written message with the same type and id", async () => {
  const { writer, arrived } = open();
  writer.addLarge(REPLY.type, 1, [Buffer.alloc(3 * MIB)]);
  writer.pump(true);
  writer.add(REPLY, 1, Buffer.alloc(1));
  expect((await arrived()).map(({ payload }) => payload.length)).toEqual([3 * MIB, 1]);
});

it("a large message waits for earlier small messages, but later ones do not starve it", async () => {
  const { writer, order } = open();
  for (const id of [1, 2, 3]) writer.add(REPLY, id, Buffer.alloc(PART_BYTES));
  writer.addLarge(REPLY.type, 4, [Buffer.alloc(2 * PART_BYTES)]);
  for (const id of [5, 6, 7]) writer.add(REPLY, id, Buffer.alloc(PART_BYTES));
  expect(await order()).toEqual([1, 2, 3, 5, 4, 6, 7]);
});

it("replication messages and large replies alternate, and small messages overtake both", async () => {
  const { writer, order } = open();
  for (const id of [1, 2, 3, 4]) writer.add(LOG, id, Buffer.alloc(id === 1 ? PART_BYTES / 2 : PART_BYTES));
  for (const id of [11, 12, 13]) writer.addLarge(REPLY.type, id, [Buffer.alloc(PART_BYTES)]);
  writer.add(REPLY, 20, Buffer.alloc(1));
  expect(await order()).toEqual([1, 20, 11, 2, 12, 3, 13, 4]);
});

it("a tick's small replication messages and replies are sent in one socket write", () => {
  const { writer, written } = open();
  writer.add(LOG, 1, Buffer.alloc(100));
  writer.add(REPLY, 2, Buffer.alloc(5));
  writer.pump(true);
  expect(written.map((bytes) => messagesIn(bytes).length)).toEqual([2]);
});

it("a message with a large log entry is written in bounded parts per tick, and arrives intact", async () => {
  const { writer, written, arrived } = open();
  const message = { term: 1, lastIndex: 3, entries: [Buffer.from("a"), Buffer.alloc(3 * MIB, "bc"), Buffer.from("d")] };
  writer.add(MESSAGES.binlogSync, 1, message);
  writer.pump(true);
  expect(Buffer.concat(written).length).toBeLessThan(TURN_WRITE_BYTES + PART_BYTES);
  const whole = new FrameWriter();
  MESSAGES.binlogSync.codec.write(whole, message);
  expect((await arrived())[0]?.payload.equals(whole.written())).toBe(true);
});

it("steady short log messages on a long link do not starve a large reply", () => {
  let nowMs = 10_000;
  const window = new LinkWindow(new SharedWindows());
  const answerTimes: number[] = [];
  const reader = new FrameReader();
  const write = (bytes: Buffer): void => {
    reader.push(Buffer.from(bytes));
    while (reader.next()) if (reader.type === MESSAGES.mark.type) answerTimes.push(nowMs + 60);
  };
  const clock = { monotonicMs: () => nowMs };
  const writer = new LinkWriter({ writableLength: 0, write } as unknown as Socket, { window, clock, pumpAgain() {} });
  const logFor = (durationMs: number): void => {
    for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += 10) {
      for (; (answerTimes[0] ?? endMs) <= nowMs; answerTimes.shift()) window.noteAnswer(nowMs);
      writer.add(LOG, 1, Buffer.alloc(50_000));
      writer.pump();
    }
  };
  logFor(2500);
  writer.addLarge(REPLY.type, 2, [Buffer.alloc(2 * PART_BYTES)]);
  logFor(500);
  expect(writer.largeBytes).toBe(0);
});
