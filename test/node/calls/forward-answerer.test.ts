import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { ForwardAnswerer } from "../../../node/calls/forward-answerer.ts";
import type {
  ForwardHandler,
  ForwardResponder,
  ForwardRunResponder,
  RunReplies,
} from "../../../node/calls/forwarding.ts";
import type { PeerLink } from "../../../node/peers/peer-link.ts";
import { MAX_MESSAGE_BYTES } from "../../../node/wire/frame.ts";

/** A link that keeps what is sent over it. */
function fakeLink() {
  const sent: { readonly name: string; readonly id: number; readonly message: unknown }[] = [];
  const send = (name: string, id: number, message: unknown) => sent.push({ name, id, message });
  const state = { send, isOpen: true, hasRoom: true };
  return { link: state as unknown as PeerLink, state, sent };
}

/** A handler that answers nothing by itself. */
class SilentHandler implements ForwardHandler {
  readonly responders: ForwardResponder[] = [];
  readonly runResponders: ForwardRunResponder[] = [];
  readonly released: number[] = [];
  cancelledCount = 0;
  watchCount = 0;

  handle(_request: unknown, responder: ForwardResponder) {
    this.responders.push(responder);
    return { cancel: () => ++this.cancelledCount > 0 };
  }

  handleRun(_run: unknown, responder: ForwardRunResponder) {
    this.runResponders.push(responder);
  }

  watch() {
    return ++this.watchCount;
  }

  unwatch(watchId: number) {
    this.released.push(watchId);
  }
}

const forward = { table: 1, slot: 0, epoch: 1, protocol: 2 as const, commands: [Argv.of("PING")], watchId: undefined };

function opened() {
  const handler = new SilentHandler();
  const answerer = new ForwardAnswerer(handler);
  const { link, state, sent } = fakeLink();
  answerer.onOpen(link);
  /** A run of so many commands, as the handler sees it. */
  const run = (count: number) => {
    answerer.handlers.forwardRun(link, 1, { count } as never);
    return handler.runResponders.at(-1) as ForwardRunResponder;
  };
  return { handler, answerer, link, state, sent, run };
}

test("a link with more unanswered forwards than one may have is a protocol error, and its end cancels them", () => {
  const { handler, answerer, link } = opened();
  const send = (id: number) => answerer.handlers.forward(link, id, forward as never);
  for (let id = 0; id < 131_072; id++) send(id);
  expect(() => send(131_072)).toThrow(/more forwards than it may have in flight/);
  handler.responders[0]?.refuse(1);
  send(131_072);
  answerer.onClose(link);
  expect(handler.cancelledCount).toBe(131_072);
});

test("a link's watches are bounded, one beyond is refused, and the link's end lets all go", () => {
  const { handler, answerer, link, sent } = opened();
  const watch = (id: number) => answerer.handlers.watch(link, id, { table: 1, slot: 0, keys: [] } as never);
  for (let id = 1; id <= 65_536; id++) watch(id);
  watch(70_000);
  expect(sent.at(-1)).toEqual({ name: "watchReply", id: 70_000, message: { watchId: undefined } });
  expect(handler.watchCount).toBe(65_536);
  answerer.handlers.unwatch(link, 0, { watchId: 5 });
  watch(70_001);
  expect(sent.at(-1)?.message).toEqual({ watchId: 65_537 });
  answerer.onClose(link);
  expect(handler.released.length).toBe(65_537);
});

test("a watch that the link did not make breaks the transaction", () => {
  const { handler, answerer, link, sent } = opened();
  answerer.handlers.forward(link, 1, { ...forward, watchId: 9 } as never);
  expect(sent.at(-1)).toEqual({ name: "forwardReply", id: 1, message: { kind: "watchBroken" } });
  expect(handler.responders).toEqual([]);
});

test("the keys of a link's watches are bounded by bytes; what is let go makes room", () => {
  const { handler, answerer, link, sent } = opened();
  const watch = (id: number, sizeBytes: number) =>
    answerer.handlers.watch(link, id, { table: 1, slot: 0, keys: [Buffer.alloc(sizeBytes)] } as never);
  const refused = { watchId: undefined };
  for (let id = 1; id <= 63; id++) watch(id, 1024 * 1024);
  expect(handler.watchCount).toBe(63);
  watch(64, 1024 * 1024);
  expect(sent.at(-1)?.message).toEqual(refused);
  expect(handler.watchCount).toBe(63);
  answerer.handlers.unwatch(link, 0, { watchId: 7 });
  answerer.handlers.unwatch(link, 0, { watchId: 7 });
  watch(65, 1024 * 1024);
  expect(sent.at(-1)?.message).toEqual({ watchId: 64 });
  watch(66, 1024 * 1024);
  expect(sent.at(-1)?.message).toEqual(refused);
});

test("a run goes on when its link has room, once, and never after the link's end", () => {
  const { answerer, link, state, run } = opened();
  const responder = run(2);
  const went: string[] = [];
  responder.whenRoom(() => went.push("at once"));
  state.hasRoom = false;
  responder.whenRoom(() => went.push("later"));
  expect(went).toEqual(["at once"]);
  answerer.onDrain(link);
  answerer.onDrain(link);
  expect(went).toEqual(["at once", "later"]);
  responder.whenRoom(() => went.push("never"));
  state.isOpen = false;
  answerer.onClose(link);
  answerer.onDrain(link);
  responder.whenRoom(() => went.push("never"));
  expect(went).toEqual(["at once", "later"]);
});

test.each([
  ["a reply", [MAX_MESSAGE_BYTES]],
  ["replies that together are", [MAX_MESSAGE_BYTES / 2, 0, MAX_MESSAGE_BYTES / 2]],
])("%s too large for a message becomes an error, what was refused stays so", (_what, lengths) => {
  const { sent, run } = opened();
  const count = lengths.length;
  run(count).answer({ first: 0, count, lengths, buf: Buffer.alloc(0), start: 0, epoch: 4 });
  const error = "-ERR the command was executed, but its reply is too large to be forwarded\r\n";
  const answered = sent[0]?.message as RunReplies;
  expect(answered).toMatchObject({ first: 0, count, start: 0, epoch: 4 });
  expect(answered.lengths).toEqual(lengths.map((length) => (length === 0 ? 0 : error.length)));
  expect(answered.buf.toString()).toBe(error.repeat(lengths.filter((length) => length > 0).length));
});
