import { expect, it } from "vitest";
import { InboundTable, isProtocolError } from "../../../node/peers/inbound-table.ts";
import { FrameReader, FrameWriter } from "../../../node/wire/frame.ts";
import { MESSAGES } from "../../../node/wire/messages.ts";
import { IGNORED_BY_ACCEPTOR } from "../../support/replication/peer-node.ts";

function frameOf(type: number, payload: Buffer): FrameReader {
  const out = new FrameWriter();
  out.beginFrame(type, 7);
  out.raw(payload, 0, payload.length);
  out.endFrame();
  const frame = new FrameReader();
  frame.push(Buffer.from(out.written()));
  frame.next();
  return frame;
}

function tableOf(seen: unknown[]) {
  const ignore = () => {};
  return new InboundTable<string>("dialer", {
    ...IGNORED_BY_ACCEPTOR,
    mark: () => {},
    markRead: () => {},
    ping: ignore,
    forward: ignore,
    forwardRun: ignore,
    cancel: ignore,
    laneWatch: ignore,
    unwatch: (source, id, message) => seen.push([source, id, message.watchId]),
  });
}

it("dispatch passes a decoded message and its link to the handler", () => {
  const seen: unknown[] = [];
  tableOf(seen).dispatch("link", frameOf(MESSAGES.unwatch.type, Buffer.from([0, 0, 0, 9])));
  expect(seen).toEqual([["link", 7, 9]]);
});

it("dispatch throws a protocol error for an unexpected message type or a wrong payload size", () => {
  const refused = (type: number, payload: Buffer) => {
    try {
      tableOf([]).dispatch("link", frameOf(type, payload));
    } catch (error) {
      return isProtocolError(error);
    }
    return false;
  };
  expect(refused(MESSAGES.pong.type, Buffer.alloc(0))).toBe(true);
  expect(refused(0xfe, Buffer.alloc(0))).toBe(true);
  expect(refused(1, Buffer.alloc(0))).toBe(true);
  expect(refused(MESSAGES.ping.type, Buffer.alloc(1))).toBe(true);
  expect(refused(MESSAGES.unwatch.type, Buffer.alloc(3))).toBe(true);
  expect(isProtocolError(new Error("other"))).toBe(false);
});
