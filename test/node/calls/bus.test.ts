import { expect, it } from "vitest";
import { Bus } from "../../../node/calls/bus.ts";
import type { BusLink } from "../../../node/calls/outbound-peer.ts";
import { type BusMessage, rawCodec } from "../../../node/wire/bus/bus.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";

const [A, B] = [nodeIdOf(1), nodeIdOf(2)];
const MIB = Buffer.alloc(1024 * 1024);

/** Connects bus A, which sends, to bus B. The link's frames arrive only when the test calls `deliver`. */
function link() {
  const [a, b] = [new Bus(), new Bus()];
  const heard: string[] = [];
  const frames: (() => void)[] = [];
  const topic = a.open("scripts", rawCodec, { take() {}, greet: (peer) => topic.send(peer, Buffer.from("state")) });
  b.open("scripts", rawCodec, {
    take: (_from, message) => {
      heard.push(message.length < 100 ? String(message) : "large");
      return Buffer.from("seen");
    },
    forget: () => heard.push("forget"),
  });
  const end = (peer: BusLink["peer"], arrive: (id: number, message: unknown) => void): BusLink => ({
    peer,
    queuedBytes: 0,
    close() {},
    flush() {},
    send: (_name, id, message) => void frames.push(() => arrive(id, message)),
  });
  const dialled: BusLink = end(B, (id, message) => b.accepted.handlers.busMessage(accepted, id, message as BusMessage));
  const accepted: BusLink = end(A, (id, answer) => a.dialled.handlers.busAnswer(dialled, id, answer as Buffer));
  a.dialled.onOpen(dialled);
  const deliver = () => {
    while (frames.length > 0) frames.shift()?.();
  };
  return { a, b, topic, heard, frames, deliver, dialled, accepted };
}

it("a peer receives the sender's state first and then its messages in order, and answers its requests", async () => {
  const { topic, heard, deliver, b, accepted } = link();
  topic.broadcast(Buffer.from("one"));
  const answers = topic.askAll(Buffer.from("two"));
  deliver();
  expect(await answers).toEqual(new Map([[B, Buffer.from("seen")]]));
  b.accepted.onClose(accepted);
  expect(heard).toEqual(["state", "one", "two", "forget"]);
});

it("a pending request resolves to undefined when its link closes", async () => {
  const { a, topic, dialled } = link();
  const answer = topic.ask(B, Buffer.from("one"));
  a.dialled.onClose(dialled);
  expect(await answer).toBeUndefined();
});

it("a request waits for a peer only as long as the peer answers heartbeats", async () => {
  const { a, topic, heard, deliver, dialled } = link();
  let isSettled = false;
  const first = topic.ask(B, Buffer.from("one")).finally(() => (isSettled = true));
  for (let round = 0; round < 10; round++) {
    a.noteRound(100, 200);
    a.noteHeard(dialled);
  }
  a.noteRound(100, 200);
  await new Promise(setImmediate);
  expect(isSettled).toBe(false);
  a.noteRound(100, 200);
  expect([await first, await topic.ask(B, Buffer.from("two"))]).toEqual([undefined, undefined]);
  deliver();
  const third = topic.ask(B, Buffer.from("three"));
  deliver();
  expect(String(await third)).toBe("seen");
  expect(heard).toEqual(["state", "one", "two", "three"]);
});

it("the bus drops messages when the queue for a peer is full, and resends its state once the peer reads again", () => {
  const { a, topic, heard, deliver } = link();
  const sentCount = Array.from({ length: 60 }, () => topic.send(B, MIB)).filter(Boolean).length;
  expect([sentCount, a.hasRoom(B), topic.send(B, Buffer.from("lost"))]).toEqual([50, false, false]);
  a.whenRoom(() => heard.push("room"));
  deliver();
  expect(heard.slice(-4)).toEqual(["large", "room", "forget", "state"]);
  expect(topic.send(B, MIB)).toBe(true);
});

it("a single message above the queue limit does not cause the next message to be dropped", () => {
  const { topic, heard, deliver } = link();
  topic.send(B, Buffer.alloc(49 * MIB.length));
  topic.send(B, Buffer.from("next"));
  deliver();
  expect(heard).toEqual(["state", "large", "next"]);
});
