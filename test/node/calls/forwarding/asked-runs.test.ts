import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { AskedRuns } from "../../../../node/calls/forwarding/asked-runs.ts";
import { ForwardRoom } from "../../../../node/calls/forwarding/forward-room.ts";
import type { CallTarget } from "../../../../node/calls/slot-call.ts";
import { TableView } from "../../../../node/calls/tables.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import type { PeerLink } from "../../../../node/peers/peer-link.ts";
import { askedCall } from "../../../support/nodes/test-calls.ts";

/** Creates an `AskedRuns` on a fake link. `sent` records the link's messages, and `endTurn` runs its end-of-turn callbacks. */
function setUp() {
  const sent: { id: number; count: number }[] = [];
  const ends: (() => void)[] = [];
  let lastId = 0;
  const link = {
    send: (_name: string, id: number, { count }: { count: number }) => sent.push({ id, count }),
    atTurnEnd: (run: () => void) => ends.push(run),
    flush: () => {},
  } as unknown as PeerLink;
  const runs = new AskedRuns(link, () => ++lastId, new ForwardRoom(() => {}));
  const got: string[] = [];
  const one = (text: string, { epoch = 1, ...target }: Partial<CallTarget> & { epoch?: number } = {}) => ({
    ...askedCall(Argv.of("GET", text), (result) => got.push(result === "refused" ? `${text} refused` : result), target),
    epoch,
  });
  const endTurn = () => {
    for (const end of ends.splice(0)) end();
  };
  return { runs, sent, got, one, endTurn };
}

const replyOf = (first: number, ...texts: readonly string[]) => ({
  first,
  count: texts.length,
  epoch: 2,
  lengths: texts.map((text) => text.length),
  buf: Buffer.from(texts.join("")),
  start: 0,
});

it("the commands of one event-loop iteration are forwarded as one batch, and each gets its own reply", () => {
  const { runs, sent, got, one, endTurn } = setUp();
  for (const text of ["a", "b", "c"]) expect(runs.add(one(text))).toBe(true);
  expect(sent).toEqual([]);
  endTurn();
  endTurn();
  expect(sent).toEqual([{ id: 1, count: 3 }]);
  runs.onReply(1, replyOf(1, "", "C"));
  runs.onReply(1, replyOf(0, "A"));
  expect(got).toEqual(["b refused", "C", "A"]);
  expect([runs.commandCount, runs.has(1)]).toEqual([0, false]);
});

it("a new batch starts when the epoch, the protocol or the table changes, or when the batch is full", () => {
  const { runs, sent, one, endTurn } = setUp();
  runs.add(one("a"));
  runs.add(one("b", { epoch: 2 }));
  runs.add(one("c", { epoch: 2, protocol: 3 }));
  runs.add(one("d", { epoch: 2, protocol: 3, table: new TableView(tableId(2), "other", hashLayout(1)) }));
  endTurn();
  expect(sent.map(({ count }) => count)).toEqual([1, 1, 1, 1]);
  for (let i = 0; i < 1025; i++) runs.add(one("x"));
  expect(sent.at(-1)?.count).toBe(1024);
  expect(runs.add(one("x".repeat(40_000)))).toBe(false);
});

it("a duplicate or unrequested reply is rejected", () => {
  const { runs, one, got, endTurn } = setUp();
  runs.add(one("a"));
  runs.add(one("b"));
  endTurn();
  runs.onReply(1, replyOf(0, "A"));
  expect(() => runs.onReply(1, replyOf(0, "A", "B"))).toThrow(/not awaited/);
  expect(() => runs.onReply(1, replyOf(1, "B", "C"))).toThrow(/not awaited/);
  expect(() => runs.onReply(9, replyOf(0, "A"))).toThrow(/not awaited/);
  expect(got).toEqual(["A"]);
});

it("takeAll returns the unanswered commands, divided into sent and unsent", () => {
  const { runs, one, endTurn, sent } = setUp();
  runs.add(one("a"));
  const second = one("b");
  runs.add(second);
  endTurn();
  runs.onReply(1, replyOf(0, "A"));
  const last = one("c");
  runs.add(last);
  const all = runs.takeAll();
  expect(all).toEqual({ sent: [second], unsent: [last] });
  endTurn();
  expect([sent.length, runs.commandCount]).toEqual([1, 0]);
});
