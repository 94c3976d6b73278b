import { randomBytes } from "node:crypto";
import type { Socket } from "node:net";
import { Readable } from "node:stream";
import { expect, it } from "vitest";
import { LinkReader, TURN_READ_BYTES } from "../../../node/peers/link-reader.ts";
import { MESSAGES } from "../../../node/wire/messages.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { framesOf, payloadOf } from "../../support/replication/link-ends.ts";

const LONG = randomBytes(4 * TURN_READ_BYTES);
const SHORT = Buffer.from("x");
const { forward, forwardReply, binlogSync } = MESSAGES;

/**
 * Gives all chunks to a `LinkReader` at once, with one message in each.
 * Returns the messages, each with the event-loop iteration in which the reader delivered it.
 */
async function read(chunks: readonly Buffer[], messageMs = 0) {
  const socket = new Readable({ objectMode: true, read: () => {} });
  const clock = new VirtualClock();
  const taken: { id: number; turn: number; isCut: boolean; payload: Buffer }[] = [];
  let turn = 0;
  const reader = new LinkReader(socket as Socket, clock, {
    isTaking: () => true,
    takesPieces: (type) => type === forwardReply.type,
    take: (message) => {
      clock.advance(messageMs);
      taken.push({ id: message.id, turn, isCut: message.pieces !== undefined, payload: payloadOf(message) });
    },
    onFault: (reason) => expect.fail(reason),
  });
  reader.open();
  for (const chunk of chunks) socket.push(chunk);
  socket.on("data", (chunk) => reader.push(chunk));
  for (; taken.length < chunks.length; turn++) await new Promise(setImmediate);
  return taken;
}

it("other commands may overtake a command that is being reassembled, but a Cancel may not", async () => {
  const large = [framesOf(forward.type, 1, LONG), framesOf(MESSAGES.cancel.type, 2, SHORT)];
  const taken = await read([...large, framesOf(forward.type, 3, SHORT)]);
  expect(taken.map(({ id }) => id)).toEqual([3, 1, 2]);
  expect([taken[1]?.isCut, taken[1]?.payload.equals(LONG)]).toEqual([false, true]);
  expect(taken[1]?.turn).toBeGreaterThanOrEqual(3);
});

it("a reply may overtake a replication message that is being reassembled, but another replication message may not", async () => {
  const bulk = [framesOf(binlogSync.type, 1, LONG), framesOf(binlogSync.type, 2, SHORT)];
  const taken = await read([...bulk, framesOf(forwardReply.type, 3, SHORT)]);
  expect(taken.map(({ id }) => id)).toEqual([3, 1, 2]);
});

it("a large reply is delivered as fragments if its handler accepts fragments", async () => {
  const [long] = await read([framesOf(forwardReply.type, 1, LONG)]);
  expect([long?.isCut, long?.payload.equals(LONG)]).toEqual([true, true]);
});

it.each([
  ["large messages", TURN_READ_BYTES / 2, 0],
  ["slow handlers", 20_000, 2],
])("the reader spreads incoming messages over several ticks: %s", async (_what, sizeBytes, messageMs) => {
  const taken = await read(new Array(10).fill(framesOf(forward.type, 1, Buffer.alloc(sizeBytes))), messageMs);
  expect(taken.at(-1)?.turn).toBeGreaterThanOrEqual(3);
});

it("after a socket error, the reader still delivers every message that had fully arrived", async () => {
  const socket = new Readable({ read() {} });
  const taken: [id: number, sizeBytes: number][] = [];
  const reader = new LinkReader(socket as Socket, new VirtualClock(), {
    isTaking: () => true,
    takesPieces: () => false,
    take: (message) => taken.push([message.id, payloadOf(message).length]),
    onFault: (reason) => expect.fail(reason),
  });
  reader.open();
  const failed = new Promise<typeof taken>((resolve) => {
    socket.on("error", () => {
      expect(taken).toEqual([]);
      reader.readRest();
      resolve([...taken]);
    });
  });
  reader.push(framesOf(binlogSync.type, 1, LONG));
  socket.push(framesOf(binlogSync.type, 2, SHORT));
  socket.push(framesOf(binlogSync.type, 3, LONG));
  socket.push(framesOf(binlogSync.type, 4, SHORT).subarray(0, -1));
  socket.destroy(new Error("reset"));
  expect(await failed).toEqual([
    [1, LONG.length],
    [2, SHORT.length],
    [3, LONG.length],
  ]);
});
