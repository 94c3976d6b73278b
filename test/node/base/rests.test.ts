import { expect, test } from "vitest";
import { Rests } from "../../../node/base/rests.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

test.each([
  { machine: "with cores to spare", waitMs: 0, gapMs: 0, restsMs: [0, 0, 0] },
  { machine: "that is a little short of cores", waitMs: 1, gapMs: 0, restsMs: [0, 4, 4] },
  { machine: "that is very short of cores", waitMs: 500, gapMs: 0, restsMs: [0, 16, 16] },
  { machine: "that was busy with other things", waitMs: 500, gapMs: 1000, restsMs: [0, 0, 0] },
])("steps of 2 ms on a machine $machine rest $restsMs ms", ({ waitMs, gapMs, restsMs }) => {
  const clock = new VirtualClock();
  let stepCount = 0;
  const rests = new Rests(clock, () => ++stepCount * waitMs);
  const rested: number[] = [];
  for (const _ of restsMs) {
    const fromMs = clock.monotonicMs();
    clock.advance(2);
    rests.noteStep(fromMs);
    rests.after(() => rested.push(clock.monotonicMs() - fromMs - 2));
    clock.advance(20 + gapMs);
  }
  expect(rested).toEqual(restsMs);
});
