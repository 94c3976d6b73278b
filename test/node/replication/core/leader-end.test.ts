import { expect, test } from "vitest";
import { LeaderEnd, NO_ANSWER } from "../../../../node/replication/core/leader-end.ts";

/** Creates the `LeaderEnd` of a stream that was opened at time 0, when the leader's log ended at index 5. */
function open() {
  const answer = { ...NO_ANSWER };
  const end = new LeaderEnd(answer, 0);
  end.raise(5);
  const reply = (askedMs: number, lastIndex = 0, delayMs = 1) => {
    end.raise(lastIndex);
    Object.assign(answer, { askedMs, heardMs: askedMs + delayMs });
  };
  return { answer, end, reply };
}

test("a stream that no reply names is as current as the last heartbeat", () => {
  const { end, reply } = open();
  reply(9000);
  expect([end.wholeMs(5), end.wholeMs(4), end.lagMs(5, 9001)]).toEqual([9000, -Infinity, 0]);
});

test("a starved stream ages, although its leader answers", () => {
  const { end, reply } = open();
  reply(150);
  for (let round = 2; round <= 6; round++) reply(150 * round, 10 * round);
  expect([5, 19, 20, 59, 60].map((index) => end.wholeMs(index))).toEqual([150, 150, 300, 750, 900]);
  expect(end.lagMs(5, 911)).toBe(760);
  for (let round = 7; round <= 100; round++) reply(150 * round, 10 * round);
  expect([end.wholeMs(5), end.wholeMs(990)]).toEqual([-Infinity, 14_850]);
});

test("a delayed reply proves only what was true when the heartbeat was sent", () => {
  const { end, reply } = open();
  reply(150, 0, 4000);
  expect(end.wholeMs(5)).toBe(150);
});

test("entries that arrive between two replies leave the last reply's evidence intact", () => {
  const { end, reply } = open();
  reply(150);
  for (let index = 6; index < 100; index++) end.raise(index);
  expect(end.wholeMs(5)).toBe(150);
});

test("later replies say nothing about a stream that its leader has ended", () => {
  const { end, reply } = open();
  reply(150);
  end.end();
  reply(5000);
  expect([end.isCurrent, end.wholeMs(5)]).toEqual([false, 150]);
});
