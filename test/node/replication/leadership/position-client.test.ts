import { beforeEach, expect, it } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { PositionClient } from "../../../../node/replication/leadership/position-client.ts";
import type { MessageName, MessageOf } from "../../../../node/wire/messages.ts";
import type { AskedSlot, PositionsAsk } from "../../../../node/wire/replication/positions.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const NODE = nodeIdOf(2);
const NOTHING = { term: 0, index: 0, crc: 0 };

class TestChannel {
  readonly peer = NODE;
  readonly hasBulkRoom = true;
  readonly isOpen = true;
  readonly asks: { readonly id: number; readonly ask: PositionsAsk }[] = [];

  send<N extends MessageName>(_name: N, id: number, message: MessageOf<N>): void {
    this.asks.push({ id, ask: message as unknown as PositionsAsk });
  }

  sendUrgent(): void {}
}

let deferred: (() => void)[];
let reported: string[];
let client: PositionClient;
let channel: TestChannel;

beforeEach(() => {
  deferred = [];
  reported = [];
  client = new PositionClient({ epoch: () => 9, defer: (run) => deferred.push(run) });
  client.listen({
    onLinked: () => reported.push("linked"),
    onUnlinked: () => reported.push("unlinked"),
    onStanding: (_node, { slot }, { kind, last }) => reported.push(`${slot} ${kind} ${last.index}`),
    onAnswered: () => reported.push("answered"),
  });
  channel = new TestChannel();
});

function slotOf(slot: number, index = 0): AskedSlot {
  return { table: tableId(1), slot, replica: 1, term: 5, last: { ...NOTHING, index } };
}

function endTurn(): void {
  for (const run of deferred.splice(0)) run();
}

it("a tick's position queries are batched into one request with votes and one without", () => {
  client.ask(NODE, slotOf(0), false);
  client.onOpen(channel);
  expect(client.isLinked(NODE)).toBe(true);
  client.ask(NODE, slotOf(1), false);
  client.ask(NODE, slotOf(2), false);
  client.ask(NODE, slotOf(3), true);
  endTurn();
  expect(channel.asks).toEqual([
    { id: 1, ask: { epoch: 9, wantsPromise: false, slots: [slotOf(1), slotOf(2)] } },
    { id: 2, ask: { epoch: 9, wantsPromise: true, slots: [slotOf(3)] } },
  ]);
});

it("a slot that the reply omits is assumed to be at the same position as the local replica", () => {
  client.onOpen(channel);
  client.ask(NODE, slotOf(1, 7), false);
  client.ask(NODE, slotOf(2, 8), false);
  endTurn();
  const listed = { table: tableId(1), slot: 2, kind: "copying", term: 4, last: NOTHING } as const;
  client.handlers.positionsAnswer(channel, 1, { slots: [listed] });
  expect(reported).toEqual(["linked", "1 standing 7", "2 copying 0", "answered"]);
  expect(() => client.handlers.positionsAnswer(channel, 1, { slots: [] })).toThrow("not asked");
});

it("a reply on a link that has been replaced is ignored", () => {
  client.onOpen(channel);
  client.ask(NODE, slotOf(1), false);
  endTurn();
  const newer = new TestChannel();
  client.onOpen(newer);
  client.onClose(channel);
  client.handlers.positionsAnswer(channel, 1, { slots: [] });
  expect(reported).toEqual(["linked", "linked"]);
  client.onClose(newer);
  expect(reported.at(-1)).toBe("unlinked");
  expect(client.isLinked(NODE)).toBe(false);
});
