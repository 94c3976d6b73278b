import { expect, it } from "vitest";
import { tableId } from "../../../node/meta/ids.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import { TableOutlets } from "../../../node/replication/table-outlet.ts";

/** Creates a fake link. `room` holds the number of messages that it can still accept for each table. */
function open() {
  const room = new Map<number, number>();
  const sent: string[] = [];
  const hasBulkRoomFor = (table: number) => (room.get(table) ?? 0) > 0;
  const channel: Channel = {
    peer: undefined,
    isOpen: true,
    hasBulkRoom: false,
    hasBulkRoomFor,
    send() {},
    sendUrgent() {},
  };
  const outlets = new TableOutlets(() => undefined);
  /** Starts a sender that has `count` messages, and returns the function that stops it. */
  const start = (name: string, table: number, count: number) => {
    const outlet = outlets.of(channel, tableId(table));
    let leftCount = count;
    const turn = () => {
      do {
        sent.push(name);
        room.set(table, (room.get(table) ?? 0) - 1);
      } while (--leftCount > 0 && outlet.isFree);
      if (leftCount > 0) outlet.wait(turn);
    };
    if (outlet.isFree) turn();
    else outlet.wait(turn);
    return () => outlet.leave(turn);
  };
  const drain = (table: number, count: number) => {
    room.set(table, count);
    outlets.onDrain(channel);
  };
  return { room, start, drain, sent: () => sent.join("") };
}

it("the senders of a table take turns, also across drains", () => {
  const { start, drain, sent } = open();
  for (const name of "abc") start(name, 1, name === "b" ? 1 : 4);
  for (const count of [2, 1, 3, 9]) drain(1, count);
  expect(sent()).toBe("abcacacac");
});

it("a new sender does not pass those that wait, but a sender of another table does", () => {
  const { room, start, drain, sent } = open();
  start("a", 1, 1);
  room.set(1, 5).set(2, 5);
  start("b", 1, 1);
  start("x", 2, 2);
  drain(1, 5);
  expect(sent()).toBe("xxab");
});

it("a sender that has left gets no turn, and holds up nobody", () => {
  const { room, start, drain, sent } = open();
  start("a", 1, 1)();
  room.set(1, 1);
  start("b", 1, 1);
  expect(sent()).toBe("b");
  drain(1, 5);
  expect(sent()).toBe("b");
});
