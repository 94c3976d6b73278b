import { expect, test } from "vitest";
import { Rests } from "../../../node/base/rests.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

/**
 * Simulates long commands with steps of 2 ms, and returns the throttling pause after each step, in ms.
 * `commands[i][j]` is the number of other commands that the node answers before step j of long command i.
 */
function pausesOf(commands: readonly (readonly number[])[], { waitMs = 500, gapMs = 0 } = {}): number[] {
  const clock = new VirtualClock();
  let stepCount = 0;
  let answeredCount = 0;
  const rests = new Rests(clock, { coreWaitMs: () => ++stepCount * waitMs, answeredCount: () => answeredCount });
  const pausesMs: number[] = [];
  for (const answers of commands) {
    const pauses = rests.begin();
    for (const count of answers) {
      const fromMs = clock.monotonicMs();
      answeredCount += count;
      clock.advance(2);
      pauses.noteStep(fromMs);
      pauses.after(() => pausesMs.push(clock.monotonicMs() - fromMs - 2));
      clock.advance(20 + gapMs);
    }
  }
  return pausesMs;
}

test.each([
  { machine: "with cores to spare", waitMs: 0, gapMs: 0, pausesMs: [0, 0, 0] },
  { machine: "that is a little short of cores", waitMs: 1, gapMs: 0, pausesMs: [0, 4, 4] },
  { machine: "that is very short of cores", waitMs: 500, gapMs: 0, pausesMs: [0, 16, 16] },
  { machine: "that was busy with other things", waitMs: 500, gapMs: 1000, pausesMs: [0, 0, 0] },
])(
  "on a machine $machine, a long command pauses for $pausesMs ms between steps to let other clients run",
  ({ waitMs, gapMs, pausesMs }) => {
    expect(pausesOf([[2, 2, 2]], { waitMs, gapMs })).toEqual(pausesMs);
  },
);

test("long commands never pause if there is only one client, even if a follower relays its replies", () => {
  const [onLeader, onFollower] = [
    [3, 0, 0],
    [0, 1, 0],
  ];
  expect(pausesOf([onLeader, onLeader, onFollower, onFollower])).toEqual(new Array(12).fill(0));
});

test("throttling pauses continue into the next long command, and stop soon after other clients go idle", () => {
  expect(
    pausesOf([
      [0, 1, 1],
      [0, 0, 0, 0],
    ]),
  ).toEqual([0, 0, 16, 16, 16, 0, 0]);
});

test("a command's throttling pauses total at most one second, so that its client does not time out", () => {
  const pausesMs = pausesOf([new Array(100).fill(2), [2, 2]]);
  expect(pausesMs.slice(0, 100).reduce((sum, ms) => sum + ms, 0)).toBe(1000);
  expect(pausesMs.slice(99)).toEqual([0, 0, 16]);
});

test.each([
  { node: "serves clients and waits for a core", waitMs: 50, answers: 1, isShort: true },
  { node: "serves clients with cores to spare", waitMs: 5, answers: 1, isShort: false },
  { node: "waits for a core without clients", waitMs: 50, answers: 0, isShort: false },
])("the shortage of a node that $node is $isShort", ({ waitMs, answers, isShort }) => {
  const clock = new VirtualClock();
  const gauges = { waitMs: 1000, answers: 1000 };
  const rests = new Rests(clock, { coreWaitMs: () => gauges.waitMs, answeredCount: () => gauges.answers });
  expect(rests.measureShortage()).toBe(false);
  clock.advance(100);
  gauges.waitMs += waitMs;
  gauges.answers += answers;
  expect(rests.measureShortage()).toBe(isShort);
});
